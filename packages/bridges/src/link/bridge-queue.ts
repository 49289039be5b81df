// The queue that a bridge reads: its own, or first that of a removed bridge which an operator has assigned to it.

import { isDeepStrictEqual } from 'node:util';
import { type BridgeSubscription, covers, type PublishPacket } from '@robustmq/mqtt-broker/client';
import type { QueuedFilter, QueueRecord } from '../contract/queue-records.js';
import { ROUTES_MAX, Routes } from '../contract/routes.js';
import { clientIdOf, connectToOwnSession, IGNORED } from './own-session.js';
import { activeFor, applyChanges, changesOf } from './queue-changes.js';
import { countDeadLetters, queueDeadLetters, type ResendDeps } from './resend.js';

export interface QueueDeps extends ResendDeps {
  /** Whether other nodes serve too, whose configuration may be newer. */
  readonly isShared?: boolean;
}

export interface QueueOptions {
  readonly name: string;
  /** The routes that messages are queued for from now on. */
  readonly out: readonly string[];
  /** A hash of the settings that say where messages go. */
  readonly target?: number;
  /** Whether messages carry subscription identifiers. */
  readonly isIdentified: boolean;
}

/** A session whose subscriptions are those of the configuration. */
export interface Queue {
  /** The name of the bridge that it was made for. */
  readonly name: string;
  /** The oldest first. */
  readonly active: readonly (QueuedFilter & { readonly topicFilter: string })[];
  /** Subscriptions of earlier configurations that have a backlog. */
  readonly retired: readonly BridgeSubscription[];
  /** Routes for messages that those of this node do not cover. */
  readonly previous: readonly string[];
}

/** One round retires subscriptions, one removes those that are drained, and one those that drain meanwhile. */
const ROUNDS_MAX = 3;

/** Whether a node has prepared the queue for these routes and the present streams. Errors: MetaError. */
export async function isPrepared(
  { name, out, target }: QueueOptions,
  { broker, records }: QueueDeps,
): Promise<boolean> {
  const record = await records.get(name);
  const isCurrent = ({ filter, shard }: QueuedFilter) => broker.insight.bridges.shardOf(filter) === shard;
  return (
    record !== undefined &&
    record.target === target &&
    isDeepStrictEqual(record.out, out) &&
    record.filters.every(isCurrent)
  );
}

/** Moves the session to this broker, and subscribes it to `out`. Errors: UNREACHED, MetaError, StorageError. */
export async function prepareQueue(options: QueueOptions, deps: QueueDeps): Promise<Queue> {
  const { name, out, target } = options;
  const { broker, records } = deps;
  let before = await records.get(name);
  const wanted = Routes.of(out).filters.map((filter) => ({ filter, shard: broker.insight.bridges.shardOf(filter) }));
  // The session of an earlier version has no record. Its filters must rank before those that are added now.
  const beforeChanges = async (found: readonly BridgeSubscription[]) => {
    if (before !== undefined || found.length === 0) return;
    before = await records.get(name); // another node may have created both meanwhile
    if (before !== undefined) return;
    before = { out: [], previous: [], filters: wanted.filter((one) => activeFor(found, one) !== undefined) };
    await records.put(name, before);
  };
  const all = await subscribeTo(wanted, options, { ...deps, beforeChanges });
  const isAlike = (one: QueuedFilter) => (other: QueuedFilter) =>
    one.filter === other.filter && one.shard === other.shard;
  // The cursor is below `since` only if the stream has gone back, as when storage has lost its tail.
  const older = (before?.filters ?? [])
    .filter((one) => wanted.some(isAlike(one)))
    .map((one) => ({
      ...one,
      since: one.since && Math.min(one.since, activeFor(all, one)?.replay?.cursor ?? one.since),
    }));
  const newer = wanted
    .filter((one) => !older.some(isAlike(one)))
    .map((one) => ({ ...one, since: activeFor(all, one)?.replay?.cursor }));
  const retired = all.filter(({ state }) => state !== 'active');
  const earlier = isDeepStrictEqual(before?.out, out) ? [] : (before?.out ?? []);
  const previous = retired.length === 0 ? [] : [...new Set([...earlier, ...(before?.previous ?? [])])];
  const record: QueueRecord = {
    out,
    target,
    previous: previous.slice(0, ROUTES_MAX),
    filters: [...older, ...newer],
    resent: before?.resent,
  };
  if (JSON.stringify(record) !== JSON.stringify(before)) await records.put(name, record);
  const active = record.filters.map((one) => ({ ...one, topicFilter: activeFor(all, one)?.topicFilter ?? one.filter }));
  return { name, active, retired, previous: record.previous };
}

