import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, expect, it } from '@jest/globals';
import { ManualClock } from '@robustmq/stdx/clock';
import { until } from '@robustmq/stdx/internal/waits';
import { nextTurn } from '@robustmq/stdx/pause';
import { LevelShardStorage } from './level-shard-storage.js';

const clock = new ManualClock();
const RECORDS = [{ payload: Buffer.from('a') }];
let directory: string;
let storage: LevelShardStorage;

beforeEach(async () => {
  directory = await mkdtemp(join(tmpdir(), 'level-'));
  storage = await LevelShardStorage.open({ directory }, { clock });
  await storage.createShard('s', { retentionMs: 86_400_000 });
});
afterEach(async () => {
  await storage.close();
  await rm(directory, { recursive: true });
});

/** A round has finished once it has scheduled the next. */
async function roundAfter(minutes: number): Promise<void> {
  clock.standStill(minutes * 60_000);
  await until(() => clock.pendingTimers > 0, { step: () => nextTurn(clock) });
}

it('forgets the producers of delayed messages after an hour of appends, and no others', async () => {
  const ids = ['billing', ...Array.from({ length: 600 }, (_, n) => `mqtt/default/delayed/${n}`)];
  const countKnown = async () => {
    const results = await Promise.all(
      ids.map((id) => storage.append('s', RECORDS, { producer: { id, epoch: 0, sequence: 0 } })),
    );
    return results.filter(({ firstOffset }) => firstOffset < ids.length).length;
  };
  for (let round = 0; round < 7; round++) {
    expect(await countKnown()).toBe(601);
    await storage.append('s', RECORDS);
    await roundAfter(10);
  }
  expect(await countKnown()).toBe(1);
});

it('keeps expired records for ten minutes after a long downtime', async () => {
  await storage.append('s', RECORDS);
  await storage.close();
  clock.suspend('21d');
  storage = await LevelShardStorage.open({ directory }, { clock });
  for (const logStart of [0, 1]) {
    await roundAfter(9);
    expect(await storage.describeShard('s')).toMatchObject({ logStart });
  }
});
