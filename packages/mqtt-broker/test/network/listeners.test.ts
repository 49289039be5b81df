// TLS, WebSocket over TLS, and load balancers, on real sockets.

import { createPrivateKey, X509Certificate } from 'node:crypto';
import { once } from 'node:events';
import { writeFile } from 'node:fs/promises';
import { type AddressInfo, connect as connectTcp, createServer, type Socket } from 'node:net';
import { type ConnectionOptions, connect as connectTls } from 'node:tls';
import { describe, expect, it } from '@jest/globals';
import { createMemoryMeta } from '@robustmq/meta-raft/testing';
import { ManualClock, systemClock } from '@robustmq/stdx/clock';
import { type Logger, nullLogger } from '@robustmq/stdx/logger';
import { MemoryShardStorage } from '@robustmq/storage-adapter';
import mqtt, { type IClientOptions } from 'mqtt';
import type { BrokerOptions } from '../../src/api/options/options.js';
import { createRunningBroker } from '../../src/create-broker.js';
import type { Credentials } from '../../src/index.js';
import { openListener } from '../../src/network/transport/open-listener.js';
import { TlsCredentials } from '../../src/network/transport/tls-credentials.js';
import { TestBroker } from '../../src/testing/index.js';
import { newAuthority, toFiles } from '../support/test-certificates.js';

const loopback = { host: '127.0.0.1', port: 0 } as const;

/** Starts a broker that records the credentials of connecting clients. */
async function open(options: BrokerOptions & { readonly logger?: Logger }) {
  const seen: Credentials[] = [];
  const authenticate = (credentials: Credentials) => {
    seen.push(credentials);
    return { kind: 'unknown' } as const;
  };
  const broker = await createRunningBroker({
    logger: {},
    storage: new MemoryShardStorage({ clock: systemClock }),
    meta: createMemoryMeta(),
    hooks: { authenticators: [{ authenticate, hasNoUsers: true }] },
    ...options,
  });
  return { broker, seen, [Symbol.asyncDispose]: () => broker.close() };
}

const authority = await newAuthority('test authority');
const stranger = await newAuthority('another authority');
const server = await authority.issue({ commonName: 'server', hosts: ['broker.example', 'localhost'] });
const renewed = await authority.issue({ commonName: 'renewed', hosts: ['localhost'] });
const other = await authority.issue({ commonName: 'other', hosts: ['other.example', '*.wild.example'] });
const files = await toFiles({
  ca: authority.cert,
  cert: server.cert,
  key: server.key,
  otherCert: other.cert,
  otherKey: other.key,
});
const tls = { certificates: [{ cert: files.cert, key: files.key }] };

/** Connects, publishes to itself at QoS 1, and disconnects. Rejects if the client is refused. */
async function roundTrip(url: string, options: IClientOptions): Promise<string> {
  const client = await mqtt.connectAsync(url, { ca: authority.cert, reconnectPeriod: 0, ...options }, false);
  const got = new Promise<string>((resolve) => client.on('message', (_topic, payload) => resolve(String(payload))));
  await client.subscribeAsync('t', { qos: 1 });
  await client.publishAsync('t', 'it works', { qos: 1 });
  const text = await got;
  await client.endAsync();
  return text;
}

const nameOf = (port: number, servername: string, options: ConnectionOptions = {}) =>
  new Promise<unknown>((resolve, reject) => {
    const socket = connectTls({ ...loopback, port, servername, ca: authority.cert, ...options }, () => {
      resolve(socket.getPeerCertificate().subject.CN);
      socket.destroy();
    });
    socket.on('error', reject);
  });

