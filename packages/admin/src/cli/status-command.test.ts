import { expect, it } from '@jest/globals';
import { type NodeState, offlineAdvice, type ServerStatus } from '@robustmq/roles';
import { nodeStateText } from '../../test/node-states.js';
import { formatStatus } from './status-command.js';

const READY: ServerStatus = {
  app: 'robust-server',
  version: '1.2.3',
  pid: 7,
  cluster: 'c',
  node: 1,
  dataPath: '/d',
  activity: 'serving',
  addresses: { mqtt: '[::]:1883', ws: '0.0.0.0:8083', tls: '192.0.2.7:8883', http: '[::]:8080' },
  dashboard: true,
  connections: 3,
  messages: 'on disk',
  clients: 'from this machine',
  health: { status: 'ready', checks: { storage: { ok: true } } },
};

const NOW_MS = Date.UTC(2026, 11, 22, 2, 18);
const inPhase = (phase: NodeState['phase']): NodeState => JSON.parse(nodeStateText({ phase }));
const first = (change: Partial<ServerStatus>) => formatStatus({ ...READY, ...change }, NOW_MS)[0];

it('describes a ready server in seven lines', () => {
  expect(formatStatus(READY, NOW_MS)).toEqual([
    'ready',
    '  Server     robust-server 1.2.3, node 1 of c, process 7',
    '  MQTT       port 1883, 192.0.2.7:8883 (TLS), port 8083 (WebSocket)',
    '  Messages   on disk',
    '  Clients    3 connected; from this machine',
    '  Dashboard  http://127.0.0.1:8080; `robust-server dashboard` prints a login URL',
    '  Metrics    http://127.0.0.1:8080/metrics',
  ]);
});

it('shows the last backup, and reports a failed or overdue one as a problem', () => {
  const HOUR_MS = 3_600_000;
  const last = { name: 'n', location: 's3://b/p', createdMs: NOW_MS - 72 * HOUR_MS, bytes: 1 };
  const shown = (backup: NonNullable<ServerStatus['backup']>) =>
    formatStatus({ ...READY, backup }, NOW_MS).filter((line, at) => at === 0 || line.startsWith('  Backup'));
  expect(shown({})).toEqual(['ready', '  Backup     none']);
  expect(shown({ last: { ...last, restoredMs: NOW_MS } })).toEqual([
    'ready',
    '  Backup     3 days ago, in s3://b/p; this cluster was restored from it 0 min ago',
  ]);
  expect(shown({ last, problem: 'overdue' })[0]).toMatch(/^ready, with 1 problem: no backup has succeeded for 3 days/);
  expect(shown({ failure: { atMs: NOW_MS - 3 * HOUR_MS, error: 'disk full' }, problem: 'failed' })).toEqual([
    'ready, with 1 problem: the last backup failed',
    '  Backup     none; the last attempt failed 3 h ago: disk full',
  ]);
});

it('starts with the current activity of a server that is not ready', () => {
  const waits = { status: 'standing by', waitsFor: 'node 3 is the broker', checks: {} } as const;
  const unready = { status: 'not ready', checks: { metadata: { ok: false, reason: 'no leader' } } } as const;
  const stopping = { status: 'not ready', checks: { process: { ok: false, reason: 'it is stopping' } } } as const;
  const activity = 'standing by: node 3 is the broker';
  const state = inPhase('standby');
  expect(first({ state, activity, health: waits, activeBroker: { node: 3, mqtt: 'h:1883' } })).toBe(
    'standby; node 3 is the active broker (h:1883)',
  );
  expect(first({ state, activity, health: waits })).toBe('standby; node 3 is the broker');
  expect(first({ state, activity, health: unready })).toBe('not ready; no leader');
  const cannotCheck = 'standing by: cannot check which nodes are brokers: The time limit passed.';
  expect(first({ state, activity: cannotCheck, health: unready })).toBe('not ready; no leader');
  expect(
    first({
      state: inPhase('starting'),
      activity: 'starting meta',
      waitingFor: 'waiting for node 2 (h:1)',
      health: unready,
    }),
  ).toBe('starting meta; waiting for node 2 (h:1)');
  expect(first({ activity: 'closing broker', health: stopping })).toBe('stopping (closing broker)');
  const starting = { ...READY, state: inPhase('starting'), activity: 'starting meta', health: unready };
  expect(formatStatus(starting, NOW_MS)).toContain('  metadata: no leader');
});

