// Builds the problem list at the top of the overview. Each problem has a cause, a consequence and a remedy.

import { describeUnderReplicated, quorumOf, REPLICATION_ADVICE } from '@robustmq/roles';
import type { BackupReport, NodeRow, Problem } from '../api-schemas/index.js';
import type { QueryResult } from '../peer-queries/peer-query-schemas.js';
import { DROP_ADVICE, DROPS, sentence } from '../peer-queries/status-descriptions.js';

/** The fields of a node's report that problems are derived from. */
type NodeReport = Pick<QueryResult<'node'>, 'remarks' | 'problems' | 'losing' | 'pendingStreams'> & {
  readonly node: number;
};

/** The disk usage above which a problem is reported. */
const FULL = 0.9;
const DROPPING_CLIENTS_MAX = 5;

/** Returns the problems, most serious first. */
export function problemsOf(
  nodes: readonly NodeRow[],
  reports: readonly NodeReport[],
  underReplicatedSegments = 0,
): Problem[] {
  const full = nodes.filter(({ diskUsed = 0 }) => diskUsed > FULL);
  const dropping = reports.flatMap((one) => one.losing ?? []).sort((one, other) => other.count - one.count);
  return [
    ...failingNodes(nodes, reports),
    ...degradedNodes(nodes, reports),
    ...(underReplicatedSegments === 0 ? [] : [underReplicated(underReplicatedSegments)]),
    ...full.map(diskFull),
    ...pendingStreamChange(reports),
    ...reports.flatMap(({ node, remarks = [], problems = [] }) =>
      remarks.filter((text) => !problems.includes(text)).map((text) => healthWarnings(node, text)),
    ),
    ...dropping.slice(0, DROPPING_CLIENTS_MAX).map(clientDropProblem),
  ];
}

export function backupProblems({ last, failure, problem }: BackupReport = {}): Problem[] {
  if (problem === undefined) return [];
  const todo = [
    { say: 'Check the schedule and the log of the backup job, then run it again. See docs/backup.md.' },
    { say: 'If this is intended, raise backup.max_age_ms, or set it to 0.' },
  ];
  if (problem === 'failed' && failure) {
    const more = failure.error.endsWith('.') ? failure.error : `${failure.error}.`;
    const say = 'The last backup failed';
    return [
      { id: 'backup-failed', grave: false, say, more: `Cause: ${more}`, atMs: failure.atMs, todo: todo.slice(0, 1) },
    ];
  }
  const more = 'Newer messages and changes cannot be restored.';
  return [
    {
      id: 'backup-overdue',
      grave: false,
      say: 'No backup has succeeded',
      more,
      ...(last && { sinceMs: last.createdMs }),
      todo,
    },
  ];
}

