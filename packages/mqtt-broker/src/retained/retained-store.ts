// Retained messages: kept in a compacted shard by topic, found in a trie in memory that mirrors it.
//
//   mqtt/<tenant>/retained     key: topic name, payload: stored-message.ts; an empty payload removes the topic
//
// Invariants:
//   - The trie changes when the append is kept (mirrored-shard.ts): what a subscriber gets is what a restart would
//     bring back.
//   - A subscriber that asks after a publish gets its outcome: settled() waits for what is under way, settledSoon() for
//     a second.
//   - Where other brokers retain messages, too, a subscriber waits until these brokers have kept what they were
//     retaining when it asked, and until that is in the trie.
//   - The messages of a topic have rising times, whatever the clocks of brokers say, where one of them may be sent again:
//     which one is newer is known from them.
//   - What is shown is not kept: readings of the broker, which are worth no write and mean nothing after a restart.

import { assert } from '@robustmq/stdx/assert';
import { errorMessage } from '@robustmq/stdx/coded-error';
import { ownCopy } from '@robustmq/stdx/packed-bytes';
import { pause, waitAtMost } from '@robustmq/stdx/pause';
import type { SharedPortions } from '@robustmq/stdx/portioned-loop';
import type { ShardDescription } from '@robustmq/storage-adapter';
import type { Backlog } from '../limits/backlog.js';
import type { LimitReport } from '../limits/limit-report.js';
import { type KeyedAppend, type KeyedRecord, MirroredShard, type MirroredShardDeps } from '../log/mirrored-shard.js';
import { encodeStoredMessage, StoredMessage } from '../log/stored-message.js';
import type { Message } from '../protocol/message.js';
import type { QoS } from '../protocol/packets.js';
import { isTight } from '../protocol/publish-frame.js';
import { deleteOldest } from './delete-oldest.js';
import { type ExpiredRemoval, ExpiredRemovals } from './expired-removals.js';
import { ExpiredSweep } from './expiry-sweep.js';
import { RemovalTimes, removalRecord, timeOfRemoval } from './removal-times.js';
import { ComingRetained } from './retained-in-transit.js';
import { type FirstTopicsQuery, firstTopics } from './retained-order.js';
import { sizeOf } from './retained-size.js';
import { type RetainedMatch, RetainedTrie } from './retained-trie.js';

/** The longest wait of a subscriber for changes on their way: some hundred times what an append takes. */
const SUBSCRIBERS_WAIT_MS = 1000;

interface Change {
  readonly topicName: string;
  readonly publishedAtMs: number;
  readonly qos: QoS;
  /** Undefined removes the topic. */
  readonly retained: Buffer | undefined;
}

interface Keep extends Change {
  readonly resolve: (done?: Promise<void>) => void;
  readonly reject: (error: unknown) => void;
  /** Settles with the two above. */
  readonly done: Promise<void>;
  readonly onOverdue: (() => void) | undefined;
}

/** Changes of one topic that are under way. */
interface Changes {
  count: number;
  last: Keep;
}

export interface RetainedStoreDeps extends MirroredShardDeps {
  readonly options: {
    readonly tenant: string;
    readonly retainedMessagesMax: number;
    readonly retainedBytesMax: number;
    readonly retainedAgeSecondsMax: number;
  };
  readonly reached: LimitReport;
}

/** Enough for the clients that come back with a packet of before; each costs little more than its topic name. */
const REPEATS_KNOWN = 4096;
/** Times that are further ahead come from a clock that was wrong: they are not gone on with. */
const AHEAD_MS_MAX = 10_000;

