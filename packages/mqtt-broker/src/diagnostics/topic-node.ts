// A level of the tree of topics that somebody looks at.

import type { Message } from '../protocol/message.js';
import type { MessageProperties, QoS } from '../protocol/packets.js';
import { Rate } from './rate.js';

/** Publishers of one topic that are told apart; the others are counted together. */
const PUBLISHERS_MAX = 16;

/** The last message of a topic. */
export interface LastMessage {
  /** The beginning of the payload. */
  readonly payload: Buffer;
  readonly payloadBytes: number;
  readonly qos: QoS;
  readonly retain: boolean;
  /** Undefined for a message that was retained from before: its publisher is not known. */
  readonly publisherId: string | undefined;
  readonly atMs: number;
  readonly properties: MessageProperties | undefined;
}

/** Counts what one client publishes to one topic; undefined stands for all clients that are not told apart. */
export class PublisherCount {
  readonly publisher: string | undefined;
  readonly rate = new Rate();
  /** Counted, and not yet in the rate. */
  pending = 0;

  constructor(publisher: string | undefined) {
    this.publisher = publisher;
  }
}

/** Counts the messages of one topic. */
export class TopicCount {
  /** By client id; that of the broker itself and of programs around it is empty. */
  publishers: readonly PublisherCount[] = [];
  /** The newest message, until the end of its turn: then keep() copies what is shown of it. */
  newest: Message | undefined;
  #last: Omit<LastMessage, 'payload'> | undefined;
  /** A character for each byte: a text takes a third of the memory of a small buffer. */
  #value = '';
  #publisher: PublisherCount | undefined;

  get last(): LastMessage | undefined {
    return this.#last && { ...this.#last, payload: Buffer.from(this.#value, 'latin1') };
  }

  /** Of the last message. */
  get qos(): QoS {
    return this.#last?.qos ?? 0;
  }

  /** Of the last message. */
  get payloadBytes(): number {
    return this.#last?.payloadBytes ?? 0;
  }

  /** Returns how many bytes more it takes now. */
  keep(message: Message, { atMs, bytesMax }: { readonly atMs: number; readonly bytesMax: number }): number {
    const { payload, qos, retain, publisherId } = message;
    const { length: payloadBytes } = payload;
    const before = this.#value.length;
    this.#value = payload.toString('latin1', 0, Math.min(payloadBytes, bytesMax));
    this.#last = { payloadBytes, qos, retain, publisherId, atMs, properties: withoutData(message.properties) };
    return this.#value.length - before;
  }

  count(publisherId: string, messages: number): void {
    // most topics have one publisher, and others often send several messages at once
    if (this.#publisher?.publisher !== publisherId) this.#publisher = this.#find(publisherId);
    this.#publisher.pending += messages;
  }

  #find(publisherId: string): PublisherCount {
    const isFull = this.publishers.length >= PUBLISHERS_MAX;
    const known = this.publishers.find(({ publisher }) => publisher === publisherId);
    const found = known ?? (isFull ? this.publishers[PUBLISHERS_MAX] : undefined);
    if (found !== undefined) return found;
    const added = new PublisherCount(isFull ? undefined : publisherId);
    this.publishers = [...this.publishers, added];
    return added;
  }

  /** Adds what was counted to the rates. */
  addUp(nowMs: number): void {
    for (const one of this.publishers) {
      if (one.pending > 0) one.rate.add(one.pending, nowMs);
      one.pending = 0;
    }
  }

  /** Messages a second. */
  perSecond(nowMs: number, sinceMs: number): number {
    return this.publishers.reduce((sum, { rate }) => sum + rate.perSecond(nowMs, sinceMs), 0);
  }
}

/** The data would keep all that was read from the socket with it. */
export function withoutData(properties: MessageProperties | undefined): MessageProperties | undefined {
  if (properties?.correlationData === undefined) return properties;
  const { correlationData: _, ...others } = properties;
  return others;
}

/** Most nodes are topics without others below them. */
const NO_CHILDREN: ReadonlyMap<string, TopicNode> = new Map();

export class TopicNode {
  readonly path: string;
  readonly parent: TopicNode | undefined;
  children: ReadonlyMap<string, TopicNode> = NO_CHILDREN;
  /** The counts of this very topic; undefined for a mere branch. */
  own: TopicCount | undefined;
  /** The counts of topics below that have no place of their own. */
  others: TopicCount | undefined;
  /** The rate of all topics at and below this name. */
  readonly rate = new Rate();
  /** How many topics there are at and below this name. */
  topics = 0;
  /** How many of them were retained before anybody looked. */
  retained = 0;
  /** Some of them, and how many there were when these were chosen. */
  sample: { readonly of: number; readonly hashes: readonly number[] } | undefined;
  /** Counted, and not yet added to the branches above. */
  pending = 0;
  /** The round in which this node or one below it changed last. Rounds only grow. */
  changed = 0;

  constructor(level: string, parent: TopicNode | undefined) {
    this.parent = parent;
    this.path = parent?.parent === undefined ? level : `${parent.path}/${level}`;
  }

  addChild(level: string): TopicNode {
    const child = new TopicNode(level, this);
    if (this.children === NO_CHILDREN) this.children = new Map([[level, child]]);
    else (this.children as Map<string, TopicNode>).set(level, child); // made here
    return child;
  }

  /** This node and all above it, but for the root. */
  *upwards(): Generator<TopicNode> {
    for (let node: TopicNode = this; node.parent !== undefined; node = node.parent) yield node;
  }
}
