// Formats the output of `status`: the server state on the first line, then addresses, details and reasons. Pure.

import { EXIT_CODES, type ExitCode, isWildcard, parseAddress } from '@robustmq/node-runtime';
import {
  describeBacklogs,
  describeBackup,
  describeBackupProblem,
  describeBrokers,
  describeLinks,
  describeMetadata,
  describeProcesses,
  describeStreams,
  describeUnreachable,
  healthProblems,
  listenerAddresses,
  localAddress,
  localTime,
  NOT_STARTED,
  ownChecks,
  phaseOfStatus,
  type Row,
  rows,
  type ServerStatus,
  withHosts,
} from '@robustmq/roles';
import { systemClock } from '@robustmq/stdx/clock';
import type { CommandContext } from './command-context.js';
import { asLine } from './node-commands.js';
import { timeText } from './text-output.js';

type TimeFormat = (at: Date) => string;

/** Prints the server's status. The exit code is 0 if the server is ready or on standby. */
export async function showStatus({ client, result, isOutputTerminal }: CommandContext): Promise<ExitCode> {
  const status = await client.status();
  const time = isOutputTerminal ? (at: Date) => timeText(at.toISOString()) : undefined;
  result(status, formatStatus(status, systemClock.wallTime(), process.stdout.columns, time));
  return status.health.status === 'not ready' ? EXIT_CODES.unavailable : EXIT_CODES.ok;
}

/** `columns` is the terminal width. By default, times are local. */
export function formatStatus(status: ServerStatus, nowMs: number, columns?: number, time?: TimeFormat): string[] {
  const { app, version, pid, cluster, node, addresses, connections, clients, messages, dataPath, brokers, dashboard } =
    status;
  const { http } = addresses;
  const compactedMs = status.lastCompactionMs;
  const listeners = listenerAddresses(addresses).map(
    ({ address, label }) => `${locationOf(address)}${label && ` (${label})`}`,
  );
  const count = connections === undefined ? undefined : `${connections} connected`;
  const web = http === undefined ? undefined : `http://${localAddress(http)}`;
  const streams = status.streams === undefined ? [] : describeStreams(status.streams, nowMs, time);
  const named = (text: string) => withHosts(text, status.hosts);
  const shown: Row[] = [
    ['Server', `${app} ${version}, ${named(`node ${node}`)} of ${cluster}, process ${pid}`],
    ['Data', messages === undefined ? dataPath : ''],
    ['MQTT', listeners.join(', ')],
    ['Metadata', status.metadata === undefined ? '' : describeMetadata(status.metadata, status.hosts)],
    ['Brokers', brokers === undefined ? '' : named(describeBrokers(brokers))],
    ['Links', named(describeLinks(status.brokenLinks ?? []))],
    ['Cores', status.processes === undefined ? '' : describeProcesses(status.processes, nowMs, time)],
    ['Messages', named(messages ?? '')],
    ['Shards', named(describeShards(status))],
    ['Compacted', compactedMs === undefined ? '' : (time ?? localTime)(new Date(compactedMs), nowMs)],
    ...backlogRows(status),
    ...toleranceRows(status),
    ...streams.map((line, n): Row => [n === 0 ? 'Streams' : '', line]),
    ['Queues', describeDeadLetters(status)],
    ['Clients', [count, clients].filter((one) => one !== undefined).join('; ')],
    ['Backup', status.backup === undefined ? '' : describeBackup(status.backup, nowMs)],
    ['Dashboard', web === undefined || !dashboard ? '' : `${web}; \`${app} dashboard\` prints a login URL`],
    ['Metrics', web === undefined ? '' : `${web}/metrics`],
  ];
  return [named(headline(status, nowMs, time)), ...rows(shown, columns), ...healthRows(status).map(named)];
}

function describeDeadLetters({ app, deadLetters = [] }: ServerStatus): string {
  const [first] = deadLetters;
  if (first === undefined) return '';
  const total = deadLetters.reduce((sum, { count }) => sum + count, 0);
  const letters = `${total.toLocaleString('en-US')} dead ${total === 1 ? 'letter' : 'letters'}`;
  return deadLetters.length === 1
    ? `${letters}; see \`${app} queues dead-letters ${first.queue}\``
    : `${letters} in ${deadLetters.length} queues; see \`${app} queues list\``;
}

function describeShards({
  messageShards: { active, configured, reason } = { active: 1, configured: 1 },
}: ServerStatus): string {
  const count = `${active} message ${active === 1 ? 'shard' : 'shards'}`;
  if (reason === undefined) return active === 1 ? '' : count;
  return `${count}; ${configured > active ? `the change to ${configured} is pending: ` : ''}${reason}`;
}

function backlogRows({ backlogs, node }: ServerStatus): Row[] {
  const { items = [], unreachableNodes = [] } = backlogs ?? {};
  const found = describeBacklogs(items).flatMap(({ text, command }, n): Row[] => [
    [n === 0 ? 'Backlog' : '', text],
    ['', command, 'whole'],
  ]);
  const missing = unreachableNodes.map(({ nodeId }) => nodeId);
  if (found.length === 0) return missing.includes(node) ? [['Backlog', 'not measured yet; try again']] : [];
  return missing.length === 0 ? found : [...found, ['', `without the backlogs on node ${missing.join(', ')}`]];
}

