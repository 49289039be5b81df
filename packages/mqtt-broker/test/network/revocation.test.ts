// Revoked client certificates, with a typical certificate authority created by openssl.

import { once } from 'node:events';
import { writeFile } from 'node:fs/promises';
import { type AddressInfo, connect as connectTcp } from 'node:net';
import { type ConnectionOptions, connect, createServer, Server, TLSSocket } from 'node:tls';
import { afterEach, beforeAll, describe, expect, it, jest } from '@jest/globals';
import { createMemoryMeta } from '@robustmq/meta-raft/testing';
import { ManualClock, systemClock } from '@robustmq/stdx/clock';
import { nullLogger } from '@robustmq/stdx/logger';
import { MemoryShardStorage } from '@robustmq/storage-adapter';
import mqtt from 'mqtt';
import type { ClientReader } from '../../src/connection/client-reader.js';
import { createRunningBroker } from '../../src/create-broker.js';
import { TlsCredentials, type TlsOptions } from '../../src/network/transport/tls-credentials.js';
import { OpensslAuthority } from '../support/openssl-authority.js';
import { newAuthority } from '../support/test-certificates.js';

const DAY_MS = 86_400_000;
const inDays = (days: number) => new Date(Date.now() + days * DAY_MS);

let authority: OpensslAuthority;
let good: ConnectionOptions;
let revoked: ConnectionOptions;
let tls: TlsOptions & { readonly crl: string };

beforeAll(async () => {
  authority = await OpensslAuthority.create();
  good = await authority.device('good');
  revoked = await authority.device('revoked');
  await authority.revoke('revoked');
  const server = await (await newAuthority('server authority')).issue({ commonName: 'server' });
  await writeFile(authority.path('server.pem'), server.cert);
  await writeFile(authority.path('server.key'), server.key);
  await writeFile(authority.path('chain.pem'), await authority.chain());
  const certificates = [{ cert: authority.path('server.pem'), key: authority.path('server.key') }];
  tls = { certificates, ca: authority.path('chain.pem'), crl: authority.path('lists.pem') };
}, 60_000);

/** Writes the lists of both authorities. The intermediate's list may be expired. */
async function writeLists(until: Date, signers: readonly ('root' | 'intermediate')[] = ['root', 'intermediate']) {
  const from = inDays(-3);
  const lists: string[] = [];
  for (const signer of signers)
    lists.push(await authority.list(signer, { from, until: signer === 'root' ? inDays(9) : until }));
  await writeFile(tls.crl, lists.join('\n'));
}

interface Line {
  readonly fields: Record<string, unknown>;
  readonly message: string;
}

function noting() {
  const lines: Line[] = [];
  let onLine = () => {};
  const note = (fields: Record<string, unknown>, message: string) => {
    lines.push({ fields, message });
    onLine();
  };
  const logger = { ...nullLogger, info: note, warn: note, error: note, child: () => logger };
  const said = async (pattern: RegExp): Promise<Line> => {
    for (;;) {
      const found = lines.find(({ message }) => pattern.test(message));
      if (found !== undefined) return found;
      await new Promise<void>((resolve) => {
        onLine = resolve;
      });
    }
  };
  return { logger: logger as never, lines, said }; // only the Logger methods that are called
}

/** Reports whether a client passes the handshake. A client sees a refusal only when it reads. */
function knock(port: number, client: ConnectionOptions): Promise<'let in' | 'refused'> {
  return new Promise((resolve) => {
    const socket = connect({ host: '127.0.0.1', port, rejectUnauthorized: false, ...client }, () => {
      socket.write(Buffer.from('100c00044d5154540402003c0000', 'hex')); // CONNECT
    });
    socket.once('data', () => {
      resolve('let in');
      socket.destroy();
    });
    for (const event of ['error', 'close']) socket.on(event, () => resolve('refused'));
  });
}

