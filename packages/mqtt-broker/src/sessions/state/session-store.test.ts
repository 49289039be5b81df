import { describe, expect, it, jest } from '@jest/globals';
import { type MetaClient, MetaError } from '@robustmq/meta-raft/client';
import { createMemoryMeta, type MemoryMeta } from '@robustmq/meta-raft/testing';
import { ManualClock } from '@robustmq/stdx/clock';
import { nullLogger } from '@robustmq/stdx/logger';
import type { SessionRecord } from './session-record.js';
import { NO_REVISION, SessionStore, type StoredSession } from './session-store.js';
import type { SubscriptionRecord } from './subscription-record.js';

const RECORD: SessionRecord = {
  username: undefined,
  born: 1,
  beginnings: [0],
  epoch: 1,
  expirySeconds: 60,
  offlineSinceMs: undefined,
  will: undefined,
};
const NEW = { born: 1, record: RECORD, subscriptions: new Map() };

const subscription = (number: number): SubscriptionRecord => ({
  number,
  topicFilter: `t/${number}`,
  qos: 1,
  noLocal: false,
  retainAsPublished: false,
  retainHandling: 0,
  identifier: undefined,
  since: new Map(),
  earlier: undefined,
  isRetainedOwed: false,
});
const subscriptions = (count: number) => new Map(Array.from({ length: count }, (_, i) => [i, subscription(i)]));

const clock = new ManualClock();
const storeOf = (meta: MetaClient) => new SessionStore(meta, 'default', { clock, logger: nullLogger });

async function load(meta: MemoryMeta): Promise<StoredSession[]> {
  const found: StoredSession[] = [];
  const logger = { ...nullLogger, error: (fields: unknown) => expect(fields).toBeUndefined() };
  for await (const page of new SessionStore(meta, 'default', { clock, logger }).load()) found.push(...page);
  return found;
}

const keysOf = async (meta: MemoryMeta, prefix: string) => (await meta.range({ prefix })).kvs.map(({ key }) => key);

/** Creates a metadata service whose responses the test releases. */
function slowMeta() {
  const meta = createMemoryMeta({ clock: new ManualClock() });
  const waiting: { answer(): void; fail(error: Error): void }[] = [];
  const transact: typeof meta.transact = async (transaction) => {
    await new Promise<void>((answer, fail) => waiting.push({ answer, fail }));
    return await meta.transact(transaction);
  };
  const client = { ...meta, transact, get: meta.get.bind(meta), range: meta.range.bind(meta) } as typeof meta;
  return { store: storeOf(client), waiting };
}

const settled = () => new Promise((resolve) => setImmediate(resolve));
const writeAll = (store: SessionStore, count: number) =>
  Promise.allSettled(Array.from({ length: count }, (_, i) => store.write(`c${i}`, NEW, NO_REVISION)));

