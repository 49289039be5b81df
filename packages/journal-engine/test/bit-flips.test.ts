// Flips one bit in each kind of file while the journal is down. The journal must never return a wrong record or a log
// end that hides a loss, and a scrub must find every flip in a segment.

import { describe, expect, it } from '@jest/globals';
import { CodedError } from '@robustmq/stdx/coded-error';
import { createPrng, type Prng } from '@robustmq/stdx/prng';
import type { Offset, ShardId } from '@robustmq/storage-adapter';
import type { RunningJournal } from '../src/start-journal.js';
import { SimulatedJournal, texts } from './simulated-journal.js';

const SEEDS = 300;
const RECORDS = 40;
const DIRECTORIES = ['/data', '/data/wal', '/data/segments'];
const SMALL = { segmentBytes: 1500, tailCacheBytes: 0, indexIntervalBytes: 256, flushBytes: 400, walFileBytes: 8192 };

interface Case {
  readonly world: SimulatedJournal;
  readonly shard: ShardId;
  readonly values: readonly string[];
}

/** Writes records to several segments and the WAL, then closes or kills the journal. */
async function written(prng: Prng, end: 'closed' | 'killed'): Promise<Case> {
  const world = new SimulatedJournal(SMALL);
  const journal = await world.start();
  const shard = await journal.storage.createShard('s', { cleanup: 'keep' });
  const values: string[] = [];
  for (let i = 0; i < RECORDS; i++) {
    values.push(`${i}-${'x'.repeat(prng.between(1, 90))}`);
    await journal.storage.append(shard, texts(values[i] as string)); // just pushed
    if (i === RECORDS / 2) await journal.checkpoint();
  }
  // After a kill, damage to the last write looks like a torn write (wal/DESIGN.md), so no check depends on this record.
  if (end === 'closed') await journal.close();
  else await journal.storage.append(shard, texts('last'));
  world.disk.kill();
  return { world, shard, values };
}

const kindOf = (name: string) => /[a-z]+$/.exec(name)?.[0] ?? name;

async function flip({ disk }: SimulatedJournal, prng: Prng): Promise<string> {
  const names: string[] = [];
  for (const directory of DIRECTORIES)
    for (const name of await disk.list(directory)) names.push(`${directory}/${name}`);
  const used = names.filter((name) => (disk.contentOf(name)?.length ?? 0) > 0);
  const kind = prng.pick([...new Set(used.map(kindOf))]); // some kinds have few files
  const name = prng.pick(used.filter((one) => kindOf(one) === kind));
  const bytes = disk.contentOf(name) ?? Buffer.alloc(1);
  const usedBytes = bytes.length - [...bytes].reverse().findIndex((byte) => byte !== 0);
  disk.flipBit(name, prng.between(0, usedBytes - 1), prng.between(0, 7));
  return name;
}

/** Returns the number of unreadable records. Throws if a record is wrong. */
async function readEach(journal: RunningJournal, { shard, values }: Case): Promise<number> {
  const { end } = await journal.storage.describeShard(shard);
  expect(end).toBeGreaterThanOrEqual(values.length);
  let refused = 0;
  for (let from = 0; from < values.length; from++) {
    try {
      const { records } = await journal.storage.read(shard, { from: from as Offset, maxRecords: 1, maxBytes: 1 });
      expect(records.map(({ offset, payload }) => `${offset}:${payload}`)).toEqual([`${from}:${values[from]}`]);
    } catch (error) {
      expect(error).toMatchObject({ code: 'FAILED', cause: { code: 'CORRUPT' } });
      refused++;
    }
  }
  return refused;
}

describe('a bit that flips while the journal is down', () => {
  it(`is detected or harmless, in ${SEEDS} cases across all file types`, async () => {
    const outcomes = new Map<string, number>();
    for (let seed = 0; seed < SEEDS; seed++) {
      const prng = createPrng(`bit ${seed}`);
      const ended = prng.pick(['closed', 'killed'] as const);
      const given = await written(prng, ended);
      const name = await flip(given.world, prng);
      const note = (outcome: string) => {
        const key = `${kindOf(name)} ${outcome}`;
        outcomes.set(key, (outcomes.get(key) ?? 0) + 1);
      };
      let journal: RunningJournal;
      try {
        journal = await given.world.start();
      } catch (error) {
        expect(error).toBeInstanceOf(CodedError);
        note('refused');
        continue;
      }
      const refused = await readEach(journal, given);
      await journal.scrub();
      if (refused > 0) expect(journal.corruptRanges).toBeGreaterThan(0);
      if (name.endsWith('.log') && ended === 'closed') expect(journal.corruptRanges).toBeGreaterThan(0);
      if (!name.endsWith('.log')) expect(refused).toBe(0); // any other file is rejected entirely, or rebuilt
      note(journal.corruptRanges > 0 ? 'named' : 'harmless');
      await journal.close();
    }
    expect([...outcomes.keys()].sort()).toEqual([
      'checkpoint refused',
      'idx harmless',
      'json refused',
      'log harmless', // data after the last checkpoint is rewritten from the WAL
      'log named',
      'wal harmless', // of a write before the checkpoint
      'wal refused',
    ]);
  });
});
