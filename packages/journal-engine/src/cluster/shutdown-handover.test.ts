import { expect, it } from '@jest/globals';
import { ManualClock } from '@robustmq/stdx/clock';
import { ShutdownHandover, type ShutdownHandoverDeps } from './shutdown-handover.js';

it('does not wait if the metadata has no quorum, and logs that', async () => {
  const clock = new ManualClock();
  const log: string[] = [];
  let rounds = 'run';
  const deps = {
    clock,
    logger: { warn: (text: string) => log.push(text) },
    queue: { stop: () => {}, running: 1 }, // it waits for the metadata as well
    directory: { load: () => new Promise(() => {}) },
    rounds: {
      stop: async () => {
        rounds = 'stopped';
      },
    },
  };
  const left = new ShutdownHandover(deps as unknown as ShutdownHandoverDeps).run();
  await clock.advanceAndSettle(2_500);
  await left;
  expect([rounds, ...log]).toEqual([
    'stopped',
    'stopping without a shard handover: the metadata service does not respond',
  ]);
  expect(clock.pendingTimers).toBe(0);
});

it.each([
  ['does not wait for an unreplicated shard, which no peer can take over', 1, 0],
  ['waits until the time limit for a replicated shard that lacks a quorum on the peers', 3, 8_000],
])('%s', async (_name, replication, waitsMs) => {
  const clock = new ManualClock();
  const replicaOn = (node: number) => ({ node, disk: 0, incarnation: `disk-${node}` });
  const views = [1, 2, 3].map((node) => ({ replica: replicaOn(node), standing: 'live', mode: 'serves' }));
  const deps = {
    node: 1,
    clock,
    queue: { stop: () => {}, running: 0 },
    rounds: { stop: async () => {} },
    shards: { all: () => [] },
    directory: { load: async () => views, copiesFor: (wanted: number) => wanted },
    registry: {
      load: async () => ({
        shards: [{ record: { uid: 7, replication } }],
        segments: new Map([[7, [{ state: 'open', replicas: [replicaOn(1)] }]]]),
      }),
    },
  };
  const startedMs = clock.now();
  const waited = new ShutdownHandover(deps as unknown as ShutdownHandoverDeps)
    .run()
    .then(() => clock.now() - startedMs);
  for (let step = 0; step <= 80; step++) await clock.advanceAndSettle(step === 0 ? 0 : 100);
  expect(await waited).toBe(waitsMs);
});
