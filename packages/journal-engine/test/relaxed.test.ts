import { describe, expect, it } from '@jest/globals';
import type { Offset, ShardConfig } from '@robustmq/storage-adapter';
import { readAll, SimulatedJournal, texts } from './simulated-journal.js';

const RELAXED: ShardConfig = { cleanup: 'keep', durability: { kind: 'relaxed', ms: 1000, bytes: 100_000 } };
const GAP = 65_536;
const payload = (i: number) => `${i}-${'x'.repeat(100)}`;

describe('a relaxed shard', () => {
  it('acknowledges before writing to disk, is readable immediately, and loses its tail in a crash', async () => {
    const world = new SimulatedJournal();
    let journal = await world.start();
    const shard = await journal.storage.createShard('s', RELAXED);
    await journal.storage.append(shard, texts('a'));
    world.clock.advance(1000);
    await journal.storage.append(await journal.storage.createShard('strict', { cleanup: 'keep' }), texts('x'));
    await journal.storage.append(shard, texts('b'));
    expect(await readAll(journal, shard)).toEqual(['0:a', '1:b']);
    world.disk.crash();
    journal = await world.start();
    expect(await readAll(journal, shard)).toEqual(['0:a']); // it was due, but b was not
    await journal.storage.append(shard, texts('c'));
    await journal.close();
    journal = await world.start();
    expect(await readAll(journal, shard)).toEqual(['0:a', `${1 + GAP}:c`]);
    expect(await readAll(journal, shard, 2)).toEqual([`${1 + GAP}:c`]); // a reader that had seen b
    expect((await journal.storage.describeShard(shard)).end).toBe(2 + GAP); // no gap after close()
    await journal.close();
  });

  it('keeps a reader in range if a crash loses every record, also after retention and a trim into the gap', async () => {
    const world = new SimulatedJournal();
    let journal = await world.start();
    const shard = await journal.storage.createShard('s');
    await journal.storage.createShard('s', { ...RELAXED, cleanup: 'delete', retentionMs: 60_000 });
    for (let crashes = 0; crashes < 2; crashes++) {
      await journal.storage.append(shard, texts('lost'));
      journal = await world.killAndStart();
      await journal.runMaintenance();
      expect(await readAll(journal, shard, 1)).toEqual([]);
    }
    await journal.storage.append(shard, [{ payload: 'new', key: 'k', tags: ['t'] }]);
    await journal.runMaintenance();
    await journal.storage.trim(shard, 5);
    expect(await readAll(journal, shard, 5)).toEqual([`${2 * GAP}:new`]);
    expect((await journal.storage.readByTag(shard, { tag: 't' })).records).toEqual([
      await journal.storage.readByKey(shard, 'k'),
    ]);
    await journal.close();
  });

  it.each(['resumes', 'fails'])(
    'exposes no more offsets than a crash skips while a sync hangs and then %s',
    async (outcome) => {
      const world = new SimulatedJournal({ walFileBytes: 1 << 21 });
      const { storage, close } = await world.start();
      const shard = await storage.createShard('s', RELAXED);
      let release = () => {};
      const gate = new Promise<void>((resolve, reject) => {
        release =
          outcome === 'resumes' ? resolve : () => reject(Object.assign(new Error('I/O error'), { code: 'EIO' }));
      });
      world.disk.before = ({ kind, path }) => (kind === 'datasync' && path.includes('/wal/') ? gate : undefined);
      await storage.append(shard, Array(GAP).fill({ payload: Buffer.alloc(0) }));
      const held = storage.append(shard, texts('held')).catch((error: unknown) => error);
      await world.clock.advanceAndSettle(10);
      expect((await storage.describeShard(shard)).end).toBe(GAP);
      release();
      expect(await held).toMatchObject(outcome === 'resumes' ? { firstOffset: GAP } : { code: 'FAILED' });
      await close();
    },
  );

  it('records no segment end in the metadata that a crash could undo', async () => {
    const world = new SimulatedJournal({ segmentBytes: 4096, flushBytes: 1 << 20 });
    let journal = await world.start();
    const shard = await journal.storage.createShard('s', RELAXED);
    const turns = async () => {
      for (let turn = 0; turn < 50; turn++)
        await new Promise((resolve) => world.clock.setImmediate(() => resolve(undefined)));
    };
    for (let i = 0; i < 24; i++) {
      await journal.storage.append(shard, texts(payload(i)));
      if (i !== 21) continue;
      world.clock.advance(1000); // nine tenths full: the next segment is registered
      await turns();
    }
    await turns(); // the segment was full at 22, and closes
    world.disk.crash();
    journal = await world.start();
    const left = await readAll(journal, shard);
    expect(left.length).toBeGreaterThanOrEqual(23);
    expect(left).toEqual(left.map((_, i) => `${i}:${payload(i)}`));
    await journal.close();
  });

  it('keeps its order when it switches to strict and back while records are in flight', async () => {
    const world = new SimulatedJournal();
    let journal = await world.start();
    const shard = await journal.storage.createShard('s', RELAXED);
    const appends: Promise<unknown>[] = [];
    for (let i = 0; i < 60; i++) {
      if (i % 10 === 0) await journal.storage.createShard('s', i % 20 === 0 ? RELAXED : { cleanup: 'keep' });
      appends.push(journal.storage.append(shard, texts(`${i}`)));
      if (i % 3 === 0) appends.push(new Promise((resolve) => world.clock.setImmediate(() => resolve(undefined))));
      if (i % 7 === 0) await Promise.all(appends.slice(0, i / 2));
    }
    await Promise.all(appends);
    await journal.storage.trim(shard, 1 as Offset);
    const expected = Array.from({ length: 59 }, (_, i) => `${i + 1}:${i + 1}`);
    expect(await readAll(journal, shard)).toEqual(expected);
    world.disk.crash();
    journal = await world.start();
    expect(await readAll(journal, shard)).toEqual(expected); // a trim flushes before it updates the metadata
    await journal.close();
  });

  it('writes all appended records to the WAL, including those already in the segment file and evicted from the cache', async () => {
    const world = new SimulatedJournal({ tailCacheBytes: 0, flushBytes: 10_000 });
    let journal = await world.start();
    const durability = { kind: 'relaxed', ms: 60_000, bytes: 1_000_000 } as const;
    const shard = await journal.storage.createShard('s', { cleanup: 'keep', durability });
    for (let i = 0; i < 100; i++) {
      await journal.storage.append(shard, texts(`${i}`.padEnd(5000, '.')));
      for (let turn = 0; turn < 5; turn++)
        await new Promise((resolve) => world.clock.setImmediate(() => resolve(undefined)));
    }
    await journal.storage.trim(shard, 1 as Offset); // a trim flushes before it updates the metadata
    world.disk.crash();
    journal = await world.start();
    const expected = Array.from({ length: 99 }, (_, i) => `${i + 1}:${`${i + 1}`.padEnd(5000, '.')}`);
    expect(await readAll(journal, shard)).toEqual(expected);
    await journal.close();
  });

  it('retains everything that a checkpoint wrote, even if the WAL has only the first part', async () => {
    const world = new SimulatedJournal();
    let journal = await world.start();
    const durability = { kind: 'relaxed', ms: 10_000, bytes: 100 } as const;
    const shard = await journal.storage.createShard('s', { cleanup: 'keep', durability });
    let release = () => {};
    const gate = new Promise<void>((resolve) => {
      release = resolve;
    });
    world.disk.before = ({ kind, path }) => (kind === 'datasync' && path.includes('/wal/') ? gate : undefined);
    const large = 'x'.repeat(200);
    await journal.storage.append(shard, texts(large)); // in flight to the WAL
    await journal.storage.append(shard, texts('b')); // blocked
    const written = journal.checkpoint();
    await new Promise((resolve) => world.clock.setImmediate(() => resolve(0)));
    release();
    await written;
    journal = await world.killAndStart();
    expect(await readAll(journal, shard)).toEqual([`0:${large}`, '1:b']);
    await journal.close();
  });
});
