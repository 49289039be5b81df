// Resends the dead letters of a bridge. They are not published again: the session of the bridge subscribes to their
// range of the stream, which it then drains like the backlog of a retired filter. So no other subscriber gets them, and
// a resend survives a restart. The queue record says up to where they were resent, so that each is resent once.

import { ReasonCode } from '@robustmq/mqtt-broker/client';
import { resumeOffset } from '../contract/checkpoint.js';
import { deadLetterPrefix, isInbound } from '../contract/dead-letter.js';
import type { StreamEntry } from '../contract/read-stream.js';
import type { Routes } from '../contract/routes.js';
import { BridgeError } from '../errors.js';
import type { QueueDeps } from './bridge-queue.js';
import { connectToOwnSession, IGNORED, identifierOf, replayFrom, streamsOf } from './own-session.js';

export interface ResendCount {
  readonly letters: number;
  /** Letters whose topic `out` does not name any more. They are skipped. */
  readonly unrouted: number;
  /** Whether counting stopped before the last letter. */
  readonly hasMore: boolean;
}

/** An operator waits for the count. */
const COUNTED_MAX = 10_000;

export class Resend {
  /** Whether the next session is to begin with begin(). */
  isRequested = false;
  readonly #name: string;
  readonly #out: Routes;
  readonly #deps: QueueDeps;

  constructor(name: string, out: Routes, deps: QueueDeps) {
    this.#name = name;
    this.#out = out;
    this.#deps = deps;
  }

  get #filter(): string {
    return `${deadLetterPrefix(this.#name)}#`;
  }

  /** Errors: MetaError, StorageError. */
  async request(): Promise<ResendCount> {
    const count = { letters: 0, unrouted: 0, hasMore: false };
    for await (const letter of this.#pending()) {
      if (isInbound(letter)) continue;
      count.hasMore = count.letters + count.unrouted === COUNTED_MAX;
      if (count.hasMore) break;
      const topic = letter.topicName.slice(deadLetterPrefix(this.#name).length);
      count[this.#out.find(topic) === undefined ? 'unrouted' : 'letters']++;
    }
    this.isRequested ||= count.letters > 0 || count.hasMore;
    return count;
  }

  /** Adds the letters to the queue, which nobody may be reading. Errors: UNREACHED, MetaError, StorageError. */
  async begin(): Promise<void> {
    const { broker, records } = this.#deps;
    this.isRequested = false;
    try {
      let first: StreamEntry | undefined;
      let last: StreamEntry | undefined;
      for await (last of this.#pending()) first ??= last;
      const [record, shard] = [await records.get(this.#name), broker.insight.bridges.shardOf(this.#filter)];
      if (first === undefined || last === undefined || record === undefined || shard === undefined) return;
      const next = last.position + 1;
      await this.#subscribe(replayFrom(`range-${shard}-${first.position}-${next}`, this.#filter));
      await records.put(this.#name, {
        ...record,
        resent: { next, last: { shard, publishedAtMs: last.publishedAtMs } },
      });
    } catch (error) {
      this.isRequested = true;
      throw error;
    }
  }

  async *#pending(): AsyncGenerator<StreamEntry> {
    const read = streamsOf(this.#deps.broker);
    const { resent = { next: 0 } } = (await this.#deps.records.get(this.#name)) ?? {};
    const position = await resumeOffset(resent, { filter: this.#filter, read });
    if (position !== undefined) yield* read(this.#filter, { position });
  }

  async #subscribe(topicFilter: string): Promise<void> {
    const options = { name: this.#name, window: 1, publishedAt: false };
    const link = await connectToOwnSession(options, { ...this.#deps, events: IGNORED });
    try {
      const [code = ReasonCode.unspecifiedError] = await link.subscribe(
        // without No Local: the bridge has published them itself
        [{ topicFilter, qos: 1, noLocal: false, retainAsPublished: true, retainHandling: 1 }],
        { subscriptionIdentifiers: [identifierOf(topicFilter)] },
      );
      if (code >= ReasonCode.unspecifiedError)
        throw new BridgeError('UNREACHED', `this broker refuses the subscription to ${topicFilter}`);
    } finally {
      link.close('the dead letters are queued');
    }
  }
}
