// Quotas: what they delay and refuse, and the invariants in src/limits/README.md.

import { describe, expect, it, jest } from '@jest/globals';
import { KiB } from '@robustmq/stdx/byte-size';
import { ManualClock } from '@robustmq/stdx/clock';
import { nullLogger } from '@robustmq/stdx/logger';
import { type MetricsRegistry, nullMetrics } from '@robustmq/stdx/metrics';
import fc from 'fast-check';
import { BanStore } from '../../src/access/index.js';
import { type QuotaOptions, ReasonCode } from '../../src/index.js';
import { LimitViolationReporter } from '../../src/limits/limit-violation-reporter.js';
import { QuotaAccount } from '../../src/limits/quota-account.js';
import { resolveQuotas, selects } from '../../src/limits/quota-options.js';
import { IDLE_ACCOUNTS_MAX, QuotaTable } from '../../src/limits/quota-table.js';
import { PacketType } from '../../src/protocol/packets.js';
import { PUBLISHER_PROPERTY } from '../../src/protocol/worker-protocol.js';
import { type ConnectFields, TestBroker, type TestBrokerOptions, type TestClient } from '../../src/testing/index.js';
import { starter } from '../../src/testing/test-broker.js';

type Quotas = Record<string, QuotaOptions>;

/** Accepts every user. The password is the claim `tenant`. */
const authenticate = ({ username, password }: { username?: string | undefined; password?: Buffer | undefined }) => ({
  kind: 'accepted' as const,
  username,
  ...(password && { loginPermissions: JSON.stringify({ source: 'jwt', claims: { tenant: String(password) } }) }),
});

const start = (quotas: Quotas, options: TestBrokerOptions = {}) =>
  TestBroker.start({
    quotas,
    auth: { sessionTakeover: 'any' },
    hooks: { authenticators: [{ authenticate } as never] },
    ...options,
  });

const persistent = (clientId: string, username?: string) => ({
  clientId,
  username,
  cleanStart: false,
  properties: { sessionExpiryInterval: 3600 },
});

const connack = async (test: TestBroker, fields: ConnectFields) => (await test.open().connect(fields)).reasonCode;

async function subscriber(test: TestBroker, filter = '#', fields: ConnectFields = persistent('reader', 'backend')) {
  const client = await test.connect(fields);
  await client.subscribe(filter, { qos: 1 });
  return client;
}

const payloads = (client: TestClient) =>
  client.pending.flatMap((packet) => (packet.type === 'publish' ? String(packet.payload).trim() : []));
const codes = (client: TestClient) => client.take().map((packet) => ('reasonCode' in packet ? packet.reasonCode : -1));
const accounts = async (test: TestBroker) => (await test.running.settings.quotaAccounts({ limit: 1000 })).accounts;

function flood(client: TestClient, count: number, name = '', fields: object = {}) {
  for (let i = 0; i < count; i++) client.publish({ topicName: 't', payload: `${name}${i}`, ...fields });
}

