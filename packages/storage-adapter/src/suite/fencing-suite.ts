import { at } from '@robustmq/stdx/at';
import type { ShardStorage } from '../contract/shard-storage.js';
import { codeOf, nextTurn, offset, record, type SuiteContext, texts } from './suite-context.js';
import { describe, expect } from './test-runner.js';

const keep = { cleanup: 'keep' } as const;

/** Tests fencing of successive exclusive writers. Skipped for storage that only one process can open. */
export function claimSuite(context: SuiteContext): void {
  describe('claims', () => {
    const it = context.itRequiring('manyOpeners');

    it('reject every kind of write with a lower epoch, and notify the writer once', async () => {
      const [first, second] = (await context.openMany(2)) as [ShardStorage, ShardStorage];
      await first.claim(1);
      const shard = await first.createShard('shard', keep);
      await first.append(shard, [record('first')]);
      await first.commitOffsets('group', [{ shard, offset: offset(1) }]);

      const late = [
        () => first.append(shard, [record('late')]),
        () => first.append(shard, [record('late')], { producer: { id: 'p', epoch: 9, sequence: 0 } }),
        () => first.trim(shard, offset(1)),
        () => first.createShard('another', keep),
        () => first.createShard('shard', { cleanup: 'keep', retentionMs: 1 }),
        () => first.commitOffsets('group', [{ shard, offset: offset(0) }]),
        () => first.deleteGroup('group'),
        () => first.deleteShard(shard),
      ];
      // Once a storage has been fenced, it rejects writes without calling the driver. So each tested write needs a new
      // pair of claims.
      let epoch = 1;
      for (const write of late) {
        const told: string[] = [];
        await first.claim(++epoch, ({ code }) => told.push(code));
        await second.claim(++epoch);
        const codes = [await codeOf(write()), await codeOf(write())];
        expect([String(write), codes, told]).toEqual([
          String(write),
          ['CLAIM_FENCED', 'CLAIM_FENCED'],
          ['CLAIM_FENCED'],
        ]);
      }
      expect(await codeOf(first.claim(epoch - 1))).toBe('CLAIM_FENCED');

      expect(await second.listShards()).toEqual([shard]);
      expect(await second.committedOffsets('group')).toEqual([{ shard, offset: 1 }]);
      await second.append(shard, [record('second')]);
      expect(texts(await context.readAll(shard))).toEqual(['first', 'second']);
      await second.commitOffsets('group', [{ shard, offset: offset(0) }]);
      await second.trim(shard, offset(1));
      await second.deleteGroup('group');
      await second.deleteShard(shard);
    });

    it('do not affect a storage without a claim', async () => {
      const [first, second] = (await context.openMany(2)) as [ShardStorage, ShardStorage];
      const shard = await first.createShard('shard', keep);
      await second.claim(5);
      await first.append(shard, [record('a')]);
      await first.commitOffsets('group', [{ shard, offset: offset(1) }]);
      await second.append(shard, [record('b')]);
      expect(texts(await context.readAll(shard))).toEqual(['a', 'b']);
    });

    it('show the new writer all earlier acknowledged records, however busy the old writer is', async () => {
      const writers = await context.openMany(3);
      const shard = await context.shard();
      const acknowledged: string[] = [];
      let writing: Promise<void>[] = [];
      const rounds = context.options.claimRounds ?? 20;
      for (let epoch = 1; epoch <= rounds; epoch++) {
        const writer = at(writers, epoch % writers.length);
        await takeOver(writer, epoch);
        const before = [...acknowledged];
        const seen = texts(await context.readAll(shard));
        expect(before.filter((text) => !seen.includes(text))).toEqual([]);
        await Promise.all(writing);
        // The fenced writer acknowledged nothing afterwards.
        expect(acknowledged.filter((text) => !seen.includes(text))).toEqual([]);
        await writer.append(shard, [record(`${epoch}`)]);
        acknowledged.push(`${epoch}`);
        writing = Array.from({ length: 4 }, (_, lane) => writeUntilFenced(writer, `${epoch}/${lane}`));
      }
      await takeOver(context.storage, rounds + 1);
      await Promise.all(writing);

      async function takeOver(writer: ShardStorage, epoch: number): Promise<void> {
        let hasClaimed = false;
        const claiming = writer.claim(epoch).finally(() => {
          hasClaimed = true;
        });
        // Advance the clock, because some drivers check for fencing only periodically.
        while (!hasClaimed) await context.clock.advanceAndSettle(50);
        await claiming;
      }

      async function writeUntilFenced(writer: ShardStorage, name: string): Promise<void> {
        for (let i = 0; ; i++) {
          const text = `${name}/${i}`;
          const code = await codeOf(writer.append(shard, [record(text)]));
          if (code !== 'resolved') {
            expect(code).toBe('CLAIM_FENCED');
            return;
          }
          acknowledged.push(text);
          await nextTurn();
        }
      }
    }, 60_000);

    context.itRequiring('manyOpeners', 'persistent')('survive a restart', async () => {
      await context.storage.claim(3);
      const shard = await context.shard();
      const again = await context.reopen();
      expect(await codeOf(again.claim(2))).toBe('CLAIM_FENCED');
      await again.claim(4);
      await again.append(shard, [record('a')]);
    });
  });
}
