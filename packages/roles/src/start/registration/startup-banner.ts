// The startup banner: roles, listener addresses, message durability, who may connect, and example commands. A terminal
// gets one screen; otherwise each item is a log line.

import { relative } from 'node:path';
import { shellQuoted } from '@robustmq/stdx/shell-quoting';
import { addressesOf } from '../../node/broker-instance.js';
import { listenersOf } from '../../node/describe-listeners.js';
import type { Node } from '../../node/node.js';
import { localAddress } from '../../rpc-clients/bind-to-connect-address.js';
import type { ReplicaStatus } from '../../status/actual-replica-count.js';
import {
  describeBrokers,
  describeClients,
  describeStorage,
  type ServingBrokers,
} from '../../status/status-descriptions.js';
import { suggestedCommand } from '../../terminal/format-shell-command.js';
import { type Row, rows } from '../../terminal/text-table.js';

interface ListeningNode extends Pick<Node, 'app' | 'config'> {
  readonly addresses: ReadonlyMap<string, string>;
  readonly directLinkAddress?: string | undefined;
  readonly broker?: { readonly hasLogins: boolean } | undefined;
}

export const listeningNode = (node: Pick<Node, 'app' | 'config' | 'addresses' | 'facts'>): ListeningNode => ({
  app: node.app,
  config: node.config,
  addresses: addressesOf(node),
  directLinkAddress: node.facts.brokerInstance?.directLinkAddress,
  broker: node.facts.brokerInstance?.serving?.broker,
});

export interface ShownNode extends ListeningNode, Pick<Node, 'loaded'> {
  /** The brokers of the cluster; undefined for a standalone broker. */
  readonly brokers?: ServingBrokers | undefined;
  /** The listener processes; undefined if the server runs as a single process. */
  readonly processes?: readonly unknown[] | undefined;
}

/** Describes every port that the node has open. */
export function describePorts(node: ListeningNode): string {
  const { addresses, directLinkAddress } = node;
  const listeners = listenersOf(node).map(
    ({ what, scheme, address, path }) => `${what} at ${path === '' ? '' : `${scheme}://`}${address}${path}`,
  );
  const http = addresses.get('http');
  const grpc = addresses.get('grpc');
  return [
    ...listeners,
    ...kafkaAddresses(node).map(({ address, suffix }) => `Kafka at ${address}${suffix}`),
    ...(http === undefined
      ? []
      : [`${hasDashboard(node) ? 'dashboard, ' : ''}health, status, metrics at http://${http}`]),
    ...(grpc === undefined ? [] : [`cluster (gRPC) at ${grpc}`]),
    ...(directLinkAddress === undefined ? [] : [`cluster (direct link between brokers) at ${directLinkAddress}`]),
  ].join(', ');
}

/** Returns the banner as log lines. */
export function bannerLogLines(node: ShownNode, replicas?: ReplicaStatus): string[] {
  const { config, addresses, brokers, processes } = node;
  const http = addresses.get('http');
  const lines = [`roles: ${describeRoles(config)}`, `listening: ${describePorts(node)}`];
  const { backend, etcd } = config.meta;
  if (backend === 'etcd')
    lines.push(`metadata: etcd at ${etcd.endpoints.join(', ')}, under ${etcd.namespace}${config.cluster_name}/`);
  if (!config.roles.includes('broker')) return lines;
  if (brokers !== undefined) lines.push(`brokers: ${describeBrokers(brokers)}`);
  if (processes !== undefined) lines.push(`cores: ${processes.length + 1} processes`);
  lines.push(`storage: ${describeStorage(config, replicas)}`);
  const rules = config.storage.rules.filter((rule) => rule.includes(' '));
  if (rules.length > 0) lines.push(`storage rules for specific topics (storage.rules): ${rules.join(', ')}`);
  const addUser = addUserCommand(node);
  lines.push(`authentication: ${describeClients(config, node.broker)}${addUser === '' ? '' : `: ${addUser}`}`);
  if (http !== undefined && hasDashboard(node))
    lines.push(`dashboard login URL: ${suggestedCommand(node, 'dashboard')}`);
  const { subscribe, publish } = exampleCommands(node);
  if (listenersOf(node).length > 0) lines.push(`try: ${subscribe}    and in another terminal: ${publish}`);
  return lines;
}

export interface BannerOptions {
  /** `is ready (0.4 s)`, or the standby state. */
  readonly state: string;
  readonly replicas?: ReplicaStatus | undefined;
  /** A dashboard login URL. */
  readonly dashboard?: string | undefined;
  /** The width of the terminal. */
  readonly columns?: number | undefined;
}

