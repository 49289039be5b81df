// Logging of failed TLS handshakes. The log identifies the device, also behind a proxy.

import { generateKeyPairSync } from 'node:crypto';
import { once } from 'node:events';
import { connect as connectTcp } from 'node:net';
import { type ConnectionOptions, connect as connectTls } from 'node:tls';
import { describe, expect, it, jest } from '@jest/globals';
import { systemClock } from '@robustmq/stdx/clock';
import { nullLogger } from '@robustmq/stdx/logger';
import { readTlsFiles } from '@robustmq/stdx/tls-files';
import { createBroker, type ListenerOptions } from '../../src/index.js';
import { OpensslAuthority } from '../support/openssl-authority.js';
import { newAuthority, toFiles } from '../support/test-certificates.js';

const authority = await newAuthority('test authority');
const stranger = await newAuthority('another authority');
const server = await authority.issue({ commonName: 'server', hosts: ['localhost'] });
const device = await authority.issue({ commonName: 'pump-7' });
const forged = await stranger.issue({ commonName: 'pump-7' });
const { ca, cert, key } = await toFiles({ ca: authority.cert, cert: server.cert, key: server.key });

describe.each(['tls', 'wss'] as const)('Over %s the log reports', (kind) => {
  it.each<[string, ConnectionOptions, RegExp]>([
    ['a certificate that is not trusted', { ...forged, ca: authority.cert }, /not signed by a trusted CA/],
    ['a client without a certificate', { ca: authority.cert }, /it presented no TLS certificate/],
    ['a client that does not trust the server', { ...device, ca: stranger.cert }, /not trust the certificate of this/],
  ])('the address of %s', async (_name, options, wanted) => {
    let said: (line: { readonly fields: object; readonly text: string }) => void = () => {};
    const line = new Promise<{ readonly fields: object; readonly text: string }>((resolve) => {
      said = resolve;
    });
    const info = (fields: object | string, text = '') => {
      if (/TLS|certificate/.test(text)) said({ fields: Object(fields), text });
    };
    const tls = { certificates: [{ cert, key }], ca, clientCertificate: 'required' } as const;
    const broker = await createBroker({
      logger: { ...nullLogger, info },
      listeners: [{ kind, host: '127.0.0.1', port: 0, proxyProtocol: ['127.0.0.1'], tls }],
    });
    const raw = connectTcp({ host: '127.0.0.1', port: broker.addresses[0]?.port ?? 0 });
    raw.on('error', () => {});
    raw.write('PROXY TCP4 203.0.113.9 198.51.100.1 40000 1883\r\n');
    const socket = connectTls({ socket: raw, servername: 'localhost', ...options });
    socket.on('error', () => {}).resume();
    const { fields, text } = await line;
    expect(text).toMatch(wanted);
    expect(fields).toMatchObject({ address: '203.0.113.9' });
    socket.destroy();
    await broker.close();
  });
});

/** Starts a broker and records its log lines about clients and certificates. */
async function logging(listener: ListenerOptions) {
  const lines: string[] = [];
  let onLine = (): void => {};
  const write = (_fields: object | string, text = '') => {
    if (!/client|ca lacks/.test(text)) return;
    lines.push(text);
    onLine();
  };
  const broker = await createBroker({ logger: { ...nullLogger, info: write, warn: write }, listeners: [listener] });
  const nextLine = () =>
    new Promise<void>((resolve) => {
      onLine = resolve;
    });
  const address = { host: '127.0.0.1', port: broker.addresses[0]?.port ?? 0 };
  return { address, lines, nextLine, [Symbol.asyncDispose]: () => broker.close() };
}

const HEADER = 'PROXY TCP4 203.0.113.9 198.51.100.1 40000 1883\r\n';
const tls = { certificates: [{ cert, key }] };

it('A ca without its root is logged at startup, and for each client that it locks out', async () => {
  const chain = await OpensslAuthority.create();
  const ca = chain.path('intermediate.pem');
  await using at = await logging({ kind: 'tls', port: 0, tls: { ...tls, ca, clientCertificate: 'required' } });
  const socket = connectTls({ ...(await chain.device('pump')), ...at.address, rejectUnauthorized: false });
  socket.on('error', () => {}).resume();
  await at.nextLine();
  socket.destroy();
  expect(at.lines).toEqual([
    expect.stringMatching(/^ca lacks the root/),
    expect.stringMatching(/not the root certificate/),
  ]);
});