describe('SessionStore', () => {
  it('batches the writes of many sessions into few sequential transactions', async () => {
    const { store, waiting } = slowMeta();
    const results = writeAll(store, 1300);
    let transactions = 0;
    for (await settled(); waiting.length > 0; await settled()) {
      expect(waiting.length).toBe(1);
      transactions += waiting.length;
      for (const { answer } of waiting.splice(0)) answer();
    }
    expect((await results).filter(({ status }) => status === 'rejected')).toEqual([]);
    expect(transactions).toBe(Math.ceil(1300 / 127));
  });

  it('ignores keys that an application has written among the subscriptions', async () => {
    const meta = createMemoryMeta({ clock: new ManualClock() });
    const store = storeOf(meta);
    await store.write('c', { ...NEW, subscriptions: subscriptions(1) }, NO_REVISION);
    const foreign = ['c/-1', 'c/?', 'nobody/NOTE'].map((key) => `mqtt/default/subs/${key}`);
    for (const key of foreign) await meta.put(key, Buffer.from('mine'));
    expect(await load(meta)).toMatchObject([{ clientId: 'c', subscriptions: [{ number: 0 }] }]);
    const whole = await store.readWithSubscriptions('c');
    expect(whole).toMatchObject({ subscriptions: [{ number: 0 }] });
    expect(await keysOf(meta, 'mqtt/default/subs/')).toEqual(expect.arrayContaining(foreign));
  });

  it('does not block callers on an unavailable service', async () => {
    const { store, waiting } = slowMeta();
    const results = writeAll(store, 2000);
    await settled();
    const gone = new MetaError('UNAVAILABLE', 'No leader was found within the time limit.');
    for (const { fail } of waiting.splice(0)) fail(gone);
    expect((await results).every((result) => result.status === 'rejected' && result.reason === gone)).toBe(true);
    const next = store.write('c', NEW, NO_REVISION);
    await settled();
    for (const { answer } of waiting) answer();
    await expect(next).resolves.toBeGreaterThan(0);
  });

  it('sends nothing for a client that disconnected while its write was queued', async () => {
    const { store, waiting } = slowMeta();
    let isThere = true;
    const changes = { ...NEW, isWanted: () => isThere };
    const sent = store.write('sent', changes, NO_REVISION);
    await settled();
    const results = Promise.allSettled([store.write('gone', changes, NO_REVISION), writeAll(store, 1)]);
    isThere = false;
    for (; waiting.length > 0; await settled()) waiting.shift()?.answer();
    expect(await sent).toBeGreaterThan(0); // the write was applied
    expect(await results).toMatchObject([
      { reason: { code: 'CONNECTION_CLOSED' } },
      { value: [{ status: 'fulfilled' }] },
    ]);
    expect(await store.read('gone')).toBeUndefined();
  });

  it('does not wait for unresponsive metadata at shutdown', async () => {
    const clock = new ManualClock();
    const meta = createMemoryMeta({ clock });
    const store = storeOf(meta);
    const silence = () => new Promise<never>(() => {});
    let said = 0;
    store.expedite(clock, () => said++);
    await store.write('before', NEW, NO_REVISION);
    await clock.advanceAndSettle(10_000);
    expect(said).toBe(0);
    Object.assign(meta, { transact: silence });
    const inFlight = writeAll(store, 300);
    await clock.advanceAndSettle(2500);
    expect(said).toBe(1);
    const results = [...(await inFlight), ...(await writeAll(store, 1))];
    expect(results).toHaveLength(301);
    for (const result of results) expect(result).toMatchObject({ status: 'rejected', reason: { code: 'UNAVAILABLE' } });
  });

  it('retries each write separately when one of them fails a transaction', async () => {
    const meta = createMemoryMeta({ clock: new ManualClock() });
    const store = storeOf(meta);
    await store.write('c7', NEW, NO_REVISION);
    const results = await writeAll(store, 50);
    const refused = results.flatMap((result, i) => (result.status === 'rejected' ? [[i, result.reason.code]] : []));
    expect(refused).toEqual([[7, 'SESSION_FENCED']]);
    expect(await keysOf(meta, 'mqtt/default/sessions/')).toHaveLength(50);
  });

  it('writes a subscription separately, and leaves the record unchanged', async () => {
    const meta = createMemoryMeta({ clock: new ManualClock() });
    const store = storeOf(meta);
    const revision = await store.write('a/b', { ...NEW, subscriptions: subscriptions(1000) }, NO_REVISION);
    const changes = new Map([
      [3, undefined],
      [1000, subscription(1000)],
    ]);
    expect(await store.write('a/b', { born: 1, record: undefined, subscriptions: changes }, revision)).toBe(revision);
    const [session] = await load(meta);
    expect(session).toMatchObject({ clientId: 'a/b', record: RECORD, revision, hasInlineSubscriptions: false });
    const expected = [...subscriptions(1001).values()].filter(({ number }) => number !== 3);
    expect(session?.subscriptions).toEqual(expected);
    await store.remove('a/b', subscriptions(1001).keys(), revision);
    expect(await keysOf(meta, '')).toEqual([]);
  });

  it('does not attribute the subscriptions of an ended session to a new session of the same client', async () => {
    const meta = createMemoryMeta({ clock: new ManualClock() });
    const store = storeOf(meta);
    const revision = await store.write('c', { ...NEW, subscriptions: subscriptions(3) }, NO_REVISION);
    const next = { born: 2, record: { ...RECORD, born: 2 }, subscriptions: new Map([[1, subscription(1)]]) };
    await store.write('c', next, revision);
    expect((await load(meta))[0]?.subscriptions).toEqual([subscription(1)]);
    expect(await keysOf(meta, 'mqtt/default/subs/')).toEqual(['mqtt/default/subs/c/1']);
  });
});

