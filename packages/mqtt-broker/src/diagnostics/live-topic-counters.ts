// Counts the messages published to this broker by topic, while a viewer is watching.
//
//   - A message is counted only on its publisher's broker, so it is counted once per cluster and is never forwarded for
//     counting.
//   - Counting starts with view() and stops a minute after the last call. While it is off, a message costs one
//     comparison.
//   - All state is bounded. Topics over the limit are aggregated under their first two levels, and high message rates
//     are sampled.

import { assert } from '@robustmq/stdx/assert';
import { MiB } from '@robustmq/stdx/byte-size';
import type { Clock, Timer } from '@robustmq/stdx/clock';
import type { Message } from '../protocol/message.js';
import { topicMatches } from '../protocol/topic-filter.js';
import { DistinctCount } from './distinct-count.js';
import { RecentMessages } from './recent-messages.js';
import { TopicCount, TopicTreeNode, topicsBelow } from './topic-tree-node.js';

/** Counting stops when view() has not been called for this long. */
const VIEWER_TIMEOUT_MS = 60_000;
/** Interval at which counts are propagated to parent branches. */
const ROUND_MS = 250;
const TOPICS_MAX = 20_000;
/** Extra branches aggregate the topics that do not fit into a full tree. They may exceed its size by this fraction. */
const MORE_BRANCHES = { count: 1_000, share: 1 / 8 } as const;
/** Memory overhead of a level, excluding its name, and of a topic, excluding its value and its publishers. */
const LEVEL_BYTES = 400;
const TOPIC_BYTES = 200;
/** Messages sampled per second. */
const MESSAGES_MAX = 20_000;
/** Bytes stored per value, for ordinary topics and for topics that a viewer has open. */
const VALUE_BYTES_MAX = 1024;
const OPEN_VALUE_BYTES_MAX = MiB;
/**
 * While the tree has at most this share of its size, values up to `valueBytesMax` are stored in full. They are then
 * complete when a viewer opens the topic.
 */
const SMALL_TREE = { share: 1 / 4, valueBytesMax: 64 * 1024 } as const;
/** Maximum number of open topics. The values of further topics are truncated. */
const OPEN_MAX = 8;
/** Viewers poll several times a second, so an open topic that is not polled for this long can be evicted. */
const IDLE_MS = 3_000;

/**
 * Caches the tree node of a topic to avoid a lookup per message. The cache lasts until the topic's subscribers change.
 */
export interface CountedTopic {
  counted?: TopicSlot | undefined;
  /** The last second in which the topic was passed to the watch() callback. */
  second?: number;
}

/** The node and counters for the messages of a topic. */
interface TopicSlot {
  readonly by: Counting;
  readonly node: TopicTreeNode;
  readonly counts: TopicCount;
  /** `branch` if the topic is aggregated under a branch because it has no node of its own. */
  readonly kind: 'topic' | 'branch';
}

/** The counts since the first view(). Discarded when no viewer remains. */
export interface Counting {
  readonly root: TopicTreeNode;
  readonly sinceMs: number;
  /** Incremented on each change of the tree. */
  round: number;
  bytes: number;
  topics: number;
  moreBranches: number;
  /** Topics that have no node of their own. */
  readonly uncounted: DistinctCount;
  /** Sampling ratio: one in this many messages is inspected. */
  sampleRatio: number;
}

interface OpenTopic {
  readonly isFilter: boolean;
  readonly askedMs: number;
  /** When its messages were last polled. A query of the topic's value does not count. */
  readonly polledMs: number;
  readonly recent: RecentMessages;
}