it('gives the cause and remedy of failing writes in the first line, whether or not the node is ready', () => {
  const checks = {
    registration: { ok: false, reason: 'no heartbeat' },
    metadata: { ok: false, reason: 'no quorum. Start nodes 1 and 2' },
    listeners: { ok: false, reason: 'not started yet' },
  } as const;
  for (const activity of ['serving', 'starting ready', 'standing by: the other brokers have taken over'])
    expect(first({ activity, health: { status: 'not ready', checks } })).toBe(
      'not ready; no quorum. Start nodes 1 and 2',
    );
  const health = {
    status: 'ready',
    checks: { storage: { ok: true, degraded: true, detail: 'it is full. Free space' } },
  } as const;
  expect(first({ health })).toBe('ready, with 1 problem: it is full. Free space');
  expect(first({ health, silentNodes: [{ node: 3, since: new Date(NOW_MS).toISOString() }] })).toBe(
    'ready, with 2 problems: it is full. Free space. Also: node 3 unreachable since 2026-12-22T02:18:00Z (0 min)',
  );
});

it('reports ready during the last startup step', () => {
  expect(first({ activity: 'starting ready' })).toBe('ready');
});

it('wraps no line for a terminal that reports 0 columns', () => {
  expect(formatStatus(READY, NOW_MS, { columns: 0 })).toEqual(formatStatus(READY, NOW_MS));
});

it('names in the first line the unreachable nodes, the start of the outage, and a remedy', () => {
  const silent = (node: number, ...since: [day: number, hour: number]) => {
    const [day, hour] = since;
    return { node, since: new Date(Date.UTC(2026, 11, day, hour, 14)).toISOString() };
  };
  expect(first({ silentNodes: [] })).toBe('ready');
  expect(first({ silentNodes: [silent(3, 22, 2)] })).toBe(
    'ready, with 1 problem: node 3 unreachable since 2026-12-22T02:14:00Z (4 min). If it is running, check its network; it rejoins automatically. Otherwise, start it, or replace it if its disk is lost; run `nodes delete 3` if node 3 will not return',
  );
  const four = [silent(2, 21, 23), silent(3, 20, 9), silent(4, 1, 9), silent(5, 22, 2)];
  expect(first({ silentNodes: four })).toMatch(
    /^ready, with 4 problems: node 2 unreachable since 2026-12-21T23:14:00Z \(3 h\), node 3 unreachable since 2026-12-20T09:14:00Z \(41 h\), node 4 unreachable since 2026-12-01T09:14:00Z \(20 days\), 1 more \(`nodes list`\)\. Check the network of running nodes/,
  );
});

it('counts the server processes, and names the one that was replaced last', () => {
  const listener = { state: 'listens', clients: 5, cpuSeconds: 1, restarts: 0, lastEnd: undefined } as const;
  const one = { ...listener, name: 'listener process 1' };
  const atMs = Date.UTC(2026, 11, 22, 2, 14);
  const two = { ...listener, name: 'listener process 2', restarts: 1, lastEnd: { atMs, how: 'killed by SIGKILL' } };
  const cores = (processes: NonNullable<ServerStatus['processes']>) =>
    formatStatus({ ...READY, processes }, NOW_MS).find((line) => line.includes('Cores'));
  expect(cores([one])).toMatch(/ 2 processes$/);
  expect(cores([one, two])).toContain(
    '3 processes; listener process 2 was replaced at 2026-12-22T02:14:00Z (killed by SIGKILL)',
  );
});

it('shows since when each stream is active, and why a change is pending', () => {
  const logs = { name: 'logs', topicFilter: 'logs/#', retentionMs: 0, retentionBytes: 0, store: 'strict' };
  const shown = (streams: NonNullable<ServerStatus['streams']>) =>
    formatStatus({ ...READY, streams }, NOW_MS).slice(4, -3);
  const pending = { changes: ['add x'], reason: 'node 3 has other streams' };
  expect(shown({ active: [{ ...logs, sinceMs: NOW_MS - 60_000 }], pending })).toEqual([
    '  Streams    logs (logs/#) is active since 2026-12-22T02:17:00Z',
    '             a change is pending (add x): node 3 has other streams',
  ]);
  expect(shown({ active: [{ ...logs, name: 'refused', topicFilter: '$refused/#' }] })).toEqual([
    '  Streams    the dead-letter stream "refused" ($refused/#) is active',
  ]);
});

it('shows the fault tolerance with its remedy, and the zones that the cluster depends on', () => {
  const faultTolerance = {
    toleratedNodeFailures: 1,
    limitedBy: [],
    components: [],
    measuredAt: '',
    stale: false,
    message: 'The cluster tolerates 1 node failure.',
    recommendations: [{ message: 'Set the factor.', command: 'robust-server journal set-replication-factor 5' }],
    zones: ['a', 'b'].map((zone) => ({ zone, nodeIds: [], survivesLoss: zone === 'a' })),
  };
  expect(formatStatus({ ...READY, faultTolerance }, NOW_MS).slice(4, 8)).toEqual([
    '  Failures   the cluster tolerates 1 node failure',
    '             Set the factor.',
    '             robust-server journal set-replication-factor 5',
    '  Zones      the cluster does not survive the loss of zone b',
  ]);
});

