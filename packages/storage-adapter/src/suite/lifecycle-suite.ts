import { at } from '@robustmq/stdx/at';
import { ManualClock } from '@robustmq/stdx/clock';
import type { ShardConfig } from '../index.js';
import { codeOf, offset, record, type SuiteContext, texts } from './suite-context.js';
import { describe, expect, it } from './test-runner.js';

/** Tests the shard lifecycle, trimming, group offsets, retention, closing and reopening. */
export function lifecycleSuite(context: SuiteContext): void {
  describe('shards', () => {
    it('are created once, described, listed by prefix and deleted', async () => {
      const config: ShardConfig = { cleanup: 'delete', retentionMs: 1000, retentionBytes: 5000 };
      const shard = await context.shard('a/one', config);
      expect(await context.shard('a/one', { ...config })).toBe(shard);
      for (const cleanup of ['keep', 'compact'] as const)
        expect(['SHARD_EXISTS', 'NOT_SUPPORTED']).toContain(await codeOf(context.shard('a/one', { cleanup })));
      for (const bad of [{ retentionMs: -1 }, { retentionBytes: 0.5 }, { tombstoneMs: Number.NaN }])
        expect(await codeOf(context.shard('bad', { cleanup: 'delete', ...bad }))).toBe('INVALID_ARGUMENT');
      expect(await context.storage.describeShard(shard)).toEqual({ shard, config, logStart: 0, end: 0 });
      await context.shard('b');
      await context.shard('a/three');
      expect(await context.storage.listShards()).toEqual(['a/one', 'a/three', 'b']);
      expect(await context.storage.listShards('a/')).toEqual(['a/one', 'a/three']);
      expect(await context.storage.listShards('a/x')).toEqual([]);
      await context.storage.deleteShard(shard);
      expect(await context.storage.listShards()).toEqual(['a/three', 'b']);
      expect(await codeOf(context.storage.deleteShard(shard))).toBe('SHARD_NOT_FOUND');
      expect(await codeOf(context.storage.append(shard, [record('x')]))).toBe('SHARD_NOT_FOUND');
    });

    it('adopt and persist a new retention', async () => {
      const before: ShardConfig = { cleanup: 'delete', retentionMs: 1_000_000 };
      const after: ShardConfig = { cleanup: 'delete', retentionBytes: 5_000_000 };
      const shard = await context.shard('changed', before);
      await context.append(shard, 'a');
      expect(await context.shard('changed', after)).toBe(shard);
      expect(await context.storage.describeShard(shard)).toEqual({ shard, config: after, logStart: 0, end: 1 });
      if (context.options.persistent) await context.reopen();
      expect(await context.storage.describeShard(shard)).toEqual({ shard, config: after, logStart: 0, end: 1 });
      expect(texts(await context.readAll(shard))).toEqual(['a']);
    });

    it('keep their configuration in ensureShard(), even if they are created concurrently', async () => {
      const { storage } = context;
      const config: ShardConfig = { cleanup: 'delete', retentionMs: 1_000_000 };
      await storage.ensureShard('ensured', config);
      expect(await storage.ensureShard('ensured', { cleanup: 'keep' })).toBe('ensured');
      await Promise.all([storage.ensureShard('before'), storage.createShard('before', config)]);
      await Promise.all([storage.createShard('after', config), storage.ensureShard('after')]);
      for (const shard of ['ensured', 'before', 'after'])
        expect(await storage.describeShard(shard)).toEqual({ shard, config, logStart: 0, end: 0 });
    });

    it('may be relaxed if the driver supports it, and are strict otherwise', async () => {
      const relaxed: ShardConfig = { cleanup: 'keep', durability: { kind: 'relaxed', ms: 50, bytes: 1000 } };
      const { capabilities } = context.storage;
      const kept: ShardConfig = capabilities.relaxedShards === true ? relaxed : { cleanup: 'keep' };
      for (const wrong of [{ ms: 0 }, { ms: 60_001 }, { bytes: 0 }, { bytes: 0.5 }])
        expect(
          await codeOf(
            context.shard('bad', { cleanup: 'keep', durability: { kind: 'relaxed', ms: 1, bytes: 1, ...wrong } }),
          ),
        ).toBe('INVALID_ARGUMENT');
      const shard = await context.shard('relaxed', relaxed);
      expect((await context.storage.describeShard(shard)).config).toEqual(kept);
      const producer = { id: 'p', epoch: 0, sequence: 0 };
      await context.append(shard, 'a', 'b');
      await context.storage.append(shard, [record('c'.repeat(2000))]);
      if (capabilities.idempotentAppend) {
        const once = await context.storage.append(shard, [record('d')], { producer });
        expect(await context.storage.append(shard, [record('d')], { producer })).toEqual(once);
      } else await context.append(shard, 'd');
      expect(texts(await context.readAll(shard))).toEqual(['a', 'b', 'c'.repeat(2000), 'd']);
      await context.storage.trim(shard, offset(1));
      if (context.options.persistent) await context.reopen(); // closing flushes
      expect(await context.storage.describeShard(shard)).toEqual({ shard, config: kept, logStart: 1, end: 4 });
      expect(await context.shard('relaxed', { cleanup: 'keep', durability: { kind: 'strict' } })).toBe(shard);
      expect((await context.storage.describeShard(shard)).config).toEqual({ cleanup: 'keep' });
      await context.append(shard, 'e');
      expect(texts(await context.readAll(shard)).at(-1)).toBe('e');
    });

    it('can be in memory only if the driver declares that capability', async () => {
      const { durability, memoryShards } = context.storage.capabilities;
      const shard = context.shard('fleeting', { cleanup: 'keep', durability: { kind: 'memory' } });
      expect(await codeOf(shard)).toBe(durability === 'memory' || memoryShards === true ? 'resolved' : 'NOT_SUPPORTED');
    });

    it('are empty when they are recreated', async () => {
      const shard = await context.shard();
      await context.storage.append(shard, [record('old', { key: 'k', tags: ['t'] })], {
        producer: { id: 'p', epoch: 5, sequence: 9 },
      });
      await context.storage.deleteShard(shard);
      await context.shard();
      expect(await context.storage.describeShard(shard)).toMatchObject({ logStart: 0, end: 0 });
      const again = await context.storage.append(shard, [record('new', { tags: ['t'] })]);
      expect(again).toEqual({ firstOffset: 0, lastOffset: 0 });
      expect(texts(await context.readAll(shard))).toEqual(['new']);
      if (context.storage.capabilities.readByKey)
        expect(await context.storage.readByKey(shard, { key: 'k' })).toBeUndefined();
      if (context.storage.capabilities.idempotentAppend) {
        const producer = { id: 'p', epoch: 0, sequence: 0 };
        expect(await context.storage.append(shard, [record('first')], { producer })).toMatchObject({ firstOffset: 1 });
      }
    });

    context.itRequiring('offsetDeletion')(
      'are deleted with their group offsets if the driver declares that capability',
      async () => {
        const { storage } = context;
        const shards = [await context.shard('a/jobs'), await context.shard('b/a/jobs')] as const;
        const groups = ['workers', `long/${'x'.repeat(5000)}`];
        for (const group of groups)
          await storage.commitOffsets(
            group,
            shards.map((shard) => ({ shard, offset: 3 })),
          );
        await storage.deleteShard(shards[0]);
        expect(await storage.committedOffsetsOf(groups)).toEqual(groups.map(() => [{ shard: shards[1], offset: 3 }]));
      },
    );

    it('reject invalid names', async () => {
      for (const name of ['', '/a', 'a/', 'a b', 'ü', 'a\n', 'x'.repeat(256)])
        expect(await codeOf(context.shard(name))).toBe('INVALID_ARGUMENT');
      expect(await codeOf(context.shard('x'.repeat(255)))).toBe('resolved');
    });
  });

  describe('trim', () => {
    it('to the start of the log removes nothing', async () => {
      const shard = await context.shard();
      await context.storage.trim(shard, offset(0));
      await context.append(shard, 'a');
      await context.storage.trim(shard, offset(0));
      expect(await context.storage.describeShard(shard)).toMatchObject({ logStart: 0, end: 1 });
    });

    it('only advances logStart, and offsets continue', async () => {
      const shard = await context.shard();
      await context.append(shard, 'a', 'b', 'c');
      await context.storage.trim(shard, offset(2));
      expect(await context.storage.describeShard(shard)).toMatchObject({ logStart: 2, end: 3 });
      expect(texts(await context.readAll(shard))).toEqual(['c']);
      expect(await codeOf(context.storage.read(shard, { from: offset(1), maxRecords: 1, maxBytes: 1 }))).toBe(
        'OFFSET_OUT_OF_RANGE',
      );
      await context.storage.trim(shard, offset(1));
      expect(await context.storage.describeShard(shard)).toMatchObject({ logStart: 2 }); // it never decreases
      await context.storage.trim(shard, offset(3));
      expect(await context.readAll(shard)).toEqual([]);
      expect(await codeOf(context.storage.trim(shard, offset(4)))).toBe('OFFSET_OUT_OF_RANGE');
      expect(await context.storage.append(shard, [record('d')])).toEqual({ firstOffset: 3, lastOffset: 3 });
    });
  });

  describe('group offsets', () => {
    it('are the last committed values, per group and shard', async () => {
      const one = await context.shard('one');
      const two = await context.shard('two');
      const { storage } = context;
      expect(await storage.committedOffsets('nobody')).toEqual([]);
      await storage.commitOffsets('g', [
        { shard: one, offset: offset(5) },
        { shard: two, offset: offset(7) },
      ]);
      await storage.commitOffsets('g/h', [{ shard: one, offset: offset(1) }]);
      await storage.commitOffsets('g', [{ shard: one, offset: offset(3) }]);
      await storage.commitOffsets('g', []);
      const sorted = [...(await storage.committedOffsets('g'))].sort((a, b) => a.shard.localeCompare(b.shard));
      expect(sorted).toEqual([
        { shard: one, offset: 3 },
        { shard: two, offset: 7 },
      ]);
      await storage.deleteGroup('g');
      await storage.deleteGroup('g');
      expect(await storage.committedOffsets('g')).toEqual([]);
      expect(await storage.committedOffsets('g/h')).toEqual([{ shard: one, offset: 1 }]);
    });

    it('are the same in a bulk read as in individual reads', async () => {
      const shards = [await context.shard('one'), await context.shard('two')];
      const { storage } = context;
      expect(await storage.committedOffsetsOf([])).toEqual([]);
      const groups = Array.from({ length: 9 }, (_, n) => `many/${'a/ é'.slice(0, 1 + (n % 4))}/${n}`);
      for (const [n, group] of groups.entries())
        if (n % 3 > 0)
          await storage.commitOffsets(
            group,
            shards.slice(0, n % 3).map((shard) => ({ shard, offset: offset(n) })),
          );
      const asked = [...groups.slice(2), 'nobody', 'm', ...groups.slice(0, 1)];
      const each = await Promise.all(asked.map((group) => storage.committedOffsets(group)));
      expect(each.flat()).toHaveLength(8);
      expect(await storage.committedOffsetsOf(asked)).toEqual(each);
    });

    it('are those of the last commit through any storage, whether higher or lower', async () => {
      const committers = await context.openMany(3);
      const shard = await context.shard();
      for (const [call, position] of [5, 9, 2, 433, 57, 58, 0].entries()) {
        const committer = at(committers, call % committers.length);
        await committer.commitOffsets('g', [{ shard, offset: offset(position) }]);
        for (const each of committers) expect(await each.committedOffsets('g')).toEqual([{ shard, offset: position }]);
      }
    });
  });

  it('reports no group generation if the driver cannot compare generations', async () => {
    const outcome = await codeOf(context.storage.commitOffsets('g', [], { generation: 1 }));
    expect(outcome).toBe(context.storage.capabilities.groupGenerations ? 'resolved' : 'NOT_SUPPORTED');
  });

  describe('generations of a group', () => {
    const it = context.itRequiring('groupGenerations');
    const sevenIn = async (generation: number) => {
      const shard = await context.shard();
      await context.storage.commitOffsets('g', [{ shard, offset: offset(7) }], { generation });
      return shard;
    };

    it('reject a replaced consumer, and one without a generation', async () => {
      const shard = await sevenIn(3);
      const { storage } = context;
      const late = [{ shard, offset: offset(1) }];
      expect(await codeOf(storage.commitOffsets('g', late, { generation: 2 }))).toBe('GENERATION_FENCED');
      expect(await codeOf(storage.commitOffsets('g', late))).toBe('GENERATION_FENCED');
      expect(await storage.committedOffsets('g')).toEqual([{ shard, offset: 7 }]);
      await storage.commitOffsets('g', [{ shard, offset: offset(8) }], { generation: 3 });
      await storage.commitOffsets('another', late);
      expect(await storage.committedOffsets('g')).toEqual([{ shard, offset: 8 }]);
      expect(await codeOf(storage.commitOffsets('g', late, { generation: 0.5 }))).toBe('INVALID_ARGUMENT');
    });

    it('start with an empty commit, and end with the group', async () => {
      const shard = await sevenIn(0);
      const { storage } = context;
      const late = [{ shard, offset: offset(1) }];
      await storage.commitOffsets('g', [], { generation: 1 });
      expect(await codeOf(storage.commitOffsets('g', late))).toBe('GENERATION_FENCED');
      expect(await storage.committedOffsets('g')).toEqual([{ shard, offset: 7 }]);
      await storage.deleteGroup('g');
      expect(await storage.committedOffsets('g')).toEqual([]);
      await storage.commitOffsets('g', late);
      expect(await storage.committedOffsets('g')).toEqual([{ shard, offset: 1 }]);
    });

    it('fence each other across storages, so that only the latest consumer changes the offsets', async () => {
      const members = await context.openMany(3);
      const shard = await context.shard();
      let late: Promise<string>[] = [];
      for (let generation = 1; generation <= 12; generation++) {
        const member = at(members, generation % members.length);
        await member.commitOffsets('g', [], { generation });
        const found = await member.committedOffsets('g');
        const outcomes = await Promise.all(late);
        const before = { shard, offset: offset(generation - 1) };
        const refused = await codeOf(context.storage.commitOffsets('g', [before], { generation: generation - 1 }));
        expect([generation, refused]).toEqual([generation, 'GENERATION_FENCED']);
        expect(await member.committedOffsets('g')).toEqual(found);
        expect(new Set([...outcomes, 'resolved', 'GENERATION_FENCED']).size).toBe(2);
        await member.commitOffsets('g', [{ shard, offset: offset(generation) }], { generation });
        expect(await context.storage.committedOffsets('g')).toEqual([{ shard, offset: generation }]);
        const again = { shard, offset: offset(100 + generation) };
        late = members.map((each) => codeOf(each.commitOffsets('g', [again], { generation })));
      }
      await Promise.all(late);
    });
  });

  describe('close', () => {
    it('completes accepted operations, and rejects later ones', async () => {
      const shard = await context.shard();
      const accepted = Promise.all(['a', 'b', 'c'].map((text) => context.append(shard, text)));
      const closing = context.storage.close();
      const { storage } = context;
      expect(await codeOf(storage.append(shard, [record('d')]))).toBe('CLOSED');
      await Promise.all([closing, storage.close(), accepted]);
      expect(storage.state).toBe('closed');
      expect(await codeOf(storage.listShards())).toBe('CLOSED');
      expect(() => storage.onEnd(shard, () => {})).toThrow(expect.objectContaining({ code: 'CLOSED' }));
    });
  });

  describe('reopening', () => {
    const it = context.itRequiring('persistent');

    it('recovers records, shards, groups and producers unchanged', async () => {
      const config: ShardConfig = { cleanup: 'delete', retentionBytes: 1_000_000 };
      const shard = await context.shard('kept', config);
      const empty = await context.shard('trimmed');
      const gone = await context.shard('gone');
      await context.storage.append(shard, [record('a', { key: 'k', tags: ['t'] }), record('b')]);
      await context.append(empty, 'x', 'y');
      await context.storage.trim(empty, offset(2));
      await context.storage.deleteShard(gone);
      const generation = context.storage.capabilities.groupGenerations ? 2 : 0;
      await context.storage.commitOffsets('g', [{ shard, offset: offset(1) }], { generation });
      const producer = { id: 'p', epoch: 3, sequence: 0 };
      if (context.storage.capabilities.idempotentAppend)
        await context.storage.append(shard, [record('c')], { producer });
      else await context.append(shard, 'c');
      const before = await context.readAll(shard);

      const storage = await context.reopen();
      expect(await storage.listShards()).toEqual(['kept', 'trimmed']);
      expect(await storage.describeShard(shard)).toEqual({ shard, config, logStart: 0, end: 3 });
      expect(await storage.describeShard(empty)).toMatchObject({ logStart: 2, end: 2 });
      expect(await context.readAll(shard)).toEqual(before);
      expect(await storage.committedOffsets('g')).toEqual([{ shard, offset: 1 }]);
      if (generation > 0)
        expect(await codeOf(storage.commitOffsets('g', [], { generation: generation - 1 }))).toBe('GENERATION_FENCED');
      if (storage.capabilities.readByKey) expect(await storage.readByKey(shard, { key: 'k' })).toEqual(before[0]);
      if (storage.capabilities.idempotentAppend) {
        expect(await storage.append(shard, [record('c')], { producer })).toEqual({ firstOffset: 2, lastOffset: 2 });
        const older = { ...producer, epoch: 2 };
        expect(await codeOf(storage.append(shard, [record('z')], { producer: older }))).toBe('PRODUCER_FENCED');
      }
      expect(await storage.append(empty, [record('z')])).toEqual({ firstOffset: 2, lastOffset: 2 });
      expect(await storage.append(shard, [record('d')])).toEqual({ firstOffset: 3, lastOffset: 3 });
    });

    it('continues after several restarts', async () => {
      const shard = await context.shard();
      for (let life = 0; life < 4; life++) {
        await context.append(shard, `${life}a`, `${life}b`);
        await context.reopen();
      }
      expect(texts(await context.readAll(shard))).toEqual(['0a', '0b', '1a', '1b', '2a', '2b', '3a', '3b']);
    });
  });

  context.itRequiring('persistent', 'givenClock')(
    'keeps timestamps monotonic if the clock was set back meanwhile',
    async () => {
      const shard = await context.shard();
      context.clock.advance(60_000);
      await context.append(shard, 'late');
      const earlier = new ManualClock({ wallTimeMs: context.clock.wallTime() - 30_000 });
      await context.reopen(earlier);
      await context.append(shard, 'earlier by the clock');
      const [first, second] = await context.readAll(shard);
      expect(second?.timestampMs).toBe(first?.timestampMs);
      expect(await context.storage.offsetAtTime(shard, first?.timestampMs ?? 0)).toBe(0);
    },
  );

  describe('retention', () => {
    const it = context.itRequiring('givenClock');

    it('drops the oldest records by age', async () => {
      const shard = await context.shard('aged', { cleanup: 'delete', retentionMs: 600_000 });
      const kept = await context.shard('kept', { cleanup: 'keep' });
      for (const target of [shard, kept]) await context.append(target, 'old', 'older than its neighbour');
      context.clock.advance(700_000);
      for (const target of [shard, kept]) await context.append(target, 'young');
      await context.eventually(async () => (await context.storage.describeShard(shard)).logStart > 0);
      expect(texts(await context.readAll(shard))).toEqual(['young']);
      expect((await context.readAll(kept)).length).toBe(3);
    });

    it('does not count a step of the clock as age', async () => {
      const shard = await context.shard('stepped', { cleanup: 'delete', retentionMs: 600_000 });
      await context.append(shard, 'old');
      context.clock.advance(400_000);
      await context.append(shard, 'young');
      context.clock.setWallTime(context.clock.wallTime() + 864_000_000);
      context.clock.advance(300_000);
      await context.append(shard, 'new');
      await context.eventually(async () => (await context.storage.describeShard(shard)).logStart > 0);
      expect(texts(await context.readAll(shard))).toEqual(['young', 'new']);
    });

    it('applies a changed retention to existing records', async () => {
      const shard = await context.shard('changed', { cleanup: 'delete' });
      await context.append(shard, 'old', 'older than its neighbour');
      context.clock.advance(700_000);
      await context.append(shard, 'young');
      await context.shard('changed', { cleanup: 'delete', retentionMs: 600_000 });
      await context.eventually(async () => (await context.storage.describeShard(shard)).logStart === 2);
      expect(texts(await context.readAll(shard))).toEqual(['young']);
    });

    it('drops the oldest records by size', async () => {
      const shard = await context.shard('sized', { cleanup: 'delete', retentionBytes: 1000 });
      for (let i = 0; i < 30; i++) await context.append(shard, `${i}`.padEnd(100, '.'));
      await context.eventually(async () => (await context.readAll(shard)).length <= 10);
      const left = texts(await context.readAll(shard)).map((text) => Number.parseInt(text, 10));
      expect(left.at(-1)).toBe(29);
      expect(left).toEqual(left.map((_, i) => 30 - left.length + i));
      expect(left.length).toBeGreaterThanOrEqual(1);
      expect((await context.storage.describeShard(shard)).logStart).toBe(30 - left.length);
    });
  });
}
