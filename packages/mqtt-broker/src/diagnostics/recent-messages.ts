// The messages of a topic, or of a filter, that somebody has open: for viewers who ask for the new ones several times a
// second.

import { assert } from '@robustmq/stdx/assert';
import { MiB } from '@robustmq/stdx/byte-size';
import type { Message } from '../protocol/message.js';
import { type LastMessage, withoutData } from './topic-node.js';

/** Kept of one second: a person reads no more. */
const A_SECOND_MAX = 100;
/** Bytes of all kept payloads; one message is kept whatever its size. */
const BYTES_MAX = MiB;

export interface RecentMessage extends LastMessage {
  readonly topicName: string;
}

export interface NewMessages {
  /** The oldest first. */
  readonly messages: readonly RecentMessage[];
  /** Ask for what comes behind this number next. */
  readonly number: number;
  /** How many more messages came, and were not kept. */
  readonly more: number;
}

interface Kept {
  readonly number: number;
  readonly message: RecentMessage;
}

/** The recent messages of one open topic or filter. */
export class RecentMessages {
  #kept: Kept[] = [];
  #bytes = 0;
  #number = 0;
  #second = 0;
  #inSecond = 0;

  /** `count`: the number of messages for which this one stands. */
  add(message: Message, atMs: number, count: number): void {
    this.#number += count;
    const second = Math.floor(atMs / 1000);
    if (second !== this.#second) this.#inSecond = 0;
    this.#second = second;
    if (++this.#inSecond > A_SECOND_MAX) return;
    const { topicName, qos, retain, publisherId, properties } = message;
    const payload = Buffer.from(message.payload.subarray(0, BYTES_MAX)); // the message ends with its turn
    const kept = { topicName, payload, payloadBytes: message.payload.length, qos, retain, publisherId, atMs };
    this.#kept.push({ number: this.#number, message: { ...kept, properties: withoutData(properties) } });
    this.#bytes += payload.length;
    while (this.#kept.length > A_SECOND_MAX || (this.#bytes > BYTES_MAX && this.#kept.length > 1)) {
      const oldest = this.#kept.shift();
      assert(oldest, 'what has too many messages has one');
      this.#bytes -= oldest.message.payload.length;
    }
  }

  /** Messages behind a number; without one, those from now on. */
  behind(number = this.#number): NewMessages {
    const from = number > this.#number ? 0 : number; // it was counted before the topic was closed and opened again
    const messages = this.#kept.filter((one) => one.number > from).map(({ message }) => message);
    return { messages, number: this.#number, more: Math.max(0, this.#number - from - messages.length) };
  }
}