/** Returns the compact banner for a terminal. */
export function terminalBanner(node: ShownNode, { state, replicas, dashboard = '', columns }: BannerOptions): string[] {
  const { app, config, addresses, brokers, processes } = node;
  const title = `${app.name} ${app.version} ${state}`;
  const http = addresses.get('http');
  const listeners = listenersOf(node);
  if (listeners.length === 0) {
    const shown: Row[] = [
      ['Roles', describeRoles(config)],
      ['Peer address', addresses.get('grpc') ?? ''],
      ['Metrics', http === undefined ? '' : `http://${localAddress(http)}/metrics`],
    ];
    return [title, '', ...rows(shown, columns)];
  }
  const { subscribe, publish } = exampleCommands(node);
  const shown: Row[] = [
    ['Roles', describeRoles(config)],
    ['MQTT', listeners.map(({ scheme, address, path }) => `${scheme}://${localAddress(address)}${path}`).join('  ')],
    [
      'Kafka',
      kafkaAddresses(node)
        .map(({ address, suffix }) => `${localAddress(address)}${suffix}`)
        .join('  '),
    ],
    ['Dashboard', dashboard, 'whole'],
    ['Brokers', brokers === undefined ? '' : describeBrokers(brokers)],
    ['Cores', processes === undefined ? '' : `${processes.length + 1} processes`],
    ['Messages', describeStorage({ ...config, data_path: shortPath(config.data_path) }, replicas)],
    ['Clients', describeClients(config, node.broker)],
    ['Add a user', addUserCommand(node), 'whole'],
    ['Try', subscribe, 'whole'],
    ['', publish, 'whole'],
  ];
  return [title, '', ...rows(shown, columns)];
}

const kafkaAddresses = ({ addresses }: ListeningNode): { address: string; suffix: string }[] =>
  [...addresses].flatMap(([key, address]) =>
    key.startsWith('kafka') ? { address, suffix: key === 'kafka' ? '' : ' (TLS)' } : [],
  );

/** Lists the roles in startup order. */
function describeRoles({ roles }: { readonly roles: Iterable<string> }): string {
  const running = new Set(roles);
  return ['meta', 'journal', 'broker'].filter((role) => running.has(role)).join(', ');
}

export const hasDashboard = ({ app, config }: Pick<Node, 'app' | 'config'>): boolean =>
  app.pages !== undefined && config.http.login !== 'off';

/** Returns the path relative to the working directory, if it is inside that directory. */
function shortPath(path: string): string {
  const short = relative('', path);
  return short === '' || short.startsWith('..') ? path : `./${short}`;
}

/** Returns the command that adds a user; empty when clients need none. */
function addUserCommand(node: Pick<Node, 'app' | 'loaded' | 'config'>): string {
  return node.config.mqtt.auth.anonymous === 'everywhere' ? '' : suggestedCommand(node, 'users add NAME');
}

/** The program's own commands need no installed client, and neither a user nor an access rule. */
const exampleCommands = (node: ShownNode): { subscribe: string; publish: string } => ({
  subscribe: suggestedCommand(node, `subscribe ${shellQuoted('hello/#')}`),
  publish: suggestedCommand(node, `publish hello/world ${shellQuoted('it works')}`),
});

/** Returns the banner of a standby node. */
export function standbyBanner(
  { app, facts, roles }: Pick<Node, 'app' | 'facts' | 'roles'>,
  columns?: number,
): string[] {
  const { node, mqtt = '' } = facts.brokerInstance?.activeBroker ?? {};
  const shown: Row[] = [
    ['Roles', describeRoles({ roles })],
    ['MQTT', mqtt],
    ['Then', `this node takes over if node ${node} stops or becomes unreachable`],
  ];
  return [`${app.name} ${app.version} is on standby: node ${node} is the active broker`, '', ...rows(shown, columns)];
}

/** Prints a banner. The title is bold if colors are enabled. */
export function showBanner({ log, config, context }: Pick<Node, 'log' | 'config' | 'context'>, lines: string[]): void {
  if (!['trace', 'debug', 'info'].includes(config.log.level)) return;
  const [title = '', ...rest] = lines;
  log.show?.([context.environment.noColor ? title : `${BOLD}${title}${PLAIN}`, ...rest]);
}

const BOLD = '\x1b[1m';
const PLAIN = '\x1b[22m';
/** A longer startup time is not shown, because it means that the node was on standby. */
const TOOK_MS_MAX = 60_000;

export function formatStartupTime({ steps }: Pick<Node, 'steps'>): string {
  const tookMs = steps.elapsedMs;
  return tookMs > TOOK_MS_MAX ? '' : ` (${(tookMs / 1000).toFixed(1)} s)`;
}
