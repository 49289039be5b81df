// Queues of bridges that were renamed or removed: nothing reads them until an operator says what becomes of them.

import type { RunningBroker } from '@robustmq/mqtt-broker';
import type { Clock } from '@robustmq/stdx/clock';
import type { OrphanedQueue } from '../api-schemas/index.js';
import type { BridgeRecords } from './bridge-records.js';
import { type BridgeReport, behindMsOf, durationInWords } from './bridge-report.js';

export type OrphanReport = Omit<OrphanedQueue, 'node' | 'say'>;

export interface BridgesOfNode {
  readonly node: number;
  readonly bridges: readonly BridgeReport[];
  /** Earlier versions do not report them. */
  readonly orphaned?: readonly OrphanReport[] | undefined;
}

const PREFIX = '$bridge/';

interface OrphanDeps {
  readonly broker: RunningBroker;
  readonly records: BridgeRecords;
  readonly clock: Clock;
}

/** The names of the bridges whose sessions this broker has. */
export const sessionNamesAt = async ({ insight }: RunningBroker): Promise<string[]> =>
  (await insight.bridges.clientIds()).map((clientId) => clientId.slice(PREFIX.length));

/** Reports those of the sessions that no serving node has a bridge for. Errors: MetaError, StorageError. */
export async function orphansAmong(names: readonly string[], deps: OrphanDeps): Promise<OrphanReport[]> {
  if (names.length === 0) return [];
  const { broker, records } = deps;
  const [configured, assignments] = await Promise.all([records.configured(), records.assignments()]);
  const used = broker.cluster?.nodes.flatMap((node) => configured.get(node) ?? []) ?? [];
  const reports: OrphanReport[] = [];
  for (const name of names.filter((one) => !used.includes(one))) {
    const all = await broker.insight.bridges.subscriptionsOf(`${PREFIX}${name}`);
    if (all === undefined) continue;
    const out = all.filter(({ filter }) => !filter.startsWith(PREFIX));
    const { deadLetters } = (await records.get(name)) ?? {};
    reports.push({
      name,
      filters: [...new Set(out.map(({ filter }) => filter))],
      queued: await broker.insight.bridges.queuedFor(`${PREFIX}${name}`),
      behindMs: await behindMsOf(name, deps),
      ...(deadLetters !== undefined && { deadLetters }),
      isGrowing: out.some(({ state }) => state === 'active'),
      deliveredBy: assignments.get(name),
    });
  }
  return reports;
}

/** By name. A node of an earlier version does not store which bridges it has, and may run one of them. */
export function orphansOfAll(answers: readonly BridgesOfNode[]): OrphanedQueue[] {
  const running = answers.flatMap(({ bridges }) => bridges.map(({ name }) => name));
  return answers
    .flatMap(({ node, orphaned = [] }) => orphaned.map((one) => ({ ...one, node, say: orphanInWords(one) })))
    .filter(({ name }) => !running.includes(name))
    .sort((one, other) => (one.name < other.name ? -1 : 1));
}

/** The state of the queue, and what can be done with it. */
export function orphanInWords(report: OrphanReport): string {
  const { name, filters, queued, behindMs, isGrowing, deadLetters, deliveredBy } = report;
  const what = `up to ${queued} ${queued === 1 ? 'message is' : 'messages are'} queued for ${filters.join(', ') || 'it'}`;
  const queue = `${what}, ${durationInWords(behindMs)} behind${isGrowing ? ', and new ones are added' : ''}`;
  const letters = `it has ${deadLetters} dead ${deadLetters === 1 ? 'letter' : 'letters'}`;
  const state = deadLetters === undefined ? queue : filters.length === 0 ? letters : `${queue}; ${letters}`;
  if (deliveredBy !== undefined) return `${state}: ${deliveredBy} delivers them`;
  return `${state}: \`bridges deliver ${name} --to BRIDGE\` sends them, \`bridges discard ${name}\` deletes them`;
}