describe.each(['required', 'optional'] as const)(
  'With client certificates %s, revocation lists',
  (clientCertificate) => {
    async function start() {
      const notes = noting();
      const broker = await createRunningBroker({
        storage: new MemoryShardStorage({ clock: systemClock }),
        meta: createMemoryMeta(),
        logger: notes.logger,
        listeners: [{ kind: 'tls', host: '127.0.0.1', port: 0, tls: { ...tls, clientCertificate } }],
      });
      return { ...notes, port: broker.addresses[0]?.port ?? 0, [Symbol.asyncDispose]: () => broker.close() };
    }

    it('of a root and an intermediate admit valid certificates, and refuse revoked ones', async () => {
      await writeLists(inDays(9));
      await using rig = await start();
      expect(await knock(rig.port, good)).toBe('let in');
      expect(await knock(rig.port, revoked)).toBe('refused');
      await rig.said(/its TLS certificate is revoked/);
    });

    it('that have expired are reported as the cause, instead of the device', async () => {
      await writeLists(inDays(-1));
      await using rig = await start();
      expect((await rig.said(/a revocation list has expired: replace the file/)).fields).toMatchObject({
        file: tls.crl,
        name: 'intermediate',
      });
      expect(await knock(rig.port, good)).toBe('refused');
      await rig.said(/the revocation list of the CA that signed .* has expired/);
    });

    it('are reported as incomplete if one is missing', async () => {
      await writeLists(inDays(9), ['intermediate']);
      await using rig = await start();
      expect((await rig.said(/has no revocation list for a CA:/)).fields).toMatchObject({ authority: 'root' });
      expect(await knock(rig.port, good)).toBe('refused');
      await rig.said(/crl has no revocation list/);
    });
  },
);

it('A revocation list and a certificate that expire soon are logged once a day', async () => {
  await writeLists(inDays(9));
  const clock = new ManualClock({ wallTimeMs: inDays(5).getTime() });
  const { logger, lines } = noting();
  const credentials = await TlsCredentials.load(tls, { clock, logger });
  const names = () => lines.splice(0).map(({ fields, message }) => `${fields['name']}: ${message.split(':')[0]}`);
  expect(names()).toEqual(['server: a certificate has expired']); // it is valid for a day
  expect(credentials.files.expiry).toMatch(/^the certificate .*server\.pem expired on /);
  await clock.advance(2 * DAY_MS);
  await credentials.reload();
  await credentials.reload();
  expect(names()).toEqual([
    'server: a certificate has expired',
    'root: a revocation list expires soon',
    'intermediate: a revocation list expires soon',
  ]);
  await clock.advance(2 * DAY_MS);
  await credentials.reload();
  expect(names()).toEqual([
    'server: a certificate has expired',
    'root: a revocation list has expired',
    'intermediate: a revocation list has expired',
  ]);
  credentials.close();
});

it('A crl file without a revocation list is reported as the cause', async () => {
  const options = { ...tls, crl: authority.path('chain.pem') };
  await expect(TlsCredentials.load(options, { clock: new ManualClock(), logger: nullLogger })).rejects.toThrow(
    /^crl .*chain.pem has no valid revocation list/,
  );
});

