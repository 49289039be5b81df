// Formats the output of `status`: the server state on the first line, then addresses, details and reasons. Pure.

import type { StreamsStatus } from '@robustmq/mqtt-broker';
import type { ProcessNumbers } from '@robustmq/mqtt-broker/processes';
import { type HealthReport, isWildcard, parseAddress } from '@robustmq/node-runtime';
import type { BackupReport } from '../api-schemas/index.js';
import type { UnreachableNode } from '../broker-election/unreachable-node-tracker.js';
import { localAddress } from '../rpc-clients/bind-to-connect-address.js';
import { listenerAddresses } from './describe-listeners.js';
import { healthProblems, NOT_STARTED, ownChecks } from './health-problems.js';
import { AWAITING_READINESS } from './startup-step-names.js';
import {
  describeBackup,
  describeBackupProblem,
  describeBrokers,
  describeMetadata,
  describeProcesses,
  describeStreams,
  describeUnreachable,
  type MetadataStatus,
  type ServingBrokers,
} from './status-descriptions.js';
import { type Row, rows } from './text-table.js';

/** The merged responses of /status and /health/ready. Earlier versions omit the optional fields. */
export interface ServerStatus {
  readonly app: string;
  readonly version: string;
  readonly pid: number;
  readonly cluster: string;
  readonly node: number;
  readonly dataPath: string;
  readonly addresses: Readonly<Record<string, string>>;
  /** `serving`, `starting journal`, `closing broker`, `standing by: …`. */
  readonly activity: string;
  /** What the step in progress waits for: `waiting for node 2 (…)`. */
  readonly waitingFor?: string;
  /** The active broker while this node is on standby, with its MQTT address. */
  readonly activeBroker?: { readonly node: number; readonly mqtt?: string };
  /** Clients connected to this node. */
  readonly connections?: number;
  /** The brokers of a multi-broker cluster, and those that this node cannot reach. */
  readonly brokers?: ServingBrokers;
  /** The listener processes, if the server has any. */
  readonly processes?: readonly ProcessNumbers[];
  /** The members of the metadata. Absent with etcd, and on a single node that also serves clients. */
  readonly metadata?: MetadataStatus;
  /** Nodes that became unreachable without a graceful shutdown. */
  readonly silentNodes?: readonly Pick<UnreachableNode, 'node' | 'since'>[];
  /** Descriptions of how messages are stored and who may connect. */
  readonly messages?: string;
  readonly clients?: string;
  /** Absent without a running broker, and in responses from earlier versions. */
  readonly streams?: StreamsStatus;
  /** Absent until the node has read the metadata. */
  readonly backup?: BackupReport;
  /** Whether the HTTP server has a dashboard. */
  readonly dashboard?: boolean;
  readonly health: HealthReport;
}

/** `columns` is the terminal width. */
export function formatStatus(status: ServerStatus, nowMs: number, columns?: number): string[] {
  const { app, version, pid, cluster, node, addresses, connections, clients, messages, dataPath, brokers, dashboard } =
    status;
  const { http } = addresses;
  const listeners = listenerAddresses(addresses).map(
    ({ address, label }) => `${locationOf(address)}${label && ` (${label})`}`,
  );
  const count = connections === undefined ? undefined : `${connections} connected`;
  const web = http === undefined ? undefined : `http://${localAddress(http)}`;
  const streams = status.streams === undefined ? [] : describeStreams(status.streams, nowMs);
  const shown: Row[] = [
    ['Server', `${app} ${version}, node ${node} of ${cluster}, process ${pid}`],
    ['Data', messages === undefined ? dataPath : ''],
    ['MQTT', listeners.join(', ')],
    ['Metadata', status.metadata === undefined ? '' : describeMetadata(status.metadata)],
    ['Brokers', brokers === undefined ? '' : describeBrokers(brokers)],
    ['Cores', status.processes === undefined ? '' : describeProcesses(status.processes, nowMs)],
    ['Messages', messages ?? ''],
    ...streams.map((line, n): Row => [n === 0 ? 'Streams' : '', line]),
    ['Clients', [count, clients].filter((one) => one !== undefined).join('; ')],
    ['Backup', status.backup === undefined ? '' : describeBackup(status.backup, nowMs)],
    ['Dashboard', web === undefined || !dashboard ? '' : `${web}; \`${app} dashboard\` prints a login URL`],
    ['Metrics', web === undefined ? '' : `${web}/metrics`],
  ];
  return [headline(status, nowMs), ...rows(shown, columns), ...healthRows(status)];
}