function toleranceRows({ faultTolerance, hosts }: ServerStatus): Row[] {
  if (faultTolerance === undefined) return [];
  const { message, stale, measuredAt, zones, recommendations } = faultTolerance;
  const names = (some: typeof zones) => some.map(({ zone }) => zone);
  const critical = names(zones.filter(({ survivesLoss }) => !survivesLoss));
  const ofZones =
    critical.length === 0
      ? `the cluster survives the loss of any one zone (${names(zones).join(', ')})`
      : `the cluster does not survive the loss of zone ${critical.join(' or ')}`;
  return [
    ['Failures', `${asLine(message)}${stale ? ` (last read at ${measuredAt})` : ''}`],
    ...recommendations.flatMap(({ message: advice, command = '' }): Row[] => [
      ['', withHosts(advice, hosts)],
      ['', command, 'whole'],
    ]),
    ['Zones', zones.length === 0 ? '' : ofZones],
  ];
}

/** Shows only the port of a wildcard address. */
function locationOf(text: string): string {
  const address = parseAddress(text);
  return address !== undefined && isWildcard(address.host) ? `port ${address.port}` : text;
}

/** Returns the node's state, followed by its most serious problem and the remedy. */
function headline(status: ServerStatus, nowMs: number, time: TimeFormat | undefined): string {
  const { activity, health, silentNodes = [] } = status;
  const phase = phaseOfStatus(status);
  if (health.checks['process']?.ok === false || phase === 'stopping') return `stopping (${activity})`;
  const isStarted = phase !== 'starting';
  const problems = isStarted ? healthProblems(silentNodes.length === 0 ? health : ownChecks(health)) : [];
  const [worst] = problems;
  const unreachable = silentNodes.length === 0 ? undefined : unreachableRows(silentNodes, nowMs, time);
  const also = unreachable === undefined ? '' : `${worst?.endsWith('?') ? '' : '.'} Also: ${unreachable.who}`;
  if (worst !== undefined && health.status === 'not ready') return `not ready; ${worst}${also}`;
  const ofBackups = isStarted ? describeBackupProblem(status.backup ?? {}, nowMs) : [];
  const ofNodes = worst === undefined ? unreachable && `${unreachable.who}. ${unreachable.todo}` : `${worst}${also}`;
  const text = ofNodes ?? ofBackups[0];
  if (text === undefined) return stateOf(status);
  const count = problems.length + silentNodes.length + ofBackups.length;
  return `${stateOf(status)}, with ${count === 1 ? '1 problem' : `${count} problems`}: ${text}`;
}

function stateOf(status: ServerStatus): string {
  const { activity, waitingFor, activeBroker, health } = status;
  const phase = phaseOfStatus(status);
  const isOnStandby = phase === 'standby' || phase === 'drained';
  if (isOnStandby && health.status === 'standing by') {
    if (!activeBroker) return `standby; ${activity.slice(ON_STANDBY.length)}`;
    const where = activeBroker.mqtt === undefined ? '' : ` (${activeBroker.mqtt})`;
    return `standby; node ${activeBroker.node} is the active broker${where}`;
  }
  if (isOnStandby) return `not ready; ${activity.slice(ON_STANDBY.length)}`;
  // The activity and the health come from separate requests, and startup may finish between them.
  if (phase === 'running' || health.status === 'ready') return health.status;
  return waitingFor === undefined ? activity : `${activity}; ${waitingFor}`;
}

/** The maximum number of unreachable nodes named on the first line. */
const NAMED_MAX = 3;

function unreachableRows(
  silentNodes: NonNullable<ServerStatus['silentNodes']>,
  nowMs: number,
  time: TimeFormat | undefined,
) {
  const first = silentNodes[0]?.node;
  const named = silentNodes.slice(0, NAMED_MAX).map((unreachable) => describeUnreachable(unreachable, nowMs, time));
  const more = silentNodes.length - named.length;
  const who = [...named, ...(more > 0 ? [`${more} more (\`nodes list\`)`] : [])].join(', ');
  const advice =
    silentNodes.length === 1
      ? 'If it is running, check its network; it rejoins automatically. Otherwise, start it, or replace it if its disk is lost'
      : 'Check the network of running nodes; they rejoin automatically. Start stopped nodes, and replace those whose disks are lost';
  return { who, todo: `${advice}; run \`nodes delete ${first}\` if node ${first} will not return` };
}

const ON_STANDBY = 'standing by: ';

/** Returns a line for each health check that has a failure reason or a detail. */
function healthRows({ health }: ServerStatus): string[] {
  return Object.entries(health.checks).flatMap(([name, check]) => {
    const text = check.ok ? check.detail : check.reason;
    return text === undefined || text === NOT_STARTED || name === 'process' ? [] : [`  ${name}: ${text}`];
  });
}
