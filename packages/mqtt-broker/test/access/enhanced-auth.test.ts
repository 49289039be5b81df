// Enhanced authentication: SCRAM-SHA-256 with the RFC test vectors, and AUTH before CONNACK and on a live connection.

import { once } from 'node:events';
import { connect } from 'node:net';
import { describe, expect, it } from '@jest/globals';
import { createMemoryMeta } from '@robustmq/meta-raft/testing';
import { usersPrefix } from '../../src/access/access-store.js';
import type { EnhancedAuthenticator, EnhancedStep } from '../../src/access/enhanced-authenticator.js';
import { saslPrep } from '../../src/access/sasl-prep.js';
import { ScramAuthenticator } from '../../src/access/scram-authenticator.js';
import { formatScramVerifier, parseScramVerifier, scramVerifierOf } from '../../src/access/scram-verifier.js';
import { encodeUser } from '../../src/access/user-record.js';
import { AccessStore, ReasonCode } from '../../src/index.js';
import { PINGREQ } from '../../src/protocol/encode.js';
import { type MemoryLink, TestBroker, type TestBrokerOptions, TestClient } from '../../src/testing/index.js';
import { ScramClient } from '../support/scram-client.js';

const SCRAM = 'SCRAM-SHA-256';
const scram = (authenticationData: Buffer | undefined, authenticationMethod = SCRAM) =>
  authenticationData === undefined ? { authenticationMethod } : { authenticationMethod, authenticationData };
const AGAIN = ReasonCode.reAuthenticate;
const CONTINUE = ReasonCode.continueAuthentication;

/** Hashed once, because it takes longer than a test. */
const PENCIL = await encodeUser({ password: 'pencil', scram: 'kept', role: undefined });

/** Starts a broker on which ann has a password. */
async function start(options: Partial<TestBrokerOptions> = {}) {
  const meta = createMemoryMeta();
  await meta.put(`${usersPrefix('default')}ann`, PENCIL);
  const seen: (string | undefined)[] = [];
  const hooks = {
    authorizer: {
      mayPublish: ({ username }: { username: string | undefined }) => {
        seen.push(username);
        return 'allow' as const;
      },
      maySubscribe: () => 'allow' as const,
    },
    ...options.hooks,
  };
  const broker = await TestBroker.start({ meta, ...options, hooks });
  return { broker, meta, seen, [Symbol.asyncDispose]: () => broker.close() };
}

/** Runs the whole exchange, and returns its final packet. */
async function login(client: TestClient, { username = 'ann', password = 'pencil', ...fields } = {}) {
  const side = new ScramClient(username, password);
  client.sendConnect({ clientId: 'c', properties: scram(side.first()), ...fields });
  const challenge = await client.receive('auth');
  expect(challenge).toMatchObject({ reasonCode: CONTINUE, properties: { authenticationMethod: SCRAM } });
  client.auth({ reasonCode: CONTINUE, properties: scram(side.final(challenge.properties?.authenticationData)) });
  return { side, connack: await client.receive('connack') };
}

