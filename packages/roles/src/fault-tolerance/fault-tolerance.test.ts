import { describe, expect, it } from '@jest/globals';
import { ManualClock } from '@robustmq/stdx/clock';
import fc from 'fast-check';
import { reportedLinks } from '../node-state/broken-links.js';
import type { NodeState } from '../node-state/node-state.js';
import type { NodeRow } from '../node-table/node-rows.js';
import { checkDecommission, checkMemberRemoval, checkNodeRemoval, checkStop, stopWarnings } from './departure-check.js';
import { faultToleranceOf } from './fault-tolerance.js';
import { FaultToleranceMonitor } from './fault-tolerance-monitor.js';
import { withObservation } from './observed-topology.js';
import { type ClusterTopology, outagesWithout } from './outages.js';

/** Lists of nodes are strings of digits. `open` and `closed` are the replicas of two segments. */
type Shape = Partial<
  Record<
    | 'voters'
    | 'learners'
    | 'journal'
    | 'brokers'
    | 'open'
    | 'closed'
    | 'down'
    | 'draining'
    | 'full'
    | 'zones'
    | 'lowOnMemory'
    | 'metaFull',
    string
  >
> & {
  factor?: number;
  targetFactor?: number;
  segments?: number;
  cuts?: string[];
  leader?: number;
  isFactorCapped?: boolean;
};

/** In `cuts`, `12` means that node 1 cannot reach node 2. */
function cluster(shape: Shape): ClusterTopology {
  const stored = storedTopology(shape);
  const stateOf = (id: string): NodeState => ({
    phase: 'running',
    acceptsClients: !shape.lowOnMemory?.includes(id),
    memoryPressure: shape.lowOnMemory?.includes(id) ? 'critical' : 'normal',
    disks: [{ role: 'meta', directory: '/', status: shape.metaFull?.includes(id) ? 'readOnly' : 'writable' }],
    unreachablePeers: (shape.cuts ?? []).flatMap(([from, to]) =>
      from === id ? { nodeId: Number(to), port: 'grpc' } : [],
    ),
  });
  const states = new Map(stored.nodes.map(({ id }) => [id, stateOf(`${id}`)]));
  return withObservation(stored, { states, unresponsive: [], brokenLinks: reportedLinks(states) });
}

function storedTopology(shape: Shape): ClusterTopology {
  const { voters = '123', learners = '', journal = voters, brokers = journal, open = journal, closed = open } = shape;
  const { factor = open.length, segments = 1 } = shape;
  const ids = (digits = '') => [...new Set(digits)].map(Number);
  const isOnline = (id: number) => !ids(shape.down).includes(id);
  const diskOf = (node: number) => ({ node, incarnation: `${node}` });
  const rules = { replicationFactor: factor, isMovable: factor > 1, shards: new Set(['s']), segments };
  return {
    nodes: ids(voters + learners + journal + brokers).map((id) => ({
      id,
      isOnline: isOnline(id),
      zone: shape.zones?.[id - 1],
    })),
    metadata:
      voters === ''
        ? undefined
        : { leader: shape.leader, voters: ids(voters), learners: ids(learners), healthy: ids(voters).filter(isOnline) },
    brokers: { all: ids(brokers), healthy: ids(brokers).filter(isOnline) },
    journal: {
      isRecovered: false,
      targetFactor: shape.targetFactor,
      disks: ids(journal).map((node) => ({
        replica: diskOf(node),
        standing: isOnline(node) ? 'live' : 'gone',
        mode: ids(shape.draining).includes(node) ? 'drains' : 'serves',
        full: ids(shape.full).includes(node) || undefined,
        ...(shape.isFactorCapped && { leftAlone: 'goes on', waitsForPeer: true }),
        freeBytes: 1,
        open: 0,
        leads: 0,
      })),
      sets:
        open === ''
          ? []
          : [
              { ...rules, state: 'open', replicas: ids(open).map(diskOf) },
              { ...rules, state: 'closed', replicas: ids(closed).map(diskOf) },
            ],
    },
  };
}

