// Derives alarms from the state of the nodes. Each alarm has a cause, a consequence and a remedy.

import {
  type BrokenLink,
  describePairs,
  describeUnderReplicated,
  LINK_ADVICE,
  type Node,
  type NodeHosts,
  quorumOf,
  REPLICATION_ADVICE,
  withHosts,
} from '@robustmq/roles';
import { nodeList } from '@robustmq/stdx/internal/wording';
import { toTimestamp } from '../api-schemas/common-fields.js';
import type { Alarm, BackupStatus, NodeSummary } from '../api-schemas/index.js';
import type { QueryResult } from '../peer-queries/peer-query-schemas.js';
import { DROP_ADVICE, DROPS, sentence } from '../peer-queries/status-descriptions.js';

/** The fields of a node's report that alarms are derived from. */
type NodeReport = Pick<QueryResult<'node'>, 'remarks' | 'settingsRemark' | 'problems' | 'losing' | 'pendingStreams'> & {
  readonly node: number;
};

interface Connectivity {
  readonly links: readonly BrokenLink[];
  /** Whether the metadata has just proved its quorum. */
  readonly hasQuorum: boolean;
}

/** The disk usage above which an alarm is raised. */
const FULL = 0.9;
const DROPPING_CLIENTS_MAX = 5;
const LINK_ALARMS_MAX = 20;

/** Returns the alarms, most serious first. */
export function alarmsOf(
  nodes: readonly NodeSummary[],
  reports: readonly NodeReport[],
  underReplicatedSegments = 0,
  { links = [], hasQuorum = false }: Partial<Connectivity> = {},
): Alarm[] {
  const full = nodes.filter(({ fullestDiskUsageRatio = 0 }) => fullestDiskUsageRatio > FULL);
  const dropping = reports.flatMap((one) => one.losing ?? []).sort((one, other) => other.count - one.count);
  return [
    ...failingNodes(nodes, reports, { links, hasQuorum }),
    ...degradedNodes(nodes, reports),
    ...(underReplicatedSegments === 0 ? [] : [underReplicated(underReplicatedSegments, links)]),
    ...full.map(diskFull),
    ...pendingStreamChange(reports),
    ...settingsWarnings(reports),
    ...reports.flatMap(({ node, remarks = [], settingsRemark, problems = [] }) =>
      remarks
        .filter((text) => text !== settingsRemark && !problems.includes(text))
        .map((text) => healthWarnings(node, text)),
    ),
    ...dropping.slice(0, DROPPING_CLIENTS_MAX).map(droppingClient),
  ];
}

/** An alarm about a client is left alone, because it quotes the client's id. */
export function alarmWithHosts(alarm: Alarm, hosts: NodeHosts): Alarm {
  if (alarm.clientId !== undefined) return alarm;
  const { message, details } = alarm;
  return { ...alarm, message: withHosts(message, hosts), details: details && withHosts(details, hosts) };
}

/** `problem` describes the stored messages that cannot be read. */
export function unavailableMessageAlarms(problem: string | undefined): Alarm[] {
  if (problem === undefined) return [];
  return [
    {
      id: 'messages-unavailable',
      severity: 'critical',
      message: 'Stored messages are unavailable',
      details: sentence(problem),
      recommendations: [
        {
          message: 'Start the journal nodes that are offline, with their data directories.',
          command: 'robust-server journal nodes',
        },
        { message: 'If such a node was removed, or its disk is lost, see docs/recovery.md.' },
      ],
    },
  ];
}