describe.each([
  { maxVersion: 'TLSv1.2' },
  { maxVersion: 'TLSv1.3' },
  { maxVersion: 'TLSv1.3', servername: 'server' },
] as const)('With ticket keys that processes share, a session of %j', (client) => {
  const ticketKeys = Buffer.alloc(48, 7);

  async function listen(options: Partial<TlsOptions> = {}) {
    const clock = new ManualClock({ wallTimeMs: Date.now() });
    const deps = { clock, logger: nullLogger, ticketKeys };
    const credentials = await TlsCredentials.load({ ...tls, clientCertificate: 'required', ...options }, deps);
    process.argv.push(String(Math.random())); // Node derives its default session id context from the command line
    const server = createServer(credentials.serverOptions, (socket) =>
      socket.end(socket.isSessionReused() ? 'resumed' : 'new'),
    );
    process.argv.pop();
    credentials.watch((context) => server.setSecureContext(context));
    await once(server.listen(0, '127.0.0.1'), 'listening');
    const { port } = server.address() as AddressInfo;
    const visit = (device: ConnectionOptions) =>
      new Promise<{ outcome: string; returning: ConnectionOptions }>((resolve) => {
        const result = { outcome: 'refused', returning: device };
        connect({ host: '127.0.0.1', port, rejectUnauthorized: false, ...client, ...device })
          .on('session', (session) => Object.assign(result, { returning: { ...device, session } }))
          .on('data', (data) => Object.assign(result, { outcome: String(data) }))
          .on('error', () => {})
          .on('close', () => resolve(result));
      });
    return { clock, credentials, visit, [Symbol.asyncDispose]: () => server[Symbol.asyncDispose]() };
  }

  it('resumes in another process until its certificate is revoked', async () => {
    const name = Object.values(client).join('-');
    await writeLists(inDays(9));
    await using one = await listen();
    await using other = await listen();
    const { returning } = await one.visit(await authority.device(name));
    expect((await other.visit(returning)).outcome).toBe('resumed');
    await authority.revoke(name);
    await writeLists(inDays(9));
    for (const { credentials, visit } of [one, other]) {
      await credentials.reload();
      expect((await visit(returning)).outcome).toBe('refused');
    }
    expect((await other.visit((await one.visit(good)).returning)).outcome).toBe('resumed');
  });

  it('does not resume on a stricter listener, or after the revocation list has expired', async () => {
    await writeLists(inDays(0.01));
    await using lenient = await listen({ crl: undefined });
    await using strict = await listen();
    expect((await strict.visit((await lenient.visit(revoked)).returning)).outcome).toBe('refused');
    const { returning } = await strict.visit(good);
    await strict.clock.advance(0.02 * DAY_MS);
    await strict.credentials.reload();
    expect((await strict.visit(returning)).outcome).toBe('new'); // OpenSSL has the real clock
  });
});

describe('New files', () => {
  async function load(options: Partial<TlsOptions> = {}) {
    await writeLists(inDays(9));
    const ca = authority.path('replaced.pem');
    await writeFile(ca, await authority.chain());
    const clock = new ManualClock({ wallTimeMs: Date.now() });
    const given = { ...tls, ca, clientCertificate: 'required', ...options } as const;
    const restart = () => TlsCredentials.load(given, { clock, logger: nullLogger });
    return { ca, clock, restart, credentials: await restart() };
  }
  const forgeLists = async () => {
    const [other, dates] = [await OpensslAuthority.create(), { from: inDays(-1), until: inDays(9) }];
    await writeFile(tls.crl, (await other.list('root', dates)) + (await other.list('intermediate', dates)));
  };

  it.each<[string, (ca: string) => Promise<void>, RegExp]>([
    ['an empty CA file', (ca) => writeFile(ca, ''), /every client .* is refused: .* is not a PEM file/],
    ['a truncated CA file', async (ca) => writeFile(ca, (await authority.chain()).slice(0, -99)), /root.*damaged/],
    ['an expired list', () => writeLists(inDays(-1)), /revocation list of "intermediate" .* expired on/],
  ])('with %s are refused, but start with a problem', async (_what, spoil, why) => {
    const { ca, credentials, restart } = await load();
    expect(credentials.files.problem).toBeUndefined();
    await spoil(ca);
    expect(await credentials.reload()).toBe('refused');
    expect(credentials.files).toMatchObject({ failure: expect.stringMatching(why), problem: undefined });
    expect((await restart()).files.problem).toMatch(why);
  });

  it.each([
    ['a missing list', () => writeLists(inDays(9), ['root'])],
    ['lists of other CAs of the same names', forgeLists],
  ])('with %s keep the previous list, and start without a problem', async (_what, spoil) => {
    const { credentials, restart } = await load();
    await spoil();
    expect(await credentials.reload()).toBe('refused');
    expect(credentials.files.failure).toMatch('no revocation list that the CA "intermediate" has');
    expect([credentials.files.problem, (await restart()).files.problem]).toEqual([undefined, undefined]);
  });

  it('end the problem of a list that has expired in use, which was announced before', async () => {
    const { clock, credentials } = await load();
    await writeLists(inDays(0.1));
    await credentials.reload();
    expect(credentials.files.expiry).toMatch(/^the revocation list of "intermediate" .* expires on/);
    await clock.advance(0.2 * DAY_MS);
    await credentials.reload();
    expect(credentials.files.problem).toMatch(/^every client .* is refused: the revocation list .* expired on/);
    await writeLists(inDays(9));
    expect(await credentials.reload()).toBe('replaced');
    expect(credentials.files).toMatchObject({ problem: undefined, expiry: undefined });
  });
});