it.each<[Shape, RegExp]>([
  [{}, /1 node failure, limited by metadata voters and message replicas\.$/],
  [{ voters: '12345' }, /2 node failures/],
  [
    { voters: '12345', open: '123' },
    /1 node failure, limited by message replicas.*server journal set-replication-factor 5$/,
  ],
  [{ voters: '12345', journal: '123' }, /Add 2 journal nodes, and set .*factor 5$/],
  [{ factor: 5 }, /no node failure, limited by message replicas.*set-replication-factor 3$/],
  [{ down: '3' }, /no node failure.*Start node 3/],
  [{ full: '3' }, /no node failure, limited by message replicas.*disks of node 3/],
  [{ metaFull: '3' }, /no node failure, limited by metadata voters.*disks of node 3/],
  [{ lowOnMemory: '23' }, /no node failure, limited by brokers.*Memory .* nodes 2 and 3/],
  [{ cuts: ['32'] }, /no node failure.*node 3 cannot reach node 2/],
  [{ cuts: ['23', '32'], leader: 1 }, /no node failure.*nodes 2 and 3 cannot reach each other/],
  [{ cuts: ['13', '23'] }, /no node failure/],
  [{ voters: '12345', cuts: ['45'], leader: 1 }, /tolerates 1 node failure/],
  [{ journal: '456', cuts: ['45'] }, /no node failure, limited by message replicas/],
  [{ journal: '456', cuts: ['14', '24', '34'] }, /tolerates 1 node failure/],
  [{ closed: '1' }, /no node failure, limited by message replicas/],
  [{ brokers: '4' }, /no node failure, limited by brokers.*Add a broker/],
  [{ open: '3', down: '3' }, /outage: the messages of 1 shard are unavailable/],
  [{ open: '3' }, /no node failure, limited by message replicas\. Messages .*factor 3$/],
  [{ voters: '', brokers: '123' }, /2 node failures, limited by brokers/],
  [{ journal: '45', factor: 3 }, /no node failure.*publishing pauses while one is down.*Add 1 journal node/],
  [{ voters: '12' }, /publishing pauses while one is down/],
  [{ zones: 'ab' }, /Set the zone of node 3/],
])('the fault tolerance of %j is %s', (shape, expected) => {
  const { message, recommendations } = faultToleranceOf(cluster(shape));
  expect([message, ...recommendations.flatMap(Object.values)].join(' ')).toMatch(expected);
});

it.each<[Shape, string]>([
  [{ zones: 'abc' }, ''],
  [{ zones: 'aab' }, 'a'],
  [{ zones: 'abcb', journal: '1234', open: '124' }, 'b'],
  [{ zones: 'abccc', brokers: '45' }, 'c'],
])('%j depends on the zones "%s"', (shape, expected) => {
  const { zones } = faultToleranceOf(cluster(shape));
  expect(zones.flatMap(({ zone, survivesLoss }) => (survivesLoss ? [] : zone)).join('')).toBe(expected);
});

const CHECKS = {
  stop: checkStop,
  removal: checkNodeRemoval,
  'member removal': checkMemberRemoval,
  decommission: checkDecommission,
};

