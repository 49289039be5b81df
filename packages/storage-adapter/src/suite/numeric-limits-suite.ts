import { type Offset, SHARD_LIMIT_FIELDS, type ShardConfig, type ShardId, STORAGE_LIMITS } from '../index.js';
import { codeOf, offset, record, type SuiteContext, texts } from './suite-context.js';
import { describe, expect, it } from './test-runner.js';

/** The largest number that any field may hold. */
const MOST = Number.MAX_SAFE_INTEGER;
/** Invalid counts, which drivers could otherwise interpret differently. */
const NO_COUNTS = [-1, 0.5, Number.NaN, MOST + 1, Number.POSITIVE_INFINITY];
/** An unpaired surrogate, which does not survive a UTF-8 round trip. */
const HALF = 'a\ud83d';
/** Names with characters that a driver might use as separators. */
const ODD_NAMES = [
  '\0',
  'a\0b',
  'a/b',
  '.',
  '..',
  'a b',
  '%2F',
  '%',
  '"',
  '\\',
  '{}',
  '*',
  '\n',
  '\u{1f600}',
  'ä',
  'a\u0308',
];

/** Group name lengths at which the journal's key, including its prefix and the shard name, reaches 4,096 bytes. */
const GROUP_LENGTHS = [3_824, 3_825, 4_050, 4_076, 4_077];