/** Shows only the port of a wildcard address. */
function locationOf(text: string): string {
  const address = parseAddress(text);
  return address !== undefined && isWildcard(address.host) ? `port ${address.port}` : text;
}

/** Returns the node's state, followed by its most serious problem and the remedy. */
function headline(status: ServerStatus, nowMs: number): string {
  const { activity, health, silentNodes = [] } = status;
  if (health.checks['process']?.ok === false || activity.startsWith('closing ')) return `stopping (${activity})`;
  const isStarted = activity === 'serving' || activity === AWAITING_READINESS || activity.startsWith(ON_STANDBY);
  const problems = isStarted ? healthProblems(silentNodes.length === 0 ? health : ownChecks(health)) : [];
  const [worst] = problems;
  const unreachable = silentNodes.length === 0 ? undefined : unreachableRows(silentNodes, nowMs);
  const also = unreachable === undefined ? '' : `${worst?.endsWith('?') ? '' : '.'} Also: ${unreachable.who}`;
  if (worst !== undefined && health.status === 'not ready') return `not ready; ${worst}${also}`;
  const ofBackups = isStarted ? describeBackupProblem(status.backup ?? {}, nowMs) : [];
  const ofNodes = worst === undefined ? unreachable && `${unreachable.who}. ${unreachable.todo}` : `${worst}${also}`;
  const text = ofNodes ?? ofBackups[0];
  if (text === undefined) return stateOf(status);
  const count = problems.length + silentNodes.length + ofBackups.length;
  return `${stateOf(status)}, with ${count === 1 ? '1 problem' : `${count} problems`}: ${text}`;
}

function stateOf({ activity, waitingFor, activeBroker, health }: ServerStatus): string {
  if (activity.startsWith(ON_STANDBY) && health.status === 'standing by') {
    if (!activeBroker) return `standby; ${activity.slice(ON_STANDBY.length)}`;
    const where = activeBroker.mqtt === undefined ? '' : ` (${activeBroker.mqtt})`;
    return `standby; node ${activeBroker.node} is the active broker${where}`;
  }
  if (activity.startsWith(ON_STANDBY)) return `not ready; ${activity.slice(ON_STANDBY.length)}`;
  // The activity and the health come from separate requests, and startup may finish between them.
  if (activity === 'serving' || activity === AWAITING_READINESS || health.status === 'ready') return health.status;
  return waitingFor === undefined ? activity : `${activity}; ${waitingFor}`;
}

/** The maximum number of unreachable nodes named on the first line. */
const NAMED_MAX = 3;

function unreachableRows(silentNodes: NonNullable<ServerStatus['silentNodes']>, nowMs: number) {
  const first = silentNodes[0]?.node;
  const named = silentNodes.slice(0, NAMED_MAX).map((unreachable) => describeUnreachable(unreachable, nowMs));
  const more = silentNodes.length - named.length;
  const who = [...named, ...(more > 0 ? [`${more} more (\`brokers list\`)`] : [])].join(', ');
  const advice =
    silentNodes.length === 1
      ? 'If it is running, check its network; it rejoins automatically. Otherwise, start it, or replace it if its disk is lost'
      : 'Check the network of running nodes; they rejoin automatically. Start stopped nodes, and replace those whose disks are lost';
  return { who, todo: `${advice}; run \`brokers forget ${first}\` if node ${first} will not return` };
}

const ON_STANDBY = 'standing by: ';

/** Returns a line for each health check that has a failure reason or a detail. */
function healthRows({ health }: ServerStatus): string[] {
  return Object.entries(health.checks).flatMap(([name, check]) => {
    const text = check.ok ? check.detail : check.reason;
    return text === undefined || text === NOT_STARTED || name === 'process' ? [] : [`  ${name}: ${text}`];
  });
}
