// Counts the messages that clients publish to this broker, by topic, while somebody looks.
//
//   - A message is counted where its publisher is connected: once in a cluster, and none travels for it.
//   - Counting begins with look(), and ends a minute after the last one. Without it a message costs one comparison.
//   - Everything has a bound. Topics beyond it are counted for their first two levels, and of more messages than are
//     looked at one in so many stands for all.

import { assert } from '@robustmq/stdx/assert';
import { MiB } from '@robustmq/stdx/byte-size';
import type { Clock, Timer } from '@robustmq/stdx/clock';
import type { Message } from '../protocol/message.js';
import { topicMatches } from '../protocol/topic-filter.js';
import { DistinctCount } from './distinct-count.js';
import { RecentMessages } from './recent-messages.js';
import { TopicCount, TopicNode } from './topic-node.js';

/** The counting ends when nobody has looked for this long. */
const LOOKS_FOR_MS = 60_000;
/** How often what was counted is added to the branches above. */
const ROUND_MS = 250;
const TOPICS_MAX = 20_000;
const BYTES_MAX = 32 * MiB;
/** Branches that stand for topics beyond the two bounds. */
const MORE_BRANCHES_MAX = 1_000;
/** Bytes that a topic takes beside its name and its value. */
const TOPIC_BYTES = 800;
/** Looked at in a second. */
const MESSAGES_MAX = 20_000;
/** Bytes that are kept of each value, and of the value of a topic that somebody has open. */
const VALUE_BYTES_MAX = 1024;
const OPEN_VALUE_BYTES_MAX = MiB;
/** While the tree takes less than this, larger values are stored whole too, ready for somebody who opens the topic. */
const SMALL_TREE = { bytes: BYTES_MAX / 4, valueBytesMax: 64 * 1024 } as const;
/** Topics that are open at one time; of one more the value is cut. */
const OPEN_MAX = 8;
/** A viewer asks several times a second: a topic that nobody has asked for this long makes room for another. */
const IDLE_MS = 3_000;

/**
 * Finds the node of a message's topic again without a search. Kept as long as the receivers of the topic stay equal.
 */
export interface CountedTopic {
  counted?: TopicPlace | undefined;
}

/** Where the messages of a topic are counted. */
interface TopicPlace {
  readonly by: Counting;
  readonly node: TopicNode;
  readonly counts: TopicCount;
  /** `branch`: the topic has no place of its own. */
  readonly kind: 'topic' | 'branch';
}

/** The counts since the first look; dropped when nobody looks any more. */
export interface Counting {
  readonly root: TopicNode;
  readonly sinceMs: number;
  /** Rises with each change of the tree. */
  round: number;
  bytes: number;
  topics: number;
  moreBranches: number;
  /** Topics that have no place of their own. */
  readonly uncounted: DistinctCount;
  /** One of this many messages is looked at. */
  oneOf: number;
}

interface OpenTopic {
  readonly isFilter: boolean;
  readonly askedMs: number;
  readonly recent: RecentMessages;
}

/** The live tree of one broker. */
export class LiveTopics {
  /** Whether messages are to be given to count(). */
  isOn = false;
  readonly #clock: Clock;
  #counting: Counting | undefined;
  #lookedMs = 0;
  #timer: Timer | undefined;
  /** Topics with messages that are not yet in the branches above. */
  #touched: TopicNode[] = [];
  /** Topics whose newest message is still to be copied. */
  #unread: TopicCount[] = [];
  readonly #keepValues = (): void => this.#keepNewest();
  #passed = 0;
  #seenInRound = 0;
  /** Open topics and filters: their messages are kept for a moment, and the values of topics whole. */
  readonly #open = new Map<string, OpenTopic>();
  /** Undefined where none is. */
  #followed: ReadonlySet<string> | undefined;
  #onFollowed: (message: Message) => void = () => {};

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /**
   * Calls back for each message that is published here to one of these topics, also while nobody looks. Takes the place
   * of the call before.
   */
  follow(topicNames: ReadonlySet<string>, onMessage: (message: Message) => void): void {
    this.#followed = topicNames.size > 0 ? topicNames : undefined;
    this.#onFollowed = onMessage;
    this.isOn = this.#counting !== undefined || this.#followed !== undefined;
  }