describe('A rate quota', () => {
  it('passes (t + 1) times its rate for all connections together, in turns, and delays nobody else', async () => {
    await using test = await start({ q: { messagesPerSecond: 100 } });
    const reader = await subscriber(test);
    for (const name of 'abcde') flood(await test.connect({ username: 'loud' }), 200, name);
    await test.idle();
    expect(payloads(reader)).toHaveLength(101);
    flood(await test.connect({ username: 'quiet' }), 3, 'q');
    await test.idle();
    expect(payloads(reader).slice(101)).toEqual(['q0', 'q1', 'q2']);
    reader.take();
    await test.advance('2s');
    const passed = payloads(reader);
    expect(passed.length).toBeGreaterThanOrEqual(190);
    expect(passed.length).toBeLessThanOrEqual(205);
    for (const name of 'abcde') expect(passed.filter((one) => one.startsWith(name)).length).toBeGreaterThan(35);
    await test.advance('8s');
    expect(payloads(reader)).toHaveLength(899);
    const numbers = payloads(reader).flatMap((one) => (one.startsWith('e') ? Number(one.slice(1)) : []));
    expect(numbers).toEqual(numbers.toSorted((a, b) => a - b));
  });

  it('gives a client that was idle one burst, although it does not read the clock for each message', async () => {
    await using test = await start({ q: { messagesPerSecond: 640 } });
    const [reader, writer] = [await subscriber(test), await test.connect()];
    flood(writer, 1);
    await test.advance('10s');
    reader.take();
    flood(writer, 700);
    await test.idle();
    expect(payloads(reader).length).toBeLessThanOrEqual(641);
    expect(payloads(reader).length).toBeGreaterThan(625);
  });

  it('is not refilled by a reconnect, and publishes the last messages of a closed connection', async () => {
    await using test = await start({ q: { messagesPerSecond: 2 } });
    const reader = await subscriber(test);
    for (let i = 0; i < 10; i++) {
      const writer = await test.connect({ username: 'loud' });
      writer.publish({ topicName: 't', payload: String(i) });
      writer.disconnect();
      await test.idle();
    }
    expect(payloads(reader)).toHaveLength(3);
    await test.advance('4s');
    expect(payloads(reader).join('')).toBe('0123456789');
  });

  it('serves the other packets of a client whose account is in debt', async () => {
    await using test = await start({ q: { bytesPerSecond: KiB } });
    (await test.connect()).publish({ topicName: 't', payload: Buffer.alloc(20 * KiB) });
    const other = await test.connect();
    await other.subscribe('a');
    other.ping();
    await other.receive('pingresp');
  });

  it('disconnects a client that would wait for over half its keep alive, after its earlier acks', async () => {
    await using test = await start({ q: { bytesPerSecond: KiB, except: ['backend'] } });
    const [reader, writer] = [await subscriber(test), await test.connect({ keepAlive: 10 })];
    writer.publish({ topicName: 't', qos: 1, payload: 'first'.padEnd(20 * KiB) });
    writer.publish({ topicName: 't', qos: 1, payload: 'second' });
    await test.idle();
    await test.advance('5s');
    await writer.receive('puback');
    expect(await writer.receive('disconnect')).toMatchObject({
      reasonCode: ReasonCode.messageRateTooHigh,
      properties: { reasonString: expect.stringContaining('quotas.q.bytes_per_second') },
    });
    expect(payloads(reader)).toEqual(['first']);
    expect(test.running.limits.countOf('quota_byte_rate')).toBe(1);
  });

  it('delays a large packet before it takes the memory that other clients need', async () => {
    const limits = { packetBytesMax: 2048 * KiB, packetNodeBytesMax: 2048 * KiB };
    await using test = await start({ q: { bytesPerSecond: 100 * KiB, users: ['loud'] } }, { limits });
    const upload = (client: TestClient, name: string) => {
      const frame = Buffer.concat([
        Buffer.of(0x30, 0x84, 0x80, 0x60, 0, 1, 0x74, 0),
        Buffer.from(name.padEnd(1536 * KiB)),
      ]);
      for (let at = 0; at < frame.length; at += 64 * KiB) client.link.send(frame.subarray(at, at + 64 * KiB));
    };
    const [seen, loud] = [[] as string[], await test.connect({ username: 'loud' })];
    test.broker.subscribe('t', ({ payload }) => void seen.push(String(payload).trim()));
    for (const name of ['a', 'b']) upload(loud, name);
    await test.idle();
    upload(await test.connect(), 'other');
    await test.idle();
    expect(seen).toEqual(['a', 'other']);
    await test.advance('15s');
    expect(seen).toEqual(['a', 'other', 'b']);
  });

  it('counts a message once more for every 20 connected subscribers', async () => {
    await using test = await start({ q: { messagesPerSecond: 30, users: ['loud'] } });
    const readers = [];
    for (let i = 0; i < 45; i++) readers.push(await subscriber(test, 't', {}));
    flood(await test.connect({ username: 'loud' }), 50);
    await test.idle();
    expect(readers.map((one) => payloads(one).length)).toEqual(readers.map(() => 11));
  });
});

