// The queue that a bridge reads: its own, or first that of a removed bridge which an operator has assigned to it.

import { isDeepStrictEqual } from 'node:util';
import { type BridgeSubscription, covers, type PublishPacket } from '@robustmq/mqtt-broker/client';
import type { Clock } from '@robustmq/stdx/clock';
import type { QueuedFilter, QueueRecord, QueueRecords } from '../contract/queue-records.js';
import { ROUTES_MAX, Routes } from '../contract/routes.js';
import { clientIdOf, connectToOwnSession, IGNORED, type OwnBroker } from './own-session.js';
import { activeFor, applyChanges, changesOf } from './queue-changes.js';

export interface QueueDeps {
  readonly broker: OwnBroker;
  readonly clock: Clock;
  readonly records: QueueRecords;
  /** Whether other nodes serve too, whose configuration may be newer. */
  readonly isShared?: boolean;
}

export interface QueueOptions {
  readonly name: string;
  /** The routes that messages are queued for from now on. */
  readonly out: readonly string[];
  /** A hash of the settings that say where messages go. */
  readonly target?: number;
  /** Whether messages are to say which subscription has brought them. */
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

/** Retiring, and ending what is drained, take a round each; more are for what drains meanwhile. */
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

/** Takes the session to this broker, and has it queue what `out` names. Errors: UNREACHED, MetaError, StorageError. */
export async function prepareQueue(options: QueueOptions, deps: QueueDeps): Promise<Queue> {
  const { name, out, target } = options;
  const { broker, records } = deps;
  const before = await records.get(name);
  const wanted = Routes.of(out).filters.map((filter) => ({ filter, shard: broker.insight.bridges.shardOf(filter) }));
  const all = await subscribeTo(wanted, options, deps);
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
    .map((one) => ({ ...one, since: before && activeFor(all, one)?.replay?.cursor }));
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
  deps: QueueDeps,
): Promise<readonly BridgeSubscription[]> {
  const find = () => deps.broker.insight.bridges.subscriptionsOf(clientIdOf(name));
  const known = await find();
  if (known !== undefined && changesOf(known, wanted) === undefined) return known;
  const link = await connectToOwnSession({ name, window: 1, publishedAt: false }, { ...deps, events: IGNORED });
  const look = async () => (await find()) ?? [];
  try {
    for (let round = 0; ; round++) {
      const all = await look();
      link.assertOpen(); // or another node has the session, and nothing was found
      const changes = round < ROUNDS_MAX ? changesOf(all, wanted) : undefined;
      if (changes === undefined) return all;
      await applyChanges(changes, { link, look, isIdentified });
    }
  } finally {
    link.close('the queue is prepared');
  }
}

/**
 * Has the queue of a removed bridge take no more messages. Ends it where it is empty, and returns it otherwise. Errors:
 * those of prepareQueue().
 */
export async function closeQueue(name: string, deps: QueueDeps): Promise<Queue | undefined> {
  const queue = await prepareQueue({ name, out: [], isIdentified: true }, deps);
  if (queue.retired.length > 0) return queue;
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
    const assigned = await closeQueue(name, deps);
    if (assigned !== undefined) return assigned;
  }
  return own;
}

/** Whether nextQueue() has something to do. Errors: MetaError, StorageError. */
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

/** Whether the message has come only because a retired subscription still matches new messages, at QoS 0. */
export function isStray({ active, retired }: Queue, { qos, topicName }: PublishPacket): boolean {
  if (qos > 0 || retired.length === 0) return false;
  return !active.some(({ filter, shard }) => shard === undefined && covers(filter, topicName));
}
