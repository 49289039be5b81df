// Stores retained messages in a compacted shard keyed by topic, and serves lookups from an in-memory trie that mirrors
// the shard.
//
//   mqtt/<tenant>/retained     key: topic name, payload: stored-message.ts; an empty payload is a tombstone
//
// Invariants:
//   - The trie changes only after the append is stored (compacted-shard-cache.ts), so subscribers see only state that
//     survives a restart. The exception is storeLater(), which changes the trie at once.
//   - A deferred change is newer than every record and pending write of its topic. It becomes an ordinary write before
//     any other change of the topic, and when a peer joins, so it never overwrites a later change.
//   - A subscription made after a publish sees its result. settled() waits for the pending writes; settledSoon() waits
//     at most one second.
//   - In a cluster, a subscriber also waits until the peers have stored their pending retained messages and the trie
//     contains them.
//   - On a topic whose messages may be retransmitted, timestamps increase strictly, regardless of clock skew. The
//     timestamps then show which message is newer.
//   - Messages set with retainInMemory() are not stored. They are broker statistics, which are meaningless after a restart.

import { assert } from '@robustmq/stdx/assert';
import { ownCopy } from '@robustmq/stdx/buffer-slab-allocator';
import { ageOf, expiryAgeOf, rebased, retentionAgeOf } from '@robustmq/stdx/clock';
import { errorMessage } from '@robustmq/stdx/coded-error';
import { pause, waitAtMost } from '@robustmq/stdx/pause';
import type { SharedTimeSlice } from '@robustmq/stdx/time-sliced-loop';
import { parseOffset, type ShardDescription, type ShardId, StorageError } from '@robustmq/storage-adapter';
import { clientKind } from '../../../access/client-kinds.js';
import { isAlarm, PRESENCE } from '../../../access/reserved-topics.js';
import type { BarrierOutcome, BarrierResult } from '../../../cluster/retained-write-barrier.js';
import type { BackpressureGate } from '../../../limits/backpressure-gate.js';
import { FirstLevelUsage, type UsageLimit } from '../../../limits/first-level-usage.js';
import type { LimitViolationReporter } from '../../../limits/limit-violation-reporter.js';
import type { MemoryShares } from '../../../limits/memory-shares.js';
import type { Message } from '../../../protocol/message.js';
import { publishTime } from '../../../protocol/outgoing-message.js';
import type { QoS } from '../../../protocol/packets.js';
import { isTight } from '../../../protocol/publish-frame.js';
import {
  CompactedShardCache,
  type CompactedShardCacheDeps,
  type KeyedAppend,
  type KeyedRecord,
} from '../../../storage/log/compacted-shard-cache.js';
import { FENCE_RECORD, UNREACHABLE_END } from '../../../storage/log/fence-record.js';
import { encodeStoredMessage, StoredMessage } from '../../../storage/log/stored-message.js';
import type { Uptime } from '../../../storage/uptime/uptime.js';
import { ChangeOrder } from './change-order.js';
import { DeferredChanges } from './deferred-changes.js';
import { deleteOldest } from './evict-oldest-map-entry.js';
import { ExpirySweep } from './expiry-sweep.js';
import { PendingTombstones } from './pending-tombstones.js';
import { originOf, RecentRemovals, type Removal, removalOf, removalRecord } from './recent-removals.js';
import { type RetainedMatch, RetainedTrie } from './retained-trie.js';
import { type FirstTopicsQuery, firstTopics } from './sorted-topic-listing.js';
import { UnappliedPeerChanges } from './unapplied-peer-changes.js';

/** Memory that an unshared topic level uses in the trie, in bytes. */
const LEVEL_BYTES = 64;
/** Memory that a message uses beyond sizeOf(): its Buffer, its allocation and the last node of its topic. */
const ENTRY_BYTES = 640;

/** Maximum time that a subscriber waits for pending changes. Several hundred times the append latency. */
const SUBSCRIBERS_WAIT_MS = 1000;

/** Not a valid topic name. */
const UNUSED_KEY = '#fence';

interface Change {
  readonly topicName: string;
  readonly publishedAtMs: number;
  readonly qos: QoS;
  /** Undefined removes the topic's message. */
  readonly retained: Buffer | undefined;
  /** The client id of the bridge through which the change came, or ''. */
  readonly origin: string;
}

/** A change whose append has no outcome yet. */
interface PendingWrite extends Change {
  readonly resolve: (done?: Promise<void>) => void;
  readonly reject: (error: unknown) => void;
  /** The promise that `resolve` and `reject` settle. */
  readonly done: Promise<void>;
  readonly observer: WriteObserver | undefined;
  /** Whether the trie already has the change, so that it is not counted as pending. */
  readonly isDeferred?: boolean;
}

/** See ShardAppenderHandler. */
interface WriteObserver {
  onOverdue(): void;
  onUnresolvable(error: unknown): void;
}

/** The pending writes of one topic. */
interface TopicWrites {
  count: number;
  last: PendingWrite;
}

/** No limit refuses an update that grows by at most this much, so that the topics of a full store stay current. */
const UPDATE_GROWTH_BYTES = 256;
/** Beyond this many times the share of the memory, an update may at most double the size of its topic's message. */
const GROWTH_SHARES = 1.5;

