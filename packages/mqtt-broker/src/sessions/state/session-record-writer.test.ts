import { beforeEach, describe, expect, it } from '@jest/globals';
import { MetaError } from '@robustmq/meta-raft/client';
import { createMemoryMeta, type MemoryMeta } from '@robustmq/meta-raft/testing';
import { ManualClock } from '@robustmq/stdx/clock';
import { nullLogger } from '@robustmq/stdx/logger';
import type { SessionRecord } from './session-record.js';
import { SessionRecordWriter } from './session-record-writer.js';
import { NO_REVISION, SessionStore } from './session-store.js';

let clock: ManualClock;
let meta: MemoryMeta;
let store: SessionStore;
let record: SessionRecord;
let writer: SessionRecordWriter;

const settled = () => new Promise((resolve) => setImmediate(resolve));
const kept = async () => (await store.read('c'))?.record;

const NONE = new Map<number, undefined>();
const sessionOf = (current: () => SessionRecord) => ({
  clientId: 'c',
  record: current,
  takeUnsaved: () => NONE,
  restoreUnsaved: () => {},
  allUnsaved: () => NONE,
  onFenced: () => {},
});

/** The writer of a session that has no record yet. */
const writerOf = (current: () => SessionRecord) =>
  new SessionRecordWriter({ clock, store }, sessionOf(current), undefined);

/** Disconnects the client while the metadata service is unavailable. */
async function leaveUnnoticed(): Promise<void> {
  meta.setReachability('unreachable');
  record = { ...record, offlineSinceMs: clock.wallTime() };
  await expect(writer.save()).rejects.toMatchObject({ code: 'UNAVAILABLE' });
}

beforeEach(async () => {
  clock = new ManualClock();
  meta = createMemoryMeta({ clock });
  store = new SessionStore(meta, 'default', { clock, logger: nullLogger });
  record = {
    username: undefined,
    born: 1,
    beginnings: [0],
    epoch: 1,
    expirySeconds: 3600,
    offlineSinceMs: undefined,
    will: undefined,
  };
  writer = writerOf(() => record);
  await writer.save();
});

describe('SessionRecordWriter, after a failed write for an offline client', () => {
  it('retries every five seconds until the record is stored', async () => {
    await leaveUnnoticed();
    clock.advance('5s');
    await settled();
    meta.setReachability('reachable');
    expect((await kept())?.offlineSinceMs).toBeUndefined();
    clock.advance('4999ms');
    await settled();
    expect((await kept())?.offlineSinceMs).toBeUndefined();
    clock.advance('1ms');
    await settled();
    expect(await kept()).toEqual(record);
    expect(clock.pendingTimers).toBe(0);
  });

  it('writes the record with the next connection, even if that connection has already closed', async () => {
    await leaveUnnoticed();
    meta.setReachability('reachable');
    await writer.save(() => false);
    expect(await kept()).toEqual(record);
    const before = record;
    record = { ...record, epoch: 2 };
    await expect(writer.save(() => false)).rejects.toMatchObject({ code: 'CONNECTION_CLOSED' });
    expect(await kept()).toEqual(before); // nothing was left to write
    await writer.save(() => true);
    expect(await kept()).toEqual(record);
  });

  it('writes the record with the next connection, even if the previous attempt fails only then', async () => {
    await leaveUnnoticed();
    clock.advance('5s');
    await Promise.resolve(); // the second attempt is in flight
    const next = writer.save(() => false);
    meta.setReachability('reachable');
    await next;
    expect(await kept()).toEqual(record);
  });

  it('stops retrying once the session may be transferred to another broker', async () => {
    await expect(writer.save(() => false)).rejects.toMatchObject({ code: 'CONNECTION_CLOSED' });
    expect(clock.pendingTimers).toBe(1);
    await writer.whenIdle();
    expect(clock.pendingTimers).toBe(0);
  });

  it('stops retrying when a newer write starts', async () => {
    await leaveUnnoticed();
    meta.setReachability('reachable');
    await writer.save();
    expect(clock.pendingTimers).toBe(0);
  });

  it('leaves no record of a session that has ended meanwhile', async () => {
    meta.setReachability('unreachable');
    record = { ...record, offlineSinceMs: clock.wallTime() };
    const saved = writer.save();
    const removed = writer.remove();
    await expect(saved).rejects.toMatchObject({ code: 'UNAVAILABLE' });
    await expect(removed).rejects.toMatchObject({ code: 'UNAVAILABLE' });
    expect(clock.pendingTimers).toBe(0);
    meta.setReachability('reachable');
    await writer.remove();
    expect(await kept()).toBeUndefined();
  });

  it('stops when it is closed, also for a write that fails later', async () => {
    await leaveUnnoticed();
    writer.close();
    expect(clock.pendingTimers).toBe(0);
    await leaveUnnoticed();
    expect(clock.pendingTimers).toBe(0);
  });

  it('does not write for a reconnecting client that is refused because its claim failed', async () => {
    await leaveUnnoticed();
    record = { ...record, offlineSinceMs: undefined, epoch: 2 };
    await expect(writer.save()).rejects.toMatchObject({ code: 'UNAVAILABLE' });
    meta.setReachability('reachable');
    clock.advance('1m');
    await settled();
    expect((await kept())?.epoch).toBe(1);
  });

  it('does not retry if another node owns the session', async () => {
    const others = { born: 1, record: { ...record, epoch: 9 }, subscriptions: NONE };
    await store.write('c', others, (await store.read('c'))?.revision ?? NO_REVISION);
    record = { ...record, offlineSinceMs: clock.wallTime() };
    await expect(writer.save()).rejects.toMatchObject({ code: 'SESSION_FENCED' });
    expect(clock.pendingTimers).toBe(0);
  });
});

