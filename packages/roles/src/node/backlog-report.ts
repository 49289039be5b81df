// Names the largest and the oldest queues of the cluster and its dead letters, with the commands that free their space.

import type { RunningBroker } from '@robustmq/mqtt-broker/internal';
import type { Config } from '@robustmq/node-runtime';
import { formatByteSize, MiB } from '@robustmq/stdx/byte-size';
import { ageOf } from '@robustmq/stdx/clock';
import { errorMessage } from '@robustmq/stdx/coded-error';
import { formatInteger, plural } from '@robustmq/stdx/internal/wording';
import { waitAtMost } from '@robustmq/stdx/pause';
import { shellQuoted } from '@robustmq/stdx/shell-quoting';
import { formatDuration } from '../status/bridge-status.js';
import { runningBroker } from './broker-instance.js';
import type { Node } from './node.js';

type MeasuredBacklog = Awaited<ReturnType<RunningBroker['admin']['backlogRanking']['find']>>[number];

type DeadLetterUsage = NonNullable<Awaited<ReturnType<RunningBroker['admin']['deadLetterSpace']['measure']>>>;

/** Dead letters are no item, because the schema of a peer refuses an unknown kind. */
interface LocalBacklogs {
  readonly items: MeasuredBacklog[];
  readonly deadLetters?: DeadLetterUsage | undefined;
}

export interface Backlog extends Omit<MeasuredBacklog, 'oldestAtMs'> {
  readonly oldestMessageAgeMs: number;
  readonly advice: string;
  readonly command: string;
}

export interface BacklogReport {
  /** The largest queues and the oldest ones, sorted by size. */
  readonly items: Backlog[];
  /** Absent unless they take notable space. */
  readonly deadLetters?: DeadLetterUsage & { readonly command: string };
  readonly unreachableNodes: { readonly nodeId: number; readonly reason: string }[];
}

type ReportingNode = Pick<Node, 'app' | 'clock' | 'config' | 'facts'>;

const LISTED_MAX = 3;
/** A queue below both limits is ordinary traffic. */
const NOTABLE = { bytes: MiB, ageMs: 60_000 } as const;

/** The parts of the advice: how to get a backlog delivered, how to delete it, and the command to suggest. */
const REMEDIES_BY_KIND = {
  session: { delivery: 'Let its client catch up', deletion: 'delete the session', command: 'clients delete' },
  bridge: {
    delivery: 'Restore its connection',
    deletion: 'remove the bridge and delete its queue',
    command: 'bridges discard',
  },
  queue: { delivery: 'Start workers', deletion: 'delete the queue', command: 'queues delete' },
  group: {
    delivery: 'Start workers',
    deletion: 'delete the sessions of its members with `clients delete`',
    command: 'queues show',
  },
} as const;

const byAge = (one: Backlog, other: Backlog): number => other.oldestMessageAgeMs - one.oldestMessageAgeMs;

/** Reports the brokers that respond within `timeoutMs`. Never rejects. */
export async function reportBacklogs(node: ReportingNode, timeoutMs: number): Promise<BacklogReport> {
  const { clock, config, facts } = node;
  const measured: MeasuredBacklog[] = [];
  const missing = new Map<number, string>();
  let deadLetters: DeadLetterUsage | undefined;
  const collect = async (nodeId: number, ask: () => Promise<LocalBacklogs>): Promise<void> => {
    missing.set(nodeId, 'no response yet');
    try {
      const answer = await ask();
      measured.push(...answer.items);
      deadLetters ??= answer.deadLetters;
      missing.delete(nodeId);
    } catch (error) {
      missing.set(nodeId, errorMessage(error));
    }
  };
  const askPeers = async (): Promise<void> => {
    const nodes = facts.cluster?.nodes;
    if (nodes === undefined) return;
    const brokers = (await nodes.list()).filter(
      (one) => one.nodeId !== config.node_id && one.roles?.includes('broker'),
    );
    const requests = brokers.map((peer) =>
      // The response is that of localBacklogs().
      collect(peer.nodeId, async () => (await nodes.ask(peer, 'backlogs', {}, timeoutMs)) as LocalBacklogs),
    );
    await Promise.all(requests);
  };
  const local = collect(config.node_id, () => localBacklogs(node));
  await waitAtMost(clock, timeoutMs, Promise.allSettled([local, askPeers()]));
  const all = measured
    .map((one) => withRemedy(one, node))
    .filter(({ bytes, oldestMessageAgeMs }) => bytes >= NOTABLE.bytes || oldestMessageAgeMs >= NOTABLE.ageMs)
    .sort((one, other) => other.bytes - one.bytes);
  const oldest = all.toSorted(byAge).slice(0, LISTED_MAX);
  return {
    items: all.filter((one, rank) => rank < LISTED_MAX || oldest.includes(one)),
    ...(deadLetters &&
      deadLetters.bytes >= NOTABLE.bytes && {
        deadLetters: { ...deadLetters, command: `${node.app.name} queues dismiss --everything` },
      }),
    unreachableNodes: Array.from(missing, ([nodeId, reason]) => ({ nodeId, reason })),
  };
}