describe('A storage quota', () => {
  const QUOTAS = { q: { storedBytesPerDay: 4 * KiB, except: ['backend'] } };
  const send = (client: TestClient, name: string, fields: object = {}) =>
    client.publish({ topicName: 't', qos: 1, payload: name.padEnd(KiB), ...fields });

  it('refuses what does not fit: it is not delivered or retained, and nothing is discarded [alone: hours pass]', async () => {
    await using test = await start(QUOTAS);
    const [reader, writer] = [await subscriber(test), await test.connect({ clientId: 'w', username: 'ann' })];
    for (const name of 'abc') send(writer, name);
    send(writer, 'd', { retain: true });
    await test.idle();
    expect(writer.pending.at(-1)).toMatchObject({
      properties: {
        reasonString: 'the quota q allows 4 KiB of stored messages per day, which is used up; try again later',
      },
    });
    expect(codes(writer)).toEqual([0, 0, 0, ReasonCode.quotaExceeded]);
    expect(payloads(reader)).toEqual(['a', 'b', 'c']);
    expect(test.broker.stats.retainedMessages).toBe(0);
    expect(Object.values(test.broker.stats.messagesDiscarded).filter(Boolean)).toEqual([]);
    expect(test.running.admin.events({ kind: 'limit', limit: 5 })).toMatchObject([
      { client: 'w', quota: 'q', reason: 'quota_storage' },
    ]);
    expect(await accounts(test)).toMatchObject([
      { account: 'ann', limits: [{ used: 3 * (KiB + 16), exceededSinceMs: test.clock.wallTime() }] },
    ]);
    await test.advance('1h');
    send(writer, 'd');
    expect((await writer.receive('puback')).reasonCode).toBe(0);
  });

  it('lets no message overtake a refused one, until the client retries that or has had time to', async () => {
    await using test = await start(QUOTAS);
    const [reader, writer] = [await subscriber(test), await test.connect()];
    const small = (payload: string) => send(writer, '', { payload });
    for (const name of 'abcd') send(writer, name);
    small('e');
    await test.idle();
    expect(codes(writer)).toEqual([0, 0, 0, 0x97, 0x97]);
    await test.advance('1s');
    small('f');
    send(writer, 'g');
    await test.idle();
    await test.broker.reconfigure({ quotas: { q: { storedBytesPerDay: 8 * KiB } } });
    small('h');
    send(writer, 'g');
    small('h');
    await test.idle();
    expect(codes(writer)).toEqual([0, 0x97, 0x97, 0, 0]);
    expect(payloads(reader).join('')).toBe('abcfgh');
  });

  it('disconnects an MQTT 3 client only after the acks of its earlier messages', async () => {
    await using test = await start(QUOTAS);
    const [reader, writer] = [await subscriber(test), await test.connect({ version: 4 })];
    const release = test.holdAppends();
    for (const name of 'abcd') send(writer, name);
    await test.advance('2s');
    send(writer, '', { payload: 'e' });
    await test.idle();
    release();
    await test.advance('1s');
    expect([writer.isOpen, writer.take().length, payloads(reader).join('')]).toEqual([false, 3, 'abc']);
  });

  it('counts streams and delayed messages, but no message that is not stored', async () => {
    await using test = await start(QUOTAS, { engine: { streams: ['log log/#'] } });
    const [reader, writer] = [await subscriber(test, '#', { username: 'backend' }), await test.connect()];
    for (const name of 'abcde') send(writer, name);
    send(writer, 'f', { topicName: '$delayed/1/t' });
    for (const name of 'ghi') send(writer, name, { topicName: 'log/1', qos: 0 });
    send(writer, 'j', { topicName: '$delayed/1/t' });
    await test.idle();
    await test.advance('2s');
    expect(codes(writer)).toEqual([0, 0, 0, 0, 0, 0, 0x97]);
    expect(payloads(reader).join('')).toBe('abcdeghf');
    expect(test.running.limits.countOf('quota_storage')).toBe(2);
  });

  it('does not count what is stored only because the lease is uncertain [alone: it has its own lease]', async () => {
    const { start: open } = starter;
    jest
      .spyOn(starter, 'start')
      .mockImplementationOnce((options, deps) => open(options, { ...deps, leaseExpiresAtMs: () => -1 }));
    await using test = await start(QUOTAS);
    const writer = await test.connect();
    for (const name of 'abcde') send(writer, name);
    await test.idle();
    expect([codes(writer), test.broker.stats.messagesStored]).toEqual([[0, 0, 0, 0, 0], 5]);
  });

  it('never refuses a will, a deletion of a retained message, a resent QoS 2 packet or the application', async () => {
    await using test = await start({ q: { storedBytesPerDay: KiB, except: ['backend'] } });
    const will = { topicName: 't', payload: Buffer.from('will'.padEnd(KiB)), qos: 1, retain: false } as const;
    const reader = await subscriber(test);
    const writer = await test.connect({ ...persistent('w'), will: { ...will, properties: undefined } });
    const once = { topicName: 't', qos: 2, packetId: 9, payload: 'once'.padEnd(960) } as const;
    writer.publish({ topicName: 'r', qos: 1, retain: true, payload: 'state' });
    writer.publish(once);
    await test.idle();
    send(writer, 'refused');
    writer.publish({ ...once, dup: true });
    writer.publish({ topicName: 'r', qos: 1, retain: true });
    await test.idle();
    writer.publish({ topicName: 'never retained', qos: 1, retain: true });
    writer.ack(PacketType.pubrel, 9);
    await test.idle();
    expect(codes(writer).toSorted()).toEqual([0, 0, 0, 0, 0, 0x97, 0x97]);
    writer.link.cut();
    await test.idle();
    await test.broker.publish({ topicName: 't', qos: 1, payload: 'own'.padEnd(2 * KiB) });
    await test.idle();
    expect(payloads(reader)).toEqual(['state', 'once', '', 'will', 'own']);
    expect(test.broker.stats.retainedMessages).toBe(0);
  });
});