it('SessionRecordWriter does not revive a migrated session whose record one of its brokers has removed', async () => {
  record = { ...record, holder: { broker: 5, since: 1 } };
  await writer.save();
  meta.setReachability('unreachable');
  await expect(writer.remove()).rejects.toMatchObject({ code: 'UNAVAILABLE' });
  meta.setReachability('reachable');
  await store.remove('c', [], (await store.read('c'))?.revision ?? NO_REVISION);
  await expect(writer.save()).rejects.toMatchObject({ code: 'SESSION_FENCED' });
  await writer.remove();
  expect(await kept()).toBeUndefined();
});

it('SessionRecordWriter replaces an ended session, even while its record is being removed', async () => {
  const read = store.read.bind(store);
  store.read = async (clientId) => {
    const found = await read(clientId);
    await writer.remove();
    return found;
  };
  const next = { ...record, born: 2, epoch: 2 };
  await writerOf(() => next).save();
  expect(await kept()).toEqual(next);
});

it('SessionRecordWriter releases a session that another broker has claimed with the same epoch', async () => {
  record = { ...record, epoch: 2, holder: { broker: 7, since: 2 } };
  await leaveUnnoticed();
  meta.setReachability('reachable');
  const { revision = NO_REVISION } = (await store.read('c')) ?? {};
  const others: SessionRecord = { ...record, holder: { broker: 8, since: 2 } };
  await store.write('c', { born: 1, record: others, subscriptions: NONE }, revision);
  await expect(writer.save()).rejects.toMatchObject({ code: 'SESSION_FENCED' });
  expect(await kept()).toEqual(others);
});

it('SessionRecordWriter does not revive a session that ended on another broker while a write had no response', async () => {
  await leaveUnnoticed();
  meta.setReachability('reachable');
  const { revision } = (await store.read('c')) ?? { revision: NO_REVISION };
  await store.remove('c', [], revision);
  await expect(writer.save()).rejects.toMatchObject({ code: 'SESSION_FENCED' });
  expect(await kept()).toBeUndefined();
});

it('SessionRecordWriter keeps its session when the response to a batched transaction is lost', async () => {
  const other = new SessionRecordWriter({ clock, store }, { ...sessionOf(() => record), clientId: 'd' }, undefined);
  await other.save();
  const { transact } = meta;
  meta.transact = async (...given) => {
    meta.transact = transact;
    await meta.transact(...given);
    throw new MetaError('OUTCOME_UNKNOWN', 'the connection broke, and the repetition failed its conditions');
  };
  record = { ...record, epoch: 2 };
  const results = await Promise.allSettled([writer.save(), other.save()]);
  expect(results).toMatchObject([1, 2].map(() => ({ reason: { code: 'OUTCOME_UNKNOWN' } })));
  record = { ...record, epoch: 3 };
  await Promise.all([writer.save(), other.save()]);
  expect([await kept(), (await store.read('d'))?.record]).toEqual([record, record]);
});

