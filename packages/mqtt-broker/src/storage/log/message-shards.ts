// Opens or creates a tenant's message shards. The shards over which topics are hashed come first, followed
// by the shards of streams, storage rules and publishers (storage/log/stream-shard-assignment.ts).
//
// Raising `publisherShards` to n adds generation n, which consists of n new shards. The leading shards are generation
// 1. Only the current generation receives messages, so a publisher's order is the order of the generations.

import { assert } from '@robustmq/stdx/assert';
import { at } from '@robustmq/stdx/at';
import type { Clock } from '@robustmq/stdx/clock';
import { hash32 } from '@robustmq/stdx/hash32';
import type { Offset, ShardConfig, ShardId, ShardStorage } from '@robustmq/storage-adapter';
import type { Warn } from '../../protocol/config-entry-parser.js';
import { MqttError } from '../../protocol/errors.js';
import type { OpenShards } from './opened-shard-types.js';
import { countSpread, removeRetired, type SpreadAgreement } from './remove-legacy-shards.js';
import { type PeriodEnds, RoutingPeriods } from './routing-periods.js';
import { DEFAULT_STORAGE, type StorageRule, StorageRules } from './storage-rules.js';
import type { ResolvedStreamPolicy } from './stream-config-parser.js';
import {
  labelOf,
  openSlots,
  parsePublisherLabel,
  publisherHolders,
  type ShardSlots,
  type SlotAgreement,
  type SlotHolder,
  slotPrefix,
} from './stream-shard-assignment.js';
import { type ActiveStream, type FormerStream, holderOf, StreamShards } from './stream-shards.js';
import { topicShard } from './topic-partitioner.js';
import type { ShardOrder } from './unread-offset-tracker.js';

export interface MessageShardOptions {
  readonly tenant: string;
  /** The number of shards. If undefined, new messages go to one shard, and existing shards remain readable. */
  readonly messageShards: number | undefined;
  readonly publisherShards: number;
  readonly messageRetentionBytes: number;
  readonly messageRetentionTotalBytes: number;
  readonly storageRules: readonly StorageRule[];
  readonly streams: readonly ResolvedStreamPolicy[];
}

/** The streams and storages that need slots, each sorted by name. All brokers of a cluster use the same set. */
export interface StreamSet {
  readonly streams: readonly ActiveStream[];
  /** The storages that storage rules name. */
  readonly storages: readonly string[];
}

/** The part of the plan (cluster/stream-plan.ts) that maps topics to shards. */
export interface StreamRouting {
  readonly active: StreamSet;
  readonly change?: { readonly stage: 'prepare' | 'switch'; readonly to: StreamSet } | undefined;
  readonly former: readonly FormerStream[];
  /** The periods that changes of streams have ended, oldest first. */
  readonly periods?: readonly PeriodEnds[] | undefined;
  /** The current generation. Default 1. */
  readonly publisherShards?: number | undefined;
  /** The raise of `publisherShards` that is in progress (cluster/shard-count-plan.ts). */
  readonly raise?: { readonly stage: 'prepare' | 'pause' | 'drain'; readonly to: number } | undefined;
  /** When the last change was completed. */
  readonly changedMs: number;
}

/** Returns the set to which brokers append. */
export const writtenBy = ({ active, change }: StreamRouting) => (change?.stage === 'switch' ? change.to : active);