describe('A quota on connections and sessions', () => {
  it('refuses a new client, but not one that replaces its connection', async () => {
    await using test = await start({ q: { connectionsMax: 2 } });
    const first = await test.connect({ clientId: 'a', username: 'ann' });
    const others = await Promise.all(['b', 'c'].map((clientId) => connack(test, { clientId, username: 'ann' })));
    expect(others).toEqual([0, ReasonCode.quotaExceeded]);
    expect(await connack(test, { clientId: 'b', username: 'ann' })).toBe(0);
    const bob = await test.connect({ clientId: 'd', username: 'bob' });
    expect(await connack(test, { clientId: 'd', username: 'ann' })).toBe(ReasonCode.quotaExceeded);
    expect(bob.isOpen).toBe(true);
    expect(test.running.admin.events({ client: 'c', kind: 'refused', limit: 1 })).toMatchObject([
      { refusalCause: 'quota', reason: expect.stringContaining('quotas.q.max_connections = 2') },
    ]);
    first.link.cut();
    await test.idle();
    expect(await connack(test, { clientId: 'c', username: 'ann' })).toBe(0);
  });

  it('refuses a new persistent session, also after a restart, but no resumed, replaced or clean one', async () => {
    await using test = await start({ q: { sessionsMax: 1 } });
    await subscriber(test, 't', persistent('a', 'ann'));
    await subscriber(test, 't', persistent('b', 'bob'));
    await test.restart();
    expect(await connack(test, persistent('c', 'ann'))).toBe(ReasonCode.quotaExceeded);
    expect(await connack(test, { ...persistent('b', 'ann'), cleanStart: true })).toBe(ReasonCode.quotaExceeded);
    expect((await test.connect(persistent('b', 'bob'))).connack.sessionPresent).toBe(true);
    expect(await connack(test, persistent('a', 'ann'))).toBe(0);
    expect(await connack(test, { ...persistent('a', 'ann'), cleanStart: true })).toBe(0);
    expect(await connack(test, { clientId: 'c', username: 'ann' })).toBe(0);
  });

  it('has the counts of a recount after any takeovers, expiries and changes', async () => {
    const [clientId, username] = [fc.constantFrom('a', 'b', 'c'), fc.constantFrom('ann', 'bob', undefined)];
    const step = fc.oneof(
      { weight: 4, arbitrary: fc.record({ clientId, username, cleanStart: fc.boolean(), expiry: fc.nat(2) }) },
      { weight: 3, arbitrary: fc.constantFrom('cut', 'wait', 'per user' as const, 'per all' as const, 'none') },
    );
    const limits = { connectionsMax: 2, sessionsMax: 2 };
    const property = fc.asyncProperty(fc.array(step, { minLength: 15, maxLength: 25 }), async (steps) => {
      await using test = await start({ q: limits });
      const open: TestClient[] = [];
      let per: 'user' | 'all' | undefined = 'user';
      for (const one of steps) {
        if (typeof one === 'object') {
          open.push(test.open());
          const cleanStart = one.cleanStart || one.expiry === 0; // so that the expiry tells which are persistent
          await open.at(-1)?.connect({ ...one, cleanStart, properties: { sessionExpiryInterval: one.expiry } });
        } else if (one === 'cut') open.shift()?.link.cut();
        else if (one === 'wait') await test.advance('1s');
        else {
          per = one === 'none' ? undefined : one === 'per all' ? 'all' : 'user';
          await test.broker.reconfigure({ quotas: per ? { q: { ...limits, per } } : {} });
        }
        await test.idle();
        const expected: string[] = [];
        for (const client of per ? (await test.broker.admin.clients()).clients : []) {
          const account = per === 'all' ? '' : (client.username ?? '');
          if (client.state !== 'away') expected.push(`${account} max_connections`);
          const session = await test.running.admin.client(client.clientId);
          if (session?.expirySeconds) expected.push(`${account} max_sessions`);
        }
        const counted = (await accounts(test)).flatMap(({ account, limits }) =>
          limits.flatMap(({ limit, used }) => Array(used).fill(`${account} ${limit}`)),
        );
        expect(counted.sort()).toEqual(expected.sort());
      }
    });
    await fc.assert(property, { numRuns: 12 });
  });
});

