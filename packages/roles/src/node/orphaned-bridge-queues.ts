// Reports the queues of renamed or removed bridges. Nothing reads them until an operator reassigns or discards them.

import type { RunningBroker } from '@robustmq/mqtt-broker/internal';
import type { Clock } from '@robustmq/stdx/clock';
import { plural } from '@robustmq/stdx/internal/wording';
import type { BridgeMetadataStore } from '../settings/bridge-metadata-store.js';
import { type BridgeProblem, type BridgeReport, formatDuration, lagMsOf } from '../status/bridge-status.js';

export interface OrphanReport {
  /** The former name of the bridge. */
  readonly name: string;
  readonly filters: string[];
  /** An upper bound on the number of queued messages. */
  readonly queued: number;
  /** The age of the oldest queued message. */
  readonly behindMs: number;
  readonly deadLetters?: number | undefined;
  /** Whether new messages are still added. */
  readonly isGrowing: boolean;
  /** The bridge to which `bridges deliver` has assigned the queue. */
  readonly deliveredBy?: string | undefined;
}

export interface NodeBridges {
  readonly node: number;
  readonly bridges: readonly BridgeReport[];
  readonly orphaned?: readonly OrphanReport[] | undefined;
  readonly problems?: readonly BridgeProblem[] | undefined;
}

const BRIDGE_CLIENT_PREFIX = '$bridge/';

interface OrphanDeps {
  readonly broker: RunningBroker;
  readonly records: BridgeMetadataStore;
  readonly clock: Clock;
}

/** Returns the names of the bridges that have a session on this broker. */
export const sessionNamesAt = async ({ admin }: RunningBroker): Promise<string[]> =>
  (await admin.bridges.clientIds()).map((clientId) => clientId.slice(BRIDGE_CLIENT_PREFIX.length));

/**
 * Reports which of the named sessions are orphaned: no serving node has their bridge in its configuration. Errors:
 * MetaError, StorageError.
 */
export async function orphansAmong(names: readonly string[], deps: OrphanDeps): Promise<OrphanReport[]> {
  if (names.length === 0) return [];
  const { broker, records } = deps;
  const [configured, assignments] = await Promise.all([records.configured(), records.assignments()]);
  const isConfigured = (name: string) =>
    broker.cluster?.nodes.some((node) => (configured.get(node)?.get(name) ?? 'unconfigured') !== 'unconfigured');
  const reports: OrphanReport[] = [];
  for (const name of names.filter((one) => !isConfigured(one))) {
    const all = await broker.admin.bridges.subscriptionsOf(`${BRIDGE_CLIENT_PREFIX}${name}`);
    if (all === undefined) continue;
    const out = all.filter(({ filter }) => !filter.startsWith(BRIDGE_CLIENT_PREFIX));
    const { deadLetters } = (await records.get(name)) ?? {};
    reports.push({
      name,
      filters: [...new Set(out.map(({ filter }) => filter))],
      queued: await broker.admin.bridges.queuedFor(`${BRIDGE_CLIENT_PREFIX}${name}`),
      behindMs: await lagMsOf(name, deps),
      ...(deadLetters !== undefined && { deadLetters }),
      isGrowing: out.some(({ state }) => state === 'active'),
      deliveredBy: assignments.get(name),
    });
  }
  return reports;
}

/**
 * Merges the reports, sorted by name. A running bridge is never reported as orphaned. It could look orphaned to a node
 * that has not read its name yet.
 */
export function clusterOrphans(responses: readonly NodeBridges[]): (OrphanReport & { node: number; say: string })[] {
  const running = responses.flatMap(({ bridges }) => bridges.map(({ name }) => name));
  return responses
    .flatMap(({ node, orphaned = [] }) => orphaned.map((one) => ({ ...one, node, say: describeOrphan(one) })))
    .filter(({ name }) => !running.includes(name))
    .sort((one, other) => (one.name < other.name ? -1 : 1));
}

/** Lists each problem once, sorted by bridge. All brokers report a bridge that no node runs. */
export function clusterBridgeProblems(responses: readonly NodeBridges[]): BridgeProblem[] {
  const all = responses.flatMap(({ problems = [] }) => problems);
  return [...new Map(all.map((one) => [one.message, one])).values()].sort((a, b) => a.name.localeCompare(b.name));
}

/** Describes the queue and the commands that resolve it. */
export function describeOrphan(report: OrphanReport): string {
  const { name, filters, queued, behindMs, isGrowing, deadLetters, deliveredBy } = report;
  const what = `up to ${plural(queued, 'message is', 'messages are')} queued for ${filters.join(', ') || 'it'}`;
  const queue = `${what}, lag ${formatDuration(behindMs)}${isGrowing ? ', and new ones are added' : ''}`;
  const letters = `it has ${plural(deadLetters ?? 0, 'dead letter')}`;
  const state = deadLetters === undefined ? queue : filters.length === 0 ? letters : `${queue}; ${letters}`;
  if (deliveredBy !== undefined) return `${state}: ${deliveredBy} delivers them`;
  return `${state}: \`bridges deliver ${name} --to BRIDGE\` sends them, \`bridges discard ${name}\` deletes them`;
}