/** The open message shards. The lists grow in place when a stream or storage gets a slot. */
export class MessageShards implements OpenShards, ShardOrder {
  readonly ids: ShardId[];
  readonly starts: Offset[];
  readonly ends: Offset[];
  /** The storage name of each shard. */
  readonly storages: string[];
  readonly streams = new StreamShards();
  readonly rules: StorageRules;
  /** Shards that are trimmed once every session has consumed a message. Stream shards are subject only to retention. */
  readonly trimmed: Set<number>;
  /** Number of leading shards that hold topics without a stream or storage rule. */
  readonly spread: number;
  /** Number of leading shards that receive new messages. */
  readonly written: number;
  /** Shards that hold only older queued messages and receive no new ones. */
  readonly retired: ReadonlySet<number>;
  /** The shards of the current generation. */
  current: readonly number[];
  periods = new RoutingPeriods();
  /** The argument of the last route(). */
  routing: StreamRouting | undefined;
  /** Resolves when the bridges have left the streams that lost topics while no broker was running. */
  bridgesMoved: Promise<void> | undefined;
  /** The shard of each slot, by label. */
  readonly #slots = new Map<string, number>();
  /** By shard. */
  readonly #generations: (number | undefined)[];

  constructor({ ids, starts, ends }: OpenShards, { messageShards = 1, storageRules }: MessageShardOptions) {
    assert(messageShards <= ids.length, 'written shards must exist');
    this.ids = [...ids];
    this.starts = [...starts];
    this.ends = [...ends];
    this.storages = ids.map(() => DEFAULT_STORAGE);
    this.rules = new StorageRules(storageRules);
    this.trimmed = new Set(ids.keys());
    this.spread = ids.length;
    this.written = messageShards;
    this.retired = new Set([...ids.keys()].slice(messageShards));
    this.current = [...ids.keys()].slice(0, messageShards);
    this.#generations = ids.map(() => 1);
  }

  /** Returns undefined for the shard of a stream or of storage rules. */
  generationOf(shard: number): number | undefined {
    return this.#generations[shard];
  }

