import { expect, it } from '@jest/globals';
import type { NodeSummary } from '../api-schemas/index.js';
import { alarmsOf, backupAlarms } from './alarms.js';

const META = ['meta'];
const BROKER = ['broker', 'journal'];
const there = (node: number, roles: string[]): NodeSummary => ({
  nodeId: node,
  roles,
  status: 'ready',
  version: '1.0.0',
});
const silent = (node: number, roles: string[]): NodeSummary => ({
  nodeId: node,
  roles,
  status: 'unreachable',
  message: 'unreachable',
});

/** Returns the consequence of unreachable nodes, from the first problem. */
const follows = (...nodes: NodeSummary[]) => alarmsOf(nodes, [])[0]?.details;

it('judges the availability of the cluster by its metadata nodes', () => {
  const goesOn = 'The other nodes serve its clients.';
  const three = [there(1, META), there(2, META), there(3, META)];
  expect(follows(...three, there(4, BROKER), silent(5, BROKER))).toBe(goesOn);
  expect(follows(there(1, META), silent(2, META), silent(3, META), there(4, BROKER), there(5, BROKER))).toBe(
    '1 of 3 metadata nodes are reachable: the cluster needs a quorum of 2.',
  );
  expect(follows(there(1, META), there(2, META), silent(3, META), there(4, BROKER))).toBe(
    'The brokers are serving clients. If one more node fails, the cluster loses its quorum.',
  );
  expect(follows(...three, silent(4, BROKER))).toBe('No node is ready for clients.');
  expect(follows(there(4, BROKER), silent(5, BROKER))).toBe(goesOn); // with etcd
  const voters = three.map((row) => ({ ...row, metadataRole: 'voter' as const }));
  expect(follows(...voters, { ...silent(6, META), metadataRole: 'learner' }, there(4, BROKER))).not.toContain('quorum');
});

it('reports no lost quorum while the metadata proves it', () => {
  const nodes = [there(1, META), silent(2, META), silent(3, META)];
  expect(alarmsOf(nodes, [], 0, { hasQuorum: true })[0]?.details).toMatch(/^The metadata has its quorum/);
});

it('reports under-replicated segments, and a pending stream change once', () => {
  const reports = [
    { node: 1, pendingStreams: ': node 2 has other streams' },
    { node: 2, pendingStreams: ' (add logs): node 1 has other streams' },
  ];
  expect(alarmsOf([there(1, BROKER), there(2, BROKER)], reports, 3)).toMatchObject([
    { severity: 'critical', message: '3 segments are under-replicated' },
    { message: 'A stream change is pending', details: expect.stringContaining('On node 2 (add logs): node 1 has') },
  ]);
});

it('shows failing writes once for all nodes with the same cause, with a remedy', () => {
  const reports = [1, 2].map((node) => {
    const text = `writes have stalled for ${node + 5} s. Start the standby`;
    return { node, problems: [text], remarks: [text] };
  });
  expect(alarmsOf([there(1, BROKER), there(2, BROKER)], reports)).toMatchObject([
    {
      severity: 'critical',
      message: 'Nodes 1 and 2: writes have stalled for 6 s',
      recommendations: [{ message: 'Start the standby.' }],
    },
  ]);
});

it('reports why a node is not ready, with a remedy', () => {
  const node: NodeSummary = {
    ...there(1, BROKER),
    status: 'notReady',
    message: 'not ready: registration: late; storage: it is full',
  };
  const [problem, ...others] = alarmsOf([node], [{ node: 1, problems: ['it is full. Free 3 MiB', 'late'] }]);
  expect([problem?.message, problem?.recommendations[0], others]).toEqual([
    'Node 1 is not ready: it is full',
    { message: 'Free 3 MiB.' },
    [],
  ]);
});

it('reports a failed or overdue backup, but not the absence of backups', () => {
  const [createdAt, failedAt] = ['2026-11-24T18:00:00.000Z', '2026-11-25T18:00:00.000Z'];
  const lastSuccess = { name: 'n', location: '/b', createdAt, sizeBytes: 1 };
  expect([undefined, {}, { lastSuccess }].flatMap((report) => backupAlarms(report))).toEqual([]);
  expect(backupAlarms({ lastSuccess, status: 'overdue' })).toMatchObject([
    { id: 'backup-overdue', activeSince: createdAt },
  ]);
  expect(backupAlarms({ lastSuccess, lastFailure: { failedAt, error: 'disk full' }, status: 'failed' })).toMatchObject([
    { id: 'backup-failed', details: 'Cause: disk full.', oneTimeEventAt: failedAt },
  ]);
});

it('reports the restarts that a revision awaits once, not for each broker', () => {
  const text = 'restart nodes 1 and 2 for mqtt.auth.order';
  const reports = [1, 2].map((node) => ({ node, remarks: [text], settingsRemark: text }));
  expect(alarmsOf([], reports)).toMatchObject([
    { message: 'Check the settings of nodes 1 and 2', details: 'Restart nodes 1 and 2 for mqtt.auth.order.' },
  ]);
});