export interface RetainedStoreDeps extends CompactedShardCacheDeps {
  readonly options: {
    readonly tenant: string;
    readonly retainedMessagesMax: number;
    readonly retainedBytesMax: number;
    readonly retainedAgeSecondsMax: number;
    readonly memoryShares: Pick<MemoryShares, 'retainedBytes'>;
    readonly presence?: boolean;
  };
  readonly limitReporter: LimitViolationReporter;
  readonly hasQuotas: () => boolean;
  readonly uptime: Pick<Uptime, 'defers'>;
  /** Returns whether another broker is listed, and so may change a topic. */
  readonly hasPeers: () => boolean;
  /** Stops the loading. */
  readonly signal?: AbortSignal;
}

/**
 * Maximum number of topics in #retransmissions. It is enough for the packets that clients resend after a reconnect. An
 * entry costs little more than its topic name.
 */
const RETRANSMISSIONS_MAX = 4096;
/** A timestamp further in the future than this comes from a faulty clock and is ignored. */
const AHEAD_MS_MAX = 10_000;

export class RetainedStore {
  readonly #deps: RetainedStoreDeps;
  /**
   * Holds encoded messages (stored-message.ts). They are decoded for each delivery, and the result is not
   * cached.
   */
  readonly #trie = new RetainedTrie<Buffer>();
  readonly #shard: CompactedShardCache<PendingWrite>;
  readonly #sweep: ExpirySweep;
  /** The topics whose message is in the trie, but not in the shard. */
  readonly #memoryOnlyTopics = new Set<string>();
  readonly #removals = new RecentRemovals();
  readonly #order: ChangeOrder;
  /**
   * Topics whose latest change, stored or pending, came from a retransmitted packet. The value is the id of the client
   * that sent it. The oldest entries are evicted.
   */
  readonly #retransmissions = new Map<string, string>();
  /** Pending writes, by topic. */
  readonly #writesByTopic = new Map<string, TopicWrites>();
  /** Messages from peers that local subscribers have received, but that are not in the trie yet. */
  readonly #inTransit: UnappliedPeerChanges;
  readonly #deferred: DeferredChanges<Change>;
  readonly #tombstones: PendingTombstones;
  /** One set for each call of trackingNewMessages() in progress. */
  readonly #newMessageSets = new Set<WeakSet<Buffer>>();
  /** Resolves when the peers have stored their pending retained messages. */
  #awaitPeerWrites = (): Promise<BarrierResult> => Promise.resolve('all');
  #peerBarrier: Promise<BarrierOutcome> | undefined;
  #bytes = 0;
  /** The part of `size` and `bytes` that presence entries take. The limits apply to them separately. */
  readonly #presence = { size: 0, bytes: 0 };
  /** The other stored messages. */
  readonly #levels = new FirstLevelUsage();
  #state: 'open' | 'closed' = 'open';
  #nextCheck: Promise<'known' | 'closed'> | undefined;
  /** Whether the maximum age was lowered since the start. It then applies at once, whatever the clock's history. */
  #hasLowerMaxAge = false;
  /** Number of messages that were not retained because of a limit. */
  refused = 0;

