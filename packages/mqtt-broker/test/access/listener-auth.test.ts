import { createHash } from 'node:crypto';
import { once } from 'node:events';
import { connect, type Socket } from 'node:net';
import { connect as connectTls } from 'node:tls';
import { expect, it } from '@jest/globals';
import { nullLogger } from '@robustmq/stdx/logger';
import { type Broker, type CreateBrokerOptions, createBroker } from '../../src/index.js';
import { rawPacket } from '../../src/protocol/testing/raw-packet.js';
import { newAuthority, toFiles } from '../support/test-certificates.js';

const [ACCEPTED, BAD_NAME, NOT_AUTHORIZED] = [0, 4, 5];

/** A line of a password file, with a hash that is quick to verify. The password is `secret`. */
const userLine = (name: string): string =>
  `${name}:$6$${btoa('twelve bytes')}$${createHash('sha512').update('secrettwelve bytes').digest('base64')}\n`;

const files = await toFiles({ staff: userLine('ann'), devices: userLine('pump'), empty: '' });
const start = (options: CreateBrokerOptions) => createBroker({ ...options, logger: nullLogger });
const plain = ({ addresses }: Broker, index: number) => connect(addresses[index]?.port ?? 0, '127.0.0.1');

/** Sends an MQTT 3.1.1 CONNECT, and resolves to the return code. */
async function login(socket: Socket, username?: string): Promise<number> {
  const [flags, fields] = username === undefined ? [0x02, []] : [0xc2, [username, 'secret']];
  socket.write(rawPacket(0x10, 'MQTT', 4, flags, [0, 60], 'c', ...fields));
  const [connack] = await once(socket, 'data');
  socket.destroy();
  return connack[3];
}

it('each listener applies its own anonymous policy, users and methods', async () => {
  await using broker = await start({
    auth: { anonymous: 'nowhere', passwordFile: files.staff },
    listeners: [
      { kind: 'tcp', port: 0 },
      { kind: 'tcp', port: 0, auth: { passwordFile: files.devices } },
      { kind: 'tcp', port: 0, auth: { anonymous: 'everywhere', order: [] } },
      { kind: 'tcp', port: 0, auth: { anonymous: 'everywhere', passwordFile: files.empty } },
    ],
  });
  const codes: number[][] = [];
  for (const index of broker.addresses.keys()) {
    const row: number[] = [];
    for (const name of [undefined, 'ann', 'pump']) row.push(await login(plain(broker, index), name));
    codes.push(row);
  }
  expect(codes).toEqual([
    [NOT_AUTHORIZED, ACCEPTED, BAD_NAME],
    [NOT_AUTHORIZED, BAD_NAME, ACCEPTED],
    [ACCEPTED, ACCEPTED, ACCEPTED],
    [ACCEPTED, BAD_NAME, BAD_NAME],
  ]);
});

it('an empty user name counts as none', async () => {
  await using broker = await start({
    auth: { anonymous: 'loopback', passwordFile: files.staff },
    listeners: [
      { kind: 'tcp', port: 0 },
      { kind: 'tcp', port: 0, auth: { anonymous: 'nowhere' } },
    ],
  });
  expect([await login(plain(broker, 0), ''), await login(plain(broker, 1), '')]).toEqual([ACCEPTED, NOT_AUTHORIZED]);
});

it('certificate authentication checks only the names of clients with a certificate', async () => {
  const authority = await newAuthority('devices');
  const { ca, ...pair } = await toFiles({ ...(await authority.issue({ commonName: 'server' })), ca: authority.cert });
  const tls = { certificates: [pair], ca, clientCertificate: 'required' } as const;
  await using broker = await start({
    auth: { anonymous: 'everywhere', certificate: 'common_name' },
    listeners: [
      { kind: 'tcp', port: 0 },
      { kind: 'tls', port: 0, tls },
      { kind: 'tls', port: 0, tls, auth: { certificate: 'none' } },
    ],
  });
  const { cert, key } = await authority.issue({ commonName: 'pump' });
  const secure = (index: number) =>
    connectTls({ host: '127.0.0.1', port: broker.addresses[index]?.port ?? 0, cert, key, rejectUnauthorized: false });
  expect(await login(plain(broker, 0), 'factory')).toBe(ACCEPTED);
  expect(await login(secure(1), 'factory')).toBe(BAD_NAME);
  expect(await login(secure(1), '')).toBe(ACCEPTED);
  expect(await login(secure(2), 'factory')).toBe(ACCEPTED);
});

it.each<[CreateBrokerOptions['listeners'], RegExp]>([
  [[{ kind: 'tcp', port: 0, auth: { passwordFile: files.staff, order: [] } }], /its auth.order does not include it/],
  [
    [
      { kind: 'tcp', port: 0, name: 'lan' },
      { kind: 'ws', port: 0, name: 'lan' },
    ],
    /name is "lan", as that of another/,
  ],
])('conflicting listener options are refused (%#)', async (listeners = [], message) => {
  await expect(start({ listeners })).rejects.toThrow(message);
});