async function subscribeTo(
  wanted: readonly QueuedFilter[],
  { name, isIdentified }: QueueOptions,
  { beforeChanges, ...deps }: QueueDeps & { beforeChanges(found: readonly BridgeSubscription[]): Promise<void> },
): Promise<readonly BridgeSubscription[]> {
  const find = () => deps.broker.insight.bridges.subscriptionsOf(clientIdOf(name));
  const known = await find();
  if (known !== undefined && changesOf(known, wanted) === undefined) {
    await beforeChanges(known);
    return known;
  }
  const link = await connectToOwnSession({ name, window: 1, publishedAt: false }, { ...deps, events: IGNORED });
  const look = async () => (await find()) ?? [];
  try {
    for (let round = 0; ; round++) {
      const all = await look();
      link.assertOpen(); // or another node has the session, and nothing was found
      if (round === 0) await beforeChanges(all);
      const changes = round < ROUNDS_MAX ? changesOf(all, wanted) : undefined;
      if (changes === undefined) return all;
      await applyChanges(changes, { link, look, isIdentified });
    }
  } finally {
    link.close('the queue is prepared');
  }
}

/**
 * Stops the queue of a removed bridge from growing, and returns it if it has a backlog. Deletes it if there are no dead
 * letters either. Errors: those of prepareQueue().
 */
export async function closeQueue(name: string, deps: QueueDeps): Promise<Queue | undefined> {
  const queue = await prepareQueue({ name, out: [], isIdentified: true }, deps);
  const { letters: deadLetters } = await countDeadLetters(name, deps);
  const record = deadLetters > 0 && (await deps.records.get(name));
  if (record) await deps.records.put(name, { ...record, deadLetters });
  if (queue.retired.length > 0) return queue;
  if (deadLetters > 0) return undefined;
  await deps.broker.insight.endClient(clientIdOf(name), 'session');
  await deps.records.delete(name);
  return undefined;
}

/**
 * In a rolling restart the owner may still have the old routes. It follows those of the node that started last, as long
 * as they are for the same target: or it would end a filter whose messages that node acknowledges.
 */
async function prepareOwn(options: QueueOptions, deps: QueueDeps): Promise<Queue> {
  const record = deps.isShared ? await deps.records.get(options.name) : undefined;
  if (record === undefined || record.target !== options.target || isDeepStrictEqual(record.out, options.out))
    return await prepareQueue(options, deps);
  const queue = await prepareQueue({ ...options, out: record.out }, deps);
  return { ...queue, previous: [...record.out, ...queue.previous].slice(0, ROUTES_MAX) };
}

/** The queue that the bridge reads next. Errors: those of prepareQueue(). */
export async function nextQueue(options: QueueOptions, deps: QueueDeps): Promise<Queue> {
  const own = await prepareOwn(options, deps);
  for (const name of await deps.records.assignedTo(options.name)) {
    await queueDeadLetters(name, deps);
    const assigned = await closeQueue(name, deps);
    if (assigned !== undefined) return assigned;
  }
  return own;
}

/** Whether the queue has drained its backlog, or its assignment has changed. Errors: MetaError, StorageError. */
export async function isOutdated(bridge: string, queue: Queue, { broker, records }: QueueDeps): Promise<boolean> {
  const assigned = await records.assignedTo(bridge);
  if (queue.name === bridge ? assigned.length > 0 : !assigned.includes(queue.name)) return true;
  if (queue.retired.length === 0) return false;
  const all = (await broker.insight.bridges.subscriptionsOf(clientIdOf(queue.name))) ?? [];
  return all.every(({ state }) => state !== 'draining');
}

/** A backlog leaves under the route that it was queued for, unless a present route covers its topic. */
export function routesOf(out: Routes, { retired, previous }: Queue): Routes {
  if (retired.length + previous.length === 0) return out;
  return out.followedBy(
    Routes.of(previous),
    retired.map(({ filter }) => filter),
  );
}

/** The retired filters whose routes are unknown, because an earlier version did not record them. */
export function filtersWithoutRoute(out: readonly string[], { retired, previous }: Queue): string[] {
  const known = [...Routes.of(out).filters, ...Routes.of(previous).filters, '$refused/#'];
  return retired.map(({ filter }) => filter).filter((filter) => !known.some((one) => covers(one, filter)));
}

/** Whether the message has come only because a retired subscription still matches new messages, at QoS 0. */
export function isStray({ active, retired }: Queue, { qos, topicName }: PublishPacket): boolean {
  if (qos > 0 || retired.length === 0) return false;
  return !active.some(({ filter, shard }) => shard === undefined && covers(filter, topicName));
}
