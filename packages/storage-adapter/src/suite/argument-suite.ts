import { createPrng } from '@robustmq/stdx/prng';
import type { ShardStorage } from '../contract/shard-storage.js';
import { codeOf, type SuiteContext, texts } from './suite-context.js';
import { describe, expect, it } from './test-runner.js';

const nothing = (): void => {};
const SAMPLES = {
  missing: [undefined],
  string: ['7'],
  number: [7],
  bytes: [Buffer.from('x')],
  array: [[null], new Array(1)],
  object: [{ job: 17 }, { length: 3 }, Object.create(null)],
  function: [nothing],
  other: [null, true, Number.NaN, 7n, Symbol('x'), Promise.resolve()],
};

/** The name that the error must contain, the kinds of values that are not tried, and a call with the value. */
type Case = readonly [string, readonly (keyof typeof SAMPLES)[], (storage: ShardStorage, value: never) => unknown];

const valid = { payload: 'rejected' };
const producer = { id: 'p', epoch: 0, sequence: 0 };
const SHARD_METHODS = [
  'createShard',
  'ensureShard',
  'deleteShard',
  'describeShard',
  'append',
  'read',
  'offsetAtTime',
  'readByKey',
  'readByTag',
  'onEnd',
  'watch',
  'follow',
  'consume',
  'trim',
] as const;

const CASES: readonly Case[] = [
  ...SHARD_METHODS.map((method): Case => ['shard', ['string'], (s, name) => Reflect.apply(s[method], s, [name])]),
  ['config', ['missing', 'object'], (s, config) => s.createShard('new', config)],
  ['config', ['missing', 'object'], (s, config) => s.ensureShard('new', config)],
  ['group', ['string'], (s, group) => s.consume('shard', { group })],
  ['cleanup', ['missing'], (s, cleanup) => s.createShard('new', { cleanup })],
  ['retentionMs', ['missing', 'number'], (s, retentionMs) => s.createShard('shard', { retentionMs })],
  ['durability', ['missing'], (s, durability) => s.createShard('new', { durability })],
  ['durability.ms', ['number'], (s, ms) => s.createShard('new', { durability: { kind: 'relaxed', ms, bytes: 1 } })],
  ['options', ['missing', 'object', 'number'], (s, options) => s.deleteShard('shard', options)],
  ['keepOffsets', ['missing', 'other'], (s, keepOffsets) => s.deleteShard('shard', { keepOffsets })],
  ['prefix', ['missing', 'string'], (s, prefix) => s.listShards(prefix)],
  ['records', [], (s, records) => s.append('shard', records)],
  ['records[1]', [], (s, record) => s.append('shard', [valid, record])],
  ['payload', ['string', 'bytes'], (s, payload) => s.append('shard', [valid, { payload }])],
  ['key', ['missing', 'string'], (s, key) => s.append('shard', [valid, { ...valid, key }])],
  ['tags', ['missing'], (s, tags) => s.append('shard', [valid, { ...valid, tags }])],
  ['options', ['missing', 'object'], (s, options) => s.append('shard', [valid], options)],
  ['producer', ['missing'], (s, value) => s.append('shard', [valid], { producer: value })],
  ['epoch', ['number'], (s, epoch) => s.append('shard', [valid], { producer: { ...producer, epoch } })],
  ['sequence', ['number'], (s, sequence) => s.append('shard', [valid], { producer: { ...producer, sequence } })],
  ['ifEnd', ['missing', 'number'], (s, ifEnd) => s.append('shard', [valid], { ifEnd })],
  ['priority', ['missing'], (s, priority) => s.append('shard', [valid], { priority })],
  ['observer', ['function'], (s, observer) => s.observeAppends(observer)],
  ['options', ['missing', 'object'], (s, options) => s.read('shard', options)],
  ['from', ['missing', 'number'], (s, from) => s.read('shard', { from })],
  ['maxRecords', ['missing', 'number'], (s, maxRecords) => s.read('shard', { maxRecords })],
  ['maxBytes', ['missing', 'number'], (s, maxBytes) => s.read('shard', { maxBytes })],
  ['timestampMs', ['number'], (s, time) => s.offsetAtTime('shard', time)],
  ['key', ['string'], (s, key) => s.readByKey('shard', key)],
  ['query', ['object'], (s, query) => s.readByTag('shard', query)],
  ['tag', ['string'], (s, tag) => s.readByTag('shard', { tag })],
  ['listener', ['function'], (s, listener) => s.onEnd('shard', listener)],
  ['options', ['missing', 'object'], (s, options) => s.watch('shard', options)],
  ['onEnd', ['function'], (s, onEnd) => s.watch('shard', { onEnd, onPage: nothing, demand: () => 'none' })],
  ['options', ['missing', 'object'], (s, options) => s.follow('shard', options)],
  ['signal', ['missing'], (s, signal) => s.follow('shard', { signal })],
  ['from', ['number'], (s, from) => s.follow('shard', from, { onRecords: nothing, onError: nothing })],
  ['handler', [], (s, handler) => s.follow('shard', 0, handler)],
  ['onError', ['function'], (s, onError) => s.follow('shard', 0, { onRecords: nothing, onError })],
  ['before', ['number'], (s, before) => s.trim('shard', before)],
  ['group', ['string'], (s, group) => s.commitOffsets(group, [])],
  ['offsets', [], (s, offsets) => s.commitOffsets('group', offsets)],
  ['shard', ['string'], (s, shard) => s.commitOffsets('group', [{ shard, offset: 0 }])],
  ['offset', ['number'], (s, offset) => s.commitOffsets('group', [{ shard: 'shard', offset }])],
  ['generation', ['missing', 'number'], (s, generation) => s.commitOffsets('group', [], { generation })],
  ['group', ['string'], (s, group) => s.committedOffsets(group)],
  ['groups', [], (s, groups) => s.committedOffsetsOf(groups)],
  ['group', ['string'], (s, group) => s.deleteGroup(group)],
  ['claim', ['number', 'object'], (s, claim) => s.claim(claim)],
  ['onFenced', ['missing', 'function'], (s, onFenced) => s.claim(1, onFenced)],
  ['writer', ['string'], (s, writer) => s.fence({ writer, epoch: 1 })],
];

