// Buffers the recent messages of an open topic or filter for viewers, which poll several times a second.

import { assert } from '@robustmq/stdx/assert';
import { MiB } from '@robustmq/stdx/byte-size';
import type { Message } from '../protocol/message.js';
import { propertyMemoryBytes } from '../protocol/outgoing-message.js';
import { type LastMessage, propertiesWithin } from './topic-tree-node.js';

/** Messages stored per second. A person cannot read more. */
const PER_SECOND_MAX = 100;
/** Limit on the total size of stored messages. At least one message is always stored. */
const BYTES_MAX = MiB;

export interface RecentMessage extends LastMessage {
  readonly topicName: string;
}

export interface NewMessages {
  /** Oldest first. */
  readonly messages: readonly RecentMessage[];
  /** The sequence number to pass in the next poll. */
  readonly number: number;
  /** The number of further messages that arrived but were not stored. */
  readonly more: number;
}

interface BufferedMessage {
  readonly number: number;
  readonly message: RecentMessage;
}

const bytesOf = ({ topicName, payload, properties }: RecentMessage): number =>
  topicName.length + payload.length + propertyMemoryBytes(properties);

/** The recent messages of one open topic or filter. */
export class RecentMessages {
  #buffered: BufferedMessage[] = [];
  #bytes = 0;
  #number = 0;
  #second = 0;
  #inSecond = 0;

  /** Adds a message that represents `count` messages in the sample. */
  add(message: Message, atMs: number, count: number): void {
    this.#number += count;
    const second = Math.floor(atMs / 1000);
    if (second !== this.#second) this.#inSecond = 0;
    this.#second = second;
    if (++this.#inSecond > PER_SECOND_MAX) return;
    const { topicName, qos, retain, publisherId } = message;
    const payload = Buffer.from(message.payload.subarray(0, BYTES_MAX)); // copied: the payload is transient
    const buffered = { topicName, payload, payloadBytes: message.payload.length, qos, retain, publisherId, atMs };
    const recent = { ...buffered, properties: propertiesWithin(message.properties, BYTES_MAX) };
    this.#buffered.push({ number: this.#number, message: recent });
    this.#bytes += bytesOf(recent);
    while (this.#buffered.length > PER_SECOND_MAX || (this.#bytes > BYTES_MAX && this.#buffered.length > 1)) {
      const oldest = this.#buffered.shift();
      assert(oldest, 'a full buffer must have a message');
      this.#bytes -= bytesOf(oldest.message);
    }
  }

  forget(matches: (topicName: string, atMs: number) => boolean): void {
    this.#buffered = this.#buffered.filter(({ message }) => !matches(message.topicName, message.atMs));
    this.#bytes = this.#buffered.reduce((sum, { message }) => sum + bytesOf(message), 0);
  }

  /** Returns the messages after sequence number `number`, which defaults to the current one. */
  after(number = this.#number): NewMessages {
    const from = number > this.#number ? 0 : number; // stale if the topic was reopened
    const messages = this.#buffered.filter((one) => one.number > from).map(({ message }) => message);
    return { messages, number: this.#number, more: Math.max(0, this.#number - from - messages.length) };
  }
}