it.each<[keyof typeof CHECKS, Shape, RegExp]>([
  ['stop', {}, /^safe/],
  ['stop', { voters: '1' }, /^safe/],
  ['stop', { voters: '12', factor: 3 }, /^safe/],
  ['stop', { voters: '234', journal: '15', factor: 3 }, /^safe/],
  ['stop', { voters: '234', journal: '15', down: '5' }, /^nodes: .*Start node 5/],
  ['stop', { voters: '234', journal: '15', full: '5' }, /^nodes: .*cannot store/],
  ['stop', { voters: '234', journal: '15', closed: '1' }, /^time: .*unavailable/],
  ['stop', { voters: '234', journal: '156', down: '6' }, /^nodes: .*Start node 6/],
  ['decommission', { voters: '234', journal: '15' }, /^safe/],
  ['decommission', { voters: '234', journal: '15', factor: 3, isFactorCapped: true }, /^safe/],
  ['decommission', { voters: '234', journal: '15', down: '1' }, /^safe/],
  ['stop', { voters: '12345', down: '5' }, /^safe/],
  ['stop', { journal: '4', down: '4' }, /^safe/],
  ['stop', { journal: '4', down: '3' }, /^nodes: .*no quorum \(1 of 3 voters\).*Start node 3/],
  ['stop', { voters: '1', learners: '2', journal: '3', down: '2' }, /^nodes: .*Start node 2/],
  ['stop', { voters: '1', journal: '2' }, /^reconfiguration: .*members add/],
  ['stop', { voters: '12', open: '1' }, /^reconfiguration: .*set-replication-factor 2/],
  ['stop', { brokers: '1' }, /^reconfiguration: .*another broker/],
  ['stop', { voters: '', brokers: '12', down: '2' }, /^nodes: .*no broker/],
  ['stop', { full: '2' }, /^nodes: .*cannot store.*disks/],
  ['stop', { cuts: ['23'] }, /^nodes: .*no quorum.*node 2 cannot reach node 3/],
  ['stop', { cuts: ['12', '21'] }, /^safe/],
  ['stop', { metaFull: '2' }, /^nodes: .*no quorum.*disks of node 2/],
  ['stop', { lowOnMemory: '12' }, /^safe/],
  ['decommission', { voters: '1234', lowOnMemory: '234' }, /^nodes: .*no broker.*Memory/],
  ['decommission', { voters: '1234', lowOnMemory: '1234' }, /^nodes: .*no broker/],
  ['stop', { closed: '1' }, /^time: .*unavailable/],
  ['stop', { closed: '12' }, /^time: .*being copied/],
  ['stop', { open: '1' }, /^reconfiguration: .*set-replication-factor 3/],
  ['removal', { open: '1' }, /^reconfiguration: .*set-replication-factor 3/],
  ['stop', { targetFactor: 3 }, /^safe/],
  ['stop', { targetFactor: 1 }, /^time: .*lowered to 1/],
  ['removal', { targetFactor: 1, open: '2', closed: '123' }, /^time: .*lowered to 1/],
  ['removal', { targetFactor: 1, down: '1' }, /^safe/],
  ['removal', { voters: '12' }, /^safe/],
  ['member removal', { voters: '12' }, /^reconfiguration: .*cannot store.*`nodes delete 1` instead/],
  ['member removal', { voters: '123', journal: '12', down: '1' }, /^safe/],
  ['member removal', {}, /^safe/],
  ['member removal', { open: '1' }, /^reconfiguration: .*set-replication-factor 3/],
  ['removal', { down: '1' }, /^safe/],
  ['removal', { down: '1', closed: '1' }, /^nodes: .*Start node 1/],
  ['removal', { voters: '12345', open: '123', down: '2' }, /^time: .*Start node 2/],
  ['decommission', { voters: '12345', open: '123', down: '2' }, /^safe/],
  ['decommission', { closed: '1' }, /^safe/],
  ['decommission', { journal: '12', draining: '2' }, /^reconfiguration: .*Add a journal node/],
  ['decommission', { brokers: '1' }, /^reconfiguration/],
])('a %s of node 1 in %j: %s', (check, shape, expected) => {
  const obstacle = CHECKS[check](cluster(shape), 1);
  expect(obstacle ? `${obstacle.needs}: ${obstacle.reason} ${obstacle.advice}` : 'safe').toMatch(expected);
});

it.each<[Shape, number]>([
  [{ voters: '234', journal: '15' }, 1],
  [{ voters: '234', journal: '15', factor: 3, isFactorCapped: true }, 1],
  [{ voters: '12', factor: 3 }, 1],
  [{ journal: '45' }, 0],
  [{}, 0],
])('a stop of node 1 in %j has %i warnings', (shape, count) => {
  const warning = expect.stringContaining('publishing pauses until node 1 is back');
  expect(stopWarnings(cluster(shape), 1)).toEqual(Array(count).fill(warning));
});