/** Tests defaults, text payloads, and that a rejected call has no effect. */
export function argumentSuite(context: SuiteContext): void {
  describe('arguments', () => {
    it('of a wrong type are rejected by name among valid appends, and change nothing', async () => {
      const { storage } = context;
      const shard = await storage.createShard('shard');
      await storage.commitOffsets('group', [{ shard, offset: 1 }]);
      const prng = createPrng('wrong arguments');
      const calls = CASES.flatMap(
        ([name, allowed, call]) =>
          Object.entries(SAMPLES)
            .flatMap(([kind, values]): unknown[] => (allowed.some((one) => one === kind) ? [] : values))
            .map((value) => ({ name, order: prng.next(), run: async () => call(storage, value as never) })), // wrong on purpose
      );
      const appends: Promise<unknown>[] = [];
      for (const { name, run } of calls.sort((a, b) => a.order - b.order)) {
        if (prng.chance(0.05)) appends.push(storage.append(shard, [{ payload: `${appends.length}` }]));
        if (prng.chance(0.01)) await Promise.all(appends);
        const { code, message } = Object(await run().catch((error: unknown) => error));
        expect({ code, message }).toEqual({ code: 'INVALID_ARGUMENT', message: expect.stringContaining(name) });
      }
      expect(await codeOf(storage.commitOffsets('group', [{ shard: 'no name', offset: 0 }]))).toBe('INVALID_ARGUMENT');
      await Promise.all(appends);
      if (context.options.persistent) await context.reopen();
      await context.append(shard, 'last');
      expect(texts(await context.readAll(shard))).toEqual([...appends.map((_, i) => `${i}`), 'last']);
      expect(await context.storage.listShards()).toEqual([shard]);
      expect((await context.storage.describeShard(shard)).config).toEqual({ cleanup: 'delete' });
      expect(await context.storage.committedOffsets('group')).toEqual([{ shard, offset: 1 }]);
    });

    it('may have a string or a Uint8Array as the payload', async () => {
      const shard = await context.shard();
      const view = new TextEncoder().encode('(view)').subarray(1, 5);
      await context.storage.append(shard, [{ payload: '{"é":"🙂"}' }, { payload: '' }, { payload: view }]);
      expect(await codeOf(context.storage.append(shard, [{ payload: '\ud800' }]))).toBe('INVALID_ARGUMENT');
      if (context.options.persistent) await context.reopen();
      expect(texts(await context.readAll(shard))).toEqual(['{"é":"🙂"}', '', 'view']);
    });

    it('may be reused as soon as append() returns', async () => {
      const shard = await context.shard();
      const reused = { payload: 'a', tags: ['t'] };
      const batch = [reused];
      const appended = context.storage.append(shard, batch);
      batch.pop();
      reused.tags.pop();
      reused.payload = 'changed';
      expect(await appended).toEqual({ firstOffset: 0, lastOffset: 0 });
      expect((await context.readAll(shard)).map(({ payload, tags }) => `${payload} ${tags}`)).toEqual(['a t']);
    });

    it('default to a read from the log start', async () => {
      const shard = await context.shard();
      await context.append(shard, 'a', 'b', 'c');
      await context.storage.trim(shard, 1);
      expect(texts((await context.storage.read(shard)).records)).toEqual(['b', 'c']);
    });
  });
}