it.each([
  [{ active: 1, configured: 1 }, undefined],
  [{ active: 4, configured: 4 }, '  Shards     4 message shards'],
  [{ active: 1, configured: 6, reason: 'why' }, '  Shards     1 message shard; the change to 6 is pending: why'],
  [{ active: 4, configured: 1, reason: 'why' }, '  Shards     4 message shards; why'],
])('shows the message shards of %j', (messageShards, line) => {
  expect(formatStatus({ ...READY, messageShards }, NOW_MS).find((one) => one.includes('Shards'))).toBe(line);
});

it('shows a backlog with its command, and the nodes that did not report theirs', () => {
  const size = { messages: 1240, bytes: 2048, isEstimated: true, oldestMessageAgeMs: 90_000 };
  const items = [{ kind: 'session', name: 'phone', ...size, advice: 'Delete it', command: 'delete phone' } as const];
  const backlogs = { items, unreachableNodes: [{ nodeId: 3, reason: 'timeout' }] };
  const health = { status: 'ready', checks: { disk: { ok: true, degraded: true, detail: 'nearly full' } } } as const;
  expect(formatStatus({ ...READY, backlogs, health }, NOW_MS).slice(4, 7)).toEqual([
    '  Backlog    Largest and oldest backlog: session "phone", about 2 KiB in 1,240 messages, waiting for 90 s. Delete it:',
    '             delete phone',
    '             without the backlogs on node 3',
  ]);
});

const textOf = (change: Partial<ServerStatus>) => formatStatus({ ...READY, ...change }, NOW_MS).join('\n');

it('states a failed node and its remedy once, and keeps the other findings', () => {
  const detail = 'node 3 is unreachable; 5 segments are under-replicated. Start or replace the missing node';
  const tolerance = {
    toleratedNodeFailures: 0,
    limitedBy: [],
    components: [],
    zones: [],
    measuredAt: '',
    stale: false,
  };
  const recommendations = [{ message: offlineAdvice([3]) }, { message: 'Check the disks of node 2.' }];
  const failed = {
    silentNodes: [{ node: 3, since: new Date(NOW_MS).toISOString() }],
    faultTolerance: { ...tolerance, message: 'None.', recommendations },
  };
  const cluster = { ok: true, degraded: true, detail } as const;
  const text = textOf({ ...failed, health: { status: 'ready', checks: { cluster } } });
  expect(text.match(/unreachable|nodes delete|replace/g)).toEqual(['unreachable', 'replace', 'nodes delete']);
  expect(text).toMatch(/Check the disks of node 2.*cluster: 5 segments are under-replicated$/s);

  const checks = { cluster, dns: { ...cluster, detail: 'slow lookups' } };
  const worse = textOf({ ...failed, health: { status: 'ready', checks } });
  expect(worse.match(/slow lookups|nodes delete/g)).toEqual(['slow lookups', 'nodes delete']);
});

it('names the dead letters that take space, and offers to delete them when it is short', () => {
  const owners = [{ kind: 'bridge', name: 'erp', messages: 1200 } as const];
  const backlogs = { items: [], unreachableNodes: [], deadLetters: { bytes: 2 ** 30, owners, command: 'dismiss' } };
  expect(textOf({ backlogs })).toContain('take about 1 GiB, including 1,200 of the bridge "erp"\n  Clients');
  const disk = { ok: true, degraded: true, detail: 'nearly full' } as const;
  expect(textOf({ backlogs, health: { status: 'ready', checks: { disk } } })).toMatch(/them all:\s+dismiss/);
});

it('offers to delete a backlog only when space is short', () => {
  const size = { messages: 1, bytes: 2, isEstimated: false, oldestMessageAgeMs: 83_000 };
  const items = [{ kind: 'session', name: 'phone', ...size, advice: 'Delete it', command: 'delete phone' } as const];
  const backlogs = { items, unreachableNodes: [] };
  expect(textOf({ backlogs })).toContain('waiting for 83 s. Let its client catch up\n  Clients');
  const disk = { ok: true, degraded: true, detail: 'nearly full' } as const;
  expect(textOf({ backlogs, health: { status: 'ready', checks: { disk } } })).toContain('delete phone');
});

it('says what is kept after a long gap between runs', () => {
  const retentionGrace = { gapMs: 365 * 86_400_000, leftMs: 5 * 3_600_000 };
  expect(
    formatStatus({ ...READY, retentionGrace }, NOW_MS)
      .join(' ')
      .replaceAll(/ +/g, ' '),
  ).toMatch(
    /^ready .* Retention this node was down for 365 days, or its clock is ahead\. Streams, .* are kept: .* in 5 h 0 min\./,
  );
});