/** Errors: StorageError. */
export async function localBacklogs(node: Pick<Node, 'facts'>): Promise<LocalBacklogs> {
  const admin = runningBroker(node)?.admin;
  // An unreadable stream of dead letters must not hide the backlogs.
  const [items = [], deadLetters] = await Promise.all([
    admin?.backlogRanking.find(),
    admin?.deadLetterSpace.measure().catch(() => undefined),
  ]);
  return { items, deadLetters };
}

function withRemedy({ oldestAtMs, ...backlog }: MeasuredBacklog, { app, clock }: ReportingNode): Backlog {
  const { kind, name } = backlog;
  const { delivery, deletion, command } = REMEDIES_BY_KIND[kind];
  return {
    ...backlog,
    oldestMessageAgeMs: Math.max(0, Math.round(ageOf(clock, oldestAtMs))),
    advice: `${delivery}, or ${deletion}`,
    command: `${app.name} ${command} ${name.startsWith('-') ? '-- ' : ''}${shellQuoted(name)}`,
  };
}

/** Describes the largest and the oldest queue. Without `offersDeletion`, the command is empty. */
export function describeBacklogs(
  items: readonly Backlog[],
  { offersDeletion = true } = {},
): { readonly text: string; readonly command: string }[] {
  const [largest] = items;
  const [oldest] = items.toSorted(byAge);
  if (largest === undefined || oldest === undefined) return [];
  const ranked = largest === oldest ? { 'Largest and oldest': largest } : { Largest: largest, Oldest: oldest };
  return Object.entries<Backlog>(ranked).map(([rank, one]) => {
    const count = plural(one.messages, 'message');
    const size = `${one.isEstimated ? 'about ' : ''}${formatByteSize(one.bytes)} in ${count}`;
    const age = `waiting for ${formatDuration(one.oldestMessageAgeMs)}`;
    const text = `${rank} backlog: ${one.kind} ${JSON.stringify(one.name)}, ${size}, ${age}`;
    return offersDeletion
      ? { text: `${text}. ${one.advice}:`, command: one.command }
      : { text: `${text}. ${REMEDIES_BY_KIND[one.kind].delivery}`, command: '' };
  });
}

/** Describes the space of the dead letters, in the form of describeBacklogs(). */
export function describeDeadLetterSpace(
  { deadLetters }: Pick<BacklogReport, 'deadLetters'>,
  { offersDeletion = true } = {},
): { readonly text: string; readonly command: string }[] {
  if (deadLetters === undefined) return [];
  const { bytes, owners, command } = deadLetters;
  const named = owners.map(
    ({ kind, name, messages }) => `${formatInteger(messages)} of the ${kind} ${JSON.stringify(name)}`,
  );
  const size = `Dead letters and their copies under $refused/ take about ${formatByteSize(bytes)}`;
  const text = named.length === 0 ? size : `${size}, including ${named.join(', ')}`;
  return [offersDeletion ? { text: `${text}. To delete them all:`, command } : { text, command: '' }];
}

/**
 * Whether the response of an HTTP route may contain client ids. `http.open` lists the routes that need no login. Such a
 * route must not reveal client ids if /clients requires a login.
 */
export const mayNameClients = ({ http: { open } }: Pick<Config, 'http'>, route: 'health' | 'status'): boolean =>
  !open.includes(route) || open.includes('clients');