describe('SCRAM-SHA-256', () => {
  const nonce = '%hvYDpWUa2RaTCAfuxFIlj)hNlF$k0';
  const salt = Buffer.from('W22ZaJ0SNY7soEsUEjb6gQ==', 'base64');
  const open = async (password = 'pencil') => {
    const verifier = await scramVerifierOf(password, { salt, iterations: 4096 });
    const source = { scramSize: 1, scramOf: (name: string) => (name === 'user' ? verifier : undefined) };
    return new ScramAuthenticator(source, () => nonce);
  };
  const both = 'rOprNGfwEbeRWgbNEkqO%hvYDpWUa2RaTCAfuxFIlj)hNlF$k0';
  const first = Buffer.from('n,,n=user,r=rOprNGfwEbeRWgbNEkqO');
  const final = Buffer.from(`c=biws,r=${both},p=dHzbZapWIk4jUhN+Ute9ytag9zjfMHgsqmmiz7AndVQ=`);

  it('reproduces the exchange of RFC 7677 §3', async () => {
    const exchange = (await open()).begin();
    const challenge = await exchange.next(first);
    expect(String(challenge.kind === 'continue' && challenge.data)).toBe(`r=${both},s=W22ZaJ0SNY7soEsUEjb6gQ==,i=4096`);
    const end = await exchange.next(final);
    expect(end).toMatchObject({ kind: 'accepted', username: 'user' });
    expect(String(end.kind === 'accepted' && end.data)).toBe('v=6rriTRBi23WpRR/wtup+mMhUZUn/dB5nLTJRsjl95G4=');
  });

  it.each([
    ['another password', first, final, 'pencils'],
    ['a proof with one bit turned', first, Buffer.from(String(final).replace('p=dH', 'p=dP')), 'pencil'],
    ['a proof that is too short', first, Buffer.from(`c=biws,r=${both},p=dHzb`), 'pencil'],
    ['a nonce of another conversation', first, Buffer.from(String(final).replace('r=rO', 'r=rX')), 'pencil'],
    ['another header than at first', first, Buffer.from(String(final).replace('biws', 'eSws')), 'pencil'],
    ['no proof', first, Buffer.from(`c=biws,r=${both}`), 'pencil'],
    ['nothing', first, undefined, 'pencil'],
    ['too much', first, Buffer.alloc(5000, 'x'), 'pencil'],
  ])('rejects %s', async (_, one, two, password) => {
    const exchange = (await open(password)).begin();
    expect((await exchange.next(one)).kind).toBe('continue');
    expect((await exchange.next(two)).kind).toBe('refused');
  });

  it.each([
    'p=tls-unique,,n=user,r=abc', // channel binding
    'n,a=admin,n=user,r=abc', // for another user
    'n,,m=ext,n=user,r=abc', // a mandatory extension
    'n,,n=us=er,r=abc',
    'n,,n=,r=abc',
    'n,,n=user',
    'n,,n=user,r=a b',
    'n,,n=us\u0007er,r=abc',
    '',
  ])('rejects "%s" immediately', async (text) => {
    expect((await (await open()).begin().next(Buffer.from(text))).kind).toBe('refused');
  });

  it('responds for an unknown user as for an existing one, consistently', async () => {
    const scram = await open();
    const challenge = async () => {
      const step = await scram.begin().next(Buffer.from('n,,n=nobody,r=abc'));
      return step.kind === 'continue' ? String(step.data) : step.kind;
    };
    expect(await challenge()).toMatch(/^r=abc.+,s=.{24},i=15000$/);
    expect(await challenge()).toBe(await challenge());
  });

  it('stores a verifier in the format of RFC 5803, and parses no other', async () => {
    const verifier = await scramVerifierOf('pencil', { salt, iterations: 4096 });
    const text = formatScramVerifier(verifier);
    expect(text).toBe(
      'SCRAM-SHA-256$4096:W22ZaJ0SNY7soEsUEjb6gQ==$WG5d8oPm3OtcPnkdi4Uo7BkeZkBFzpcXkuLmtbsT4qY=:wfPLwcE6nTWhTAmQ7tl2KeoiWGPlZqQxSrmfPwDl2dU=',
    );
    expect(parseScramVerifier(text)).toEqual(verifier);
    for (const wrong of ['', text.replace('4096', '4095'), text.replace('256', '1'), text.slice(0, -8), `${text}$`]) {
      expect(parseScramVerifier(wrong)).toBeUndefined();
    }
  });

  it('prepares names and passwords (RFC 4013 §3)', () => {
    const examples = [
      ['I\u00ADX', 'IX'],
      ['user', 'user'],
      ['USER', 'USER'],
      ['\u00AA', 'a'],
      ['\u2168', 'IX'],
      ['a\u00A0b', 'a b'],
      ['\u0007', undefined],
      ['\u00AD', undefined],
      ['\uE000', undefined],
    ] as const;
    for (const [text, prepared] of examples) expect(saslPrep(text)).toBe(prepared);
  });

  it('rejects more combining marks on one character than any language uses', () => {
    const most = `a${'\u0316\u0316\u0301'.repeat(10)}`;
    expect(saslPrep(`${most} ${most}`)).toBe(`${most} ${most}`.normalize('NFKC'));
    const tooMany = [
      '\u0301\u0316'.repeat(16),
      '\u0301\uFF9E'.repeat(16),
      '\u0301\uFE0F'.repeat(31),
      '\u0344'.repeat(16),
    ];
    for (const marks of tooMany) expect(saslPrep(`a${marks}`)).toBeUndefined();
  });
});