  precedes(earlier: number, later: number): boolean {
    if (this.retired.has(earlier)) return !this.retired.has(later);
    return (this.#generations[earlier] ?? Number.POSITIVE_INFINITY) < (this.#generations[later] ?? 0);
  }

  /** Returns the shards of a generation above 1, or undefined unless all of them are open. */
  shardsOf(generation: number): readonly number[] | undefined {
    const shards = publisherHolders(generation).flatMap((holder) => this.#slots.get(labelOf(holder)) ?? []);
    return shards.length === generation ? shards : undefined;
  }

  /** The highest generation that held a message when it was opened. A restore moves the offsets of empty shards too. */
  get lastWritten(): number {
    const isWritten = (generation: number) =>
      this.shardsOf(generation)?.some((shard) => at(this.ends, shard) > at(this.starts, shard));
    return Math.max(1, ...[...new Set(this.#generations)].flatMap((one = 1) => (isWritten(one) ? one : [])));
  }

  /** Returns the shard of a topic that is in no stream, or undefined if it depends on the publisher. */
  shardOfTopic(topicName: string): number | undefined {
    return this.rules.shardOf(topicName) ?? (this.current[0] === 0 ? topicShard(topicName, this.written) : undefined);
  }

  /** Stored data depends on this mapping, so it must never change. */
  shardOfPublisher(publisherId: string, among = this.current): number {
    return at(among, hash32(publisherId) % among.length);
  }

  /** Switches to the plan's generation. Only an evicted broker can lack its shards, and storage rejects its appends. */
  routePublishers({ publisherShards = 1 }: StreamRouting): void {
    this.current = this.shardsOf(publisherShards) ?? this.current;
  }

  /** Updates the log ends, adds the slots that are not open yet, and returns their shard numbers. */
  add({ shards, labels }: ShardSlots): number[] {
    return labels.flatMap((label, slot) => {
      const shard = this.spread + slot;
      assert(shard === (this.#slots.get(label) ?? this.ids.length), 'a slot must not change its holder');
      this.ends[shard] = at(shards.ends, slot);
      if (this.#slots.has(label)) return [];
      this.#slots.set(label, shard);
      this.ids.push(at(shards.ids, slot));
      this.starts.push(at(shards.starts, slot));
      const generation = parsePublisherLabel(label)?.count;
      this.#generations.push(generation);
      this.storages.push(generation === undefined ? (label.split('.')[1] ?? DEFAULT_STORAGE) : DEFAULT_STORAGE);
      if (label.startsWith('.')) this.trimmed.add(shard); // only a stream can be replayed
      return shard;
    });
  }

  /** Updates the log ends of the shards that have no slot. Errors: StorageError. */
  async readSpreadEnds(storage: ShardStorage): Promise<void> {
    const described = await Promise.all(this.ids.slice(0, this.spread).map((id) => storage.describeShard(id)));
    for (const [shard, { end }] of described.entries()) this.ends[shard] = end;
  }

  /** Returns the part of the set that has shards. */
  opened({ streams, storages }: StreamSet): StreamSet {
    return {
      streams: streams.filter((policy) => this.#slots.has(labelOf(holderOf(policy)))),
      storages: storages.filter((storage) => this.#slots.has(labelOf({ name: '', storage }))),
    };
  }

  /** Returns the former streams that still have a shard, and limits their end offsets to its log end. */
  located(former: readonly FormerStream[]): StreamShards['former'] {
    return former.flatMap((one) => {
      const shard = this.#slots.get(one.label);
      return shard === undefined ? [] : { ...one, shard, end: Math.min(one.end, at(this.ends, shard)) };
    });
  }

  /** Maps topics to shards. */
  route(routing: StreamRouting): void {
    const sets = { active: routing.active, written: writtenBy(routing), next: routing.change?.to ?? routing.active };
    this.routing = routing;
    this.periods = new RoutingPeriods(routing.periods);
    this.routePublishers(routing);
    this.streams.former = this.located(routing.former);
    for (const kind of ['active', 'written', 'next'] as const)
      this.streams[kind] = sets[kind].streams.map((one) => ({ ...one, shard: this.#shardOf(holderOf(one)) }));
    this.rules.shards = new Map(sets.written.storages.map((one) => [one, this.#shardOf({ name: '', storage: one })]));
  }

  #shardOf(holder: Pick<SlotHolder, 'name' | 'storage'>): number {
    const shard = this.#slots.get(labelOf(holder));
    assert(shard !== undefined, 'a stream must have a slot');
    return shard;
  }
}

export function streamSetOf({ streams, storageRules }: MessageShardOptions): StreamSet {
  const storages = new Set(storageRules.map(({ storage }) => storage).filter((name) => name !== DEFAULT_STORAGE));
  return { streams: streams.toSorted((a, b) => (a.name < b.name ? -1 : 1)), storages: [...storages].sort() };
}

export function holdersOf({ streams, storages }: StreamSet, options: MessageShardOptions): SlotHolder[] {
  const config = shardConfig(options, 1);
  return [...streams.map(holderOf), ...storages.map((storage) => ({ name: '', storage, config }))];
}

/**
 * Version 0.1.0 used this many shards, and limited each of them to messageRetentionBytes. A single shard gets the sum
 * of those limits.
 */
const LEGACY_SHARD_COUNT = 16;

export interface MessageShardDeps {
  readonly storage: ShardStorage;
  readonly otherStorages: readonly string[];
  /** Coordinates slots and the shard count between the brokers of a cluster. */
  readonly agreement?: (SlotAgreement & SpreadAgreement) | undefined;
  /** The streams and storages to open. Default: those of the options. */
  readonly set?: StreamSet | undefined;
  readonly warn?: Warn;
  readonly clock?: Clock;
}

/**
 * Opens the shards, but maps no topic to a slot yet. `storage` combines all storages, and `otherStorages` lists the
 * names that rules and streams may use. Errors: StorageError, INVALID_OPTION.
 */
export async function openMessageShards(
  options: MessageShardOptions,
  { storage, otherStorages, agreement, set, warn, clock }: MessageShardDeps,
): Promise<MessageShards> {
  const { tenant } = options;
  const prefix = `mqtt/${tenant}/messages/`;
  const existing = await openable(options, { prefix, storage, agreement });
  const messageShards = options.messageShards ?? Math.max(existing, 1);
  if (existing > 0 && existing !== messageShards)
    throw new MqttError(
      'INVALID_OPTION',
      `messageShards is ${messageShards}, but the existing messages are in ${existing} shards: topics would change shards, so keep ${existing}`,
    );
  const config = shardConfig(options, options.messageShards ?? 1);
  // New slots are assigned in configuration order.
  const holders = holdersOf(set ?? { ...streamSetOf(options), streams: options.streams }, options);
  if (set === undefined && (await isRaised(options, storage)))
    holders.push(...publisherHolders(options.publisherShards));
  const publisherConfig = (count: number) => publisherShardConfig(options, count);
  const [spread, slots] = await Promise.all([
    openSpread(storage, { config, prefix, count: messageShards }),
    openSlots(holders, {
      storage,
      tenant,
      otherStorages,
      agreement,
      behind: messageShards,
      publisherConfig,
      warn,
      clock,
    }),
  ]);
  const shards = new MessageShards(spread, options);
  shards.add(slots);
  return shards;
}

/** Returns the settings for one of `count` shards that share a size limit. storage/uptime/queue-retention.ts limits their age. */
export function shardConfig(options: MessageShardOptions, count: number): ShardConfig {
  const limits = [
    options.messageRetentionBytes * (options.messageShards === undefined ? LEGACY_SHARD_COUNT : 1),
    Math.ceil(options.messageRetentionTotalBytes / count),
  ].filter((bytes) => bytes > 0);
  return {
    cleanup: 'delete',
    ...(limits.length > 0 ? { retentionBytes: Math.min(...limits) } : {}),
  };
}

/** Returns the settings for one of the `count` shards of a generation, which share the limit on queued messages. */
export function publisherShardConfig(options: MessageShardOptions, count: number): ShardConfig {
  const { messageShards = 1 } = options;
  const { retentionBytes, ...config } = shardConfig(options, messageShards);
  if (retentionBytes === undefined) return config;
  return { ...config, retentionBytes: Math.ceil((retentionBytes * messageShards) / count) };
}

/** Returns whether `publisherShards` is above 1, and no higher generation exists. */
async function isRaised({ tenant, publisherShards }: MessageShardOptions, storage: ShardStorage): Promise<boolean> {
  if (publisherShards === 1) return false;
  const labels = (await storage.listShards(slotPrefix(tenant))).map((id) => id.slice(id.indexOf('.')));
  return labels.every((label) => (parsePublisherLabel(label)?.count ?? 1) <= publisherShards);
}

/** Removes retired shards that are no longer needed, and returns the number of remaining shards. */
async function openable(
  { tenant, messageShards }: MessageShardOptions,
  { prefix, storage, agreement }: Pick<MessageShardDeps, 'storage' | 'agreement'> & { readonly prefix: string },
): Promise<number> {
  const existing = await countSpread(storage, prefix);
  if (messageShards !== undefined || existing <= 1) return existing;
  const hasSlots = (await storage.listShards(slotPrefix(tenant))).length > 0;
  // Count again, because another starting broker may have removed shards before it assigned slots.
  if (hasSlots) return await countSpread(storage, prefix);
  return await removeRetired({ prefix, existing, written: 1 }, { storage, agreement });
}

async function openSpread(
  storage: ShardStorage,
  { config, prefix, count }: { readonly config: ShardConfig; readonly prefix: string; readonly count: number },
): Promise<OpenShards> {
  // Open in parallel, because the first startup creates the shards, and each costs a metadata write and a disk write.
  const opened = await Promise.all(
    Array.from({ length: count }, async (_, n) =>
      storage.describeShard(await storage.createShard(`${prefix}${n}`, config)),
    ),
  );
  return {
    ids: opened.map(({ shard }) => shard),
    ends: opened.map(({ end }) => end),
    starts: opened.map(({ logStart }) => logStart),
  };
}