it('SessionRecordWriter overwrites a record of the broker that released the session, but not one of a third broker', async () => {
  record = { ...record, holder: { broker: 5, since: 1 } };
  await writer.save();
  const writeAs = async (broker: number, epoch: number) => {
    const theirs = { born: 1, record: { ...record, epoch, holder: { broker, since: epoch } }, subscriptions: NONE };
    await store.write('c', theirs, (await store.read('c'))?.revision ?? NO_REVISION);
  };
  await writeAs(6, 2);
  record = { ...record, epoch: 5 };
  writer.invalidate({ broker: 6, epoch: 2 });
  await writer.save();
  expect((await kept())?.holder?.broker).toBe(5);
  await writeAs(7, 6); // it received the session from the peer that now releases it
  record = { ...record, epoch: 9 };
  writer.invalidate({ broker: 6, epoch: 6 });
  await expect(writer.save()).rejects.toMatchObject({ code: 'SESSION_FENCED' });
});

it('SessionRecordWriter does not overwrite the record of a broker that has regained the session', async () => {
  record = { ...record, holder: { broker: 5, since: 1 } };
  await writer.save();
  const theirs = { ...record, epoch: 4, holder: { broker: 6, since: 4 } };
  await store.write('c', { born: 1, record: theirs, subscriptions: NONE }, (await store.read('c'))?.revision ?? 0);
  record = { ...record, epoch: 9 };
  writer.invalidate({ broker: 6, epoch: 2 });
  await expect(writer.save()).rejects.toMatchObject({ code: 'SESSION_FENCED' });
});

describe('SessionRecordWriter, when the metadata applies a write after the next read', () => {
  /** The write of `late` gets no response, and is applied just before the next transaction. */
  async function applyLate(late: () => Promise<unknown>): Promise<void> {
    const { transact } = meta;
    const waiting: Parameters<typeof transact>[] = [];
    meta.transact = async (...given) => {
      waiting.push(given);
      throw new MetaError('DEADLINE', 'the metadata has not answered');
    };
    await expect(late()).rejects.toMatchObject({ code: 'DEADLINE' });
    meta.transact = async (...given) => {
      meta.transact = transact;
      for (const before of waiting) await meta.transact(...before);
      return await meta.transact(...given);
    };
  }

  const writeAs = async (broker: number, epoch: number) => {
    const theirs = { born: 1, record: { ...record, epoch, holder: { broker, since: epoch } }, subscriptions: NONE };
    await store.write('c', theirs, (await store.read('c'))?.revision ?? NO_REVISION);
  };

  beforeEach(async () => {
    record = { ...record, holder: { broker: 5, since: 1 } };
    await writer.save();
  });

  it('keeps the session when that write was its own', async () => {
    record = { ...record, epoch: 2 };
    await applyLate(() => writer.save());
    record = { ...record, epoch: 3 };
    await writer.save();
    expect(await kept()).toEqual(record);
  });

  it('keeps the session when that write was from the broker that released the session', async () => {
    await applyLate(() => writeAs(6, 2));
    record = { ...record, epoch: 5 };
    writer.invalidate({ broker: 6, epoch: 2 });
    await writer.save();
    expect(await kept()).toEqual(record);
  });

  it('leaves no record of a refused client whose first write had no response', async () => {
    await writer.remove();
    const refused = writerOf(() => record);
    await applyLate(() => refused.save());
    await refused.remove();
    await store.write('other', { born: 1, record, subscriptions: NONE }, NO_REVISION); // triggers the delayed write
    expect(await kept()).toBeUndefined();
  });

  it('releases the session when that write was from another broker', async () => {
    await leaveUnnoticed();
    meta.setReachability('reachable');
    await applyLate(() => writeAs(6, 2));
    record = { ...record, epoch: 5 };
    await expect(writer.save()).rejects.toMatchObject({ code: 'SESSION_FENCED' });
    expect((await kept())?.holder?.broker).toBe(6);
  });
});