it('SessionStore removes the leftovers of earlier sessions of a client when it reads the full session', async () => {
  const meta = createMemoryMeta({ clock });
  const store = storeOf(meta);
  const revision = await store.write('c', { ...NEW, subscriptions: subscriptions(200) }, NO_REVISION);
  const next = { born: 2, record: { ...RECORD, born: 2 }, subscriptions: new Map([[1, subscription(1)]]) };
  await store.write('c', next, revision);
  // Subscriptions of a new session on a peer, whose record is not written yet.
  await store.write('d', { born: 3, record: RECORD, subscriptions: subscriptions(1) }, NO_REVISION);
  await Promise.all(['c', 'd'].map((clientId) => store.readWithSubscriptions(clientId)));
  expect(await keysOf(meta, 'mqtt/default/subs/')).toEqual(['mqtt/default/subs/c/1', 'mqtt/default/subs/d/0']);
  await meta.put('mqtt/default/sessions/c', Buffer.from('unreadable'));
  expect(await store.readWithSubscriptions('c')).toBeUndefined();
  expect(await keysOf(meta, 'mqtt/default/subs/')).toEqual(['mqtt/default/subs/d/0']);
});

describe('A session of format 1, with its subscriptions inside the record', () => {
  const COUNT = 300;
  const written = JSON.stringify({
    v: 1,
    born: 1,
    from: [0],
    epoch: 1,
    expiry: 60,
    subscriptions: Array.from({ length: COUNT }, (_, i) => ({ filter: `t/${i}`, qos: 1, nl: 0, rap: 0, rh: 0 })),
  });

  it.each([0, 1, 2, 3])('is intact when the broker crashes after %i transactions of the conversion', async (steps) => {
    const meta = createMemoryMeta({ clock: new ManualClock() });
    await meta.put('mqtt/default/sessions/c', Buffer.from(written));
    const [before] = await load(meta);
    let left = steps;
    const transact: MemoryMeta['transact'] = async (transaction) => {
      if (left-- <= 0) throw new MetaError('UNAVAILABLE', 'the broker is dead');
      return await meta.transact(transaction);
    };
    const dying = { transact } as MemoryMeta;
    // The client removes its first subscription and adds a new one.
    const changed = new Map([...subscriptions(COUNT + 1), [0, undefined]]);
    const changes = { born: 1, record: RECORD, subscriptions: changed };
    const moved = storeOf(dying).write('c', changes, before?.revision ?? 0);
    const isMoved = steps === 3;
    if (isMoved) await moved;
    else await expect(moved).rejects.toMatchObject({ code: 'UNAVAILABLE' });
    const [after] = await load(meta);
    expect(after?.hasInlineSubscriptions).toBe(!isMoved);
    const expected = [...subscriptions(COUNT + 1).values()];
    expect(after?.subscriptions).toEqual(isMoved ? expected.slice(1) : expected.slice(0, COUNT));
    expect(await keysOf(meta, 'mqtt/default/subs/')).toHaveLength(isMoved ? COUNT : 0);
  });

  it('reads no subscriptions that are older than the record they belong to', async () => {
    const meta = createMemoryMeta({ clock: new ManualClock() });
    const store = storeOf(meta);
    const revision = await store.write('c', { ...NEW, subscriptions: subscriptions(1) }, NO_REVISION);
    const get = meta.get.bind(meta);
    meta.get = async (key) => {
      meta.get = get;
      await settled(); // the subscriptions are read before the client adds another
      await store.write('c', { ...NEW, subscriptions: subscriptions(2) }, revision);
      return await get(key);
    };
    const whole = await store.readWithSubscriptions('c');
    expect(whole?.subscriptions).toHaveLength(2);
  });
});