const underReplicated = (segments: number): Problem => ({
  id: 'under-replicated',
  grave: true,
  say: describeUnderReplicated(segments),
  more: 'Their messages survive fewer failures than planned.',
  todo: [{ say: `${REPLICATION_ADVICE.replaceAll('`', '"')}.`, command: 'robust-server journal nodes' }],
});

/** Every broker reports the same change. A node that has the new streams describes it best, because it names them. */
function pendingStreamChange(reports: readonly NodeReport[]): Problem[] {
  const pending = reports.filter(({ pendingStreams }) => pendingStreams !== undefined);
  const report = pending.find(({ pendingStreams }) => pendingStreams?.startsWith(' (')) ?? pending[0];
  if (report === undefined) return [];
  return [
    {
      id: 'streams-pending',
      grave: false,
      say: 'A stream change is pending',
      more: `On node ${report.node}${report.pendingStreams}. The previous streams stay active.`,
      todo: [
        { say: 'Give every broker the same mqtt.topics.streams, and reload each.', command: 'robust-server reload' },
      ],
    },
  ];
}

const diskFull = ({ node, diskUsed = 0 }: NodeRow): Problem => ({
  id: `node-${node}-disk`,
  grave: false,
  say: `The disk of node ${node} is ${Math.floor(100 * diskUsed)} % full`,
  more: 'A node with a full disk rejects messages that must be stored.',
  todo: [{ say: 'Free disk space, or shorten the retention period. See docs/disks.md.' }],
});

/** A health check detail may end with a suggested command. */
function healthWarnings(node: number, text: string): Problem {
  const [, found = text, command] = /^(.*): ((?:robust-server|broker-only) .*)$/.exec(text) ?? [];
  const { say, todo } = splitAdvice(found);
  return {
    id: `node-${node}-${say.replaceAll(/\d+/g, 'n')}`,
    grave: false,
    say: `Node ${node}: ${say}`,
    todo: command === undefined ? todo : [{ say: 'Show the details.', command }],
  };
}

/** A health check message gives the cause in its first sentence and the remedy in the rest. */
function splitAdvice(text: string): Pick<Problem, 'say' | 'todo'> {
  const [, say = text, advice] = /^(.*?)\. ([A-Z/].*)$/s.exec(text) ?? [];
  return { say, todo: advice === undefined ? [] : [{ say: /[.?]$/.test(advice) ? advice : `${advice}.` }] };
}

/** Nodes that share a failure, such as that of their database, appear as one problem. */
function degradedNodes(nodes: readonly NodeRow[], reports: readonly NodeReport[]): Problem[] {
  const byCause = new Map<string, { readonly text: string; readonly affected: number[] }>();
  for (const { node, problems = [] } of reports) {
    if (nodes.some((row) => row.node === node && isFailing(row))) continue;
    for (const text of problems) {
      const cause = splitAdvice(text).say.replaceAll(/\d+/g, 'n');
      const known = byCause.get(cause);
      byCause.set(cause, { text: known?.text ?? text, affected: [...(known?.affected ?? []), node] });
    }
  }
  return Array.from(byCause, ([cause, { text, affected }]) => {
    const { say, todo } = splitAdvice(text);
    const who = `${affected.length === 1 ? 'Node' : 'Nodes'} ${affected.join(', ')}`;
    return { id: `degraded-${cause}`, grave: true, say: `${who}: ${say}`, todo };
  });
}

function clientDropProblem({ client, reason, sinceMs }: NonNullable<NodeReport['losing']>[number]): Problem {
  return {
    id: `client-${client}-loses`,
    grave: false,
    client,
    sinceMs,
    say: `Messages for ${client} are being dropped`,
    more: sentence(DROPS[reason] ?? reason),
    todo: DROP_ADVICE[reason] ?? [],
  };
}

const isFailing = ({ isReady, state }: NodeRow): boolean => !isReady && !state.startsWith('standing by');

function failingNodes(nodes: readonly NodeRow[], reports: readonly NodeReport[]): Problem[] {
  const failing = nodes.filter(isFailing);
  const unreachable = failing.filter(({ version }) => version === undefined);
  return [
    ...(unreachable.length === 0 ? [] : [unreachableNodes(unreachable, nodes)]),
    ...failing.filter((node) => !unreachable.includes(node)).map((row) => notReady(row, reports)),
  ];
}

const NAMED_MAX = 4;

/** Reports all unreachable nodes as one problem, because the cause may be that this node is partitioned. */
function unreachableNodes(unreachable: readonly NodeRow[], all: readonly NodeRow[]): Problem {
  const sinceMs = unreachable.flatMap((node) => node.sinceMs ?? []);
  const isOne = unreachable.length === 1;
  const names = unreachable.map(({ node }) => node).join(', ');
  const subject =
    unreachable.length > NAMED_MAX
      ? `${unreachable.length} of ${all.length} nodes`
      : `Nodes ${names.replace(/, (\d+)$/, ' and $1')}`;
  return {
    id: isOne ? `node-${names}-silent` : 'nodes-silent',
    grave: true,
    say: isOne ? `Node ${names} is unreachable` : `${subject} are unreachable`,
    more: describeConsequence(unreachable, all),
    ...(sinceMs.length === 0 ? {} : { sinceMs: Math.min(...sinceMs) }),
    todo: [
      { say: 'Check that the machine and the server are running.', command: 'robust-server status' },
      {
        say: 'If the server is running, check its network. Otherwise, start it. The node rejoins and catches up automatically.',
      },
      { say: 'If its disk is lost, replace the node. See docs/recovery.md.' },
    ],
  };
}

function notReady({ node, state }: NodeRow, reports: readonly NodeReport[]): Problem {
  const cause = reports.find((one) => one.node === node)?.problems?.[0];
  const { say, todo } = splitAdvice(cause ?? state.replace(/^not ready: /, ''));
  return {
    id: `node-${node}-not-ready`,
    grave: true,
    say: `Node ${node} is not ready: ${say}`,
    todo: [...todo, { say: 'Check the end of its log and its health checks.', command: 'robust-server status' }],
  };
}

/**
 * Describes the effect on clients and on the metadata quorum. The roles of a node that has just become unreachable are
 * unknown.
 */
function describeConsequence(unreachable: readonly NodeRow[], all: readonly NodeRow[]): string {
  const mayHave = (role: string) => (row: NodeRow) => row.roles.length === 0 || row.roles.includes(role);
  const members = all.filter(({ metaRole }) => metaRole !== undefined);
  const voters =
    members.length > 0 ? members.filter(({ metaRole }) => metaRole !== 'learner') : all.filter(mayHave('meta'));
  const left = voters.filter((node) => !unreachable.includes(node)).length;
  const quorum = quorumOf(voters.length);
  if (voters.length > 0 && left < quorum)
    return `${left} of ${voters.length} metadata nodes are reachable: the cluster needs a quorum of ${quorum}.`;
  const isServed = all.some((node) => node.isReady && node.roles.includes('broker'));
  const clients = isServed ? 'The other nodes serve its clients.' : 'No node is ready for clients.';
  const isNext = left === quorum && left < voters.length;
  return [
    unreachable.some(mayHave('broker')) ? clients : isServed && 'The brokers are serving clients.',
    isNext && 'If one more node fails, the cluster loses its quorum.',
  ]
    .filter(Boolean)
    .join(' ');
}