describe('A user whose password predates SCRAM', () => {
  async function startWith(record: (hash: string) => object) {
    const at = await start();
    const { value } = (await at.meta.get('mqtt/default/users/ann')) ?? { value: Buffer.alloc(0) };
    const { hash } = JSON.parse(String(value));
    await at.meta.put('mqtt/default/users/old', Buffer.from(JSON.stringify(record(hash))));
    await at.broker.idle();
    return { ...at, stored: async () => JSON.parse(String((await at.meta.get('mqtt/default/users/old'))?.value)) };
  }

  /** Hashing runs on threads, which idle() does not wait for. */
  async function connack(client: TestClient, fields: object): Promise<number> {
    return (await client.connect({ clientId: 'c', username: 'old', ...fields })).reasonCode;
  }

  it('can use SCRAM after the next password login', async () => {
    await using at = await startWith((hash) => ({ hash }));
    expect((await login(at.broker.open(), { username: 'old' })).connack.reasonCode).toBe(ReasonCode.notAuthorized);
    expect(await connack(at.broker.open(), { password: 'wrong' })).toBe(ReasonCode.badUserNameOrPassword);
    expect(await at.stored()).toEqual({ hash: expect.any(String) });
    expect(await connack(at.broker.open(), { password: 'pencil' })).toBe(0);
    await at.broker.idle();
    expect((await at.stored()).scram).toMatch(/^SCRAM-SHA-256\$/);
    expect((await login(at.broker.open(), { username: 'old' })).connack.reasonCode).toBe(0);
  });

  it('gets no verifier if SCRAM was declined', async () => {
    await using at = await startWith((hash) => ({ hash, scram: 'none' }));
    expect(await connack(at.broker.open(), { password: 'pencil' })).toBe(0);
    await at.broker.idle();
    expect((await at.stored()).scram).toBe('none');
  });
});