/** Keeps the retained messages by topic. */
export class RetainedStore {
  readonly #deps: RetainedStoreDeps;
  /** The bytes of stored-message.ts: what is decoded for a delivery is forgotten with it. */
  readonly #trie = new RetainedTrie<Buffer>();
  readonly #shard: MirroredShard<Keep>;
  readonly #sweep: ExpiredSweep;
  readonly #shown = new Set<string>();
  readonly #removals = new RemovalTimes();
  /**
   * The client whose packet has made the last change of a topic, or is about to, where it was sent again. The oldest
   * are forgotten.
   */
  readonly #repeats = new Map<string, string>();
  /** Changes on their way to storage, by topic. */
  readonly #changes = new Map<string, Changes>();
  /** Messages of other brokers that subscribers here have, and the trie has not. */
  readonly #coming: ComingRetained;
  readonly #expired: ExpiredRemovals;
  /** Resolves when the other brokers have kept what they retain now. */
  #isKeptElsewhere = () => Promise.resolve();
  #question: Promise<void> | undefined;
  #bytes = 0;
  #state: 'open' | 'closed' = 'open';
  #nextLook: Promise<'known' | 'closed'> | undefined;
  /** Retained messages that were not kept because of a limit. */
  refused = 0;

  private constructor(deps: RetainedStoreDeps, place: ShardDescription) {
    this.#deps = deps;
    this.#shard = new MirroredShard(deps, place, {
      recordsAre: 'retained messages',
      unusedKey: '#fence', // it is no topic name
      ownRecords: 'when kept',
      mirror: {
        onRecord: (record) => this.#onRecord(record),
        onPage: () => this.#expired.write(),
        onKept: ({ topicName, resolve }) => {
          this.#countOut(topicName);
          resolve();
        },
        onFailed: (keep, error) => this.#onFailed(keep, error),
        onOverdue: ({ onOverdue }) => onOverdue?.(),
      },
    });
    const onExpired = (expired: readonly StoredMessage[]) => this.expire(...expired);
    const expiryOf = (message: StoredMessage) => this.expiryOf(message);
    this.#sweep = new ExpiredSweep({ clock: deps.clock, trie: this.#trie, expiryOf, onExpired });
    this.#coming = new ComingRetained(deps.clock, (topicName) => this.changedAtMs(topicName));
    this.#expired = new ExpiredRemovals({
      clock: deps.clock,
      mirroredTo: () => this.#shard.mirroredTo,
      append: (removals) => this.#changeNext(removals.map(changeOfRemoval)),
    });
  }

  /** Reads the shard into the trie. Errors: StorageError. */
  static async open(deps: RetainedStoreDeps): Promise<RetainedStore> {
    const id = await deps.storage.createShard(`mqtt/${deps.options.tenant}/retained`, { cleanup: 'compact' });
    const store = new RetainedStore(deps, await deps.storage.describeShard(id));
    await store.#shard.load();
    return store;
  }

  /** From now on other brokers retain messages as well. `isKept` resolves when they have kept what they retain now. */
  follow(isKept = () => Promise.resolve()): void {
    this.#isKeptElsewhere = isKept;
    this.#shard.share();
  }

  /** Ends reading changes of other brokers. */
  unfollow(): void {
    this.#shard.unshare();
  }

  /**
   * Resolves when all that anybody has retained by now is in the trie. One question for all who ask in a turn.
   * Errors: StorageError.
   */
  #mirrored(): Promise<void> {
    if (!this.#shard.isShared) return Promise.resolve();
    this.#question ??= new Promise<void>((ask) => this.#deps.clock.setImmediate(ask)).then(() => {
      this.#question = undefined;
      return this.#mirrorAll();
    });
    return this.#question;
  }

  async #mirrorAll(): Promise<void> {
    const askedMs = this.#deps.clock.now();
    await this.#isKeptElsewhere();
    await this.#shard.caughtUp();
    this.#coming.forgetBefore(askedMs);
  }

  get size(): number {
    return this.#trie.size - this.#shown.size;
  }

  /** Bytes that all topics and messages take in memory, with their levels. */
  get bytes(): number {
    return this.#bytes;
  }

  /** Changes that wait to be kept. */
  get backlog(): Backlog {
    return this.#shard.backlog;
  }

  /** Whether there is room for the message. The message it replaces makes room, and a removal needs none. */
  admits(message: Message): 'room' | 'full' {
    const { retainedMessagesMax, retainedBytesMax } = this.#deps.options;
    if (message.payload.length === 0) return 'room';
    const replaced = this.#trie.get(message.topicName);
    const full = this.size >= retainedMessagesMax && replaced === undefined;
    const freed =
      replaced === undefined || this.#shown.has(message.topicName) ? 0 : sizeOf(message.topicName, replaced);
    if (!full && this.#bytes - freed + sizeOf(message.topicName, message.payload) <= retainedBytesMax) return 'room';
    this.#sweep.hurry();
    this.refused++;
    this.#deps.reached.reached('retained', {
      topic: message.topicName,
      clientId: message.publisherId,
      bytes: message.payload.length,
      ...{
        messages: this.size,
        messagesMax: retainedMessagesMax,
        retainedBytes: this.#bytes,
        bytesMax: retainedBytesMax,
      },
    });
    return 'full';
  }

  /**
   * Resolves when the topic's retained message is kept, or gone for an empty payload. [MQTT-3.3.1-6] For `onOverdue`
   * see ShardAppenderHandler.
   */
  keep(message: Message, onOverdue?: () => void): Promise<void> {
    return this.#change(changeOf(message), onOverdue);
  }

  /**
   * Removes the older message of a topic when a newer one is delivered but could not be retained: the older one must
   * not be taken for the latest. Resolves when it is gone. [MQTT-3.3.1-7] of MQTT 3.1.1, [MQTT-3.3.1-5] of MQTT 5
   */
  removeOlder({ topicName, publishedAtMs, qos }: Pick<Message, 'topicName' | 'publishedAtMs' | 'qos'>): Promise<void> {
    if (!this.#hasOrAwaits(topicName)) return Promise.resolve();
    return this.#change({ topicName, publishedAtMs, qos, retained: undefined });
  }

  #hasOrAwaits(topicName: string): boolean {
    return this.#trie.get(topicName) !== undefined || this.#changes.has(topicName);
  }

  /**
   * The time of a message that is published now. It is later than that of the topic's last message if one of the two
   * may be sent again (only at QoS 2), or other brokers retain messages as well. Otherwise the two may share a
   * millisecond: the times of a busy topic would run ahead of the clock.
   */
  timeOfNext({ topicName, qos }: Pick<Message, 'topicName' | 'qos'>): number {
    const nowMs = this.#deps.clock.wallTime();
    let timeMs = nowMs;
    const follow = (lastMs: number, lastQoS: QoS) => {
      if (lastMs > nowMs + AHEAD_MS_MAX) return;
      const isTold = qos === 2 || lastQoS === 2 || this.#shard.isShared;
      timeMs = Math.max(timeMs, isTold ? lastMs + 1 : lastMs);
    };
    const current = this.get(topicName);
    if (current !== undefined) follow(current.publishedAtMs, current.qos);
    else follow(this.#removals.get(topicName) ?? 0, 2);
    const coming = this.#changes.get(topicName)?.last;
    if (coming !== undefined) follow(coming.publishedAtMs, coming.qos);
    return timeMs;
  }

  /** Notes that the message came in a packet that its client has sent again. */
  noteRepeat({ topicName, publisherId }: Message): void {
    this.#repeats.set(topicName, publisherId);
    if (this.#repeats.size > REPEATS_KNOWN) deleteOldest(this.#repeats);
    assert(this.#repeats.size <= REPEATS_KNOWN, 'so many repetitions are remembered');
  }

  /** Whether the last change of the topic came from this client, in a packet that it had sent again. */
  isRepeatOf(topicName: string, clientId: string): boolean {
    return this.#repeats.get(topicName) === clientId;
  }

  /**
   * Keeps a message that may be older than the one retained on its topic. It never replaces what the topic got since
   * `sinceMs`. Errors: StorageError.
   */
  async keepOlder(message: Message, sinceMs: number): Promise<void> {
    const { topicName } = message;
    for (;;) {
      await this.#mirrored();
      if (this.isChangedSince(topicName, sinceMs)) return;
      if (this.#changes.has(topicName)) {
        await this.settled(); // other clients retain on the topic: look again when that is kept
        continue;
      }
      const isFull = this.admits(message) === 'full'; // counted there
      if (isFull && !this.#hasOrAwaits(topicName)) return;
      const change = isFull ? { ...changeOf(message), retained: undefined } : changeOf(message); // see removeOlder()
      if ((await this.#changeNext([change])) === 'stored') return;
    }
  }

  /** Makes changes only if no broker has made one that is not in the trie. Errors: StorageError. */
  async #changeNext(changes: readonly Change[]): Promise<'stored' | 'overtaken'> {
    if (this.#shard.isShared) return await this.#shard.appendNext(changes.map(recordOf));
    await Promise.all(changes.map((change) => this.#change(change)));
    return 'stored';
  }

  /** Retained while this process runs, or until an empty one is shown. */
  show(message: Message): void {
    const { topicName } = message;
    if (message.payload.length === 0) {
      this.#mirror(topicName, undefined);
      this.#shown.delete(topicName);
      return;
    }
    if (!this.#shown.has(topicName)) this.#mirror(topicName, undefined); // what was kept there counts no more
    this.#shown.add(topicName);
    this.#mirror(topicName, encodeStoredMessage(message));
    assert(this.#shown.size <= this.#trie.size, 'what is shown is retained');
  }

  /** When a retained message ends, by its own expiry or by the maximum age; infinite for never. */
  expiryOf(message: StoredMessage): number {
    const { expiresAtMs = Number.POSITIVE_INFINITY } = message;
    const ageMsMax = this.#deps.options.retainedAgeSecondsMax * 1000;
    if (ageMsMax === 0 || this.#shown.has(message.topicName)) return expiresAtMs;
    return Math.min(expiresAtMs, message.publishedAtMs + ageMsMax);
  }

  /** Removes messages whose lifetime is over, unless others have taken their place. */
  expire(...expired: readonly StoredMessage[]): void {
    for (const message of expired) {
      if (this.#expired.isFull) {
        this.#sweep.expect(); // what is left stays retained until a later pass
        break;
      }
      const removal = this.#expireOne(message);
      // what takes its place would be removed with it
      if (removal !== undefined && !this.#changes.has(removal.topicName)) this.#expired.note(removal);
    }
    this.#expired.write();
  }

  #expireOne(message: StoredMessage): ExpiredRemoval | undefined {
    const { topicName, bytes } = message;
    if (this.bytesOf(topicName) !== bytes) return undefined;
    // the time when its lifetime was over, not when this was noticed: a message in between is newer
    const removedAtMs = Math.min(this.expiryOf(message), this.#deps.clock.wallTime());
    this.#removals.note(topicName, removedAtMs);
    this.#mirror(topicName, undefined);
    this.#shown.delete(topicName);
    assert(this.#shown.size <= this.#trie.size, 'what is shown is retained');
    return { topicName, removedAtMs };
  }

  /** Resolves when everything that was given to keep() before is kept or has failed. */
  settled(): Promise<void> {
    return this.#shard.settled();
  }

  /** Like `settled()`, but undefined when nothing is on its way to storage. */
  keeping(): Promise<void> | undefined {
    return this.#shard.isBusy ? this.settled() : undefined;
  }

  /**
   * Like `settled()`, but takes a second at most: with a full disk, a subscriber gets at least the messages that are
   * known. `some`: there may be more.
   */
  async settledSoon(): Promise<'all' | 'some'> {
    if (!this.#shard.isShared && !this.#shard.isBusy) return 'all';
    const isKnown = this.settled().then(() => this.#mirrored());
    const outcome = await waitAtMost(this.#deps.clock, SUBSCRIBERS_WAIT_MS, isKnown).catch(() => 'late');
    return outcome === 'done' ? 'all' : 'some';
  }

  /** Resolves when everything that is retained by now is known, however long that takes. */
  allKnown(): Promise<'known' | 'closed'> {
    this.#nextLook ??= this.#look();
    return this.#nextLook;
  }

  /** One look for all callers within a second. */
  async #look(): Promise<'known' | 'closed'> {
    await pause(this.#deps.clock, SUBSCRIBERS_WAIT_MS);
    this.#nextLook = undefined; // who asks from here on may ask for something newer
    if (this.#state === 'closed') return 'closed';
    try {
      await this.settled();
      await this.#mirrored();
      return 'known';
    } catch {
      return this.allKnown(); // storage is away, and its callers say so
    }
  }

  /** Resolves when nothing is under way. This is the end: what expires from here on stays. */
  quiet(): Promise<void> {
    this.#state = 'closed';
    this.#sweep.close();
    this.#expired.close();
    return this.#shard.quiet();
  }

  /** The bytes of what is retained on the topic: others when another message has taken its place. */
  bytesOf(topicName: string): Buffer | undefined {
    return this.#trie.get(topicName);
  }

  /** Subscribers here have a message that another broker retains. */
  noteComing(message: Message): void {
    this.#coming.note(message);
  }

  /** Whether subscribers may have a newer message than the one that the topic has. */
  isBeingReplaced(topicName: string): boolean {
    return this.#changes.has(topicName) || this.#coming.has(topicName);
  }

  /** Whether the topic got another message after that time, or lost the one it had. */
  isChangedSince(topicName: string, timeMs: number): boolean {
    const changedAtMs = this.changedAtMs(topicName);
    return changedAtMs !== undefined && changedAtMs > timeMs;
  }

  /** When the topic got its present message, or lost its last one. */
  changedAtMs(topicName: string): number | undefined {
    return this.get(topicName)?.publishedAtMs ?? this.#removals.get(topicName);
  }

  /** Topics whose message was removed recently; some may have one again. */
  removedTopics(): readonly string[] {
    return this.#removals.topicNames();
  }

  /** Like `changedAtMs()`, but counts changes that are still on their way to storage. */
  lastChangeMs(topicName: string): number | undefined {
    return this.#changes.get(topicName)?.last.publishedAtMs ?? this.changedAtMs(topicName);
  }

  /** The message that is retained on the topic. */
  get(topicName: string): StoredMessage | undefined {
    const bytes = this.#trie.get(topicName);
    return bytes && new StoredMessage(bytes);
  }

  /** Whether something matches; true as well when that takes long to find out, or something is being kept just now. */
  mayMatch(topicFilter: string): boolean {
    if (this.backlog.messages > 0) return true;
    const { values, state } = this.match(topicFilter).next({ valuesMax: 1, visitsMax: 64 });
    return values.length > 0 || state === 'more';
  }

  match(topicFilter: string): RetainedMatch<Buffer> {
    return this.#trie.match(topicFilter);
  }

  /** How many topics match. A message whose lifetime is over counts until the sweep comes to it. */
  count(topicFilter: string): Promise<number> {
    return this.#trie.match(topicFilter).count(this.#deps.clock);
  }

  /** The messages of the first topics that match, sorted by topic, level by level. */
  first(query: FirstTopicsQuery<Buffer>, portions: SharedPortions): Promise<readonly Buffer[]> {
    return firstTopics(this.#trie.root, query, portions);
  }

  /** Resolves when the topic is as asked, or as a later change wanted it. */
  #change(change: Change, onOverdue?: () => void): Promise<void> {
    const { topicName } = change;
    const keep = keepOf(change, onOverdue);
    this.#repeats.delete(topicName);
    this.#expired.forget(topicName); // its removal would remove this as well
    const changes = this.#changes.get(topicName);
    if (changes === undefined) this.#changes.set(topicName, { count: 1, last: keep });
    else {
      changes.count++;
      changes.last = keep;
    }
    this.#shard.append(recordOf(change), keep);
    return keep.done;
  }

  #countOut(topicName: string): void {
    const changes = this.#changes.get(topicName);
    assert(changes, 'a change of a topic ends once');
    if (--changes.count === 0) this.#changes.delete(topicName);
  }

  /**
   * Where a later change of the topic is under way, the failed one gets its outcome: a publisher that is told of a
   * failure sends its message again, and that would replace the later one. The later change may also be why the failed
   * one was not found, because the shard keeps only the last of each topic.
   */
  #onFailed(keep: Keep, error: unknown): void {
    const { topicName, resolve, reject } = keep;
    const last = this.#changes.get(topicName)?.last;
    this.#countOut(topicName);
    if (last === undefined || last === keep) reject(error);
    else resolve(last.done);
  }

  #onRecord(record: KeyedRecord): void {
    const { key, payload } = record;
    if (!this.#changes.has(key)) this.#repeats.delete(key); // it is of another broker
    if (payload.length === 0) this.#removals.note(key, timeOfRemoval(record));
    try {
      this.#mirrorKept(key, payload.length === 0 ? undefined : new StoredMessage(payload).bytes); // throws for no message
    } catch (error) {
      this.#deps.logger.error({ topic: key, error: errorMessage(error) }, 'a retained message cannot be read; skipped');
    }
    this.#expired.forget(key);
    this.#coming.onChange(key);
  }

  /** Puts a kept message in the place of the one that was shown before it was kept. */
  #mirrorKept(topicName: string, retained: Buffer | undefined): void {
    if (this.#shown.has(topicName)) {
      this.#mirror(topicName, undefined);
      this.#shown.delete(topicName); // only now: it has counted for no limit
    }
    this.#mirror(topicName, retained);
  }

  #mirror(topicName: string, given: Buffer | undefined): void {
    const retained = given && (isTight(given) ? given : ownCopy(given)); // it may stay for years;
    const before = retained === undefined ? this.#trie.delete(topicName) : this.#trie.set(topicName, retained);
    if (this.#shown.has(topicName)) return; // counts for no limit
    if (before !== undefined) this.#bytes -= sizeOf(topicName, before);
    assert(this.#bytes >= 0, 'what is retained is counted while it is');
    assert(this.#trie.size > 0 || this.#bytes === 0, 'where nothing is retained nothing is counted');
    if (retained === undefined) return;
    this.#bytes += sizeOf(topicName, retained);
    if (Number.isFinite(this.expiryOf(new StoredMessage(retained)))) this.#sweep.expect();
  }
}

function changeOf(message: Message): Change {
  const { topicName, publishedAtMs, qos, payload } = message;
  return { topicName, publishedAtMs, qos, retained: payload.length === 0 ? undefined : encodeStoredMessage(message) };
}

function changeOfRemoval({ topicName, removedAtMs }: ExpiredRemoval): Change {
  return { topicName, publishedAtMs: removedAtMs, qos: 0, retained: undefined };
}

function recordOf({ topicName, publishedAtMs, retained }: Change): KeyedAppend {
  return retained === undefined ? removalRecord(topicName, publishedAtMs) : { key: topicName, payload: retained };
}

function keepOf(change: Change, onOverdue: Keep['onOverdue']): Keep {
  let settle!: Pick<Keep, 'resolve' | 'reject'>; // set before the next line
  const done = new Promise<void>((resolve, reject) => {
    settle = { resolve, reject };
  });
  return { ...change, ...settle, done, onOverdue };
}