export function misconfigurationAlarms({ cluster }: Node['facts']): Alarm[] {
  return (cluster?.clusterHealth.misconfigurations ?? []).map(({ node, kind, finding, advice }) => ({
    id: `node-${node}-misconfigured-${kind}`,
    severity: 'critical',
    message: sentence(finding).slice(0, -1),
    recommendations: [{ message: `${advice.replaceAll('`', '"')}.` }],
  }));
}

/** Returns one alarm per pair of nodes. */
export function brokenLinkAlarms(links: readonly BrokenLink[]): Alarm[] {
  return describePairs(links)
    .slice(0, LINK_ALARMS_MAX)
    .map(({ id, text }) => ({
      id: `link-${id}-broken`,
      severity: 'critical',
      message: sentence(text).slice(0, -1),
      details: 'Both nodes are running. Until the link is repaired, the cluster may tolerate fewer failures.',
      recommendations: [
        {
          message: `${LINK_ADVICE}. Each node must reach the others at grpc.bind, and at mqtt.cluster.bind if brokers use the direct link.`,
        },
        { message: 'Check the fault tolerance before you stop a node.', command: 'robust-server status' },
      ],
    }));
}

export function backupAlarms({ status, lastSuccess, lastFailure: failure }: Partial<BackupStatus> = {}): Alarm[] {
  if (status === 'failed' && failure) return [backupFailed(failure)];
  return status === 'failed' || status === 'overdue' ? [backupOverdue(lastSuccess)] : [];
}

const CHECK_BACKUP_JOB = {
  message: 'Check the schedule and the log of the backup job, then run it again. See docs/backup.md.',
};

const backupFailed = ({ error, failedAt }: NonNullable<BackupStatus['lastFailure']>): Alarm => ({
  id: 'backup-failed',
  severity: 'warning',
  message: 'The last backup failed',
  details: `Cause: ${error}${error.endsWith('.') ? '' : '.'}`,
  oneTimeEventAt: failedAt,
  recommendations: [CHECK_BACKUP_JOB],
});

const backupOverdue = (lastSuccess: BackupStatus['lastSuccess']): Alarm => ({
  id: 'backup-overdue',
  severity: 'warning',
  message: 'No backup has succeeded',
  details: 'Newer messages and changes cannot be restored.',
  activeSince: lastSuccess?.createdAt,
  recommendations: [CHECK_BACKUP_JOB, { message: 'If this is intended, raise backup.max_age, or set it to "0s".' }],
});

const underReplicated = (segments: number, links: readonly BrokenLink[]): Alarm => ({
  id: 'under-replicated',
  severity: 'critical',
  message: describeUnderReplicated(segments),
  details: 'Their messages survive fewer failures than planned.',
  recommendations:
    links.length > 0
      ? [{ message: 'Repair the broken links. The missing replicas are then copied automatically.' }]
      : [{ message: `${REPLICATION_ADVICE.replaceAll('`', '"')}.`, command: 'robust-server journal nodes' }],
});

/** Every broker reports the same change. A node that has the new streams describes it best, because it names them. */
function pendingStreamChange(reports: readonly NodeReport[]): Alarm[] {
  const pending = reports.filter(({ pendingStreams }) => pendingStreams !== undefined);
  const report = pending.find(({ pendingStreams }) => pendingStreams?.startsWith(' (')) ?? pending[0];
  if (report === undefined) return [];
  return [
    {
      id: 'streams-pending',
      severity: 'warning',
      message: 'A stream change is pending',
      details: `On node ${report.node}${report.pendingStreams}. The previous streams stay active.`,
      recommendations: [
        {
          message: 'Give every broker the same [streams.NAME] tables, and reload each.',
          command: 'robust-server reload',
        },
      ],
    },
  ];
}

const diskFull = ({ nodeId: node, fullestDiskUsageRatio = 0 }: NodeSummary): Alarm => ({
  id: `node-${node}-disk`,
  severity: 'warning',
  message: `The disk of node ${node} is ${Math.floor(100 * fullestDiskUsageRatio)} % full`,
  details: 'A node with a full disk rejects messages that must be stored.',
  recommendations: [
    { message: 'Free disk space, or shorten the retention period. See docs/disks.md.' },
    {
      message: 'Find the largest and the oldest backlog, which the overview also lists.',
      command: 'robust-server status',
    },
  ],
});

/** A health check detail may end with a suggested command. One that names clients has its commands in backticks. */
function healthWarnings(node: number, text: string): Alarm {
  const [, found = text, command] = /^(.*): ((?:robust-server|broker-only) [^`]*)$/.exec(text) ?? [];
  const { message, recommendations } = splitAdvice(found);
  return {
    id: `node-${node}-${message.replaceAll(/\d+/g, 'n')}`,
    severity: 'warning',
    message: `Node ${node}: ${message}`,
    recommendations: command === undefined ? recommendations : [{ message: 'Show the details.', command }],
  };
}

/** Brokers with the same remark, such as the restarts that a revision awaits, appear as one alarm. */
function settingsWarnings(reports: readonly NodeReport[]): Alarm[] {
  const nodesOf = new Map<string, number[]>();
  for (const { node, settingsRemark: text, problems = [] } of reports)
    if (text !== undefined && !problems.includes(text)) nodesOf.set(text, [...(nodesOf.get(text) ?? []), node]);
  return Array.from(nodesOf, ([text, nodes]) => ({
    id: `node-${nodes[0]}-settings`,
    severity: 'warning',
    message: `Check the settings of ${nodeList(nodes)}`,
    details: sentence(text),
    recommendations: [],
  }));
}

/** A health check message gives the cause in its first sentence and the remedy in the rest. */
function splitAdvice(text: string): Pick<Alarm, 'message' | 'recommendations'> {
  const [, message = text, advice] = /^(.*?)\. ([A-Z/].*)$/s.exec(text) ?? [];
  return {
    message,
    recommendations: advice === undefined ? [] : [{ message: /[.?]$/.test(advice) ? advice : `${advice}.` }],
  };
}

/** Nodes that share a failure, such as that of their database, appear as one alarm. */
function degradedNodes(nodes: readonly NodeSummary[], reports: readonly NodeReport[]): Alarm[] {
  const byCause = new Map<string, { readonly text: string; readonly affected: number[] }>();
  for (const { node, problems = [] } of reports) {
    if (nodes.some((row) => row.nodeId === node && isFailing(row))) continue;
    for (const text of problems) {
      const cause = splitAdvice(text).message.replaceAll(/\d+/g, 'n');
      const known = byCause.get(cause);
      byCause.set(cause, { text: known?.text ?? text, affected: [...(known?.affected ?? []), node] });
    }
  }
  return Array.from(byCause, ([cause, { text, affected }]) => {
    const { message, recommendations } = splitAdvice(text);
    const who = nodeList(affected, 'Node');
    return { id: `degraded-${cause}`, severity: 'critical', message: `${who}: ${message}`, recommendations };
  });
}

function droppingClient({ client, reason, sinceMs }: NonNullable<NodeReport['losing']>[number]): Alarm {
  return {
    id: `client-${client}-dropping`,
    severity: 'warning',
    clientId: client,
    activeSince: toTimestamp(sinceMs),
    message: `Messages for ${client} are being dropped`,
    details: sentence(DROPS[reason] ?? reason),
    recommendations: DROP_ADVICE[reason] ?? [],
  };
}

const isFailing = ({ status, message }: NodeSummary): boolean => message !== undefined && status !== 'standby';

function failingNodes(
  nodes: readonly NodeSummary[],
  reports: readonly NodeReport[],
  { links, hasQuorum }: Connectivity,
): Alarm[] {
  // A registered node behind a broken link is running, and the link has its own alarm.
  const isBehindLink = ({ nodeId, status, unreachableSince }: NodeSummary) =>
    status === 'unreachable' && unreachableSince === undefined && links.some(({ toNodeId }) => toNodeId === nodeId);
  const failing = nodes.filter((node) => isFailing(node) && !isBehindLink(node));
  const unreachable = failing.filter(({ version }) => version === undefined);
  return [
    ...(unreachable.length === 0 ? [] : [unreachableNodes(unreachable, nodes, { hasQuorum })]),
    ...failing.filter((node) => !unreachable.includes(node)).map((row) => notReady(row, reports)),
  ];
}

const NAMED_MAX = 4;

/** Reports all unreachable nodes as one alarm, because the cause may be that this node is partitioned. */
function unreachableNodes(
  unreachable: readonly NodeSummary[],
  all: readonly NodeSummary[],
  metadata: Pick<Connectivity, 'hasQuorum'>,
): Alarm {
  const [activeSince] = unreachable.flatMap((node) => node.unreachableSince ?? []).sort();
  const isOne = unreachable.length === 1;
  const names = unreachable.map(({ nodeId }) => nodeId).join(', ');
  const subject =
    unreachable.length > NAMED_MAX
      ? `${unreachable.length} of ${all.length} nodes`
      : `Nodes ${names.replace(/, (\d+)$/, ' and $1')}`;
  return {
    id: isOne ? `node-${names}-unreachable` : 'nodes-unreachable',
    severity: 'critical',
    message: isOne ? `Node ${names} is unreachable` : `${subject} are unreachable`,
    details: describeConsequence(unreachable, all, metadata),
    activeSince,
    recommendations: [
      { message: 'Check that the machine and the server are running.', command: 'robust-server status' },
      {
        message:
          'If the server is running, check its network. Otherwise, start it. The node rejoins and catches up automatically.',
      },
      { message: 'If its disk is lost, replace the node. See docs/recovery.md.' },
    ],
  };
}

function notReady({ nodeId: node, message: state = '' }: NodeSummary, reports: readonly NodeReport[]): Alarm {
  const cause = reports.find((one) => one.node === node)?.problems?.[0];
  const { message, recommendations } = splitAdvice(cause ?? state.replace(/^not ready: /, ''));
  return {
    id: `node-${node}-not-ready`,
    severity: 'critical',
    message: `Node ${node} is not ready: ${message}`,
    recommendations: [
      ...recommendations,
      { message: 'Check the end of its log and its health checks.', command: 'robust-server status' },
    ],
  };
}

/**
 * Describes the effect on clients and on the metadata quorum. The roles of a node that has just become unreachable are
 * unknown.
 */
function describeConsequence(
  unreachable: readonly NodeSummary[],
  all: readonly NodeSummary[],
  { hasQuorum }: Pick<Connectivity, 'hasQuorum'>,
): string {
  const mayHave = (role: string) => (row: NodeSummary) => row.roles.length === 0 || row.roles.includes(role);
  const members = all.filter(({ metadataRole }) => metadataRole !== undefined);
  const voters =
    members.length > 0 ? members.filter(({ metadataRole }) => metadataRole !== 'learner') : all.filter(mayHave('meta'));
  const left = voters.filter((node) => !unreachable.includes(node)).length;
  const quorum = quorumOf(voters.length);
  if (voters.length > 0 && left < quorum)
    return hasQuorum
      ? 'The metadata has its quorum, so some of them are running. They, or this node, may be overloaded.'
      : `${left} of ${voters.length} metadata nodes are reachable: the cluster needs a quorum of ${quorum}.`;
  const isServed = all.some((node) => node.status === 'ready' && node.roles.includes('broker'));
  const clients = isServed ? 'The other nodes serve its clients.' : 'No node is ready for clients.';
  const isNext = left === quorum && left < voters.length;
  return [
    unreachable.some(mayHave('broker')) ? clients : isServed && 'The brokers are serving clients.',
    isNext && 'If one more node fails, the cluster loses its quorum.',
  ]
    .filter(Boolean)
    .join(' ');
}