it.each<[ListenerOptions, string, RegExp]>([
  [{ kind: 'tcp', port: 0 }, HEADER, /proxy_protocol/],
  [{ kind: 'tcp', port: 0 }, '\r\n\r\n\0\r\nQUIT\n\x20\0\0\0', /proxy_protocol/],
  [{ kind: 'tls', port: 0, tls }, HEADER, /proxy_protocol/],
  [{ kind: 'ws', port: 0 }, HEADER, /proxy_protocol/],
  [{ kind: 'ws', port: 0 }, '\x10\x0d\0\x04MQTT', /plain MQTT, and this port is for WebSocket/],
])('The log names the protocol that a client uses on the wrong port (%#)', async (listener, bytes, wanted) => {
  await using at = await logging(listener);
  const socket = connectTcp(at.address).on('error', () => {});
  socket.write(bytes);
  await at.nextLine();
  socket.destroy();
  expect(at.lines).toEqual([expect.stringMatching(wanted)]);
});

it.each(['tcp', 'tls', 'ws', 'wss'] as const)('A health check on a %s port is not logged', async (kind) => {
  const common = { port: 0, proxyProtocol: ['127.0.0.1'] };
  await using at = await logging(kind === 'tcp' || kind === 'ws' ? { kind, ...common } : { kind, tls, ...common });
  const check = connectTcp(at.address).on('error', () => {});
  check.end(HEADER).resume();
  await once(check, 'close');
  const faulty = connectTcp(at.address).on('error', () => {});
  faulty.write(`${HEADER}${HEADER}`);
  await at.nextLine();
  faulty.destroy();
  expect(at.lines).toEqual([expect.stringMatching(kind === 'wss' || kind === 'tls' ? /does not use TLS/ : /PROXY/)]);
});

it('A key that is too short for the security level is not blamed on the CA', async () => {
  const chain = await OpensslAuthority.create();
  const { ca } = await toFiles({ ca: await chain.chain() });
  const strict = { ...tls, ca, clientCertificate: 'required', ciphers: 'DEFAULT:@SECLEVEL=2' } as const;
  await using at = await logging({ kind: 'tls', port: 0, tls: strict });
  const old = { ...(await chain.device('pump', ['rsa:1024'])), ciphers: 'DEFAULT:@SECLEVEL=1' };
  const socket = connectTls({ ...old, ...at.address, rejectUnauthorized: false });
  socket.on('error', () => {}).resume();
  await at.nextLine();
  socket.destroy();
  expect(at.lines).toEqual([expect.stringMatching(/short key.*@SECLEVEL=1/)]);
});

it('A key of another type than its certificate is not loaded', async () => {
  const other = await toFiles({
    key: generateKeyPairSync('ed25519').privateKey.export({ type: 'pkcs8', format: 'pem' }),
  });
  const pair = { cert, key: other.key };
  await expect(logging({ kind: 'tls', port: 0, tls: { certificates: [pair] } })).rejects.toThrow(
    'matches no certificate',
  );
  await expect(readTlsFiles(pair)).rejects.toThrow('matches no certificate');
});

it('A TLS session does not resume after the certificate of its client has expired', async () => {
  await using at = await logging({ kind: 'tls', port: 0, tls: { ...tls, ca, clientCertificate: 'required' } });
  const options = { ...device, ...at.address, rejectUnauthorized: false };
  const first = connectTls(options).resume();
  const [session] = await once(first, 'session');
  using _later = jest.spyOn(systemClock, 'wallTime').mockReturnValue(Date.now() + 48 * 3_600_000);
  const second = connectTls({ ...options, session })
    .on('error', () => {})
    .resume();
  await at.nextLine();
  for (const socket of [first, second]) socket.destroy();
  expect(at.lines).toEqual([expect.stringMatching(/its TLS certificate has expired/)]);
});