describe('A client that authenticates with AUTH', () => {
  it('is accepted by its proof, and the server authenticates itself [MQTT-4.12.0-2] [MQTT-4.12.0-5]', async () => {
    await using started = await start();
    const client = started.broker.open();
    const { side, connack } = await login(client);
    expect(connack).toMatchObject({ reasonCode: 0, properties: { authenticationMethod: SCRAM } });
    expect(side.verify(connack.properties?.authenticationData)).toBe(true);
    client.publish({ topicName: 't', qos: 1 });
    await client.receive('puback');
    expect(started.seen).toEqual(['ann']);
  });

  it('can do so over a socket, with the password of a user', async () => {
    await using started = await start({ listeners: [{ kind: 'tcp', host: '127.0.0.1', port: 0 }] });
    const socket = connect(started.broker.broker.addresses[0]?.port ?? 0, '127.0.0.1');
    const closed = once(socket, 'close').then(() => {});
    const link = {
      send: (bytes: Buffer) => socket.write(bytes),
      onBytes: (listener: (bytes: Buffer) => void) => socket.on('data', listener),
      closed,
    };
    const client = new TestClient(link as never as MemoryLink, 5);
    const { side, connack } = await login(client);
    expect([connack.reasonCode, side.verify(connack.properties?.authenticationData)]).toEqual([0, true]);
    client.disconnect();
    await closed;
  });

  it('is refused if its proof is wrong or the user is unknown: 0x87 [MQTT-4.12.0-4]', async () => {
    await using started = await start();
    for (const wrong of [{ password: 'pen' }, { username: 'bob' }]) {
      const client = started.broker.open();
      expect((await login(client, wrong)).connack.reasonCode).toBe(ReasonCode.notAuthorized);
      await client.closed;
    }
  });

  it('is refused if CONNECT names another user', async () => {
    await using started = await start();
    const client = started.broker.open();
    const side = new ScramClient('ann', 'pencil');
    client.sendConnect({ username: 'bob', properties: scram(side.first()) });
    const { properties } = await client.receive('auth');
    client.auth({ reasonCode: CONTINUE, properties: scram(side.final(properties?.authenticationData)) });
    expect((await client.receive('connack')).reasonCode).toBe(ReasonCode.notAuthorized);
  });

  it('is refused if no user has credentials for the method, or the method is unknown: 0x8C [MQTT-4.12.0-1]', async () => {
    await using started = await start();
    const connectWith = async (broker: TestBroker, method: string) =>
      (await broker.open().connect({ properties: scram(undefined, method) })).reasonCode;
    expect(await connectWith(started.broker, 'SCRAM-SHA-1')).toBe(ReasonCode.badAuthenticationMethod);
    const meta = createMemoryMeta();
    await new AccessStore(meta).setUser('ann', 'pencil', { scram: 'none' });
    await using without = await TestBroker.start({ meta });
    expect(await connectWith(without, SCRAM)).toBe(ReasonCode.badAuthenticationMethod);
  });

  it('may send only AUTH and DISCONNECT before CONNACK [MQTT-3.1.2-30]', async () => {
    await using started = await start();
    const begin = async () => {
      const client = started.broker.open();
      client.sendConnect({ properties: scram(new ScramClient('ann', 'pencil').first()) });
      await client.receive('auth');
      return client;
    };
    const sendings: readonly ((client: TestClient) => void)[] = [
      (client) => client.send(PINGREQ),
      (client) => client.publish({ topicName: 't' }),
      (client) => client.puback(1),
      (client) => client.sendConnect(),
    ];
    for (const send of sendings) {
      const client = await begin();
      send(client);
      expect((await client.receive('connack')).reasonCode).toBe(ReasonCode.protocolError);
      await client.closed;
    }
    const leaving = await begin();
    leaving.disconnect();
    await leaving.closed;
    expect(leaving.pending).toEqual([]);
  });

  // [MQTT5 §4.12.1]
  it('must use the same method in every packet, and respond with 0x18 [MQTT-4.12.0-3] [MQTT-4.12.0-5]', async () => {
    await using started = await start();
    for (const wrong of [
      { reasonCode: CONTINUE, properties: scram(Buffer.from('x'), 'SCRAM-SHA-1') },
      { reasonCode: AGAIN, properties: scram(Buffer.from('x')) },
    ]) {
      const client = started.broker.open();
      client.sendConnect({ properties: scram(new ScramClient('ann', 'pencil').first()) });
      await client.receive('auth');
      client.auth(wrong);
      expect((await client.receive('connack')).reasonCode).toBe(ReasonCode.protocolError);
    }
  });

  it('is limited in messages and time', async () => {
    const endless: EnhancedAuthenticator = { method: 'X', begin: () => ({ next: () => ({ kind: 'continue' }) }) };
    const silent: EnhancedAuthenticator = { method: 'Y', begin: () => ({ next: () => new Promise(() => {}) }) };
    await using started = await start({ hooks: { enhancedAuthenticators: [endless, silent] } });
    const talker = started.broker.open();
    talker.sendConnect({ properties: scram(undefined, 'X') });
    for (let i = 0; i < 8; i++) {
      await talker.receive('auth');
      talker.auth({ reasonCode: CONTINUE, properties: scram(undefined, 'X') });
    }
    expect((await talker.receive('connack')).reasonCode).toBe(ReasonCode.notAuthorized);

    const [idle, waiting] = [started.broker.open(), started.broker.open()];
    idle.sendConnect({ properties: scram(undefined, 'X') });
    await idle.receive('auth'); // and nothing more
    waiting.sendConnect({ properties: scram(undefined, 'Y') });
    await started.broker.idle();
    await started.broker.advance('16s');
    for (const client of [idle, waiting]) {
      await expect(client.receive('connack')).rejects.toThrow('the connection was closed');
    }
  });

  it('is refused by an authenticator that throws, at any point', async () => {
    const steps: readonly (() => EnhancedStep)[] = [
      () => ({ kind: 'continue' }),
      () => {
        throw new RangeError('broken');
      },
    ];
    for (const broken of [0, 1]) {
      const authenticator: EnhancedAuthenticator = {
        method: 'X',
        begin: () => {
          if (broken === 0) throw new RangeError('broken');
          let at = 0;
          return { next: async () => steps[at++]?.() ?? { kind: 'refused', why: 'over' } };
        },
      };
      await using started = await start({ hooks: { enhancedAuthenticators: [authenticator] } });
      const client = started.broker.open();
      client.sendConnect({ properties: scram(undefined, 'X') });
      if (broken === 1) {
        await client.receive('auth');
        client.auth({ reasonCode: CONTINUE, properties: scram(undefined, 'X') });
      }
      expect((await client.receive('connack')).reasonCode).toBe(ReasonCode.notAuthorized);
    }
  });

  it.each([
    ['the word of other hooks', 'deny'],
    ['their change', { allow: false }],
    ['nothing', undefined],
    ['nobody', { kind: 'accepted' }],
    ['no time that there is', { kind: 'accepted', username: 'ann', expiresAtMs: Number.NaN }],
    ['more than fits a packet', { kind: 'continue', data: Buffer.alloc(65_536) }],
    ['a text for data', { kind: 'continue', data: 'x' }],
  ])('is refused by an authenticator that returns %s', async (_, answer) => {
    const next = () => answer as EnhancedStep; // as in untyped JavaScript
    await using started = await start({
      hooks: { enhancedAuthenticators: [{ method: 'X', begin: () => ({ next }) }] },
    });
    const { reasonCode } = await started.broker.open().connect({ properties: scram(undefined, 'X') });
    expect(reasonCode).toBe(ReasonCode.notAuthorized);
  });

  it('is refused immediately by an authenticator that starts no exchange', async () => {
    const begin = () => undefined as never; // as in untyped JavaScript
    await using started = await start({ hooks: { enhancedAuthenticators: [{ method: 'X', begin }] } });
    const { reasonCode } = await started.broker.open().connect({ properties: scram(undefined, 'X') });
    expect(reasonCode).toBe(ReasonCode.notAuthorized);
  });
});