/** The live topic tree of one broker. */
export class LiveTopicCounters {
  /** Whether callers must pass messages to count(). */
  isOn = false;
  readonly #clock: Clock;
  readonly #bytesMax: number;
  #counting: Counting | undefined;
  #lastViewedMs = 0;
  #timer: Timer | undefined;
  /** Topics whose counts have not been propagated to their parent branches yet. */
  #touched: TopicTreeNode[] = [];
  /** Topics whose newest message has not been copied yet. */
  #unread: TopicCount[] = [];
  readonly #storeValues = (): void => this.#storeNewest();
  #passed = 0;
  #seenInRound = 0;
  /** Open topics and filters. Their recent messages are buffered, and the values of open topics are stored in full. */
  readonly #open = new Map<string, OpenTopic>();
  /** Undefined if no topic is followed. */
  #followed: ReadonlySet<string> | undefined;
  #onFollowed: (message: Message) => void = () => {};
  #onFirstOfSecond: ((message: Message) => void) | undefined;
  #second = 1;
  /** Whether a viewer or follow() needs every message. */
  #seesAll = false;

  constructor(clock: Clock, bytesMax: number) {
    this.#clock = clock;
    this.#bytesMax = bytesMax;
  }

  /**
   * Calls `onMessage` for each message published to one of these topics on this broker, even without a viewer. Replaces
   * the previous registration.
   */
  follow(topicNames: ReadonlySet<string>, onMessage: (message: Message) => void): void {
    this.#followed = topicNames.size > 0 ? topicNames : undefined;
    this.#onFollowed = onMessage;
    this.#updateSwitches();
  }

  /**
   * Calls `onMessage` for the first message of each topic after each nextSecond(), and possibly for later ones. Other
   * messages cost one comparison, at any message rate. Replaces the previous registration.
   */
  watch(onMessage: ((message: Message) => void) | undefined): void {
    this.#onFirstOfSecond = onMessage;
    this.nextSecond();
    this.#updateSwitches();
  }

  nextSecond(): void {
    this.#second++;
  }

