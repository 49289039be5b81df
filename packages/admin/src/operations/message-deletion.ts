// Counts the undelivered messages that a change would delete, in every kind of queue and on all nodes.

import { formatList } from '@robustmq/stdx/internal/wording';
import type { Preview } from '../api-schemas/index.js';
import { type PeerQueryFanOut, withoutStandbys } from '../peer-queries/peer-query-fan-out.js';
import type { Input, QueryResult } from '../peer-queries/peer-query-schemas.js';
import { describeMissing, plural } from '../peer-queries/status-descriptions.js';
import type { Services } from './operation.js';

type PreviewFields = Omit<Preview, 'dryRun'>;

export interface MessageDeletion {
  /** `queuedMessages` includes the backlogs of `shareGroups`. */
  readonly counts: Readonly<Record<'subscriptions' | 'queuedMessages' | 'shareGroups' | 'delayedMessages', number>>;
  /** The wills that would not be published when their connections are closed. */
  readonly wills?: number;
  /** The connections that would be closed, if every node has counted them. */
  readonly connections?: number | undefined;
  /** Whether the change would refuse a client of the user. */
  readonly isLockedOut?: boolean;
  readonly isExact: boolean;
  /** False if more may be deleted than was counted. */
  readonly isComplete: boolean;
  readonly warnings: readonly string[];
}

const GROUPS_NAMED_MAX = 10;

/** `target` is the node on which the change takes effect. */
export async function previewDeletion(
  change: Input<'preview deletion'>,
  cluster: PeerQueryFanOut,
  target: 'brokers' | number = 'brokers',
  timeoutMs?: number,
): Promise<MessageDeletion> {
  const { answers, missing } = await cluster.query('preview deletion', change, target, timeoutMs);
  return await sumOfDeletions(
    answers.flatMap(({ deletion }) => deletion ?? []),
    cluster,
    missing,
  );
}

/** Adds up what the nodes have counted, and the backlogs of the share groups that would lose their last member. */
export async function sumOfDeletions(
  nodes: readonly NonNullable<QueryResult<'preview deletion'>['deletion']>[],
  cluster: PeerQueryFanOut,
  missing: Parameters<typeof describeMissing>[0] = [],
): Promise<MessageDeletion> {
  const leaving = new Map<string, number>();
  for (const [name, members] of nodes.flatMap(({ leavingMembers }) => Object.entries(leavingMembers)))
    leaving.set(name, members + (leaving.get(name) ?? 0));
  const groups = await findShareGroups({ names: [...leaving.keys()] }, cluster);
  const emptied = (groups ?? []).filter(
    ({ name, members, messages }) => messages > 0 && members <= (leaving.get(name) ?? 0),
  );
  const [delayed] = nodes.flatMap((one) => one.delayed ?? []).sort((one, other) => one.unchecked - other.unchecked);
  const gaps = [
    (missing.length > 0 || nodes.length === 0) &&
      `Not all queued messages could be counted.${describeMissing(missing) || ' No node is serving clients.'}`,
    groups === undefined && 'The backlog of a share group could not be counted. It is deleted with its last member.',
    delayed !== undefined &&
      delayed.unchecked > 0 &&
      `${plural(delayed.unchecked, 'delayed message')} could not be checked in time.`,
  ].filter((warning) => warning !== false);
  const named = emptied
    .slice(0, GROUPS_NAMED_MAX)
    .map(
      (group) =>
        `${group.name} would lose its last member, and with it ${describeQueued(group.messages, group.isExact)}.`,
    );
  const queues = [...nodes, ...emptied];
  return {
    counts: {
      subscriptions: nodes.reduce((sum, { subscriptions }) => sum + subscriptions, 0),
      queuedMessages: queues.reduce((sum, { messages }) => sum + messages, 0),
      shareGroups: emptied.length,
      delayedMessages: delayed?.messages ?? 0,
    },
    wills: nodes.reduce((sum, { wills = 0 }) => sum + wills, 0),
    connections:
      nodes.length > 0 &&
      withoutStandbys(missing).length === 0 &&
      nodes.every(({ connections }) => connections !== undefined)
        ? nodes.reduce((sum, { connections = 0 }) => sum + connections, 0)
        : undefined,
    isLockedOut: nodes.some(({ isLockedOut }) => isLockedOut),
    isExact: queues.every(({ isExact }) => isExact),
    isComplete: gaps.length === 0,
    warnings: [...named, ...gaps],
  };
}