/** Tests each value's full range, and that all drivers reject out-of-range values with the same code. */
export function rangeSuite(context: SuiteContext): void {
  describe('the full value range', () => {
    context.itRequiring('idempotentAppend')('of a producer: its epoch, its sequence and its id', async () => {
      const shard = await context.shard();
      const append = (id: string, epoch: number, sequence: number) =>
        context.storage.append(shard, [record(`${epoch}/${sequence}`)], { producer: { id, epoch, sequence } });
      const now = context.clock.wallTime();
      const epochs = [0, 1, 2 ** 31, 2 ** 32 - 1, 2 ** 32, 2 ** 32 + 1, now, now + 1, 2 ** 48, MOST];
      let next = 0;
      for (const epoch of epochs) {
        for (const sequence of [MOST - 2, MOST - 1]) {
          const result = { firstOffset: next, lastOffset: next };
          expect([epoch, await append('p', epoch, sequence)]).toEqual([epoch, result]);
          expect([epoch, await append('p', epoch, sequence)]).toEqual([epoch, result]);
          next++;
        }
        if (epoch > 0) expect([epoch, await codeOf(append('p', epoch - 1, 0))]).toEqual([epoch, 'PRODUCER_FENCED']);
      }
      if (context.options.persistent) await context.reopen();
      expect(await append('p', MOST, MOST - 1)).toEqual({ firstOffset: next - 1, lastOffset: next - 1 });
      expect(await codeOf(append('p', MOST - 1, 0))).toBe('PRODUCER_FENCED');
      for (const id of ['', ...ODD_NAMES, 'p'.repeat(STORAGE_LIMITS.producerIdBytesMax)]) {
        const first = await append(id, now, 0);
        expect([id, await append(id, now, 0)]).toEqual([id, first]);
        expect([id, first.firstOffset]).toEqual([id, next++]);
      }
      for (const wrong of NO_COUNTS) {
        expect([wrong, await codeOf(append('q', wrong, 0))]).toEqual([wrong, 'INVALID_ARGUMENT']);
        expect([wrong, await codeOf(append('q', 0, wrong))]).toEqual([wrong, 'INVALID_ARGUMENT']);
      }
      expect(await codeOf(append('q', 0, MOST))).toBe('INVALID_ARGUMENT'); // the next sequence would overflow
      expect(await codeOf(append(HALF, 0, 0))).toBe('INVALID_ARGUMENT');
      expect(await codeOf(append('p'.repeat(STORAGE_LIMITS.producerIdBytesMax + 1), 0, 0))).toBe('INVALID_ARGUMENT');
      expect((await context.storage.describeShard(shard)).end).toBe(next);
    });

    it('of keys and tags', async () => {
      const { storage } = context;
      const shard = await context.shard();
      const { keyBytesMax, tagBytesMax, tagsMax } = STORAGE_LIMITS;
      const names = ['', ...ODD_NAMES, 'ü'.repeat(keyBytesMax / 2), 'k'.repeat(keyBytesMax)];
      await storage.append(
        shard,
        names.map((name) => record(name.slice(0, 9), { key: name, tags: [name] })),
      );
      const full = Array.from({ length: tagsMax }, (_, i) => `${i}`.padEnd(tagBytesMax, '.'));
      await storage.append(shard, [record('full', { tags: full })]);
      if (context.options.persistent) await context.reopen();
      const stored = await context.readAll(shard);
      expect(stored.map(({ key }) => key)).toEqual([...names, undefined]);
      expect(stored.map(({ tags }) => tags)).toEqual([...names.map((name) => [name]), full]);
      const query = { from: offset(0), maxRecords: 100, maxBytes: 1e6 };
      for (const [at, name] of names.entries()) {
        if (storage.capabilities.readByKey)
          expect(await context.storage.readByKey(shard, { key: name })).toMatchObject({ offset: at });
        if (storage.capabilities.readByTag)
          expect((await context.storage.readByTag(shard, { ...query, tag: name })).records).toMatchObject([
            { offset: at },
          ]);
      }
      const wrong = [
        { key: HALF },
        { tags: [HALF] },
        { tags: ['t'.repeat(tagBytesMax + 1)] },
        { key: 'k'.repeat(keyBytesMax + 1) },
      ];
      for (const parts of wrong)
        expect(await codeOf(context.storage.append(shard, [record('x', parts)]))).toBe('INVALID_ARGUMENT');
    });

    context.itRequiring('readByTag')('of a tag among others with the same prefix', async () => {
      const shard = await context.shard();
      const tags = Array.from({ length: 600 }, (_, i) => `a\0${i}`);
      await context.storage.append(
        shard,
        [...tags, 'a'].map((tag) => record(tag, { tags: [tag] })),
      );
      const query = { tag: 'a', from: offset(0), maxRecords: 10, maxBytes: 1e6 };
      expect(texts((await context.storage.readByTag(shard, query)).records)).toEqual(['a']);
    });

    it('of payloads', async () => {
      const shard = await context.shard();
      const most = context.options.largestPayloadBytes ?? STORAGE_LIMITS.recordBytesMax;
      const sizes = [0, 1, 255, 256, 65_535, 65_536, 2 ** 20, most];
      for (const size of sizes) await context.storage.append(shard, [{ payload: Buffer.alloc(size, size % 251) }]);
      for (const [at, size] of sizes.entries()) {
        const { records } = await context.storage.read(shard, { from: offset(at), maxRecords: 1, maxBytes: 1 });
        expect(records[0]?.payload.equals(Buffer.alloc(size, size % 251))).toBe(true);
      }
    }, 120_000);

    it('of a shard: its name and its times', async () => {
      for (const name of ['.', '..', 'a/../b', 'a//b', '-', '_', `${'a/'.repeat(127)}a`]) {
        if (context.options.unsupportedNames?.includes(name)) {
          expect([name, await codeOf(context.shard(name))]).toEqual([name, 'INVALID_ARGUMENT']);
          continue;
        }
        const shard = await context.shard(name);
        await context.append(shard, name);
        expect(texts(await context.readAll(shard))).toEqual([name]);
      }
      const bounds = Object.fromEntries(SHARD_LIMIT_FIELDS.map((bound) => [bound, MOST]));
      const delete_: ShardConfig = { cleanup: 'delete', ...bounds };
      const compact: ShardConfig = { cleanup: 'compact', ...bounds };
      const kept = await context.shard('kept', delete_);
      await context.append(kept, 'a');
      if (context.storage.capabilities.compaction) await context.shard('compact', compact);
      if (context.options.persistent) await context.reopen();
      await context.clock.advanceAndSettle(60_000);
      expect((await context.storage.describeShard(kept)).config).toEqual(delete_);
      expect(texts(await context.readAll(kept))).toEqual(['a']);
      for (const wrong of NO_COUNTS)
        for (const bound of SHARD_LIMIT_FIELDS)
          expect(await codeOf(context.shard('bad', { cleanup: 'delete', [bound]: wrong }))).toBe('INVALID_ARGUMENT');
      for (const bound of SHARD_LIMIT_FIELDS) {
        await context.shard('kept', { ...delete_, [bound]: MOST - 1 });
        expect((await context.storage.describeShard(kept)).config).toEqual({ ...delete_, [bound]: MOST - 1 });
      }
    });

    it('of timestamps in lookups', async () => {
      const shard = await context.shard();
      await context.append(shard, 'a');
      const at = (await context.readAll(shard))[0]?.timestampMs ?? 0;
      for (const [time, found] of [
        [Number.NEGATIVE_INFINITY, 0],
        [-1, 0],
        [at - 0.5, 0],
        [at, 0],
        [at + 0.5, 1],
        [MOST, 1],
        [Number.POSITIVE_INFINITY, 1],
      ] as const)
        expect([time, await context.storage.offsetAtTime(shard, time)]).toEqual([time, found]);
      expect(await codeOf(context.storage.offsetAtTime(shard, Number.NaN))).toBe('INVALID_ARGUMENT');
    });

    it('of offsets and read limits', async () => {
      const shard = await context.shard();
      await context.append(shard, 'a', 'b', 'c');
      const read = (from: number, maxRecords: number, maxBytes: number) =>
        context.storage.read(shard, { from: from as Offset, maxRecords, maxBytes }); // includes invalid values
      const most = Number.POSITIVE_INFINITY;
      expect(texts((await read(0, most, most)).records)).toEqual(['a', 'b', 'c']);
      expect(texts((await read(0, 2.5, MOST)).records)).toEqual(['a', 'b']);
      expect(texts((await read(0, MOST, 1.5)).records)).toEqual(['a', 'b']);
      expect(await codeOf(read(MOST, 1, 1))).toBe('OFFSET_OUT_OF_RANGE');
      expect(await codeOf(context.storage.trim(shard, offset(MOST)))).toBe('OFFSET_OUT_OF_RANGE');
      for (const wrong of NO_COUNTS) {
        const none = wrong as Offset;
        expect(await codeOf(read(wrong, 1, 1))).toBe('INVALID_ARGUMENT');
        expect(await codeOf(context.storage.trim(shard, none))).toBe('INVALID_ARGUMENT');
        expect(await codeOf(context.storage.commitOffsets('g', [{ shard, offset: none }]))).toBe('INVALID_ARGUMENT');
      }
    });

    it('of a group: its name, its offsets and its generations', async () => {
      const { storage } = context;
      const shard = await context.shard('s'.repeat(255));
      const refused = context.options.unsupportedNames ?? [];
      const names = [
        ...['', ...ODD_NAMES].filter((name) => !refused.includes(name)),
        'g'.repeat(STORAGE_LIMITS.groupBytesMax),
        'ü'.repeat(STORAGE_LIMITS.groupBytesMax / 2),
        ...GROUP_LENGTHS.map((length) => 'g'.repeat(length)),
      ];
      for (const [at, name] of names.entries())
        await storage.commitOffsets(name, [{ shard, offset: offset(MOST - at) }]);
      if (context.options.persistent) await context.reopen();
      for (const [at, name] of names.entries())
        expect([name, await context.storage.committedOffsets(name)]).toEqual([name, [{ shard, offset: MOST - at }]]);
      const commit = (name: string, generation: number) =>
        codeOf(context.storage.commitOffsets(name, [{ shard, offset: offset(1) }], { generation }));
      for (const name of refused) expect([name, await commit(name, 0)]).toEqual([name, 'INVALID_ARGUMENT']);
      for (const wrong of [HALF, 'g'.repeat(STORAGE_LIMITS.groupBytesMax + 1)]) {
        expect(await commit(wrong, 0)).toBe('INVALID_ARGUMENT');
        expect(await codeOf(context.storage.committedOffsets(wrong))).toBe('INVALID_ARGUMENT');
        expect(await codeOf(context.storage.deleteGroup(wrong))).toBe('INVALID_ARGUMENT');
      }
      for (const wrong of NO_COUNTS) expect(await commit('g', wrong)).toBe('INVALID_ARGUMENT');
      if (!storage.capabilities.groupGenerations) return;
      for (const generation of [2 ** 32 - 1, 2 ** 32, context.clock.wallTime(), MOST]) {
        expect([generation, await commit('g', generation)]).toEqual([generation, 'resolved']);
        expect([generation, await commit('g', generation - 1)]).toEqual([generation, 'GENERATION_FENCED']);
      }
    });

    context.itRequiring('manyOpeners')('of claims', async () => {
      const [one, two] = await context.openMany(2);
      const shard = await context.shard();
      let holder = one;
      for (const epoch of [2 ** 32 - 1, 2 ** 32, context.clock.wallTime(), MOST]) {
        const next = holder === one ? two : one;
        await next?.claim(epoch);
        expect([epoch, await codeOf(holder?.claim(epoch - 1) ?? Promise.resolve())]).toEqual([epoch, 'CLAIM_FENCED']);
        await next?.append(shard, [record(`${epoch}`)]);
        holder = next;
      }
      for (const wrong of [0, ...NO_COUNTS])
        expect(await codeOf(context.storage.claim(wrong))).toBe('INVALID_ARGUMENT');
    });

    const { openAt } = context.options;
    context.itRequiring('openAt')('of offsets that start near the maximum', async () => {
      const first = offset(MOST - 4);
      await using storage = await (openAt ?? none)(first, context.clock);
      const shard = (await storage.createShard('far', { cleanup: 'keep' })) satisfies ShardId;
      const producer = { id: 'p', epoch: 1, sequence: 0 };
      const result = { firstOffset: first, lastOffset: MOST - 3 };
      const records = [record('a', { tags: ['t'] }), record('b', { key: 'k', tags: ['t'] })];
      expect(await storage.append(shard, records, { producer })).toEqual(result);
      expect(await storage.append(shard, records, { producer })).toEqual(result);
      expect(await codeOf(storage.append(shard, [record('c'), record('d'), record('e')]))).toBe('DISK_FULL');
      await storage.append(shard, [record('c'), record('d')]);
      expect(await storage.describeShard(shard)).toMatchObject({ logStart: first, end: MOST });
      expect(texts((await storage.read(shard, { from: first, maxRecords: 9, maxBytes: 99 })).records)).toEqual([
        'a',
        'b',
        'c',
        'd',
      ]);
      expect(await storage.readByKey(shard, { key: 'k' })).toMatchObject({ offset: MOST - 3 });
      await storage.trim(shard, offset(MOST - 3));
      expect(await storage.offsetAtTime(shard, 0)).toBe(MOST - 3);
    });
  });
}

function none(): never {
  throw new Error('this driver begins at 0');
}