describe('A change', () => {
  it.each(['limits', 'quotas'])('of the rate in %s reaches an open connection, and can be undone', async (where) => {
    await using test = await start({});
    const [reader, writer] = [await subscriber(test), await test.connect()];
    const limit = { messagesPerSecond: 5 };
    await test.broker.reconfigure(where === 'limits' ? { rules: [], limits: limit } : { quotas: { q: limit } });
    flood(writer, 50);
    await test.idle();
    expect(payloads(reader)).toHaveLength(6);
    await test.broker.reconfigure(where === 'limits' ? { rules: [], limits: limit } : { quotas: { q: limit } });
    await test.idle();
    expect(payloads(reader)).toHaveLength(6);
    await test.broker.reconfigure({ rules: [], limits: {}, quotas: {} });
    await test.idle();
    expect(payloads(reader)).toHaveLength(50);
  });

  it('to a lower limit disconnects nobody, and its preview counts the accounts above it', async () => {
    await using test = await start({});
    const clients = [];
    for (const [i, user] of ['ann', 'ann', 'bob'].entries())
      clients.push(await test.connect(persistent(`c${i}`, user)));
    const quotas = { c: { connectionsMax: 1 }, s: { sessionsMax: 2, per: 'all' }, r: { sessionsMax: 2 } } as const;
    expect(Object.fromEntries(await test.running.settings.previewQuotas(quotas))).toEqual({ c: 1, s: 1, r: 0 });
    await test.broker.reconfigure({ quotas });
    await test.idle();
    expect(clients.map(({ isOpen }) => isOpen)).toEqual([true, true, true]);
    expect((await accounts(test))[0]).toMatchObject({ quota: 'c', account: 'ann', limits: [{ used: 2, allowed: 1 }] });
    expect(await connack(test, persistent('c0', 'ann'))).toBe(0);
  });

  it.each([
    [{ q: {} }, 'quotas.q has no limit'],
    [{ q: { messagesPerSecond: 0 } }, 'quotas.q.messagesPerSecond is 0'],
    [{ q: { messagePerSecond: 5 } }, 'expected messagesPerSecond'],
    [{ q: { sessionsMax: 1, per: 'tenant' } }, 'expected user, client, all, or claim.NAME'],
    [{ q: { sessionsMax: 1, users: 'ann' } }, 'quotas.q.users'],
    [{ q: { sessionsMax: 1, users: [] } }, 'quotas.q.users is empty'],
    [{ 'a b': { sessionsMax: 1 } }, 'the quota name "a b"'],
    [new Map(), 'quotas must be an object'],
  ])('to %j is refused, and the old quotas stay', async (quotas, message) => {
    await using test = await start({ old: { connectionsMax: 1 } });
    await expect(test.broker.reconfigure({ quotas: quotas as Quotas })).rejects.toThrow(message);
    expect((await test.running.settings.quotaAccounts({ limit: 1 })).quotas).toEqual(['old']);
  });
});