/** `queued` is the node's own estimate, which stands in for a count that is incomplete. */
export async function previewSessionDeletion(
  { clientId, node, queued }: { readonly clientId: string; readonly node: number; readonly queued: number },
  cluster: PeerQueryFanOut,
): Promise<MessageDeletion> {
  const deletion = await previewDeletion({ change: 'session', clientId }, cluster, node);
  const queuedMessages = Math.max(deletion.counts.queuedMessages, deletion.isComplete ? 0 : queued);
  return { ...deletion, counts: { ...deletion.counts, subscriptions: 0, queuedMessages } };
}

/** Returns undefined if the group coordinator does not respond. */
export async function findShareGroups(query: Input<'share groups'>, cluster: PeerQueryFanOut) {
  if (query.names?.length === 0) return [];
  return (await cluster.query('share groups', query)).answers.find(({ groups }) => groups !== undefined)?.groups;
}

export const describeQueued = (messages: number, isExact: boolean): string =>
  `${isExact ? '' : 'up to '}${plural(messages, 'queued message')}`;

/** Adds the counts and warnings of a deletion to a preview. */
export function withCounts<Fields extends PreviewFields>(preview: Fields, deletion: MessageDeletion): Fields {
  const wouldDelete = { ...preview.wouldDelete };
  for (const [kind, count] of Object.entries(deletion.counts)) wouldDelete[kind] = count + (wouldDelete[kind] ?? 0);
  if (deletion.wills) wouldDelete['wills'] = deletion.wills;
  const warnings = [...new Set([...(preview.warnings ?? []), ...deletion.warnings])];
  return {
    ...preview,
    wouldDelete,
    ...(warnings.length > 0 && { warnings }),
    ...(!deletion.isComplete && { incomplete: true }),
  };
}

/** Also describes the deletion in the message. `reason` is a sentence. */
export function withDeletion<Fields extends PreviewFields>(
  preview: Fields,
  deletion: MessageDeletion,
  reason: string,
): Fields {
  const { subscriptions, queuedMessages, delayedMessages } = deletion.counts;
  const { wills = 0 } = deletion;
  const lost = [
    subscriptions > 0 && plural(subscriptions, 'subscription'),
    queuedMessages > 0 && describeQueued(queuedMessages, deletion.isExact),
    delayedMessages > 0 && plural(delayedMessages, 'delayed message'),
    wills > 0 && plural(wills, 'will'),
  ].filter((part) => part !== false);
  const sentences = lost.length === 0 ? '' : ` ${WOULD_DELETE} ${formatList(lost)}. ${reason}`;
  return withCounts({ ...preview, message: preview.message + sentences }, deletion);
}

/** Adds what is lost when the connections of a client, a user or an address are closed. */
export async function withDisconnect<Fields extends PreviewFields>(
  preview: Fields,
  { kind, value }: { readonly kind: 'client' | 'user' | 'address'; readonly value: string },
  services: Services<'metadata' | 'cluster'>,
): Promise<Fields> {
  if (!('cluster' in services)) return preview;
  const deletion = await previewDeletion({ change: 'disconnect', kind, value }, services.cluster);
  const counts = { ...deletion.counts, subscriptions: 0 }; // such a client subscribes on every connection
  const { connections } = deletion;
  const matching =
    kind !== 'client' && connections !== undefined
      ? ` ${plural(connections, 'client is', 'clients are')} connected ${kind === 'user' ? 'as this user' : 'from there'}.`
      : '';
  return withDeletion(
    { ...preview, message: preview.message + matching },
    { ...deletion, counts },
    'A clean session ends with its connection.',
  );
}

export const ON_RECONNECT =
  'An offline client is affected when it reconnects. An ordinary subscription resumes, without those messages, if the rules allow it again.';

const WOULD_DELETE = 'This would delete';

/** Removes the losses from a preview's message. Nodes send them as part of that text. */
export const withoutLosses = (message: string): string => (message.split(WOULD_DELETE, 1)[0] ?? '').trim();