  private constructor(deps: RetainedStoreDeps, place: ShardDescription) {
    this.#deps = deps;
    this.#order = new ChangeOrder(deps.clock);
    const { storage, clock, logger, losses, newBacklog, onProgress } = deps;
    this.#shard = new CompactedShardCache({ storage, clock, logger, losses, newBacklog, onProgress }, place, {
      recordsAre: 'retained messages',
      unusedKey: UNUSED_KEY,
      ownRecords: 'whenStored',
      mirror: {
        onRecord: (record) => this.#onRecord(record),
        onPage: () => this.#tombstones.write(),
        onStored: ({ topicName, resolve, isDeferred }) => {
          if (!isDeferred) this.#endWrite(topicName);
          resolve();
        },
        onFailed: (write, error) => (write.isDeferred ? write.reject(error) : this.#onFailed(write, error)),
        onOverdue: ({ observer }) => observer?.onOverdue(),
        onUnresolvable: ({ observer }, error) => observer?.onUnresolvable(error),
      },
    });
    this.#deferred = new DeferredChanges(clock, (change) => {
      const write = { ...pendingWriteOf(change, undefined), isDeferred: true };
      this.#shard.append(recordOf(change), write);
      return write.done;
    });
    const onExpired = (expired: readonly StoredMessage[]) => this.expire(...expired);
    const expiryOf = (message: StoredMessage) => this.expiryOf(message);
    this.#sweep = new ExpirySweep({ clock: deps.clock, trie: this.#trie, expiryOf, onExpired });
    this.#inTransit = new UnappliedPeerChanges(deps.clock, (topicName) => this.changedAtMs(topicName));
    this.#tombstones = new PendingTombstones({
      clock: deps.clock,
      mirroredTo: () => this.#shard.mirroredTo,
      append: (removals) => this.#writeIfCurrent(removals.map(changeOfRemoval)),
    });
  }

  /** Loads the shard into the trie. Errors: StorageError. */
  static async open(deps: RetainedStoreDeps): Promise<RetainedStore> {
    const id = await deps.storage.createShard(`mqtt/${deps.options.tenant}/retained`, { cleanup: 'compact' });
    const store = new RetainedStore(deps, await deps.storage.describeShard(id));
    try {
      await store.#shard.load(deps.signal);
    } catch (error) {
      await store.close(); // with a partial trie, the expiry sweep would delete newer messages
      throw error;
    }
    store.#order.onLoaded();
    return store;
  }

  /**
   * Starts following the changes made by peers. `isStored` resolves when the peers have stored their pending retained
   * messages.
   */
  follow(isStored: () => Promise<BarrierResult> = this.#awaitPeerWrites): void {
    this.#awaitPeerWrites = isStored;
    this.#shard.share();
  }

  /** Stops following the changes made by peers. */
  unfollow(): void {
    this.#shard.unshare();
  }

  /**
   * Resolves when the trie contains all messages that any broker has retained so far. Calls in the same event-loop
   * iteration share one request. Errors: StorageError.
   */
  #peerChangesApplied(): Promise<BarrierOutcome> {
    if (!this.#shard.isShared) return Promise.resolve('all');
    this.#peerBarrier ??= new Promise<void>((ask) => this.#deps.clock.setImmediate(ask)).then(() => {
      this.#peerBarrier = undefined;
      return this.#fetchPeerChanges();
    });
    return this.#peerBarrier;
  }

  async #fetchPeerChanges(): Promise<BarrierOutcome> {
    const requestedMs = this.#deps.clock.now();
    // The log end covers the writes of brokers that have stopped.
    const [peers] = await Promise.all([this.#awaitPeerWrites(), this.#shard.caughtUp()]);
    await (typeof peers === 'number' ? this.#shard.reached(peers) : this.#shard.caughtUp());
    this.#inTransit.forgetBefore(requestedMs);
    return peers === 'some' ? peers : 'all';
  }

  get size(): number {
    return this.#trie.size - this.#memoryOnlyTopics.size;
  }

  get id(): ShardId {
    return this.#shard.id;
  }

  /** Memory used by all retained messages and their topics, in bytes. */
  get bytes(): number {
    return this.#bytes;
  }

  /** The backlog of pending writes. */
  get backlog(): BackpressureGate {
    return this.#shard.backlog;
  }

  get isPresenceOverLimit(): boolean {
    const { retainedMessagesMax, retainedBytesMax } = this.#deps.options;
    const { size, bytes } = this.#presence;
    return size > retainedMessagesMax || bytes > retainedBytesMax || this.#exceedsShare(size, bytes);
  }

  #exceedsShare(size: number, bytes: number, shares = 1): boolean {
    return bytes + size * ENTRY_BYTES > this.#deps.options.memoryShares.retainedBytes * shares;
  }

  /**
   * Returns whether the message fits within the limits. The message that it replaces is not counted, and a removal or
   * a small update always fits. So does a presence entry, because a failed node's clients are known only by their entries.
   *
   * The share of the memory limits only new topics and much larger updates, so that a store that was filled with more
   * memory stays current.
   *
   * `wasAdmitted`: the memory alarm has already admitted the message, as a delayed message.
   */
  admits(message: Message, { wasAdmitted = false } = {}): boolean {
    const { retainedMessagesMax, retainedBytesMax, presence } = this.#deps.options;
    if (message.payload.length === 0) return true;
    const isLocal = message.publisherId === '';
    const isPresence = isLocal && presence === true && message.topicName.startsWith(PRESENCE);
    const isFromBroker = wasAdmitted || isPresence || (isLocal && isAlarm(message.topicName));
    const replaced = this.#writesByTopic.get(message.topicName)?.last.retained ?? this.#trie.get(message.topicName);
    const size = this.size - this.#presence.size;
    const bytes = this.#bytes - this.#presence.bytes;
    const freed =
      replaced === undefined || this.#memoryOnlyTopics.has(message.topicName) ? 0 : sizeOf(message.topicName, replaced);
    const growth = sizeOf(message.topicName, message.payload) - freed;
    const who = { topic: message.topicName, clientId: message.publisherId };
    if (replaced !== undefined && growth <= UPDATE_GROWTH_BYTES) return true;
    const request = replaced === undefined ? 'retained topic' : 'large retained growth';
    if (
      this.#deps.limitReporter.lacksMemory(request, isFromBroker ? 'broker' : clientKind(message.publisherId).name, who)
    ) {
      this.refused++;
      return false;
    }
    const hasRoom =
      replaced === undefined
        ? size < retainedMessagesMax && !this.#exceedsShare(size, bytes)
        : growth <= freed || !this.#exceedsShare(size, bytes, GROWTH_SHARES);
    const fits = hasRoom && bytes + growth <= retainedBytesMax;
    const largestLevel = fits ? this.#refusedLevel(message.topicName, replaced === undefined) : undefined;
    if (isPresence || (fits && largestLevel === undefined)) return true;
    this.#sweep.expedite();
    this.refused++;
    this.#deps.limitReporter.report('retained', {
      topic: message.topicName,
      clientId: message.publisherId,
      bytes: message.payload.length,
      messages: size,
      messagesMax: retainedMessagesMax,
      retainedBytes: bytes,
      bytesMax: Math.min(retainedBytesMax, this.#deps.options.memoryShares.retainedBytes),
      largestLevel,
    });
    return false;
  }

  #refusedLevel(topicName: string, isNewTopic: boolean): string | undefined {
    if (!this.#deps.hasQuotas()) return undefined;
    const { retainedMessagesMax, retainedBytesMax, memoryShares } = this.#deps.options;
    const limits: UsageLimit[] = [
      { max: retainedBytesMax, of: ({ bytes }) => bytes },
      { max: memoryShares.retainedBytes, of: ({ messages, bytes }) => bytes + messages * ENTRY_BYTES },
    ];
    if (isNewTopic) limits.push({ max: retainedMessagesMax, of: ({ messages }) => messages });
    return this.#levels.refusedLevel(topicName, limits);
  }

  /**
   * Resolves when the message is stored, or when the topic's message is removed if the payload is empty. [MQTT-3.3.1-6]
   */
  store(message: Message, observer?: WriteObserver): Promise<void> {
    return this.#write(this.#changeBy(message), observer);
  }

  /** Returns the error with which storage would reject a message now for lack of space. Writes nothing. */
  async diskFullError(): Promise<StorageError | undefined> {
    try {
      await this.#deps.storage.append(this.#shard.id, [{ ...FENCE_RECORD, key: UNUSED_KEY }], {
        ifEnd: UNREACHABLE_END,
      });
    } catch (error) {
      if (error instanceof StorageError && error.code === 'DISK_FULL') return error;
    }
    return undefined;
  }

  /**
   * Retains a message now, and stores it within seconds unless it is replaced. If the write cannot be deferred, returns
   * the result of store().
   */
  storeLater(message: Message): Promise<void> | undefined {
    if (this.#state === 'closed' || this.#deferred.isFull || this.#deps.hasPeers()) return this.store(message);
    // If a pending QoS 1 or 2 write of the topic fails, #onFailed() needs the outcome of this one.
    if (this.#writesByTopic.get(message.topicName)?.last.qos) return this.store(message);
    // Subscribers get the topics in order of creation, so a new one must not overtake pending ones.
    if (this.#writesByTopic.size > 0 && this.#trie.get(message.topicName) === undefined) return this.store(message);
    const { topicName, publishedAtMs, qos, retained, origin } = this.#changeBy(message);
    this.#retransmissions.delete(topicName);
    this.#tombstones.forget(topicName);
    if (retained === undefined) this.#removals.record({ topicName, removedAtMs: publishedAtMs, origin });
    this.#applyStored(topicName, retained);
    this.#deferred.add({ topicName, publishedAtMs, qos, origin, retained: this.#trie.get(topicName) }); // shares the trie's copy
    return undefined;
  }

  onBrokersChanged(): void {
    if (this.#deps.hasPeers()) this.writeDeferred();
  }

  /** Starts the writes that storeLater() has put off. */
  writeDeferred(): void {
    for (const change of this.#deferred.takeAll()) this.#flushDeferred(change);
  }

  /** Turns a deferred change into an ordinary write. It has QoS 0, so a failure is reported to nobody. */
  #flushDeferred(change: Change | undefined): void {
    if (change !== undefined) this.#write(change).catch(() => {});
  }

  /** A bridge's deletion of a topic that is already removed repeats that removal, which the bridge may not have sent yet. */
  #changeBy(message: Message): Change {
    const change = changeOf(message);
    const { topicName, retained, origin } = change;
    if (retained !== undefined || origin === '' || this.#hasMessageOrWrite(topicName)) return change;
    const earlier = this.#removals.get(topicName);
    if (earlier === undefined || earlier.origin === origin) return change;
    return { ...change, publishedAtMs: earlier.removedAtMs, origin: earlier.origin };
  }

  /** Removes the topic's retained message, whoever published it. Resolves when the removal is stored. */
  remove({ topicName, qos }: Pick<Message, 'topicName' | 'qos'>): Promise<void> {
    return this.#hasMessageOrWrite(topicName) ? this.#writeRemoval({ topicName, qos }) : Promise.resolve();
  }

  #writeRemoval({ topicName, qos }: Pick<Message, 'topicName' | 'qos'>): Promise<void> {
    const publishedAtMs = this.nextTimestamp({ topicName, qos });
    return this.#write({ topicName, publishedAtMs, qos, retained: undefined, origin: '' });
  }

  /** Returns the records that are their topic's message. Errors: StorageError. */
  async currentOf(records: readonly KeyedRecord[]): Promise<KeyedRecord[]> {
    this.writeDeferred(); // until a change is stored, a restart would bring back the message that it replaces
    await this.settled();
    if (this.#shard.isShared) await this.#shard.caughtUp();
    return records.filter((record) => this.#isCurrent(record));
  }

  /** An expired message stays in the shard until its tombstone is written. */
  #isCurrent({ key, payload }: KeyedRecord): boolean {
    return this.#trie.get(key)?.equals(payload) ?? this.#tombstones.has(key);
  }

  /**
   * Removes these very messages, and none that replaces one of them. A conditional append would starve while peers write.
   * So a message that a peer stores just before its topic's tombstone is stored again. Errors: StorageError.
   */
  async removeRecords(records: readonly KeyedRecord[]): Promise<void> {
    const from = this.#shard.mirroredTo;
    const current = records.filter((record) => this.#isCurrent(record));
    const replaced = current.filter(({ key }) => this.#writesByTopic.has(key));
    const removed = new Set(current.flatMap(({ key }) => (this.#writesByTopic.has(key) ? [] : key)));
    await Promise.all(Array.from(removed, (topicName) => this.#writeRemoval({ topicName, qos: 1 })));
    if (this.#shard.isShared)
      for (const message of await this.#lastBeforeTombstones(removed, from)) await this.#storeIfAbsent(message);
    if (replaced.length > 0 && (await this.currentOf(replaced)).length > 0)
      throw new StorageError('UNAVAILABLE', 'the write that replaces a retained message has failed');
  }

  /** Returns the messages from an offset on that the tombstones of this broker have removed from these topics. */
  async #lastBeforeTombstones(topicNames: ReadonlySet<string>, start: number): Promise<Message[]> {
    const { end } = this.#shard;
    const last = new Map<string, Buffer>();
    const removed = new Map<string, Buffer | undefined>();
    for (let from = parseOffset(start); topicNames.size > 0 && from < end; ) {
      const { records, next } = await this.#deps.storage.read(this.id, { from });
      for (const { key = '', payload, offset } of records) {
        if (offset >= end || !topicNames.has(key)) continue;
        if (payload.length === 0) removed.set(key, last.get(key));
        last.set(key, payload);
      }
      from = next;
    }
    return [...removed.values()].flatMap((bytes) => (bytes?.length ? new StoredMessage(bytes) : []));
  }

  async #storeIfAbsent(message: Message): Promise<void> {
    do await this.#shard.caughtUp();
    while (
      !this.#hasMessageOrWrite(message.topicName) &&
      (await this.#writeIfCurrent([changeOf(message)])) === 'overtaken'
    );
  }

  #hasMessageOrWrite(topicName: string): boolean {
    return this.#trie.get(topicName) !== undefined || this.#writesByTopic.has(topicName);
  }

  /**
   * Returns the timestamp for a message published now. It is strictly later than the topic's last timestamp if peers
   * also write retained messages. It is also strictly later if the new or the previous message has QoS 2, and so may be
   * retransmitted. Otherwise the timestamps may be equal, so that a busy topic does not run ahead of the clock.
   */
  nextTimestamp({
    topicName,
    qos,
    expiresAtMs,
  }: Pick<Message, 'topicName' | 'qos'> & Partial<Pick<Message, 'expiresAtMs'>>): number {
    const nowMs = publishTime(this.#deps.clock, expiresAtMs);
    let timeMs = nowMs;
    const follow = (lastMs: number, lastQoS: QoS) => {
      if (lastMs > nowMs + AHEAD_MS_MAX) return;
      const mustIncrease = qos === 2 || lastQoS === 2 || this.#shard.isShared;
      timeMs = Math.max(timeMs, mustIncrease ? lastMs + 1 : lastMs);
    };
    const current = this.get(topicName);
    if (current !== undefined) follow(current.publishedAtMs, current.qos);
    else follow(this.#removals.get(topicName)?.removedAtMs ?? 0, 2);
    const pending = this.#writesByTopic.get(topicName)?.last;
    if (pending !== undefined) follow(pending.publishedAtMs, pending.qos);
    return timeMs;
  }

  /** Records that the message came from a retransmitted packet. */
  recordRetransmission({ topicName, publisherId }: Message): void {
    this.#retransmissions.set(topicName, publisherId);
    if (this.#retransmissions.size > RETRANSMISSIONS_MAX) deleteOldest(this.#retransmissions);
    assert(this.#retransmissions.size <= RETRANSMISSIONS_MAX, 'tracked retransmissions must stay bounded');
  }

  /** Returns whether the topic's last change came from a retransmitted packet of this client. */
  isRetransmissionBy(topicName: string, clientId: string): boolean {
    return this.#retransmissions.get(topicName) === clientId;
  }

  /**
   * Retains a message that the limits have admitted earlier, and may be older than the topic's current one. Never overwrites a change made after
   * `sinceMs`. Errors: StorageError.
   */
  async storeOlder(message: Message, sinceMs: number): Promise<void> {
    const { topicName } = message;
    for (;;) {
      await this.#peerChangesApplied();
      if (this.isChangedSince(topicName, sinceMs)) return;
      this.#flushDeferred(this.#deferred.take(topicName));
      if (this.#writesByTopic.has(topicName)) {
        await this.settled(); // check again after the topic's pending writes
        continue;
      }
      if ((await this.#writeIfCurrent([this.#changeBy(message)])) === 'stored') return;
    }
  }

  /** Writes the changes only if the trie contains all changes made by peers. Errors: StorageError. */
  async #writeIfCurrent(changes: readonly Change[]): Promise<'stored' | 'overtaken'> {
    if (this.#shard.isShared) return await this.#shard.appendNext(changes.map(recordOf));
    await Promise.all(changes.map((change) => this.#write(change)));
    return 'stored';
  }

  /** Retains a message in memory only, until the process exits or retainInMemory() is called with an empty payload. */
  retainInMemory(message: Message): void {
    const { topicName } = message;
    if (message.payload.length === 0) {
      this.#apply(topicName, undefined);
      this.#memoryOnlyTopics.delete(topicName);
      return;
    }
    if (!this.#memoryOnlyTopics.has(topicName)) this.#apply(topicName, undefined); // frees the stored message's quota
    this.#memoryOnlyTopics.add(topicName);
    this.#apply(topicName, encodeStoredMessage(message));
    assert(this.#memoryOnlyTopics.size <= this.#trie.size, 'visible messages must be in the trie');
  }

  /**
   * Returns when a retained message expires, by its own expiry or by the maximum age. Returns Infinity if it never
   * expires.
   */
  expiryOf(message: StoredMessage): number {
    const { clock, options } = this.#deps;
    const { expiresAtMs = Number.POSITIVE_INFINITY, publishedAtMs } = message;
    const endMs = Number.isFinite(expiresAtMs)
      ? expiresAtMs - publishedAtMs + clock.wallTime() - expiryAgeOf(clock, publishedAtMs)
      : expiresAtMs;
    const ageMsMax = options.retainedAgeSecondsMax * 1000;
    if (ageMsMax === 0 || this.#memoryOnlyTopics.has(message.topicName) || isPresence(message)) return endMs;
    const ageMs = (this.#hasLowerMaxAge ? ageOf : retentionAgeOf)(clock, publishedAtMs);
    return Math.min(endMs, clock.wallTime() - ageMs + ageMsMax);
  }

  onMaxAgeChanged({ isLower }: { readonly isLower: boolean }): void {
    this.#hasLowerMaxAge ||= isLower;
    this.#sweep.schedule();
  }

  /** Removes expired messages, unless they have been replaced. */
  expire(...expired: readonly StoredMessage[]): void {
    for (const message of expired) {
      if (this.#tombstones.isFull) {
        this.#sweep.schedule(); // the rest stay retained until a later scan
        break;
      }
      const removal = this.#expireOne(message);
      // Write no tombstone while a change of the topic is pending, because it would also delete the new message.
      if (removal !== undefined && !this.#writesByTopic.has(removal.topicName)) this.#tombstones.record(removal);
    }
    this.#tombstones.write();
  }

  #expireOne(message: StoredMessage): Removal | undefined {
    const { topicName, bytes } = message;
    if (this.bytesOf(topicName) !== bytes) return undefined;
    if (this.#deps.uptime.defers(this.expiryOf(message))) {
      this.#sweep.schedule(); // until then, the message is kept but not delivered
      return undefined;
    }
    this.#flushDeferred(this.#deferred.take(topicName));
    // Use the expiry time rather than the current time, because a message published in between is newer.
    const removedAtMs = Math.min(this.expiryOf(message), this.#deps.clock.wallTime());
    const removal = { topicName, removedAtMs, origin: originOf(message) };
    this.#removals.record(removal);
    this.#apply(topicName, undefined);
    this.#memoryOnlyTopics.delete(topicName);
    assert(this.#memoryOnlyTopics.size <= this.#trie.size, 'visible messages must be in the trie');
    return removal;
  }

  /** Resolves when all earlier calls to store() have completed or failed. */
  settled(): Promise<void> {
    return this.#shard.settled();
  }

  /** Like `settled()`, but returns undefined if no write is pending. */
  pendingWrites(): Promise<void> | undefined {
    return this.#shard.isBusy ? this.settled() : undefined;
  }

  expireStalledWrites(): void {
    this.#deps.storage.expireStalledAppends(this.#shard.id);
  }

  /** The offset after this broker's last write. */
  get writtenTo(): number {
    return this.#shard.end;
  }

  /** Starts the round trip of a later settledSoon(), now or `after` that promise. Returns undefined if it needs none. Never rejects. */
  beginCatchUp(after?: Promise<unknown>): Promise<BarrierOutcome> | undefined {
    return this.#shard.isShared ? (after?.then(() => this.catchUp()) ?? this.catchUp()).catch(() => 'some') : undefined;
  }

  /** Resolves when the trie has every change so far, of all peers or of those that are reachable. Errors: StorageError. */
  async catchUp(): Promise<BarrierOutcome> {
    const [outcome] = await Promise.all([this.#peerChangesApplied(), this.#writesByTopic.size > 0 && this.settled()]);
    return outcome;
  }

  /**
   * Like `settled()`, but waits at most one second, so that subscribers still get the known messages when the disk is
   * full. Resolves with `some` if messages may be missing. If `begun` has reached all peers, later writes are not awaited.
   */
  async settledSoon(begun?: Promise<BarrierOutcome>): Promise<'all' | 'some'> {
    if (!this.#shard.isShared && this.#writesByTopic.size === 0) return 'all';
    const isKnown = begun?.then((peers) => (peers === 'all' ? peers : this.catchUp())) ?? this.catchUp();
    const outcome = await waitAtMost(this.#deps.clock, SUBSCRIBERS_WAIT_MS, isKnown).catch(() => 'late');
    return outcome === 'done' ? 'all' : 'some';
  }

  /** Resolves when the trie contains all messages retained so far. Has no timeout. */
  allKnown(): Promise<'known' | 'closed'> {
    this.#nextCheck ??= this.#check();
    return this.#nextCheck;
  }

  /**
   * Waits one second, and then waits until the trie is up to date. All calls of allKnown() during that second share
   * this check.
   */
  async #check(): Promise<'known' | 'closed'> {
    await pause(this.#deps.clock, SUBSCRIBERS_WAIT_MS);
    this.#nextCheck = undefined; // later callers need a new check
    if (this.#state === 'closed') return 'closed';
    try {
      await this.settled();
      await this.#peerChangesApplied();
      return 'known';
    } catch {
      return this.allKnown(); // storage is unavailable; its callers log that
    }
  }

  /** Writes the deferred changes, stops removing expired messages and retrying appends, and resolves when no write is pending. */
  close(): Promise<void> {
    this.#state = 'closed';
    this.#sweep.close();
    this.#tombstones.close();
    this.writeDeferred();
    return this.#shard.stopRetriesAndDrain();
  }

  /** Returns the encoded retained message of the topic. The buffer identity changes when the message is replaced. */
  bytesOf(topicName: string): Buffer | undefined {
    return this.#trie.get(topicName);
  }

  /** Records that local subscribers have received a message that a peer is retaining. */
  recordInTransit(message: Message): void {
    this.#inTransit.record(message);
  }

  /** Returns whether subscribers may have received a newer message than the one in the trie. */
  isBeingReplaced(topicName: string): boolean {
    if (this.#deferred.has(topicName)) return false;
    return this.#writesByTopic.has(topicName) || this.#inTransit.has(topicName);
  }

  /** Returns who published the newest pending message of the topic, unless a peer may have a newer one. */
  pendingPublisherOf(topicName: string): string | undefined {
    const bytes = this.#inTransit.has(topicName) ? undefined : this.#writesByTopic.get(topicName)?.last.retained;
    return bytes && new StoredMessage(bytes).publisherId;
  }

  /** Returns whether the topic's message was replaced or removed after `timeMs`. */
  isChangedSince(topicName: string, timeMs: number): boolean {
    const changedAtMs = this.changedAtMs(topicName);
    if (changedAtMs === undefined) return false;
    const { clock } = this.#deps;
    const sinceMs = rebased(clock, timeMs);
    // If both times are in the future, they come from the same wrong clock.
    const isAhead = sinceMs > clock.wallTime();
    return (isAhead ? rebased(clock, changedAtMs) : this.#order.timeOf(topicName, changedAtMs)) > sinceMs;
  }

  /** Returns when the topic's message was last set or removed. */
  changedAtMs(topicName: string): number | undefined {
    return this.get(topicName)?.publishedAtMs ?? this.#removals.get(topicName)?.removedAtMs;
  }

  /** Returns the topic's recent removal, unless it has a new message. */
  lastRemoval(topicName: string): Removal | undefined {
    return this.#trie.get(topicName) === undefined ? this.#removals.get(topicName) : undefined;
  }

  /** Returns the topics whose message was removed recently. Some may have a new message. */
  removedTopics(): readonly string[] {
    return this.#removals.topicNames();
  }

  /** Like `changedAtMs()`, but includes pending writes. `timeMs` is on this broker's clock, as it is set now. */
  lastChange(topicName: string): { readonly stampMs: number; readonly timeMs: number } | undefined {
    const isDeferred = this.#deferred.has(topicName);
    const pending = isDeferred ? undefined : this.#writesByTopic.get(topicName)?.last;
    const stampMs = pending?.publishedAtMs ?? this.changedAtMs(topicName);
    if (stampMs === undefined) return undefined;
    const isStored = pending === undefined && !isDeferred;
    return { stampMs, timeMs: isStored ? this.#order.timeOf(topicName, stampMs) : rebased(this.#deps.clock, stampMs) };
  }

  /** Returns the retained message of the topic. */
  get(topicName: string): StoredMessage | undefined {
    const bytes = this.#trie.get(topicName);
    return bytes && new StoredMessage(bytes);
  }

  /** Returns whether any message may match. Also true if a short search is inconclusive or a write is pending. */
  mayMatch(topicFilter: string): boolean {
    if (this.backlog.messages > 0) return true;
    const { values, state } = this.match(topicFilter).next({ valuesMax: 1, visitsMax: 64 });
    return values.length > 0 || state === 'more';
  }

  match(topicFilter: string): RetainedMatch<Buffer> {
    return this.#trie.match(topicFilter);
  }

  /** Runs `work` with a set that collects the messages that enter the trie meanwhile, whatever their timestamps. */
  async trackingNewMessages<T>(work: (newMessages: Pick<WeakSet<Buffer>, 'has'>) => Promise<T>): Promise<T> {
    const newMessages = new WeakSet<Buffer>();
    this.#newMessageSets.add(newMessages);
    try {
      return await work(newMessages);
    } finally {
      this.#newMessageSets.delete(newMessages);
    }
  }

  /** Counts the matching topics. An expired message is counted until the sweep removes it. */
  count(topicFilter: string): Promise<number> {
    return this.#trie.match(topicFilter).count(this.#deps.clock);
  }

  /** Returns the messages of the first matching topics, sorted level by level. */
  first(query: FirstTopicsQuery<Buffer>, timeSlices: SharedTimeSlice): Promise<readonly Buffer[]> {
    return firstTopics(this.#trie.root, query, timeSlices);
  }

  /** Resolves when the change is stored, or a later change of the topic has superseded it. */
  #write(change: Change, observer?: WriteObserver): Promise<void> {
    const { topicName } = change;
    this.#flushDeferred(this.#deferred.take(topicName)); // also if it is replaced, because this write may fail
    const write = pendingWriteOf(change, observer);
    this.#retransmissions.delete(topicName);
    this.#tombstones.forget(topicName); // the tombstone would also delete this change
    const writes = this.#writesByTopic.get(topicName);
    if (writes === undefined) this.#writesByTopic.set(topicName, { count: 1, last: write });
    else {
      writes.count++;
      writes.last = write;
    }
    this.#shard.append(recordOf(change), write);
    return write.done;
  }

  #endWrite(topicName: string): void {
    const writes = this.#writesByTopic.get(topicName);
    assert(writes, 'a topic change must end only once');
    if (--writes.count === 0) this.#writesByTopic.delete(topicName);
  }

  /**
   * Handles a failed write. If a later change of the topic is pending, the caller gets the outcome of that later change
   * instead. Reporting the failure would make the publisher resend its message, which would overwrite the later change.
   * Also, the write may have succeeded after all: compaction keeps only the last record of each topic, so a stored
   * write can look like a failed one.
   */
  #onFailed(write: PendingWrite, error: unknown): void {
    const { topicName, resolve, reject } = write;
    const last = this.#writesByTopic.get(topicName)?.last;
    this.#endWrite(topicName);
    if (last === undefined || last === write) reject(error);
    else resolve(last.done);
  }

  #onRecord(record: KeyedRecord): void {
    const { key, payload } = record;
    if (this.#deferred.has(key)) return;
    if (!this.#writesByTopic.has(key)) this.#retransmissions.delete(key); // a peer made the change
    const removal = payload.length === 0 ? removalOf(record) : undefined;
    if (removal !== undefined) this.#removals.record(removal);
    try {
      const message = removal === undefined ? new StoredMessage(payload) : undefined; // throws if invalid
      this.#applyStored(key, message?.bytes);
      this.#order.onChange(key, message?.publishedAtMs ?? removal?.removedAtMs ?? 0);
    } catch (error) {
      this.#deps.logger.error({ topic: key, error: errorMessage(error) }, 'a retained message cannot be read; skipped');
    }
    this.#tombstones.forget(key);
    this.#inTransit.onChange(key);
  }

  /** Applies a stored change, replacing any memory-only message of the topic. */
  #applyStored(topicName: string, retained: Buffer | undefined): void {
    if (this.#memoryOnlyTopics.has(topicName)) {
      this.#apply(topicName, undefined);
      this.#memoryOnlyTopics.delete(topicName); // deleted last, because the message was not counted in #bytes
    }
    this.#apply(topicName, retained);
  }

  #apply(topicName: string, given: Buffer | undefined): void {
    const retained = given && (isTight(given) ? given : ownCopy(given)); // a view would pin its whole buffer
    const before = retained === undefined ? this.#trie.delete(topicName) : this.#trie.set(topicName, retained);
    if (retained !== undefined) for (const newMessages of this.#newMessageSets) newMessages.add(retained);
    if (this.#memoryOnlyTopics.has(topicName)) return; // exempt from the limits
    this.#updateTotals(topicName, before, retained);
    assert(this.#bytes >= 0, 'retained bytes must not be negative');
    assert(this.#trie.size > 0 || this.#bytes === 0, 'an empty store must have no bytes');
    if (retained !== undefined && Number.isFinite(this.expiryOf(new StoredMessage(retained)))) this.#sweep.schedule();
  }

  #updateTotals(topicName: string, before: Buffer | undefined, after: Buffer | undefined): void {
    const messages = Number(after !== undefined) - Number(before !== undefined);
    const bytes = (after ? sizeOf(topicName, after) : 0) - (before ? sizeOf(topicName, before) : 0);
    if (bytes === 0) return;
    this.#bytes += bytes;
    if (this.#deps.options.presence === true && topicName.startsWith(PRESENCE)) {
      this.#presence.size += messages;
      this.#presence.bytes += bytes;
    } else this.#levels.change(this.#levels.levelOf(topicName), messages, bytes);
  }
}

/** A client may stay online for longer than the maximum age, and its offline entry has its own expiry. */
function isPresence(message: StoredMessage): boolean {
  return message.topicName.startsWith(PRESENCE) && message.publisherId === '';
}

function changeOf(message: Message): Change {
  const { topicName, publishedAtMs, qos, payload } = message;
  const retained = payload.length === 0 ? undefined : encodeStoredMessage(message);
  return { topicName, publishedAtMs, qos, retained, origin: originOf(message) };
}

function changeOfRemoval({ topicName, removedAtMs, origin }: Removal): Change {
  return { topicName, publishedAtMs: removedAtMs, qos: 0, retained: undefined, origin };
}

function recordOf({ topicName, publishedAtMs, retained, origin }: Change): KeyedAppend {
  if (retained !== undefined) return { key: topicName, payload: retained };
  return removalRecord({ topicName, removedAtMs: publishedAtMs, origin });
}

function pendingWriteOf(change: Change, observer: WriteObserver | undefined): PendingWrite {
  let settle!: Pick<PendingWrite, 'resolve' | 'reject'>; // assigned synchronously below
  const done = new Promise<void>((resolve, reject) => {
    settle = { resolve, reject };
  });
  return { ...change, ...settle, done, observer };
}

/** Returns the memory that a retained message and its topic use, in bytes. */
function sizeOf(topicName: string, bytes: Buffer): number {
  let size = topicName.length + bytes.length;
  for (let at = topicName.indexOf('/'); at >= 0; at = topicName.indexOf('/', at + 1)) size += LEVEL_BYTES;
  return size;
}
