import { describe, expect, it } from '@jest/globals';
import type { KeyValue, WatchBatch } from '../client/meta-client-interface.js';
import { createMemoryMeta } from '../memory/memory-meta.js';
import { checkLinearizability } from './linearizability.js';
import { type RegisterInput, type RegisterOutput, registerModel } from './linearizability-key-model.js';
import { History, type RegisterHistory, recordOperation } from './operation-history.js';
import { checkWatches, type ObservedWatch, observedValues } from './watch-validators.js';
import { acknowledgedPuts, checkWrites } from './write-oracle.js';

const kv = (key: string, value: string, modRevision: number, version = 1): KeyValue => ({
  key,
  value: Buffer.from(value),
  createRevision: modRevision - version + 1,
  modRevision,
  version,
  lease: undefined,
});

describe('the write oracle', () => {
  const put = (history: RegisterHistory, value: string, revision: number | 'failed' | 'unknown') => {
    const end = history.begin('c', 'k', { op: 'put', value });
    if (typeof revision === 'number') end({ end: 'returned', output: { op: 'put', revision } });
    else end({ end: revision });
  };
  const judge = (
    tell: (history: RegisterHistory) => void,
    { atTheEnd = [], sightings = [] }: Partial<Parameters<typeof checkWrites>[0]>,
  ) => {
    const history = new History<RegisterInput, RegisterOutput>();
    tell(history);
    return checkWrites({ records: history.records, atTheEnd, sightings }).map((fault) => fault.split(':')[0]);
  };
  const seen = (value: string, modRevision: number) => [{ key: 'k', value, modRevision }];

  it('accepts a valid history', () => {
    const tell = (history: RegisterHistory) => {
      put(history, 'a', 1);
      put(history, 'b', 'unknown');
      put(history, 'c', 'failed');
    };
    expect(judge(tell, { atTheEnd: [kv('k', 'b', 2)], sightings: seen('a', 1) })).toEqual([]);
    expect(judge(tell, { atTheEnd: [kv('k', 'a', 1)] })).toEqual([]);
  });

  it('finds phantoms', () => {
    expect(judge((history) => put(history, 'a', 1), { atTheEnd: [kv('k', 'z', 2)] })).toEqual(['phantom']);
    expect(judge((history) => put(history, 'a', 'failed'), { sightings: seen('a', 1) })).toEqual(['phantom']);
    const early = (history: RegisterHistory) => {
      const output = { op: 'get', revision: 1, seen: { value: 'a', modRevision: 1, version: 1 } } as const;
      history.begin('d', 'k', { op: 'get' })({ end: 'returned', output });
      put(history, 'a', 'unknown');
    };
    expect(judge(early, {})).toEqual(['phantom']);
  });

  it('finds writes that were applied twice', () => {
    const twice = [...seen('a', 4), ...seen('a', 5)];
    expect(judge((history) => put(history, 'a', 'unknown'), { sightings: twice })).toEqual(['repeated']);
    expect(judge((history) => put(history, 'a', 4), { atTheEnd: [kv('k', 'a', 5)] })).toEqual(['repeated']);
  });

  it('finds lost writes', () => {
    expect(judge((history) => put(history, 'a', 4), {})).toEqual(['lost']);
    const two = (history: RegisterHistory) => {
      put(history, 'a', 4);
      put(history, 'b', 5);
    };
    expect(judge(two, { atTheEnd: [kv('k', 'a', 4)] })).toEqual(['lost']);
    const deleted = (history: RegisterHistory) => {
      put(history, 'a', 4);
      history.begin('c', 'k', { op: 'delete' })({ end: 'unknown' });
    };
    expect(judge(deleted, {})).toEqual([]);
  });

  it('finds decreasing and duplicate revisions', () => {
    const back = (history: RegisterHistory) => {
      put(history, 'a', 4);
      put(history, 'b', 3);
    };
    expect(judge(back, { atTheEnd: [kv('k', 'a', 4)] })).toEqual(['out of order']);
    const same = (history: RegisterHistory) => {
      const first = history.begin('c', 'k', { op: 'put', value: 'a' });
      const second = history.begin('d', 'l', { op: 'put', value: 'b' });
      first({ end: 'returned', output: { op: 'put', revision: 4 } });
      second({ end: 'returned', output: { op: 'put', revision: 4 } });
    };
    expect(judge(same, { atTheEnd: [kv('k', 'a', 4), kv('l', 'b', 4)] })).toEqual(['same revision']);
  });
});