describe('TLS', () => {
  it.each(['tls', 'wss'] as const)('carries MQTT only for clients that trust the CA: %s', async (kind) => {
    await using rig = await open({ listeners: [{ kind, ...loopback, tls }] });
    const url = (rig.broker.addresses[0]?.url ?? '').replace('127.0.0.1', 'localhost');
    expect(url).toMatch(kind === 'tls' ? /^mqtts:/ : /^wss:.*\/mqtt$/);
    expect(await roundTrip(url, {})).toBe('it works');
    await expect(roundTrip(url, { ca: stranger.cert })).rejects.toThrow(/certificate/);
  });

  it('presents the matching certificate for each name, and the first one otherwise (SNI)', async () => {
    const certificates = [...tls.certificates, { cert: files.otherCert, key: files.otherKey }];
    await using rig = await open({ listeners: [{ kind: 'tls', ...loopback, tls: { certificates } }] });
    const port = rig.broker.addresses[0]?.port ?? 0;
    expect(await nameOf(port, 'broker.example')).toBe('server');
    expect(await nameOf(port, 'other.example')).toBe('other');
    expect(await nameOf(port, 'a.wild.example')).toBe('other');
    await expect(nameOf(port, 'nobody.example')).rejects.toThrow(/altnames/);
  });

  it('logs a client that connects without TLS', async () => {
    const line = new Promise<string>((resolve) => {
      const logger = { ...nullLogger, info: (_fields: object | string, text = '') => resolve(text) };
      void (async () => {
        await using rig = await open({ listeners: [{ kind: 'tls', ...loopback, tls }], logger });
        const { port } = rig.broker.addresses[0] ?? { port: 0 };
        const socket = connectTcp({ ...loopback, port });
        socket.on('error', () => {}).end(Buffer.from('101000044d5154540402003c000474657374', 'hex'));
        await new Promise((closed) => socket.once('close', closed));
      })();
    });
    expect(await line).toMatch(/^a client was refused: it does not use TLS, and this port is for TLS/);
  });

  it.each(['tcp', 'ws'] as const)(
    'reports in log and events a client that uses TLS on a plain listener: %s',
    async (kind) => {
      const said: string[] = [];
      const logger = { ...nullLogger, info: (_fields: object | string, text = '') => void said.push(text) };
      await using rig = await open({ listeners: [{ kind, ...loopback }], logger });
      const socket = connectTls({ ...loopback, port: rig.broker.addresses[0]?.port ?? 0, ca: authority.cert });
      await new Promise((closed) => socket.on('error', () => {}).once('close', closed));
      const why = /it speaks TLS, and this port is for clients without TLS/;
      expect(said.join()).toMatch(why);
      const [event] = rig.broker.admin.events({ limit: 1 });
      expect(event).toMatchObject({ address: expect.stringMatching(/^127/), reason: expect.stringMatching(why) });
    },
  );

  it('gives advice for a private key with a passphrase', async () => {
    const key = createPrivateKey(server.key).export({
      type: 'pkcs8',
      format: 'pem',
      cipher: 'aes-256-cbc',
      passphrase: 'x',
    });
    const { locked } = await toFiles({ locked: String(key) });
    const certificates = [{ cert: files.cert, key: locked }];
    const listeners = [{ kind: 'tls', ...loopback, tls: { certificates } }] as const;
    await expect(open({ listeners })).rejects.toThrow(/locked.* has a passphrase.*openssl pkey/);
  });

  it('accepts DER certificates, and PEM blocks that `cat` joined on one line', async () => {
    const der = new X509Certificate(server.cert).raw;
    const made = await toFiles({ der, glued: server.cert.trimEnd() + authority.cert });
    for (const cert of Object.values(made)) {
      const certificates = [{ cert, key: files.key }];
      await using rig = await open({ listeners: [{ kind: 'tls', ...loopback, tls: { certificates } }] });
      expect(await nameOf(rig.broker.addresses[0]?.port ?? 0, 'localhost')).toBe('server');
    }
  });

  it('reports a file whose first certificate is a CA certificate', async () => {
    const { turned } = await toFiles({ turned: authority.cert + server.cert });
    const certificates = [{ cert: turned, key: files.key }];
    const listeners = [{ kind: 'tls', ...loopback, tls: { certificates } }] as const;
    await expect(open({ listeners })).rejects.toThrow(/turned.* wrong order: put the certificate of "server".* first/);
  });

  it('refuses TLS 1.1', async () => {
    await using rig = await open({ listeners: [{ kind: 'tls', ...loopback, tls }] });
    const port = rig.broker.addresses[0]?.port ?? 0;
    const old = { minVersion: 'TLSv1.1', maxVersion: 'TLSv1.1', ciphers: 'DEFAULT@SECLEVEL=0' } as const;
    const failure = await new Promise((resolve) => {
      const socket = connectTls({ ...loopback, port, servername: 'localhost', ca: authority.cert, ...old }, () => {
        resolve('connected');
        socket.destroy();
      });
      socket.on('error', ({ message }) => resolve(message));
    });
    expect(failure).toMatch(/alert|version|closed|disconnected/);
  });

  // [attack 42]
  it.each(['tls', 'wss'] as const)(
    'passes a verified client certificate to authenticators, and refuses other clients: %s (attack 42)',
    async (kind) => {
      const client = await authority.issue({ commonName: 'sensor-7', hosts: ['sensor-7.example'] });
      const forged = await stranger.issue({ commonName: 'sensor-7', hosts: ['sensor-7.example'] });
      const mutual = { ...tls, ca: files.ca };
      for (const clientCertificate of ['required', 'optional'] as const) {
        await using rig = await open({ listeners: [{ kind, ...loopback, tls: { ...mutual, clientCertificate } }] });
        const url = (rig.broker.addresses[0]?.url ?? '').replace('127.0.0.1', 'localhost');
        expect(await roundTrip(url, client)).toBe('it works');
        expect(rig.seen[0]?.peer.certificate).toMatchObject({
          commonName: 'sensor-7',
          alternativeNames: ['sensor-7.example'],
        });
        await expect(roundTrip(url, forged)).rejects.toThrow();
        expect(rig.seen).toHaveLength(1);
        if (clientCertificate === 'required') await expect(roundTrip(url, {})).rejects.toThrow();
        else expect(await roundTrip(url, {})).toBe('it works');
        expect(rig.seen.map(({ peer }) => peer.certificate?.commonName)).toEqual(
          clientCertificate === 'required' ? ['sensor-7'] : ['sensor-7', undefined],
        );
      }
    },
  );

  // [attack 42]
  it('reloads files while running, and keeps the old ones if the new ones fail to load (attack 42)', async () => {
    const own = await toFiles({ cert: server.cert, key: server.key });
    const warnings: string[] = [];
    const logger = { ...nullLogger, error: (_fields: unknown, message: string) => warnings.push(message) };
    const clock = new ManualClock({ wallTimeMs: Date.now() });
    const credentials = await TlsCredentials.load({ certificates: [own] }, { clock, logger: logger as never });
    const standards: unknown[] = [];
    credentials.watch((standard) => standards.push(standard.cert));
    expect(await credentials.reload()).toBe('same');
    await writeFile(own.cert, 'no certificate');
    expect(await credentials.reload()).toBe('refused');
    expect(await credentials.reload()).toBe('refused');
    await writeFile(own.cert, other.cert); // with a mismatched key
    expect(await credentials.reload()).toBe('refused');
    expect(warnings).toHaveLength(2); // once for each
    expect(standards).toEqual([]);
    await writeFile(own.key, other.key);
    expect(await credentials.reload()).toBe('replaced');
    expect(String(standards)).toBe(other.cert);
    credentials.close();
  });

  // [attack 42]
  it.each(['tls', 'wss'] as const)('refuses TLS 1.2 if 1.3 is required, also after a reload: %s', async (kind) => {
    const own = await toFiles({ cert: server.cert, key: server.key });
    let onReplaced = () => {};
    const replaced = new Promise<void>((resolve) => {
      onReplaced = resolve;
    });
    const info = (_fields: unknown, message: string) =>
      message.startsWith('the TLS files were reloaded') && onReplaced();
    const logger = { ...nullLogger, info, child: () => logger };
    await using rig = await TestBroker.start({
      meta: createMemoryMeta(),
      logger: logger as never, // only the Logger methods that are called
      listeners: [{ kind, ...loopback, tls: { certificates: [own], minVersion: 'TLSv1.3' } }],
    });
    const port = rig.broker.addresses[0]?.port ?? 0;
    await expect(nameOf(port, 'localhost', { maxVersion: 'TLSv1.2' })).rejects.toThrow(/alert protocol version/);
    expect(await nameOf(port, 'localhost')).toBe('server');
    await writeFile(own.cert, renewed.cert);
    await writeFile(own.key, renewed.key);
    await rig.advance('31s');
    await replaced;
    await expect(nameOf(port, 'localhost', { maxVersion: 'TLSv1.2' })).rejects.toThrow(/alert protocol version/);
    expect(await nameOf(port, 'localhost')).toBe('renewed');
  });

  it.each(['tls', 'wss'] as const)('reads no files for a listener that cannot bind: %s', async (kind) => {
    const holder = createServer();
    await once(holder.listen(0, '127.0.0.1'), 'listening');
    const { port } = holder.address() as AddressInfo;
    const clock = new ManualClock();
    const deps = {
      clock,
      logger: nullLogger,
      connectTimeoutMs: 1000,
      packetBytes: { afterConnect: 1, beforeConnect: 1 },
    };
    await expect(openListener({ kind, ...loopback, port, tls }, deps as never)).rejects.toThrow(/another port/);
    expect(clock.pendingTimers).toBe(0);
    await new Promise((resolve) => holder.close(resolve));
  });

  it('does not start if a file fails to load, and names the file', async () => {
    const certificates = [{ cert: files.cert, key: files.otherKey }];
    await expect(open({ listeners: [{ kind: 'tls', ...loopback, tls: { certificates } }] })).rejects.toMatchObject({
      code: 'INVALID_OPTION',
      message: expect.stringContaining(files.otherKey),
    });
    const missing = { certificates: [{ cert: '/nowhere/cert.pem', key: files.key }] };
    await expect(open({ listeners: [{ kind: 'wss', ...loopback, tls: missing }] })).rejects.toThrow(
      '/nowhere/cert.pem',
    );
  });
});