describe.each(['tls', 'wss'] as const)('An open %s connection', (kind) => {
  it('ends when its certificate or its CA is listed, and only then', async () => {
    const own = await OpensslAuthority.create();
    const [ca, crl] = [own.path('chain.pem'), own.path('lists.pem')];
    await writeFile(ca, await own.chain());
    const publish = async (until = inDays(9), signers: ('root' | 'intermediate')[] = ['root', 'intermediate']) => {
      let lists = '';
      for (const signer of signers) lists += await own.list(signer, { from: inDays(-3), until });
      await writeFile(crl, lists);
    };
    await publish();
    const options = { ...tls, ca, crl, clientCertificate: 'required' } as const;
    const listener = { kind, host: '127.0.0.1', port: 0, tls: options };
    await using broker = await createRunningBroker({
      logger: nullLogger,
      listeners: [listener, { ...listener, tls: { ...options, crl: undefined } }],
    });
    const login = async (device: object, index = 0) => {
      const settings = { ...device, rejectUnauthorized: false, protocolVersion: 5, reconnectPeriod: 0 } as const;
      const client = await mqtt.connectAsync(`${broker.addresses[index]?.url}`, settings);
      const ended = new Promise((resolve) => client.once('disconnect', ({ reasonCode }) => resolve(reasonCode)));
      return { ended, works: () => client.publishAsync('a', '', { qos: 1 }) };
    };
    const [stolenFiles, keptFiles] = [await own.device('stolen'), await own.device('kept')];
    const [stolen, kept, unchecked] = [await login(stolenFiles), await login(keptFiles), await login(stolenFiles, 1)];

    let onReader = (_reader: ClientReader) => {};
    const accepted = new Promise<ClientReader>((resolve) => {
      onReader = resolve;
    });
    const readers = await broker.readers.listen({
      listeners: [{ ...listener, kind: 'tls' }],
      connectionsMax: 1,
      onRefused: () => {},
      accept: ({ peer }) => onReader(broker.readers.open(peer)),
    });
    const consumer = connect({
      ...stolenFiles,
      host: '127.0.0.1',
      port: readers.all[0]?.port ?? 0,
      rejectUnauthorized: false,
    });
    consumer.on('error', () => {});
    const reader = await accepted;
    await reader.logIn({ clientId: 'consumer' });
    const { signal } = reader;
    const reload = () => Promise.all([broker.reconfigure({ rules: [], limits: {} }), readers.all[0]?.renew?.()]);

    for (const spoil of [() => publish(inDays(-1)), () => publish(inDays(9), ['root'])]) {
      await spoil();
      await reload();
      await stolen.works();
    }
    expect(signal.aborted).toBe(false);

    await own.revoke('stolen');
    await publish();
    await reload();
    expect([await stolen.ended, signal.aborted]).toEqual([0x98, true]);
    await kept.works();

    await own.revoke('intermediate', 'root');
    await publish();
    await reload();
    expect(await kept.ended).toBe(0x98);
    await unchecked.works();
    consumer.destroy();
    await readers.close();
  });
});

it('A connection ends when an intermediate CA that only its client has is listed', async () => {
  const own = await OpensslAuthority.create();
  const [crl, dates] = [own.path('lists.pem'), { from: inDays(-1), until: inDays(9) }];
  const publish = async () => writeFile(crl, (await own.list('root', dates)) + (await own.list('intermediate', dates)));
  await publish();
  const options = { ...tls, ca: own.path('root.pem'), crl, clientCertificate: 'required' } as const;
  await using broker = await createRunningBroker({
    logger: nullLogger,
    listeners: [{ kind: 'tls', host: '127.0.0.1', port: 0, tls: options }],
  });
  const { cert, key } = await own.device('meter');
  const device = { cert: cert + (await own.text('intermediate.pem')), key, rejectUnauthorized: false };
  const client = await mqtt.connectAsync(`${broker.addresses[0]?.url}`, {
    ...device,
    protocolVersion: 5,
    reconnectPeriod: 0,
  });
  const ended = new Promise((resolve) => client.once('disconnect', ({ reasonCode }) => resolve(reasonCode)));
  await own.revoke('intermediate', 'root');
  await publish();
  await broker.reconfigure({ rules: [], limits: {} });
  expect(await ended).toBe(0x98);
});