describe('the watch validators', () => {
  const batch = (...events: readonly (readonly [key: string, revision: number])[]): WatchBatch => ({
    revision: events.at(-1)?.[1] ?? 0,
    events: events.map(([key, revision]) => ({ type: 'put', kv: kv(key, `v${revision}`, revision) })),
  });
  const watch = (batches: readonly WatchBatch[], more: Partial<ObservedWatch> = {}): ObservedWatch => ({
    name: 'w',
    fromRevision: 1,
    selects: () => true,
    batches,
    ...more,
  });
  const faults = (...watches: readonly ObservedWatch[]) => checkWatches(watches).map((fault) => fault.split(':')[0]);
  const all = [batch(['a', 1]), batch(['a', 2], ['b', 2]), batch(['c', 4])];

  it('accepts a valid history', () => {
    expect(faults(watch(all), watch(all.slice(1), { fromRevision: 2 }), watch(all.slice(0, 1)))).toEqual([]);
    expect(faults(watch(all), watch([batch(['b', 2])], { selects: (key) => key === 'b' }))).toEqual([]);
  });

  it('finds events that are out of order, duplicated, split, missing or too early', () => {
    expect(faults(watch([batch(['a', 2]), batch(['b', 1])]))).toEqual(['ordered']);
    expect(faults(watch([batch(['a', 1]), batch(['a', 1])]))).toContain('unique');
    expect(faults(watch([batch(['a', 2]), batch(['b', 2])]))).toEqual(['atomic']);
    expect(faults(watch(all), watch([all[0], all[2]] as WatchBatch[]))).toEqual(['reliable', 'reliable']);
    expect(faults(watch(all), watch(all.slice(1)))).toEqual(['reliable']);
    expect(faults(watch(all), watch(all.slice(0, 2), { completeTo: 4 }))).toEqual(['reliable']);
    expect(faults(watch(all, { fromRevision: 2 }))).toEqual(['resumable']);
    expect(faults(watch([{ ...batch(['a', 1]), revision: 7 }]))).toEqual(['bookmarkable']);
  });

  it('finds a missing acknowledged write', () => {
    const acknowledged = [{ key: 'x', value: 'v', modRevision: 3 }];
    expect(checkWatches([watch(all)], acknowledged)).toEqual(['reliable: w: x@3 is missing']);
  });
});

it('checks a real history of an in-memory store', async () => {
  const meta = createMemoryMeta();
  const history: RegisterHistory = new History();
  const watching = meta.watch({ prefix: '' }, { fromRevision: 1 });
  const inputs: readonly RegisterInput[] = [
    { op: 'put', value: 'a' },
    { op: 'get' },
    { op: 'cas', expected: 'a', value: 'b' },
    { op: 'cas', expected: 'a', value: 'c' },
    { op: 'delete' },
    { op: 'cas', expected: undefined, value: 'd' },
    { op: 'get' },
  ];
  for (const input of inputs) {
    await recordOperation(history, { name: 'c', client: meta }, { key: 'k', input });
  }
  meta.setReachability('unreachable');
  const refused = await recordOperation(history, { name: 'c', client: meta }, { key: 'k', input: { op: 'get' } });
  meta.setReachability('reachable');
  const batches: WatchBatch[] = [];
  for await (const batch of watching) {
    batches.push(batch);
    if (batch.revision === meta.revision) break;
  }
  const { kvs } = await meta.range({ prefix: '' });
  await meta.close();

  expect(refused).toEqual({ end: 'failed' });
  expect(history.count('returned')).toBe(inputs.length);
  expect(checkLinearizability(registerModel, history.operations)).toMatchObject({ verdict: 'linearizable' });
  expect(checkWrites({ records: history.records, atTheEnd: kvs, sightings: observedValues(batches) })).toEqual([]);
  const watch = { name: 'w', fromRevision: 1, selects: () => true, batches, completeTo: meta.revision };
  expect(checkWatches([watch], acknowledgedPuts(history.records))).toEqual([]);
});
