import { describe, expect, it } from '@jest/globals';
import { createPrng } from '@robustmq/stdx/prng';
import type { AppendRecord, Offset, ShardConfig, ShardId, StoredRecord } from '@robustmq/storage-adapter';
import { keyHash, tagHash } from '../src/secondary-index/key-tag-hash.js';
import { KeyTagIndex } from '../src/secondary-index/key-tag-index.js';
import { Segment } from '../src/segment/segment.js';
import type { RunningJournal } from '../src/start-journal.js';
import { SimulatedJournal } from './simulated-journal.js';

const SMALL = {
  segmentBytes: 2048,
  compactSegmentBytes: 1024,
  indexIntervalBytes: 128,
  tailCacheBytes: 500,
  flushBytes: 700,
  checkpointBytes: 3000,
  walFileBytes: 8192,
};
const offset = (value: number) => value as Offset;
const KEYS = ['a', 'b', 'c', 'never'];
const TAGS = ['red', 'blue', 'never'];

async function everything({ storage }: RunningJournal, shard: ShardId): Promise<StoredRecord[]> {
  const { logStart } = await storage.describeShard(shard);
  const { records, next, end } = await storage.read(shard, { from: logStart, maxRecords: 1e6, maxBytes: 1e9 });
  expect(next).toBe(end);
  return [...records];
}

async function byTag({ storage }: RunningJournal, shard: ShardId, tag: string): Promise<number[]> {
  let { logStart: next } = await storage.describeShard(shard);
  const found: number[] = [];
  for (;;) {
    const page = await storage.readByTag(shard, { tag, from: next, maxRecords: 5, maxBytes: 200 });
    expect(page.next >= next).toBe(true);
    found.push(...page.records.map((record) => record.offset));
    next = page.next;
    if (page.next === page.end) return found;
  }
}

/** Checks that the index finds exactly what a full scan finds. */
async function compare(journal: RunningJournal, shard: ShardId): Promise<void> {
  const all = await everything(journal, shard);
  const { config } = await journal.storage.describeShard(shard);
  for (const key of KEYS) {
    const newest = all.findLast((record) => record.key === key);
    const isDeleted = config.cleanup === 'compact' && newest?.payload.length === 0;
    expect(await journal.storage.readByKey(shard, { key })).toEqual(isDeleted ? undefined : newest);
  }
  for (const tag of TAGS)
    expect(await byTag(journal, shard, tag)).toEqual(
      all.filter(({ tags }) => tags.includes(tag)).map((record) => record.offset),
    );
}

function randomRecords(prng: ReturnType<typeof createPrng>): AppendRecord[] {
  return Array.from({ length: 1 + prng.between(0, 5) }, () => {
    const payload = Buffer.alloc(prng.between(0, 3) === 0 ? 0 : prng.between(0, 119), 'x');
    const key = prng.between(0, 2) === 0 ? undefined : prng.pick(KEYS.slice(0, 3));
    return {
      payload,
      tags: TAGS.slice(0, 2).filter(() => prng.between(0, 2) === 0),
      ...(key === undefined ? {} : { key }),
    };
  });
}