describe('the monitor', () => {
  function monitored() {
    const clock = new ManualClock();
    const source = { read: async () => cluster({}), isLeaderless: false };
    const monitor = new FaultToleranceMonitor({
      clock,
      program: 'p',
      peers: {
        observation: { states: new Map(), unresponsive: [], brokenLinks: [] },
        refresh: async () => {},
        unreachable: [],
      },
      read: () => source.read(),
      isLeaderless: () => source.isLeaderless,
    });
    return { clock, source, monitor };
  }

  it('names the messages whose only replica is down', async () => {
    const { source, monitor } = monitored();
    source.read = async () => storedTopology({ open: '3', down: '3' });
    expect((await monitor.report())?.message).toContain('outage');
    expect(monitor.unavailableMessages).toContain('1 shard');
  });

  it('marks an earlier result as stale, and promises nothing without a leader', async () => {
    const { clock, source, monitor } = monitored();
    expect(await monitor.report()).toMatchObject({ toleratedNodeFailures: 1, stale: false });
    source.read = () => new Promise(() => {});
    await clock.advanceAndSettle(5_000);
    const [late] = await Promise.all([monitor.report(), clock.advanceAndSettle(1_000)]);
    expect(late).toMatchObject({ toleratedNodeFailures: 1, stale: true });
    source.isLeaderless = true;
    expect(await monitor.report()).toMatchObject({ toleratedNodeFailures: 0, limitedBy: ['metadata'], stale: true });
  });

  it.each([
    [1, '', 1],
    [1, '3', 10],
    [50_000, '3', 1],
  ])(
    'with %i segments per set and the nodes %j down, reads %i times in ten minutes',
    async (segments, down, expected) => {
      const { clock, source, monitor } = monitored();
      let reads = 0;
      source.read = async () => {
        reads++;
        return cluster({ segments, down });
      };
      for (let second = 0; second < 720; second += 5) {
        if (second === 120) reads = 0;
        monitor.update([]);
        await clock.advanceAndSettle(5_000);
      }
      expect(reads).toBe(expected);
    },
  );

  it('finds unavailable messages when a node leaves, without being asked', async () => {
    const { clock, source, monitor } = monitored();
    const found = [];
    for (const down of ['', '3', '']) {
      source.read = async () => cluster({ open: '3', down });
      monitor.update([{ id: 3, state: down ? 'unreachable' : 'active', isInJournal: true } as NodeRow]);
      await clock.advanceAndSettle(30_000);
      found.push(monitor.unavailableMessages);
    }
    expect(found).toEqual([undefined, expect.stringContaining('1 shard'), undefined]);
  });
});

it('tolerates one failure less than the smallest set of nodes that causes an outage', () => {
  const all = [...'12345'];
  const some = (minLength: number, maxLength = 5) =>
    fc.subarray(all, { minLength, maxLength }).map((ids) => ids.join(''));
  const shapes = fc.record({
    voters: some(1),
    journal: fc.constant('12345'),
    brokers: some(1),
    open: some(1),
    closed: some(1),
    down: some(0, 1),
    full: some(0, 1),
  });
  fc.assert(
    fc.property(shapes, (shape) => {
      const topology = cluster(shape);
      const fatal = Array.from({ length: 32 }, (_, bits) =>
        [1, 2, 3, 4, 5].filter((id) => bits & (1 << (id - 1))),
      ).filter((nodes) => outagesWithout(topology, { nodes, kind: 'failure' }).length > 0);
      const smallest = Math.min(...fatal.map(({ length }) => length));
      expect(faultToleranceOf(topology).toleratedNodeFailures).toBe(Math.max(0, smallest - 1));
    }),
    { numRuns: 300 },
  );
});

describe('advice', () => {
  it('for a draining node is to drop its journal, or to finish or cancel its removal, not to add a node', () => {
    expect(faultToleranceOf(cluster({ draining: '3', open: '12', factor: 3 })).recommendations).toEqual([
      { message: expect.stringMatching(/keep the node.*`journal serve 3`.*`nodes delete 3`/) },
    ]);
  });

  it('for a node with another secret is not to start or remove it', () => {
    expect(faultToleranceOf({ ...cluster({ down: '3' }), mismatched: [3] }).recommendations).toEqual([
      { message: expect.stringMatching(/grpc.secret.*node 3/) },
    ]);
  });

  it('returns a draining node to service before a factor that needs it', () => {
    const { advice } = checkNodeRemoval(cluster({ draining: '3', open: '3' }), 3) ?? {};
    expect(advice).toContain('`journal serve 3` and `journal set-replication-factor 3`');
  });

  it('for a stop that needs the vote of a node without the meta role is not to wait', () => {
    const metadata = { voters: [1, 2, 3], learners: [], healthy: [1, 2] };
    expect(checkStop({ ...cluster({}), metadata, missingRoles: [{ node: 3, role: 'meta' }] }, 1)).toMatchObject({
      needs: 'nodes',
      advice: expect.stringContaining('`members remove 3`'),
    });
  });
});
