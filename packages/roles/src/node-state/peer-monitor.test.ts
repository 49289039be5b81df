import { expect, it } from '@jest/globals';
import { ageOf, ManualClock } from '@robustmq/stdx/clock';
import { describeLinks } from './broken-links.js';
import type { NodeState } from './node-state.js';
import { PeerMonitor } from './peer-monitor.js';

const NODES = [1, 2, 3];

/** In `cuts`, `12` means that node 1 cannot reach node 2. */
async function started() {
  const clock = new ManualClock();
  const network = { cuts: [] as string[], registered: NODES, aheadMs: 0 };
  const stateOf = (node: number): NodeState => ({
    phase: 'running',
    acceptsClients: true,
    memoryPressure: 'normal',
    disks: [],
    wallTimeMs: clock.wallTime() + (node === 3 ? network.aheadMs : 0),
    unreachablePeers: at(node).unreachable.map((nodeId) => ({ nodeId, port: 'grpc' })),
  });
  const monitors = NODES.map(
    (nodeId): PeerMonitor =>
      new PeerMonitor({
        nodeId,
        clock,
        localState: () => stateOf(nodeId),
        isRegistered: (node) => network.registered.includes(node),
        connect: (_, to) => ({
          close: () => {},
          query: async ({ relayTo }) => {
            if (network.cuts.includes(`${nodeId}${to}`)) throw new Error('no response');
            const state = relayTo === undefined ? stateOf(to) : await at(to).relay(relayTo);
            return { state: '', clients: 0, sessions: 0, unheard: [], runs: true, nodeState: JSON.stringify(state) };
          },
        }),
      }),
  );
  const at = (node: number) => monitors[node - 1] as PeerMonitor;
  for (const monitor of monitors) {
    monitor.setPeers(new Map(NODES.map((node) => [node, `node${node}`])), []);
    void monitor.follow(new AbortController().signal);
  }
  /** Returns the alarm of each node. */
  const after = async (seconds: number) => {
    for (let passed = 0; passed < seconds; passed++) await clock.advanceAndSettle(1000);
    return monitors.map(({ lastingLinks }) => describeLinks(lastingLinks));
  };
  await after(1);
  return { network, at, after, clock };
}

it.each([
  [['32'], 'node 3 cannot reach node 2 (gRPC port)'],
  [['23', '32'], 'nodes 2 and 3 cannot reach each other (gRPC port)'],
  [['13', '23'], 'node 1 cannot reach node 3 (gRPC port); node 2 cannot reach node 3 (gRPC port)'],
])('every node names the links %j after a grace period, until they heal', async (cuts, expected) => {
  const { network, after } = await started();
  network.cuts = cuts;
  expect(await after(7)).toEqual(['', '', '']);
  expect(await after(35)).toEqual([expected, expected, expected]);
  network.cuts = [];
  expect(await after(7)).toEqual(['', '', '']);
});

it('finds a dead node on request, and never takes it for a broken link', async () => {
  const { network, at, after } = await started();
  network.cuts = ['13', '23'];
  await at(1).refresh();
  for (let second = 0; second < 40; second++) {
    expect(at(1).observation).toMatchObject({ unresponsive: [3], brokenLinks: [] });
    if (second === 15) network.registered = [1, 2];
    await after(1);
  }
});

it("measures the timestamps of a peer on that peer's clock", async () => {
  const { network, after, clock } = await started();
  network.aheadMs = 3_600_000;
  const stampMs = clock.wallTime() + network.aheadMs;
  await after(10);
  expect(ageOf(clock, stampMs)).toBe(10_000);
});