describe('reading by key and tag', () => {
  it.each<ShardConfig>([{ cleanup: 'keep' }, { cleanup: 'delete', retentionBytes: 6000 }, { cleanup: 'compact' }])(
    'finds exactly the stored records, across segments, trims, crashes and restarts: %j',
    async (config) => {
      for (let seed = 0; seed < 6; seed++) {
        const prng = createPrng(`labels ${seed}`);
        const world = new SimulatedJournal({ ...SMALL, keyTagIndexBytes: prng.pick([0, 1 << 20]) });
        let journal = await world.start();
        const shard = await journal.storage.createShard('s', config);
        for (let step = 0; step < 50; step++) {
          await journal.storage.append(shard, randomRecords(prng));
          const dice = prng.between(0, 11);
          if (dice === 0) {
            world.disk.crash();
            journal = await world.start();
          } else if (dice === 1) {
            await journal.close();
            journal = await world.start();
          } else if (dice === 2) await journal.runMaintenance();
          else if (dice === 3) await journal.checkpoint();
          else if (dice === 4 && config.cleanup === 'keep') {
            const { logStart, end } = await journal.storage.describeShard(shard);
            await journal.storage.trim(shard, offset(logStart + Math.floor((end - logStart) / 3)));
          }
          if (prng.between(0, 3) === 0) await compare(journal, shard);
        }
        await compare(journal, shard);
        await journal.close();
      }
    },
  );

  it('stores the index of a closed segment in a file, and uses it only if it belongs to that segment', async () => {
    const world = new SimulatedJournal(SMALL);
    let journal = await world.start();
    const shard = await journal.storage.createShard('s', { cleanup: 'keep' });
    const prng = createPrng('files');
    for (let i = 0; i < 60; i++) await journal.storage.append(shard, randomRecords(prng));
    await journal.checkpoint();
    expect(await world.files('lbl')).toEqual([]); // no lookup yet
    await compare(journal, shard);
    const files = await world.files('lbl');
    expect(files.length).toBeGreaterThan(3);
    await journal.close();
    const [first, second, third] = files.map((name) => `/data/segments/${name}`) as [string, string, string];
    await flip(world, first, 60);
    await world.disk.remove(second);
    await world.disk.rename(`/data/segments/${files[3]}`, third); // of another segment
    journal = await world.start();
    await compare(journal, shard);
    await journal.storage.trim(shard, (await journal.storage.describeShard(shard)).end);
    const logs = (await world.files('log')).map((name) => name.replace('.log', '.lbl'));
    for (const name of await world.files('lbl')) expect(logs).toContain(name);
    await journal.close();
  });

  it('finds records that are only in memory, but never a rejected one', async () => {
    const world = new SimulatedJournal({ ...SMALL, segmentBytes: 1 << 20, flushBytes: 1 << 20 });
    const journal = await world.start();
    const shard = await journal.storage.createShard('s', { cleanup: 'keep' });
    await journal.storage.append(shard, [{ payload: Buffer.from('1'), key: 'a', tags: ['red'] }]);
    const under = journal.storage.append(shard, [{ payload: Buffer.from('2'), key: 'a', tags: ['red'] }]);
    const early = journal.storage.readByKey(shard, { key: 'a' }); // queried before the second is durable
    expect((await early)?.offset).toBe(0);
    await under;
    expect((await journal.storage.readByKey(shard, { key: 'a' }))?.offset).toBe(1);
    expect(await byTag(journal, shard, 'red')).toEqual([0, 1]);
    await journal.close();
  });
});

describe('the index of a segment', () => {
  it('lists every block of a label once, merged or not, and after a round trip', () => {
    const index = new KeyTagIndex(0);
    for (let i = 0; i < 6000; i++) {
      const tags = ['everywhere', ...Array.from({ length: 20 }, (_, tag) => `${i}/${tag}`)];
      index.add({ offset: offset(i), timestampMs: 0, key: `${i}`, tags, payload: Buffer.alloc(0) });
    }
    const record = { epoch: 1, state: 'closed', base: 0, end: 6000, generation: 0, replicas: [] } as const;
    const segment = Segment.closed(1, record);
    const kept = KeyTagIndex.decode(index.encode(segment), segment);
    for (const found of [index, kept]) {
      expect(found?.rangesOf(tagHash('everywhere'))).toEqual(
        [0, 1024, 2048, 3072, 4096, 5120].map((from) => ({ from, to: Math.min(from + 1024, 6000) })),
      );
      expect(found?.rangesOf(keyHash('5999'))).toEqual([{ from: 5120, to: 6000 }]);
      expect(found?.rangesOf(tagHash('5999'))).toEqual([]);
    }
    expect(kept?.upTo).toBe(6000);
  });
});

async function flip(world: SimulatedJournal, path: string, at: number): Promise<void> {
  const file = await world.disk.open(path, 'read-write');
  const byte = Buffer.alloc(1);
  await file.read(byte, at);
  await file.write([Buffer.from([(byte[0] ?? 0) ^ 0x10])], at);
  await file.close();
}