describe('The accounts [alone: no broker]', () => {
  function tableOf(quotas: Quotas) {
    const clock = new ManualClock();
    const limitReporter = new LimitViolationReporter(clock, nullLogger);
    const claimOf = (login: string, name: string) => JSON.parse(login)[name];
    return { clock, table: new QuotaTable(resolveQuotas(quotas), { clock, limitReporter, claimOf }) };
  }

  it.each([
    ['*', ['', 'a', 'ab', 'aba', 'b.a']],
    ['', ['']],
    ['a*', ['a', 'ab', 'aba']],
    ['a*a', ['aba']],
    ['*b*a', ['aba', 'b.a']],
    ['..a', []],
  ])('of the pattern "%s" are %j', (pattern, names) => {
    const [quota] = resolveQuotas({ q: { users: [pattern], sessionsMax: 1 } });
    expect(['', 'a', 'ab', 'aba', 'b.a'].filter((name) => quota && selects(quota, name))).toEqual(names);
  });

  it('are shared by the logins with one value of a claim, and by those without it', () => {
    const { table } = tableOf({ q: { per: 'claim.tenant', connectionsMax: 1 } });
    const join = (clientId: string, loginPermissions?: string) => () => table.join({ clientId, loginPermissions });
    for (const first of [join('a', '{"tenant":"x"}'), join('b', '{"tenant":"y"}'), join('c')]) first();
    expect(join('d', '{"tenant":"x"}')).toThrow('max_connections');
    expect(join('e', '{"tenant":null}')).toThrow('max_connections');
  });

  it('end when their buckets are full, and the idle ones are bounded', async () => {
    const { table, clock } = tableOf({ q: { per: 'client', messagesPerSecond: 10 } });
    const use = (clientId: string, messages: number) => {
      const joined = table.join({ clientId });
      joined?.charge(messages, 0);
      if (joined) table.leave(joined);
    };
    use('x'.repeat(60_000), 10);
    for (let i = 0; i < IDLE_ACCOUNTS_MAX + 10; i++) use(String(i), 1);
    const { total, accounts } = await table.list({ limit: 1 });
    expect([total, accounts[0]?.account.length]).toEqual([IDLE_ACCOUNTS_MAX, 145]);
    clock.advance(1000);
    expect((await table.list({ limit: 1 })).total).toBe(0);
  });
});

it('a kicked client is closed without CONNACK, so that it keeps trying', async () => {
  await using test = await start({});
  const untilMs = test.clock.wallTime() + 3000;
  await new BanStore(test.meta, test.clock).add({ kind: 'client', value: 'a', reason: '', untilMs, isKick: true });
  await test.idle();
  await expect(test.connect({ clientId: 'a' })).rejects.toThrow('the connection was closed');
  await test.advance('3s');
  await test.connect({ clientId: 'a' });
});