describe('A connected client', () => {
  async function loggedIn(options: Partial<TestBrokerOptions> = {}) {
    const started = await start(options);
    const client = started.broker.open();
    await login(client);
    return { ...started, client };
  }

  it('reauthenticates while messages flow', async () => {
    await using started = await loggedIn();
    const { client } = started;
    const side = new ScramClient('ann', 'pencil', 'another');
    client.auth({ reasonCode: AGAIN, properties: scram(side.first()) });
    client.publish({ topicName: 't', qos: 1, packetId: 9 });
    const challenge = await client.receive('auth');
    expect((await client.receive('puback')).packetId).toBe(9);
    client.auth({ reasonCode: CONTINUE, properties: scram(side.final(challenge.properties?.authenticationData)) });
    const end = await client.receive('auth');
    expect(end).toMatchObject({ reasonCode: 0, properties: { authenticationMethod: SCRAM } });
    expect(side.verify(end.properties?.authenticationData)).toBe(true);
    await started.broker.advance('1m'); // no deadline remains
    expect(client.isOpen).toBe(true);
  });

  it('is disconnected when reauthentication fails: 0x87 [MQTT-4.12.1-2]', async () => {
    await using started = await loggedIn();
    const { client } = started;
    const side = new ScramClient('ann', 'wrong', 'another');
    client.auth({ reasonCode: AGAIN, properties: scram(side.first()) });
    const challenge = await client.receive('auth');
    client.auth({ reasonCode: CONTINUE, properties: scram(side.final(challenge.properties?.authenticationData)) });
    expect((await client.receive('disconnect')).reasonCode).toBe(ReasonCode.notAuthorized);
    await client.closed;
  });

  it('gets a reason code that is valid in DISCONNECT, whatever the authenticator returns [MQTT-3.14.2-1]', async () => {
    const steps: EnhancedStep[] = [
      { kind: 'accepted', username: 'ann' },
      { kind: 'refused', why: 'no more', reasonCode: ReasonCode.badAuthenticationMethod },
    ];
    const once: EnhancedAuthenticator = {
      method: 'O',
      begin: () => ({ next: () => steps.shift() ?? { kind: 'refused', why: 'over' } }),
    };
    await using started = await start({ hooks: { enhancedAuthenticators: [once] } });
    const client = started.broker.open();
    await client.connect({ properties: scram(undefined, 'O') });
    client.auth({ reasonCode: AGAIN, properties: scram(undefined, 'O') });
    expect((await client.receive('disconnect')).reasonCode).toBe(ReasonCode.unspecifiedError);
  });

  it('is disconnected when reauthentication times out', async () => {
    await using started = await loggedIn();
    const { client } = started;
    client.auth({ reasonCode: AGAIN, properties: scram(new ScramClient('ann', 'pencil').first()) });
    await client.receive('auth');
    await started.broker.advance('16s');
    expect((await client.receive('disconnect')).reasonCode).toBe(ReasonCode.notAuthorized);
  });

  // [attack 21]
  it('keeps its identity: another user may not take over its session', async () => {
    await using started = await loggedIn();
    const { client, meta, broker } = started;
    await new AccessStore(meta).setUser('bob', 'pencil');
    await broker.idle();
    const side = new ScramClient('bob', 'pencil');
    client.auth({ reasonCode: AGAIN, properties: scram(side.first()) });
    const challenge = await client.receive('auth');
    client.auth({ reasonCode: CONTINUE, properties: scram(side.final(challenge.properties?.authenticationData)) });
    expect((await client.receive('disconnect')).reasonCode).toBe(ReasonCode.notAuthorized);
  });

  // [MQTT5 §4.12.0]
  it.each([
    ['with another method [MQTT-4.12.1-1]', { reasonCode: AGAIN, properties: scram(undefined, 'X') }],
    ['without having begun', { reasonCode: CONTINUE, properties: scram(Buffer.from('x')) }],
  ])('violates the protocol with AUTH %s', async (_, packet) => {
    await using started = await loggedIn();
    started.client.auth(packet);
    expect((await started.client.receive('disconnect')).reasonCode).toBe(ReasonCode.protocolError);
  });

  it('gets no AUTH when its CONNECT named no method [MQTT-4.12.0-6] [MQTT-4.12.0-7]', async () => {
    await using started = await start();
    const client = await started.broker.connect({ username: 'ann', password: 'pencil' });
    expect(client.connack.properties?.authenticationMethod).toBeUndefined();
    client.auth({ reasonCode: AGAIN, properties: scram(Buffer.from('x')) });
    expect((await client.receive('disconnect')).reasonCode).toBe(ReasonCode.protocolError);
  });

  it('renews expiring credentials, and is disconnected if it does not', async () => {
    const renewing: EnhancedAuthenticator = {
      method: 'T',
      begin: () => ({
        next: () => ({ kind: 'accepted', username: 'ann', expiresAtMs: clockOf.broker.clock.wallTime() + 60_000 }),
      }),
    };
    await using started = await start({ hooks: { enhancedAuthenticators: [renewing] } });
    const clockOf: { readonly broker: TestBroker } = started;
    const client = started.broker.open();
    expect((await client.connect({ properties: scram(undefined, 'T') })).reasonCode).toBe(0);
    await started.broker.advance('50s');
    client.auth({ reasonCode: AGAIN, properties: scram(undefined, 'T') });
    expect((await client.receive('auth')).reasonCode).toBe(0);
    await started.broker.advance('50s');
    expect(client.isOpen).toBe(true);
    await started.broker.advance('11s');
    expect((await client.receive('disconnect')).reasonCode).toBe(ReasonCode.maximumConnectTime);
  });
});