describe('sessions that are read in a batch', () => {
  it('are the requested ones, each equal to a single read', async () => {
    const meta = createMemoryMeta({ clock });
    const store = storeOf(meta);
    const clientIds = Array.from({ length: 2_500 }, (_, i) => `c${10_000 + i}`);
    await Promise.all(
      clientIds.map((id, i) => store.write(id, { ...NEW, subscriptions: subscriptions(i % 3) }, NO_REVISION)),
    );
    const asked = clientIds.filter((_, i) => i % 2 === 0);
    const found = await store.readMany(asked);
    expect(found.map(({ clientId }) => clientId)).toEqual(asked);
    for (const i of [0, 1, 2, asked.length - 1])
      expect(found[i]).toEqual(await store.readWithSubscriptions(asked[i] ?? ''));
    expect(await store.readMany([])).toEqual([]);
  });

  it('exclude unreadable sessions and those with leftovers to remove', async () => {
    const meta = createMemoryMeta({ clock });
    const store = storeOf(meta);
    for (const id of ['a', 'a/b', 'b', 'c'])
      await store.write(id, { ...NEW, subscriptions: subscriptions(1) }, NO_REVISION);
    await meta.put('mqtt/default/subs/b/0', Buffer.from('{'));
    await meta.put(
      'mqtt/default/subs/c/1',
      (await meta.get('mqtt/default/subs/c/0'))?.value.subarray(0) ?? Buffer.of(),
    );
    const revision = (await store.readWithSubscriptions('c'))?.revision ?? 0;
    await store.write('c', { born: 2, record: { ...RECORD, born: 2 }, subscriptions: new Map() }, revision);
    expect((await store.readMany(['a', 'a/b', 'b', 'c'])).map(({ clientId }) => clientId)).toEqual(['a', 'a/b']);
  });

  it('have all their subscriptions, even if sessions with longer names sort before these', async () => {
    const store = storeOf(createMemoryMeta({ clock }));
    const others = Array.from({ length: 1_500 }, (_, i) => `dev-${10_000 + i}`);
    const clientIds = ['dev', ...others];
    await Promise.all(clientIds.map((id) => store.write(id, { ...NEW, subscriptions: subscriptions(1) }, NO_REVISION)));
    const found = await store.readMany(clientIds.slice(0, 500));
    expect(found.map(({ clientId, subscriptions: { length } }) => [clientId, length])).toEqual(
      clientIds.slice(0, 500).map((id) => [id, 1]),
    );
  });

  it('cost no keys of the sessions between them', async () => {
    const meta = createMemoryMeta({ clock });
    const store = storeOf(meta);
    const clientIds = Array.from({ length: 2_500 }, (_, i) => `c${10_000 + i}`);
    await Promise.all(clientIds.map((id) => store.write(id, NEW, NO_REVISION)));
    const [range, transact] = [jest.spyOn(meta, 'range'), jest.spyOn(meta, 'transact')];
    expect(await store.readMany(['c10000', 'c12499'])).toHaveLength(2);
    expect([range.mock.calls.length, transact.mock.calls.length]).toEqual([0, 1]);
  });

  it('exclude one with too many subscriptions for a bounded response', async () => {
    const store = storeOf(createMemoryMeta({ clock }));
    await store.write('few', { ...NEW, subscriptions: subscriptions(32) }, NO_REVISION);
    await store.write('many', { ...NEW, subscriptions: subscriptions(33) }, NO_REVISION);
    expect((await store.readMany(['few', 'many'])).map(({ clientId }) => clientId)).toEqual(['few']);
  });
});

it.each(['applies', 'ignores'])('finds the sessions of a stopped broker if the metadata %s the filter', async (how) => {
  const meta = createMemoryMeta({ clock });
  const store = storeOf(meta);
  const ownerOf = (i: number) => (i % 3_000 === 7 ? 2 : 1);
  const recordOf = (i: number) => ({ ...RECORD, isUntold: true as const, holder: { broker: ownerOf(i), since: 1 } });
  await Promise.all(
    Array.from({ length: 12_100 }, (_, i) =>
      store.write(`c${10_000 + i}`, { ...NEW, record: recordOf(i) }, NO_REVISION),
    ),
  );
  let received = 0;
  const range = meta.range.bind(meta);
  meta.range = async (selector, { omit, ...options } = {}) => {
    const result = await range(selector, { ...options, ...(omit && how === 'applies' && { omit }) });
    received += result.kvs.length;
    return result;
  };
  const found = new Map();
  await store.groupByOwner((holder) => (holder?.broker === 2 ? found : undefined), undefined, [1]);
  expect([...found.keys()]).toEqual(['c10007', 'c13007', 'c16007', 'c19007', 'c22007']);
  expect(received).toBe(how === 'applies' ? 5 + 2 : 12_100); // the last key of each page is always sent
});