describe('A quota burdens only the client that exceeds it', () => {
  const used = async (test: TestBroker) => (await accounts(test)).map(({ limits }) => limits[0]?.used);
  const will = (payload: string, qos: 0 | 1 = 1) => ({
    will: { topicName: 'gone', payload: Buffer.from(payload), qos, retain: false, properties: undefined },
  });

  it('makes the sender of a large message wait for it, even after a reconnect, but not its neighbors', async () => {
    await using test = await start({ q: { bytesPerSecond: KiB } });
    const reader = await subscriber(test);
    const send = async (clientId: string, payload: string) => {
      (await test.connect({ clientId, username: 'acme', keepAlive: 0 })).publish({ topicName: 't', payload });
      await test.idle();
    };
    await send('camera', 'file'.padEnd(21 * KiB));
    await send('camera', 'next');
    await send('other camera', 'second file'.padEnd(2 * KiB));
    await send('sensor', 'reading');
    await test.advance('19s');
    expect(payloads(reader)).toEqual(['file', 'reading']);
    await test.advance('2s');
    expect(payloads(reader).slice(2)).toEqual(['next', 'second file']);
  });

  it('holds the rate of an account over time, whatever the sizes and client ids', () => {
    const message = fc.record({ clientId: fc.constantFrom(...'abcdef'), size: fc.constantFrom(10, 900, 1500, 9000) });
    const holdsRate = (messages: { clientId: string; size: number }[]) => {
      const [quota] = resolveQuotas({ q: { bytesPerSecond: KiB } });
      const account = new QuotaAccount({ key: '', name: '' }, quota as never, 0);
      let [nowMs, passed] = [0, 0];
      for (const { clientId, size } of messages) {
        nowMs += account.byteDelayMs(clientId, size, nowMs);
        account.chargeBytes(clientId, size, nowMs);
        passed += size;
        expect(passed).toBeLessThanOrEqual((nowMs / 1000 + 2) * KiB + 9000 + 900);
      }
    };
    fc.assert(fc.property(fc.array(message, { minLength: 100, maxLength: 200 }), holdsRate), { numRuns: 30 });
  });

  it('charges the topic behind an alias', async () => {
    await using test = await start({ q: { bytesPerSecond: KiB } });
    const [reader, client] = [await subscriber(test), await test.connect({ username: 'acme' })];
    flood(client, 1, '', { topicName: 't'.repeat(200), properties: { topicAlias: 1 } });
    flood(client, 50, '', { topicName: '', properties: { topicAlias: 1 } });
    await test.idle();
    expect(payloads(reader)).toHaveLength(6);
  });

  it.each([
    ['the retained limit', { retain: true }],
    ['a full disk', {}],
    ['a full disk', { topicName: '$delayed/60/t' }],
  ])('refunds a message that %s refuses: %j', async (cause, fields) => {
    await using test = await start(
      { q: { users: ['acme'], storedBytesPerDay: 10 * KiB } },
      { engine: { retainedMessagesMax: 1 } },
    );
    await test.broker.publish({ topicName: 'other', payload: 'x', qos: 1, retain: true });
    await subscriber(test);
    const client = await test.connect({ username: 'acme', properties: { userProperties: [PUBLISHER_PROPERTY] } });
    if (cause === 'a full disk') test.failAppends('DISK_FULL');
    flood(client, 3, '', { qos: 1, ...fields });
    await test.advance('1ms');
    expect([codes(client), await used(test)]).toEqual([Array(3).fill(ReasonCode.quotaExceeded), [0]]);
    test.failAppends(undefined);
  });

  it('refuses nothing else because of a message that can never fit', async () => {
    await using test = await start({ q: { storedBytesPerDay: KiB } });
    await subscriber(test);
    const client = await test.connect({ username: 'acme' });
    for (const size of [2 * KiB, 10]) client.publish({ topicName: 't', payload: ' '.repeat(size), qos: 1 });
    await test.idle();
    expect(codes(client)).toEqual([ReasonCode.quotaExceeded, ReasonCode.success]);
  });

  it.each([
    ['a takeover', ReasonCode.normalDisconnection, 0],
    ['a takeover', ReasonCode.disconnectWithWill, 1],
    ['a delay that is too long', ReasonCode.normalDisconnection, 0],
  ])('honors a DISCONNECT behind throttled input at %s (%i), and counts the rest', async (end, reasonCode, wills) => {
    const counters = new Map<string, () => unknown>();
    const metrics: MetricsRegistry = { ...nullMetrics, counter: ({ name }, read) => counters.set(name, read) };
    await using test = await start({ q: { messagesPerSecond: 5, bytesPerSecond: KiB } }, { metrics });
    const reader = await subscriber(test, '#', { username: 'backend', keepAlive: 0 });
    const fields = { clientId: 'pump', username: 'acme', keepAlive: 10 };
    const client = await test.connect({ ...fields, ...will('will') });
    flood(client, 1, end === 'a takeover' ? '' : ' '.repeat(20 * KiB));
    flood(client, 99);
    client.disconnect({ reasonCode });
    await test.idle();
    if (end === 'a takeover') test.open().sendConnect(fields);
    for (let i = 0; i < 24; i++) await test.advance(250);
    const got = payloads(reader);
    expect(got.filter((one) => one === 'will')).toHaveLength(wills);
    expect(counters.get('mqtt_publish_dropped_total')?.()).toEqual([
      { labels: { qos: '0' }, value: 100 - got.length + wills },
    ]);
  });

  it.each([
    ['a delayed will', '$delayed/60/t'],
    ['the certificate of a will', 'spBv1.0/g/NBIRTH/n'],
  ])('charges %s', async (_, topicName) => {
    await using test = await start({ q: { users: ['acme'], storedBytesPerDay: 10 * KiB } });
    const last = { topicName, payload: Buffer.from('will'), qos: 0, retain: false, properties: undefined } as const;
    (await test.connect({ username: 'acme', will: last })).disconnect({ reasonCode: ReasonCode.disconnectWithWill });
    await test.idle();
    expect(await used(test)).toHaveLength(1);
  });

  it('charges stored wills, and admits no further will for ten minutes once they have doubled the allowance', async () => {
    await using test = await start({ q: { users: ['acme'], storedBytesPerDay: 10 * KiB } });
    const reader = await subscriber(test, '#', { ...persistent('reader', 'backend'), keepAlive: 0 });
    const fields = { username: 'acme', ...will('will'.padEnd(8 * KiB)) };
    const lose = async (...all: ConnectFields[]) => {
      const connected = await Promise.all(all.map((one) => test.connect(one)));
      for (const client of connected) client.disconnect({ reasonCode: ReasonCode.disconnectWithWill });
      await test.idle();
    };
    await lose({ username: 'acme', ...will('not stored', 0) });
    expect(await used(test)).toEqual([]);
    await lose(fields, fields);
    await lose(...Array(10).fill(fields));
    expect(payloads(reader)).toHaveLength(13);
    await test.advance('9m');
    const refused = test.open();
    refused.sendConnect(fields);
    await test.idle();
    expect([refused.isOpen, refused.take()]).toEqual([false, []]);
    expect(await connack(test, { username: 'acme' })).toBe(ReasonCode.success);
    await test.advance('1m');
    expect(await connack(test, fields)).toBe(ReasonCode.success);
  });

  it('delivers a Sparkplug birth whose copy does not fit, and keeps the earlier copy', async () => {
    await using test = await start({ q: { storedBytesPerDay: 2 * KiB } });
    const [reader, node] = [await subscriber(test, 'spBv1.0/#', {}), await test.connect({ username: 'acme' })];
    const copies = [];
    for (const name of ['first', 'second']) {
      node.publish({ topicName: 'spBv1.0/acme/NBIRTH/edge', payload: name.padEnd(KiB) });
      await test.idle();
      const late = await subscriber(test, '$sparkplug/#', {});
      await test.idle();
      copies.push(payloads(late));
    }
    expect([payloads(reader), copies]).toEqual([
      ['first', 'second'],
      [['first'], ['first']],
    ]);
  });

  it("gives each user's client id its own account", async () => {
    await using test = await start({ q: { per: 'client', storedBytesPerDay: 2 * KiB } });
    for (const username of ['acme', 'beta']) {
      const client = await test.connect({ clientId: 'pump', username });
      client.publish({ topicName: username, payload: ' '.repeat(KiB), qos: 1, retain: true });
      await test.idle();
      expect(codes(client)).toEqual([ReasonCode.success]);
    }
    expect((await accounts(test)).map(({ account }) => account)).toEqual(['pump', 'pump']);
  });

  it('names the quota in CONNACK', async () => {
    await using test = await start({ q: { connectionsMax: 1 } });
    await test.connect({ username: 'acme' });
    const { properties } = await test.open().connect({ username: 'acme' });
    expect(properties?.reasonString).toContain('quotas.q.max_connections');
  });
});