  #updateSwitches(): void {
    this.#seesAll = this.#counting !== undefined || this.#followed !== undefined;
    this.isOn = this.#seesAll || this.#onFirstOfSecond !== undefined;
  }

  /** Starts counting, or extends it to a minute from now. The state is `begun` if counting was off. */
  view(): { readonly counting: Counting; readonly state: 'started' | 'continued' } {
    this.#lastViewedMs = this.#clock.now();
    if (this.#counting !== undefined) {
      this.#propagate();
      return { counting: this.#counting, state: 'continued' };
    }
    this.#counting = {
      root: new TopicTreeNode('', undefined),
      sinceMs: this.#lastViewedMs,
      round: 1,
      bytes: 0,
      topics: 0,
      moreBranches: 0,
      sampleRatio: 1,
      uncounted: new DistinctCount(),
    };
    this.#updateSwitches();
    this.#nextRound();
    return { counting: this.#counting, state: 'started' };
  }

  /**
   * Buffers the next messages of a topic or filter for a minute. Returns undefined if the limit of open topics is
   * reached.
   */
  open(topicName: string, { isPoll = false }: { readonly isPoll?: boolean } = {}): RecentMessages | undefined {
    const nowMs = this.#clock.now();
    const known = this.#open.get(topicName);
    for (const [name, { askedMs }] of this.#open) {
      const isFull = known === undefined && this.#open.size >= OPEN_MAX;
      if (name !== topicName && nowMs - askedMs > (isFull ? IDLE_MS : VIEWER_TIMEOUT_MS)) this.#open.delete(name);
    }
    if (known === undefined && this.#open.size >= OPEN_MAX) return undefined;
    const recent = known?.recent ?? new RecentMessages();
    const polledMs = isPoll ? nowMs : (known?.polledMs ?? Number.NEGATIVE_INFINITY);
    this.#open.set(topicName, { recent, askedMs: nowMs, polledMs, isFilter: /[+#]/.test(topicName) });
    return recent;
  }

  /** Whether a viewer is polling for the messages of the topic. */
  hasViewer(topicName: string): boolean {
    if (topicName.startsWith('$')) return false;
    const sinceMs = this.#clock.now() - IDLE_MS;
    return [...this.#open].some(([filter, { polledMs }]) => polledMs >= sinceMs && topicMatches(filter, topicName));
  }

  /**
   * Counts a message published on this broker. `kept` is normally the same object for all messages of a topic. The
   * displayed value is copied once per topic and event-loop iteration, not per message.
   */
  count(message: Message, kept: CountedTopic): void {
    if (kept.second !== this.#second) {
      kept.second = this.#second;
      this.#onFirstOfSecond?.(message);
    }
    if (this.#seesAll) this.countUnwatched(message, kept);
  }

  /** Like count(), but skips the watch() callback. A will must not clear the alarm of a silent topic. */
  countUnwatched(message: Message, kept: CountedTopic): void {
    if (this.#followed?.has(message.topicName)) this.#onFollowed(message);
    // On a busy broker most messages are skipped here by sampling.
    const counting = this.#counting;
    if (counting === undefined || ++this.#passed < counting.sampleRatio) return;
    this.#passed = 0;
    this.#seenInRound += counting.sampleRatio;
    if (message.topicName.startsWith('$')) return;
    if (this.#open.size > 0) this.#storeRecent(message, counting.sampleRatio);
    if (kept.counted?.by !== counting) kept.counted = this.#slotOf(message.topicName, counting);
    const { node, counts, kind } = kept.counted;
    if (node.pending === 0) this.#touched.push(node);
    node.pending += counting.sampleRatio;
    counting.bytes += counts.count(message.publisherId, counting.sampleRatio, this.#hasReserve(counting));
    if (kind === 'branch') {
      counting.uncounted.add(message.topicName);
      return;
    }
    if (counts.newest === undefined && this.#unread.push(counts) === 1) this.#clock.setImmediate(this.#storeValues);
    counts.newest = message;
  }

  /** Adds a retained message, so that its topic is visible before anything is published to it. */
  addRetained(message: Message): void {
    const counting = this.#counting;
    if (counting === undefined || message.topicName.startsWith('$')) return;
    const before = counting.topics;
    const { node, counts, kind } = this.#slotOf(message.topicName, counting);
    if (counting.topics > before) for (const one of node.selfAndAncestors()) one.retained++;
    if (kind === 'branch') counting.uncounted.add(message.topicName);
    else if (counts.last === undefined) this.#store(counts, message, { counting, atMs: message.publishedAtMs });
    for (const one of node.selfAndAncestors()) one.changed = counting.round;
  }

  /** Forgets the values that match by their topic and the time at which they were seen. The counts stay. */
  forget(matches: (topicName: string, atMs: number) => boolean): void {
    for (const { recent } of this.#open.values()) recent.forget(matches);
    const counting = this.#counting;
    if (counting === undefined) return;
    this.#propagate();
    counting.round++;
    for (const node of topicsBelow(counting.root)) {
      const atMs = node.own?.lastAtMs;
      if (node.own === undefined || atMs === undefined || !matches(node.path, atMs)) continue;
      counting.bytes += node.own.forget();
      for (const one of node.selfAndAncestors()) one.changed = counting.round;
    }
  }

  /** Copies the newest message of each topic, because a message is valid only during its event-loop iteration. */
  #storeNewest(): void {
    const counting = this.#counting;
    if (counting === undefined || this.#unread.length === 0) return;
    const atMs = this.#clock.wallTime();
    for (const own of this.#unread) {
      if (own.newest !== undefined) this.#store(own, own.newest, { counting, atMs });
      own.newest = undefined;
    }
    this.#unread = [];
  }

  #store(
    own: TopicCount,
    message: Message,
    { counting, atMs }: { readonly counting: Counting; readonly atMs: number },
  ): void {
    const isOpen = this.#open.size > 0 && this.#open.has(message.topicName);
    const isWhole =
      counting.bytes < this.#bytesMax * SMALL_TREE.share && message.payload.length <= SMALL_TREE.valueBytesMax;
    const closedBytesMax = isWhole ? SMALL_TREE.valueBytesMax : VALUE_BYTES_MAX;
    const bytesMax = isOpen ? OPEN_VALUE_BYTES_MAX : closedBytesMax;
    const isFull = counting.bytes + Math.min(message.payload.length, VALUE_BYTES_MAX) > this.#bytesMax;
    counting.bytes += own.store(message, { atMs, bytesMax: isFull && !isOpen ? 0 : bytesMax });
  }

  #storeRecent(message: Message, count: number): void {
    for (const [filter, { recent, isFilter }] of this.#open)
      if (filter === message.topicName || (isFilter && topicMatches(filter, message.topicName)))
        recent.add(message, this.#clock.wallTime(), count);
  }

  /** Returns the topic's node, or the branch that aggregates the topic if the tree is full. */
  #slotOf(topicName: string, counting: Counting): TopicSlot {
    const levels = topicName.split('/');
    const isFull = counting.topics >= TOPICS_MAX || counting.bytes >= this.#bytesMax;
    const isLastBranch = counting.moreBranches >= MORE_BRANCHES.count || !this.#hasReserve(counting);
    let node = counting.root;
    for (const [depth, level] of levels.entries()) {
      const child = node.children.get(level);
      if (child === undefined && isFull && (depth > 1 || isLastBranch)) return branchFor(node, counting);
      if (child === undefined && isFull) counting.moreBranches++;
      node = child ?? node.addChild(level);
      // A level is a slice of the topic name, and retains all of it.
      if (child === undefined) counting.bytes += LEVEL_BYTES + 2 * topicName.length;
    }
    if (node.own === undefined && isFull) return branchFor(node, counting);
    if (node.own === undefined) {
      node.own = new TopicCount();
      counting.topics++;
      counting.bytes += TOPIC_BYTES;
      for (const one of node.selfAndAncestors()) one.topics++;
    }
    return { by: counting, node, counts: node.own, kind: 'topic' };
  }

  #hasReserve({ bytes }: Counting): boolean {
    return bytes < this.#bytesMax * (1 + MORE_BRANCHES.share);
  }

  #nextRound(): void {
    this.#timer = this.#clock.setTimer(ROUND_MS, () => {
      if (this.#clock.now() - this.#lastViewedMs > VIEWER_TIMEOUT_MS) this.#end();
      else {
        this.#propagate();
        this.#sample();
        this.#nextRound();
      }
    });
  }

  /** Adds the pending counts to the rates of the topics and their parent branches. */
  #propagate(): void {
    const counting = this.#counting;
    assert(counting, 'aggregation requires active counting');
    this.#storeNewest();
    if (this.#touched.length === 0) return;
    const nowMs = this.#clock.now();
    const touched = this.#touched;
    this.#touched = [];
    counting.round++;
    for (const node of touched) {
      const { own, overflow, parent, pending, rate } = node;
      own?.addUp(nowMs);
      overflow?.addUp(nowMs);
      rate.add(pending, nowMs);
      node.pending = 0;
      node.changed = counting.round;
      if (parent === undefined) continue;
      if (parent.pending === 0) touched.push(parent); // visited later in this loop
      parent.pending += pending;
    }
  }

  #sample(): void {
    assert(this.#counting, 'sampling requires active counting');
    const perSecond = (this.#seenInRound * 1000) / ROUND_MS;
    this.#seenInRound = 0;
    this.#counting.sampleRatio = Math.max(1, Math.ceil(perSecond / MESSAGES_MAX));
  }

  /** Stops counting and following topics. */
  close(): void {
    this.#followed = undefined;
    this.#end();
  }

  #end(): void {
    this.#timer?.cancel();
    this.#counting = undefined;
    this.#updateSwitches();
    this.#touched = [];
    this.#unread = [];
    this.#open.clear();
  }
}

function branchFor(node: TopicTreeNode, counting: Counting): TopicSlot {
  node.overflow ??= new TopicCount();
  return { by: counting, node, counts: node.overflow, kind: 'branch' };
}
