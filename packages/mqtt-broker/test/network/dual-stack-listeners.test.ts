// Listeners on `::` and on `localhost` are reachable over IPv4 and, if the machine has it, IPv6. A client counts as
// local with either.

import { networkInterfaces } from 'node:os';
import { expect, it } from '@jest/globals';
import mqtt from 'mqtt';
import { WebSocket } from 'ws';
import { type Credentials, createBroker } from '../../src/index.js';

const hasIPv6 = Object.values(networkInterfaces()).some((all) => all?.some(({ address }) => address === '::1'));

it.each([
  ['tcp', '::'],
  ['ws', '::'],
  ['tcp', 'localhost'],
  ['ws', 'localhost'],
] as const)('A local client needs no password with either address family: %s at %s', async (kind, listensAt) => {
  const seen: Credentials['peer'][] = [];
  const authenticate = ({ peer }: Credentials) => {
    seen.push(peer);
    return { kind: 'unknown' } as const;
  };
  const listeners = [{ kind, host: listensAt, port: 0 }] as const;
  const broker = await createBroker({
    logger: {},
    listeners,
    hooks: { authenticators: [{ authenticate, hasNoUsers: true }] },
  });
  const port = broker.addresses[0]?.port;
  const hosts = hasIPv6 ? ['127.0.0.1', '[::1]', '[::ffff:127.0.0.1]'] : ['127.0.0.1'];
  for (const host of hosts) {
    const url = `${kind === 'tcp' ? 'mqtt' : 'ws'}://${host}:${port}`;
    // MQTT.js leaves out the brackets of an address
    const createWebsocket = (_url: string, protocols: string[]) => new WebSocket(url, protocols);
    const client = await mqtt.connectAsync(url, { reconnectPeriod: 0, createWebsocket } as mqtt.IClientOptions, false);
    await client.endAsync();
  }
  const wanted = hasIPv6 ? ['127.0.0.1', '::1', '127.0.0.1'] : ['127.0.0.1'];
  expect(seen.map(({ address, scope }) => [address, scope])).toEqual(wanted.map((address) => [address, 'loopback']));
  await broker.close();
});