describe('The PROXY protocol', () => {
  const header = 'PROXY TCP4 203.0.113.9 198.51.100.1 40000 1883\r\n';
  const trusted = { ...loopback, proxyProtocol: ['127.0.0.0/8'] };

  /** Opens a socket to the broker and sends `bytes`. */
  const through = (port: number, bytes: string | Buffer): Promise<Socket> =>
    new Promise((resolve, reject) => {
      const socket = connectTcp({ host: '127.0.0.1', port }, () => {
        socket.write(bytes);
        resolve(socket);
      });
      socket.on('error', reject);
    });

  const ended = (socket: Socket) =>
    new Promise<string>((resolve) => {
      socket.on('close', () => resolve('closed')).resume();
      socket.removeAllListeners('error').on('error', () => {});
    });

  it('supplies the client address behind a load balancer, for TCP, TLS and WebSocket', async () => {
    for (const kind of ['tcp', 'tls', 'ws', 'wss'] as const) {
      const listener = kind === 'tcp' || kind === 'ws' ? { kind, ...trusted } : { kind, ...trusted, tls };
      await using rig = await open({ listeners: [listener], auth: { anonymous: 'everywhere' } });
      const { port } = rig.broker.addresses[0] ?? { port: 0 };
      const raw = await through(port, header);
      const { WebSocket, createWebSocketStream } = await import('ws');
      const stream = () => {
        const carrier =
          kind === 'tls' || kind === 'wss'
            ? connectTls({ socket: raw, servername: 'localhost', ca: authority.cert })
            : raw;
        if (kind === 'tcp' || kind === 'tls') return carrier;
        return createWebSocketStream(
          new WebSocket('ws://localhost/mqtt', ['mqtt'], { createConnection: () => carrier }),
        );
      };
      const client = new mqtt.MqttClient(stream as never, { reconnectPeriod: 0, clientId: `by-${kind}` });
      await new Promise((resolve, reject) => client.on('connect', resolve).on('error', reject));
      expect(rig.seen.map(({ peer }) => [peer.address, peer.port, peer.scope])).toEqual([
        ['203.0.113.9', 40_000, 'remote'],
      ]);
      await client.endAsync();
    }
  });

  it.each([
    ['trusted', 'pump-7'],
    ['ignored', undefined],
  ] as const)('supplies the name in a certificate that a load balancer has verified: %s', async (given, commonName) => {
    const name = Buffer.from('pump-7').toString('hex');
    const tls = `20000e0700000000220006${name}`;
    const named = Buffer.from(`0d0a0d0a000d0a515549540a2111001dcb007109c63364019c40075b${tls}`, 'hex');
    await using rig = await open({ listeners: [{ kind: 'tcp', ...trusted, proxyCertificates: given }] });
    const raw = await through(rig.broker.addresses[0]?.port ?? 0, named);
    const client = new mqtt.MqttClient(() => raw, { reconnectPeriod: 0 });
    await new Promise<void>((resolve) => client.on('error', () => {}).on('close', () => resolve()));
    expect(rig.seen.map(({ peer }) => peer.certificate?.commonName)).toEqual([commonName]);
  });

  it('does not make a remote client local', async () => {
    await using rig = await open({ listeners: [{ kind: 'tcp', ...trusted }] });
    const { port } = rig.broker.addresses[0] ?? { port: 0 };
    const raw = await through(port, header);
    const client = new mqtt.MqttClient(() => raw, { reconnectPeriod: 0, protocolVersion: 5 });
    const refusal = await new Promise<Error>((resolve) => client.on('error', resolve));
    expect(refusal.message).toMatch(/Not authorized/);
    client.end(true);
  });

  // [attack 44]
  it('is rejected from untrusted addresses, and required from trusted ones (attack 44)', async () => {
    const connect = Buffer.from('101000044d5154540402003c000474657374', 'hex');
    for (const [proxyProtocol, bytes] of [
      [['192.0.2.0/24'], header], // not from a trusted address
      [['127.0.0.1'], connect], // no header
      [['127.0.0.1'], `${'PROXY TCP4 '.padEnd(120, 'x')}`],
      [['127.0.0.1'], Buffer.from('0d0a0d0a000d0a515549540a2111ffff', 'hex')],
    ] as const) {
      await using rig = await open({ listeners: [{ kind: 'tcp', ...loopback, proxyProtocol }] });
      const { port } = rig.broker.addresses[0] ?? { port: 0 };
      expect(await ended(await through(port, bytes))).toBe('closed');
      expect(rig.seen).toEqual([]);
    }
  });

  it('header must arrive in time', async () => {
    await using rig = await open({ listeners: [{ kind: 'tcp', ...trusted }], limits: { connectTimeoutMs: 30 } });
    const { port } = rig.broker.addresses[0] ?? { port: 0 };
    expect(await ended(await through(port, 'PROXY'))).toBe('closed');
  });

  it('accepts only networks as trusted sources', async () => {
    for (const network of ['10.0.0.0/33', 'example.com', '10.0.0.0/8/8', '']) {
      await expect(open({ listeners: [{ kind: 'tcp', ...loopback, proxyProtocol: [network] }] })).rejects.toMatchObject(
        {
          code: 'INVALID_OPTION',
        },
      );
    }
  });
});
