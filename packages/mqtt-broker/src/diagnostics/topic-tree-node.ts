// The nodes and counters of the live topic tree.

import type { Message } from '../protocol/message.js';
import { propertyMemoryBytes } from '../protocol/outgoing-message.js';
import type { MessageProperties, QoS } from '../protocol/packets.js';
import { MessageRate } from './message-rate.js';

/** Publishers counted individually per topic. Further publishers share one counter. */
const PUBLISHERS_MAX = 16;
/** The memory of a publisher's counter, without its client id. */
const PUBLISHER_BYTES = 200;
/** Properties that take more memory than this and than the value may take are omitted. */
const PROPERTY_BYTES_MAX = 4096;

/** The last message of a topic. */
export interface LastMessage {
  /** The payload, possibly truncated. */
  readonly payload: Buffer;
  readonly payloadBytes: number;
  readonly qos: QoS;
  readonly retain: boolean;
  /** Undefined for a previously retained message, whose publisher is unknown. */
  readonly publisherId: string | undefined;
  readonly atMs: number;
  readonly properties: MessageProperties | undefined;
}

/**
 * Counts the messages of one publisher on one topic. An undefined publisher represents all publishers over the limit.
 */
export class PublisherCount {
  readonly publisher: string | undefined;
  readonly rate = new MessageRate();
  /** Messages not yet added to the rate. */
  pending = 0;

  constructor(publisher: string | undefined) {
    this.publisher = publisher;
  }
}

/** Counts the messages of one topic. */
export class TopicCount {
  /** One counter per client id. The id is empty for the broker itself and for an embedding application. */
  publishers: readonly PublisherCount[] = [];
  /** The newest message. It is held until the end of the event-loop iteration, when store() copies it. */
  newest: Message | undefined;
  #last: Omit<LastMessage, 'payload'> | undefined;
  /** The payload as a latin1 string, which uses a third of the memory of a small buffer. */
  #value = '';
  #publisher: PublisherCount | undefined;

  get last(): LastMessage | undefined {
    return this.#last && { ...this.#last, payload: Buffer.from(this.#value, 'latin1') };
  }

  get lastAtMs(): number | undefined {
    return this.#last?.atMs;
  }

  /** The QoS of the last message. */
  get qos(): QoS {
    return this.#last?.qos ?? 0;
  }

  /** The payload size of the last message. */
  get payloadBytes(): number {
    return this.#last?.payloadBytes ?? 0;
  }

  /** Stores a copy of the message as the last value. Returns the change in stored bytes. */
  store(message: Message, { atMs, bytesMax }: { readonly atMs: number; readonly bytesMax: number }): number {
    const { payload, qos, retain, publisherId } = message;
    const { length: payloadBytes } = payload;
    const before = this.#storedBytes;
    this.#value = payload.toString('latin1', 0, Math.min(payloadBytes, bytesMax));
    const properties = propertiesWithin(message.properties, bytesMax && Math.max(bytesMax, PROPERTY_BYTES_MAX));
    this.#last = { payloadBytes, qos, retain, publisherId, atMs, properties };
    return this.#storedBytes - before;
  }

  /** Forgets the last value. Returns the change in stored bytes. */
  forget(): number {
    const before = this.#storedBytes;
    this.#last = undefined;
    this.#value = '';
    return -before;
  }

  get #storedBytes(): number {
    return this.#value.length + propertyMemoryBytes(this.#last?.properties);
  }

  /** Returns the bytes that a new counter takes. Without `hasRoom`, a new publisher gets the shared counter. */
  count(publisherId: string, messages: number, hasRoom: boolean): number {
    const before = this.publishers.length;
    // Cache the last publisher: most topics have only one, and publishers often send in bursts.
    if (this.#publisher?.publisher !== publisherId) this.#publisher = this.#find(publisherId, hasRoom);
    this.#publisher.pending += messages;
    return this.publishers.length === before ? 0 : PUBLISHER_BYTES + publisherId.length;
  }

  #find(publisherId: string, hasRoom: boolean): PublisherCount {
    const isFull = !hasRoom || this.publishers.length >= PUBLISHERS_MAX;
    const known = this.publishers.find(({ publisher }) => publisher === publisherId);
    const found = known ?? (isFull ? this.publishers.find(({ publisher }) => publisher === undefined) : undefined);
    if (found !== undefined) return found;
    const added = new PublisherCount(isFull ? undefined : publisherId);
    this.publishers = [...this.publishers, added];
    return added;
  }

  /** Adds the pending counts to the rates. */
  addUp(nowMs: number): void {
    for (const one of this.publishers) {
      if (one.pending > 0) one.rate.add(one.pending, nowMs);
      one.pending = 0;
    }
  }

  perSecond(nowMs: number, sinceMs: number): number {
    return this.publishers.reduce((sum, { rate }) => sum + rate.perSecond(nowMs, sinceMs), 0);
  }
}

/**
 * Returns the properties, unless they take more than `bytesMax`. Omits the correlation data, which would keep the whole
 * socket read buffer in memory.
 */
export function propertiesWithin(
  given: MessageProperties | undefined,
  bytesMax: number,
): MessageProperties | undefined {
  if (given === undefined) return undefined;
  const { correlationData: _, ...properties } = given;
  return propertyMemoryBytes(properties) <= bytesMax ? properties : undefined;
}

/** Shared by all leaf nodes, which are the majority. */
const NO_CHILDREN: ReadonlyMap<string, TopicTreeNode> = new Map();

export class TopicTreeNode {
  readonly path: string;
  readonly parent: TopicTreeNode | undefined;
  children: ReadonlyMap<string, TopicTreeNode> = NO_CHILDREN;
  /** The counts of this topic itself. Undefined if the node is only a branch. */
  own: TopicCount | undefined;
  /** The aggregated counts of descendant topics that have no node of their own. */
  overflow: TopicCount | undefined;
  /** The rate of all topics in this subtree. */
  readonly rate = new MessageRate();
  /** The number of topics in this subtree. */
  topics = 0;
  /** The number of those topics that were added from retained messages. */
  retained = 0;
  /** A sample of those topics, and the topic count at the time of sampling. */
  sample: { readonly of: number; readonly hashes: readonly number[] } | undefined;
  /** Messages not yet propagated to the parent branches. */
  pending = 0;
  /** The round in which this subtree last changed. Rounds increase monotonically. */
  changed = 0;

  constructor(level: string, parent: TopicTreeNode | undefined) {
    this.parent = parent;
    this.path = parent?.parent === undefined ? level : `${parent.path}/${level}`;
  }

  addChild(level: string): TopicTreeNode {
    const child = new TopicTreeNode(level, this);
    if (this.children === NO_CHILDREN) this.children = new Map([[level, child]]);
    else (this.children as Map<string, TopicTreeNode>).set(level, child); // created above
    return child;
  }

  /** Yields this node and its ancestors, excluding the root. */
  *selfAndAncestors(): Generator<TopicTreeNode> {
    for (let node: TopicTreeNode = this; node.parent !== undefined; node = node.parent) yield node;
  }
}

/** Yields all topics in a subtree, and the branches that aggregate topics over the limit. */
export function* topicsBelow(branch: TopicTreeNode): Generator<TopicTreeNode> {
  const left = [branch];
  for (let node = left.pop(); node !== undefined; node = left.pop()) {
    if (node.own !== undefined || node.overflow !== undefined) yield node;
    if (node.children.size > 0) for (const child of node.children.values()) left.push(child);
  }
}
