import { at } from '@robustmq/stdx/at';
import type { Offset } from '../contract/record.js';
import type { ShardStorage } from '../contract/shard-storage.js';
import { codeOf, nextTurn, offset, record, type SuiteContext, texts } from './suite-context.js';
import { hasCapability } from './test-requirements.js';
import { describe, expect, it } from './test-runner.js';

const keep = { cleanup: 'keep' } as const;

/** Tests concurrent named writers and conditional appends. */
export function manyWritersSuite(context: SuiteContext): void {
  describe('concurrent writers', () => {
    it('need valid names and epochs, or are rejected with NOT_SUPPORTED', async () => {
      const { storage } = context;
      if (!hasCapability(storage, 'manyWriters')) {
        const shard = await context.shard();
        expect(await codeOf(storage.claim({ writer: 'a', epoch: 1 }))).toBe('NOT_SUPPORTED');
        expect(await codeOf(storage.fence({ writer: 'a', epoch: 1 }))).toBe('NOT_SUPPORTED');
        const conditional = await codeOf(storage.append(shard, [record('a')], { ifEnd: offset(1) }));
        expect(conditional).toBe(hasCapability(storage, 'conditionalAppend') ? 'END_MOVED' : 'NOT_SUPPORTED');
        await storage.append(shard, [record('a')]);
        return;
      }
      for (const claim of [
        { writer: '', epoch: 1 },
        { writer: 'a b', epoch: 1 },
        { writer: 'a', epoch: 0 },
        { writer: 'a', epoch: 0.5 },
      ]) {
        expect(await codeOf(storage.claim(claim))).toBe('INVALID_ARGUMENT');
        expect(await codeOf(storage.fence(claim))).toBe('INVALID_ARGUMENT');
      }
    });
  });

  describe('concurrent writers with separate storages', () => {
    const it = context.itRequiring('manyWriters', 'manyOpeners');

    it('are fenced only by a later instance with the same name', async () => {
      const [first, beside, again] = (await context.openMany(3)) as [ShardStorage, ShardStorage, ShardStorage];
      const told: string[] = [];
      const tell = (name: string) => (error: { code: string }) => told.push(`${name} ${error.code}`);
      await first.claim({ writer: 'broker/1', epoch: 1 }, tell('first'));
      await beside.claim({ writer: 'constructor', epoch: 2 }, tell('beside'));
      const shard = await first.createShard('shard', keep);
      await first.append(shard, [record('first')]);
      await beside.append(shard, [record('beside')]);
      await first.commitOffsets('group', [{ shard, offset: offset(1) }]);

      const late = [
        () => first.append(shard, [record('late')]),
        () => first.append(shard, [record('late')], { ifEnd: offset(2) }),
        () => first.trim(shard, offset(1)),
        () => first.createShard('another', keep),
        () => first.commitOffsets('group', [{ shard, offset: offset(0) }]),
        () => first.deleteGroup('group'),
        () => first.deleteShard(shard),
        () => first.fence({ writer: 'constructor', epoch: 9 }),
      ];
      // Once a storage has been fenced, it rejects writes without calling the driver. So each tested write needs a new
      // pair of claims.
      let epoch = 2;
      for (const write of late) {
        await first.claim({ writer: 'broker/1', epoch: ++epoch }, tell('first'));
        await again.claim({ writer: 'broker/1', epoch: ++epoch }, tell('again'));
        expect([String(write), await codeOf(write())]).toEqual([String(write), 'CLAIM_FENCED']);
      }
      expect(await codeOf(first.claim({ writer: 'broker/1', epoch: epoch - 1 }))).toBe('CLAIM_FENCED');
      expect(told).toEqual(late.map(() => 'first CLAIM_FENCED'));

      await beside.append(shard, [record('beside')]);
      await again.append(shard, [record('again')]);
      expect(texts(await context.readAll(shard))).toEqual(['first', 'beside', 'beside', 'again']);
      expect(await beside.committedOffsets('group')).toEqual([{ shard, offset: 1 }]);
      await again.commitOffsets('group', [{ shard, offset: offset(2) }], { generation: 2 });
      await beside.commitOffsets('group', [{ shard, offset: offset(3) }], { generation: 3 });
      expect(await codeOf(again.commitOffsets('group', [{ shard, offset: offset(2) }], { generation: 2 }))).toBe(
        'GENERATION_FENCED',
      );
      expect(await again.committedOffsets('group')).toEqual([{ shard, offset: 3 }]);
    });

    it('are all fenced by an exclusive claim', async () => {
      const [first, second, only] = (await context.openMany(3)) as [ShardStorage, ShardStorage, ShardStorage];
      await first.claim({ writer: 'a', epoch: 1 });
      await second.claim({ writer: 'b', epoch: 5 });
      const shard = await first.createShard('shard', keep);
      await only.claim(3);
      expect(await codeOf(first.append(shard, [record('late')]))).toBe('CLAIM_FENCED');
      expect(await codeOf(first.commitOffsets('group', [{ shard, offset: offset(0) }]))).toBe('CLAIM_FENCED');
      expect(await codeOf(first.claim({ writer: 'c', epoch: 2 }))).toBe('CLAIM_FENCED');
      await second.append(shard, [record('b')]); // its epoch is higher
      await second.commitOffsets('group', [{ shard, offset: offset(1) }]);
      await only.append(shard, [record('only')]);
      await first.claim({ writer: 'a', epoch: 4 });
      await first.append(shard, [record('a')]);
      expect(texts(await context.readAll(shard))).toEqual(['b', 'only', 'a']);
    });

    it('can be fenced by another writer, whose own claim is unchanged', async () => {
      const [gone, stays] = (await context.openMany(2)) as [ShardStorage, ShardStorage];
      await gone.claim({ writer: 'a', epoch: 1 });
      await stays.claim({ writer: 'b', epoch: 2 });
      const shard = await stays.createShard('shard', keep);
      await gone.append(shard, [record('a')]);
      await stays.fence({ writer: 'a', epoch: 2 });
      await stays.fence({ writer: 'a', epoch: 2 }); // fencing is idempotent
      expect(await codeOf(gone.append(shard, [record('late')]))).toBe('CLAIM_FENCED');
      await stays.append(shard, [record('b')]);
      await gone.claim({ writer: 'a', epoch: 3 });
      await stays.fence({ writer: 'a', epoch: 2 }); // the writer has already claimed a higher epoch
      await gone.append(shard, [record('a again')]);
      await stays.append(shard, [record('b again')]);
      expect(texts(await context.readAll(shard))).toEqual(['a', 'b', 'a again', 'b again']);
    });

    it('lose no acknowledged record when they are fenced under load', async () => {
      const storages = await context.openMany(4);
      const shard = await context.shard();
      const acknowledged: string[][] = storages.map(() => []);
      const rounds = Math.min(context.options.claimRounds ?? 12, 12);
      let epoch = 0;
      let isDone = false;
      const steady = at(storages, 0);
      await steady.claim({ writer: 'steady', epoch: ++epoch });
      const steadyWriting = write(0, 'steady');
      for (let round = 1; round <= rounds; round++) {
        const place = 1 + (round % 3);
        await at(storages, place).claim({ writer: 'changing', epoch: ++epoch });
        const writing = [write(place, `${round}/a`), write(place, `${round}/b`)];
        while (at(acknowledged, place).length === 0) await context.clock.advanceAndSettle(50);
        let fencing = true;
        const fenced = steady.fence({ writer: 'changing', epoch: ++epoch }).finally(() => {
          fencing = false;
        });
        while (fencing) await context.clock.advanceAndSettle(50);
        await fenced;
        const seen = texts(await context.readAll(shard));
        await Promise.all(writing);
        const all = at(acknowledged, place).splice(0);
        expect(all.filter((text) => !seen.includes(text))).toEqual([]); // nothing was acknowledged afterwards
        expect(texts(await context.readAll(shard)).filter((text) => text.startsWith(`${round}/`)).length).toBe(
          seen.filter((text) => text.startsWith(`${round}/`)).length,
        );
      }
      isDone = true;
      await steadyWriting;
      expect(at(acknowledged, 0).length).toBeGreaterThan(0);

      async function write(place: number, name: string): Promise<void> {
        for (let i = 0; !isDone && i < 100_000; i++) {
          const text = `${name}/${i}`;
          const code = await codeOf(at(storages, place).append(shard, [record(text)]));
          if (code === 'CLAIM_FENCED' && name !== 'steady') return;
          expect(code).toBe('resolved');
          at(acknowledged, place).push(text);
          await nextTurn();
        }
      }
    }, 60_000);
  });

  describe('appends with ifEnd', () => {
    const it = context.itRequiring('conditionalAppend');

    it('succeed only if the log end has not moved', async () => {
      const shard = await context.shard();
      const append = (text: string, ifEnd: number) =>
        // includes an invalid offset
        codeOf(context.storage.append(shard, [record(text), record(text)], { ifEnd: ifEnd as Offset }));
      expect(await append('beyond', 1)).toBe('END_MOVED');
      expect(await append('a', 0)).toBe('resolved');
      expect(await append('late', 0)).toBe('END_MOVED');
      expect(await append('late', 1)).toBe('END_MOVED');
      await context.append(shard, 'b');
      expect(await append('late', 2)).toBe('END_MOVED');
      expect(await append('c', 3)).toBe('resolved');
      expect(await append('none', Number.NaN)).toBe('INVALID_ARGUMENT');
      expect(texts(await context.readAll(shard))).toEqual(['a', 'a', 'b', 'c', 'c']);
    });

    it('account for appends in flight on the same storage', async () => {
      const shard = await context.shard();
      const results = await Promise.all([
        codeOf(context.storage.append(shard, [record('a')])),
        codeOf(context.storage.append(shard, [record('late')], { ifEnd: offset(0) })),
        codeOf(context.storage.append(shard, [record('b')])),
      ]);
      expect(results).toEqual(['resolved', 'END_MOVED', 'resolved']);
      expect(texts(await context.readAll(shard))).toEqual(['a', 'b']);
    });

    context.itRequiring('idempotentAppend', 'conditionalAppend')(
      'return the original result when their producer retries',
      async () => {
        const shard = await context.shard();
        const append = (sequence: number, ifEnd: number) =>
          context.storage.append(shard, [record(`${sequence}`)], {
            producer: { id: 'p', epoch: 1, sequence },
            ifEnd: offset(ifEnd),
          });
        expect(await append(0, 0)).toEqual({ firstOffset: 0, lastOffset: 0 });
        await context.append(shard, 'other');
        expect(await append(0, 0)).toEqual({ firstOffset: 0, lastOffset: 0 });
        expect(await codeOf(append(1, 1))).toBe('END_MOVED');
        expect(await append(1, 2)).toEqual({ firstOffset: 2, lastOffset: 2 }); // the rejected append had no effect
        expect(texts(await context.readAll(shard))).toEqual(['0', 'other', '1']);
      },
    );

    context.itRequiring('manyWriters')('let one of several win at each end', async () => {
      const storages = await context.openMany(4);
      const shard = await context.shard();
      const counts = await Promise.all(storages.map(async (storage, writer) => await count(storage, writer)));
      const stored = texts(await context.readAll(shard));
      // each append saw all earlier ones
      expect(stored).toEqual(stored.map((_, i) => `${i} ${stored[i]?.split(' ')[1]}`));
      expect(stored.length).toBe(counts.reduce((sum, won) => sum + won, 0));
      expect(stored.length).toBeGreaterThanOrEqual(10);

      async function count(storage: ShardStorage, writer: number): Promise<number> {
        let won = 0;
        for (;;) {
          const { end } = await storage.describeShard(shard);
          if (end >= 10) return won;
          const code = await codeOf(storage.append(shard, [record(`${end} ${writer}`)], { ifEnd: end }));
          if (code === 'resolved') won++;
          else expect(code).toBe('END_MOVED');
        }
      }
    });
  });
}
