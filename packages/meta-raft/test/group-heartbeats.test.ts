import { expect, it } from '@jest/globals';
import { type Clock, ManualClock } from '@robustmq/stdx/clock';
import { until } from '@robustmq/stdx/internal/waits';
import { createPrng } from '@robustmq/stdx/prng';
import { SimDisk } from '@robustmq/wal/testing';
import type { GroupMessage, PeerTransport } from '../src/driver/peer-transport.js';
import { type MetaService, startMeta } from '../src/index.js';
import type { LevelDatabase } from '../src/storage/level-database.js';
import { openMemoryDatabase } from '../src/testing/level-memory-database.js';
import { SimpleNetwork } from '../src/testing/simple-network.js';

const GROUPS = ['metadata', 'mqtt', 'offset'] as const;

async function settled(clock: ManualClock, work: Promise<unknown>): Promise<void> {
  let phase: 'waiting' | 'settled' = 'waiting';
  const end = () => {
    phase = 'settled';
  };
  work.then(end, end);
  await until(() => phase !== 'waiting', { step: () => clock.advanceAndSettle(5) });
  await work;
}

it('the heartbeats of all groups share one frame per peer, and the ticks between them cause no wakeups', async () => {
  const clock = new ManualClock();
  const wires = new SimpleNetwork(clock, 2);
  const frames: { readonly from: number; readonly atMs: number; readonly messages: readonly GroupMessage[] }[] = [];
  const watched = (node: number): PeerTransport => {
    const transport = wires.transport(node);
    return {
      ...transport,
      send: (to, messages) => {
        frames.push({ from: node, atMs: clock.now(), messages });
        transport.send(to, messages);
      },
    };
  };
  const turns = new Map([1, 2].map((node) => [node, 0]));
  const timers = new Map<number, number>();
  const clockOf = (node: number): Clock => ({
    now: () => clock.now(),
    wallTime: () => clock.wallTime(),
    setTimer: (delayMs, fire) =>
      clock.setTimer(delayMs, () => {
        timers.set(node, (timers.get(node) ?? 0) + 1);
        fire();
      }),
    setImmediate: (fire) => {
      turns.set(node, (turns.get(node) ?? 0) + 1);
      clock.setImmediate(fire);
    },
  });
  const started: MetaService[] = [];
  const starting = [1, 2].map(async (nodeId) => {
    const peers = { 1: 'node-1:1', 2: 'node-2:1' };
    const disk = new SimDisk(createPrng(nodeId));
    const service = await startMeta(
      { nodeId, clusterName: 'beats', directory: '/data', peers, groups: GROUPS },
      {
        clock: clockOf(nodeId),
        disk,
        prng: createPrng(`node ${nodeId}`),
        transport: watched(nodeId),
        introductions: wires.introductions(nodeId),
        openDatabase: async (): Promise<LevelDatabase> => openMemoryDatabase(),
      },
    );
    started.push(service);
  });
  await settled(clock, Promise.all(starting));
  await clock.advanceAndSettle(3_000); // the leaders converge on one node

  frames.length = 0;
  turns.clear();
  timers.clear();
  await clock.advanceAndSettle(1_500);
  const beats = frames.filter(({ messages }) => messages.some(({ message }) => message.type === 'heartbeat'));
  expect(beats).toHaveLength(6); // one in 250 ms, because the groups are idle
  const leader = beats[0]?.from ?? 0;
  // to send and to receive; none for the ticks in between
  expect([turns.get(leader), turns.get(3 - leader)]).toEqual([12, 6]);
  // The leader has a timer for each heartbeat, and both nodes check their disks.
  expect(timers.get(leader)).toBeLessThanOrEqual(11);
  expect(timers.get(3 - leader) ?? 0).toBeLessThanOrEqual(2);
  for (const { messages } of beats) expect(messages.map(({ group }) => group).sort()).toEqual([1, 2, 3]);
  await settled(clock, Promise.all(started.map((service) => service.close())));
});