  /** Called when somebody looks at the topics: counts for a minute from now. `begun` when nobody looked before. */
  look(): { readonly counting: Counting; readonly state: 'begun' | 'goes on' } {
    this.#lookedMs = this.#clock.now();
    if (this.#counting !== undefined) {
      this.#addUp();
      return { counting: this.#counting, state: 'goes on' };
    }
    this.#counting = {
      root: new TopicNode('', undefined),
      sinceMs: this.#lookedMs,
      ...{ round: 1, bytes: 0, topics: 0, moreBranches: 0, oneOf: 1 },
      uncounted: new DistinctCount(),
    };
    this.isOn = true;
    this.#nextRound();
    return { counting: this.#counting, state: 'begun' };
  }

  /**
   * Keeps the next messages of a topic, or of all topics of a filter, for a minute. Undefined while as many are open as
   * may be.
   */
  open(topicName: string): RecentMessages | undefined {
    const nowMs = this.#clock.now();
    const known = this.#open.get(topicName);
    for (const [name, { askedMs }] of this.#open) {
      const isFull = known === undefined && this.#open.size >= OPEN_MAX;
      if (name !== topicName && nowMs - askedMs > (isFull ? IDLE_MS : LOOKS_FOR_MS)) this.#open.delete(name);
    }
    if (known === undefined && this.#open.size >= OPEN_MAX) return undefined;
    const recent = known?.recent ?? new RecentMessages();
    this.#open.set(topicName, { recent, askedMs: nowMs, isFilter: /[+#]/.test(topicName) });
    return recent;
  }

  /**
   * A message that was published here. `kept` stays equal for its topic as a rule. Many messages may come in one turn:
   * each is only counted, and what is shown of a topic is worked out once for all of them.
   */
  count(message: Message, kept: CountedTopic): void {
    if (this.#followed?.has(message.topicName)) this.#onFollowed(message);
    // most messages of a busy broker end here, before anything is read of them
    const counting = this.#counting;
    if (counting === undefined || ++this.#passed < counting.oneOf) return;
    this.#passed = 0;
    this.#seenInRound += counting.oneOf;
    if (message.topicName.startsWith('$')) return;
    if (this.#open.size > 0) this.#keepRecent(message, counting.oneOf);
    if (kept.counted?.by !== counting) kept.counted = this.#placeOf(message.topicName, counting);
    const { node, counts, kind } = kept.counted;
    if (node.pending === 0) this.#touched.push(node);
    node.pending += counting.oneOf;
    counts.count(message.publisherId, counting.oneOf);
    if (kind === 'branch') {
      counting.uncounted.add(message.topicName);
      return;
    }
    if (counts.newest === undefined && this.#unread.push(counts) === 1) this.#clock.setImmediate(this.#keepValues);
    counts.newest = message;
  }

  /** Shows a retained message at once, before anything is published to its topic. */
  addRetained(message: Message): void {
    const counting = this.#counting;
    if (counting === undefined || message.topicName.startsWith('$')) return;
    const before = counting.topics;
    const { node, counts, kind } = this.#placeOf(message.topicName, counting);
    if (counting.topics > before) for (const one of node.upwards()) one.retained++;
    if (kind === 'branch') counting.uncounted.add(message.topicName);
    else if (counts.last === undefined) this.#keep(counts, message, { counting, atMs: message.publishedAtMs });
    for (const one of node.upwards()) one.changed = counting.round;
  }

  /** Messages end with their turn: copies what is shown of them. */
  #keepNewest(): void {
    const counting = this.#counting;
    if (counting === undefined || this.#unread.length === 0) return;
    const atMs = this.#clock.wallTime();
    for (const own of this.#unread) {
      if (own.newest !== undefined) this.#keep(own, own.newest, { counting, atMs });
      own.newest = undefined;
    }
    this.#unread = [];
  }

  #keep(
    own: TopicCount,
    message: Message,
    { counting, atMs }: { readonly counting: Counting; readonly atMs: number },
  ): void {
    const isOpen = this.#open.size > 0 && this.#open.has(message.topicName);
    const isWhole = counting.bytes < SMALL_TREE.bytes && message.payload.length <= SMALL_TREE.valueBytesMax;
    const closedBytesMax = isWhole ? SMALL_TREE.valueBytesMax : VALUE_BYTES_MAX;
    const bytesMax = isOpen ? OPEN_VALUE_BYTES_MAX : closedBytesMax;
    const isFull = counting.bytes + Math.min(message.payload.length, VALUE_BYTES_MAX) > BYTES_MAX;
    counting.bytes += own.keep(message, { atMs, bytesMax: isFull && !isOpen ? 0 : bytesMax });
  }

  #keepRecent(message: Message, count: number): void {
    for (const [filter, { recent, isFilter }] of this.#open)
      if (filter === message.topicName || (isFilter && topicMatches(filter, message.topicName)))
        recent.add(message, this.#clock.wallTime(), count);
  }

  /** The topic itself, or the branch that stands for it. */
  #placeOf(topicName: string, counting: Counting): TopicPlace {
    const levels = topicName.split('/');
    const isFull = counting.topics >= TOPICS_MAX || counting.bytes >= BYTES_MAX;
    let node = counting.root;
    for (const [depth, level] of levels.entries()) {
      const child = node.children.get(level);
      if (child === undefined && isFull && (depth > 1 || counting.moreBranches >= MORE_BRANCHES_MAX))
        return branchFor(node, counting);
      if (child === undefined && isFull) counting.moreBranches++;
      node = child ?? node.addChild(level);
      if (child === undefined) counting.bytes += 2 * node.path.length;
    }
    if (node.own === undefined && isFull) return branchFor(node, counting);
    if (node.own === undefined) {
      node.own = new TopicCount();
      counting.topics++;
      counting.bytes += TOPIC_BYTES;
      for (const one of node.upwards()) one.topics++;
    }
    return { by: counting, node, counts: node.own, kind: 'topic' };
  }

  #nextRound(): void {
    this.#timer = this.#clock.setTimer(ROUND_MS, () => {
      if (this.#clock.now() - this.#lookedMs > LOOKS_FOR_MS) this.#end();
      else {
        this.#addUp();
        this.#sample();
        this.#nextRound();
      }
    });
  }

  /** Adds what was counted to the rates of topics, and to those of the branches above them. */
  #addUp(): void {
    const counting = this.#counting;
    assert(counting, 'what was counted is added up while somebody looks');
    this.#keepNewest();
    if (this.#touched.length === 0) return;
    const nowMs = this.#clock.now();
    const touched = this.#touched;
    this.#touched = [];
    counting.round++;
    for (const node of touched) {
      const { own, others, parent, pending, rate } = node;
      own?.addUp(nowMs);
      others?.addUp(nowMs);
      rate.add(pending, nowMs);
      node.pending = 0;
      node.changed = counting.round;
      if (parent === undefined) continue;
      if (parent.pending === 0) touched.push(parent); // it follows in this loop
      parent.pending += pending;
    }
  }

  #sample(): void {
    assert(this.#counting, 'messages are looked at while somebody looks');
    const perSecond = (this.#seenInRound * 1000) / ROUND_MS;
    this.#seenInRound = 0;
    this.#counting.oneOf = Math.max(1, Math.ceil(perSecond / MESSAGES_MAX));
  }

  /** Ends the counting, and follows no topic any more. */
  close(): void {
    this.#followed = undefined;
    this.#end();
  }

  #end(): void {
    this.isOn = this.#followed !== undefined;
    this.#timer?.cancel();
    this.#counting = undefined;
    this.#touched = [];
    this.#unread = [];
    this.#open.clear();
  }
}

function branchFor(node: TopicNode, counting: Counting): TopicPlace {
  node.others ??= new TopicCount();
  return { by: counting, node, counts: node.others, kind: 'branch' };
}