describe('On a runtime without the private internals of TLS', () => {
  afterEach(() => void jest.restoreAllMocks());

  /** Lets `change` alter the server's socket before the listeners of the events run. */
  function alter(events: readonly string[], change: (socket: TLSSocket) => void): void {
    const { emit } = Server.prototype;
    jest.spyOn(Server.prototype, 'emit').mockImplementation(function (this: Server, ...values: unknown[]) {
      if (events.includes(String(values[0]))) for (const one of values) if (one instanceof TLSSocket) change(one);
      return Reflect.apply(emit, this, values);
    });
  }
  const hideParent = () => alter(['keylog', 'secureConnection'], (socket) => Reflect.set(socket, '_parent', null));

  async function start(listener: { kind?: 'wss'; tls?: TlsOptions; proxyProtocol?: string[] } = {}) {
    await writeLists(inDays(9));
    const notes = noting();
    const names: unknown[] = [];
    const broker = await createRunningBroker({
      logger: notes.logger,
      auth: { anonymous: 'everywhere' },
      hooks: { onConnect: ({ peer }) => void names.push(peer.certificate?.commonName) },
      listeners: [
        { kind: 'tls', host: '127.0.0.1', port: 0, tls: { ...tls, clientCertificate: 'optional' }, ...listener },
      ],
    });
    return { ...notes, names, port: broker.addresses[0]?.port ?? 0, [Symbol.asyncDispose]: () => broker.close() };
  }

  it('without _parent, a certificate that could not be revoked later is refused', async () => {
    await using rig = await start();
    hideParent();
    expect([await knock(rig.port, good), await knock(rig.port, {})]).toEqual(['refused', 'let in']);
    await rig.said(/this runtime hides the TCP socket/);
  });

  it('without _parent, a listener that needs no TCP socket admits certificates', async () => {
    const { crl: _, ...withoutLists } = tls;
    await using rig = await start({ tls: { ...withoutLists, clientCertificate: 'required' } });
    hideParent();
    expect([await knock(rig.port, good), rig.names]).toEqual(['let in', ['good']]);
  });

  it('without _parent, a client is not admitted under the address of its proxy', async () => {
    await using rig = await start({ proxyProtocol: ['127.0.0.1'] });
    const proxied = async () => {
      const socket = connectTcp(rig.port, '127.0.0.1');
      await new Promise((resolve) => socket.write('PROXY TCP4 192.0.2.1 192.0.2.2 1000 8883\r\n', resolve));
      return await knock(rig.port, { socket });
    };
    expect(await proxied()).toBe('let in');
    hideParent();
    expect(await proxied()).toBe('refused');
  });

  it('without the event secure, a client keeps the certificate that was verified', async () => {
    await using rig = await start({ kind: 'wss' });
    jest.spyOn(TLSSocket.prototype, 'prependOnceListener').mockReturnThis();
    alter(['upgrade'], (socket) => {
      const renegotiated = { ...socket.getPeerCertificate(), subject: { CN: 'admin' } };
      Reflect.set(socket, 'getPeerCertificate', () => renegotiated);
    });
    const options = { ...Object(good), rejectUnauthorized: false, reconnectPeriod: 0 };
    await (await mqtt.connectAsync(`wss://127.0.0.1:${rig.port}`, options)).endAsync();
    expect(rig.names).toEqual(['good']);
  });

  it('if authorized cannot be overwritten, a resumed session with an expired certificate is refused', async () => {
    await using rig = await start();
    alter(['keylog', 'secureConnection'], (socket) => {
      if (!socket.authorized) return void Reflect.set(socket, 'isSessionReused', () => true);
      const expired = { ...socket.getPeerCertificate(), valid_to: inDays(-1).toUTCString() };
      Object.defineProperties(socket, {
        getPeerCertificate: { value: () => expired },
        authorized: { get: () => true, set: () => {} },
        authorizationError: { get: () => null, set: () => {} },
      });
    });
    expect(await knock(rig.port, good)).toBe('refused');
    await rig.said(/its TLS certificate has expired/);
  });
});
