import { expect, it, jest } from '@jest/globals';
import { ManualClock } from '@robustmq/stdx/clock';
import { nullLogger } from '@robustmq/stdx/logger';
import { MemoryShardStorage, MemoryShards } from '@robustmq/storage-adapter';
import { Qos2SessionLog } from './qos2-session-log.js';
import type { SessionState } from './session-log-entry.js';
import { TransferredOffsets } from './transferred-offsets.js';

it('If there are too many sessions for a snapshot, they are counted once a minute, and only until the limit is exceeded', async () => {
  const clock = new ManualClock();
  const storage = new MemoryShardStorage({ clock, shards: new MemoryShards() });
  const id = await storage.createShard('log', { cleanup: 'keep' });
  const { end } = await storage.describeShard(id);
  const deps = {
    storage,
    clock,
    logger: nullLogger,
    transferred: new TransferredOffsets(),
    entriesMax: 0,
    messageBytes: () => 0,
  };
  const log = new Qos2SessionLog(deps, { id, end, snapshotAt: 0, messageEnds: 0, scannedBytes: 0 });
  const now = { ends: [0], delayedEnd: 0 };
  let sessions = 100_000;
  let counted = 0;
  function* states(): Generator<SessionState> {
    for (let n = 0; n < sessions; n++) {
      counted++;
      yield { kind: 'state', clientId: 'c', epoch: 1, kept: [] };
    }
  }
  const entries = async () => (await storage.describeShard(id)).end;

  for (let second = 0; second < 60; second++) {
    await log.snapshotIfDue(now, states);
    clock.advance(1000);
  }
  expect([counted, await entries()]).toEqual([65_536, 0]);
  await log.snapshotIfDue(now, states);
  sessions = 2;
  await log.snapshotIfDue(now, states);
  expect(await entries()).toBe(0);
  await log.snapshotIfDue(now, states, 0); // as during shutdown
  expect(await entries()).toBe(3);
  await storage.close();
});

it('An entry that is pending when a snapshot is taken is stored first, because a restart would apply it on top', async () => {
  const clock = new ManualClock();
  const storage = new MemoryShardStorage({ clock });
  const id = await storage.createShard('log', { cleanup: 'keep' });
  const { end } = await storage.describeShard(id);
  const deps = {
    storage,
    clock,
    logger: nullLogger,
    transferred: new TransferredOffsets(),
    entriesMax: 0,
    messageBytes: () => 0,
  };
  const log = new Qos2SessionLog(deps, { id, end, snapshotAt: 0, messageEnds: 0, scannedBytes: 0 });
  const superseded = log.appendState({ kind: 'state', clientId: 'c', epoch: 1, kept: [] });
  await Promise.all([log.snapshot({ ends: [0], delayedEnd: 0 }, []), superseded]);
  expect(await storage.describeShard(id)).toMatchObject({ logStart: 1, end: 2 });
  await storage.close();
});

it('asks a full storage to accept its entries and snapshots', async () => {
  const clock = new ManualClock();
  await using storage = new MemoryShardStorage({ clock });
  const id = await storage.createShard('log', { cleanup: 'keep' });
  const { end } = await storage.describeShard(id);
  const append = jest.spyOn(storage, 'append');
  const deps = {
    storage,
    clock,
    logger: nullLogger,
    transferred: new TransferredOffsets(),
    entriesMax: 10,
    messageBytes: () => 0,
  };
  const log = new Qos2SessionLog(deps, { id, end, snapshotAt: 0, messageEnds: 0, scannedBytes: 0 });
  const noted = log.appendState({ kind: 'state', clientId: 'c', epoch: 1, kept: [] });
  await Promise.all([noted, log.snapshot({ ends: [0], delayedEnd: 0 }, [])]);
  expect(append.mock.calls.map(([, , options]) => options?.priority)).toEqual(['reclaim', 'reclaim']);
});
