// Counts the dead letters of a bridge that wait for a resend. The count is polled, and the stream has the dead letters
// of all bridges, so it is read from its start only after a resend or an erasure, or after retention has deleted a
// counted one.

import { splitRejection } from '@robustmq/mqtt-broker/client/internal';
import { deadLetterPrefix, isInbound } from '../contract/dead-letter-format.js';
import { codeIn } from '../contract/reason.js';
import { deadLetterStreamOf } from './dead-letter-space.js';
import { COUNTED_MAX, type DeadLetterResenderDeps, pendingDeadLetters } from './resend-dead-letters.js';

export interface WaitingDeadLetters {
  readonly count: number;
  /** Whether counting stopped at the limit. */
  readonly hasMore: boolean;
  readonly stream: string;
  readonly firstOffset?: number;
  /** The latest one that was counted. Its reason may quote the message. */
  readonly latest?: {
    readonly offset: number;
    readonly topicName: string;
    readonly reason: string | undefined;
    /** The status or error code in the reason, which anyone may see. */
    readonly code: string | undefined;
  };
}

interface Progress {
  readonly waiting: WaitingDeadLetters;
  /** Identifies the stream, the last resend and the last erasure. */
  readonly source: string;
  /** The dead letters below this offset are counted. */
  readonly next: number;
  /** The end of the stream before the count. A read may lag behind it, so only the next count is sure to reach it. */
  readonly logEnd: number;
}

export class DeadLetterTally {
  readonly #name: string;
  readonly #deps: DeadLetterResenderDeps;
  #known: Progress | undefined;
  #counting: Promise<WaitingDeadLetters | undefined> | undefined;

  constructor(name: string, deps: DeadLetterResenderDeps) {
    this.#name = name;
    this.#deps = deps;
  }

  /** Returns undefined if no stream stores dead letters. Errors: MetaError, StorageError. */
  count(): Promise<WaitingDeadLetters | undefined> {
    this.#counting ??= this.#update().finally(() => {
      this.#counting = undefined;
    });
    return this.#counting;
  }

  async #update(): Promise<WaitingDeadLetters | undefined> {
    const { broker, records } = this.#deps;
    const prefix = deadLetterPrefix(this.#name);
    const [stream, record] = await Promise.all([
      deadLetterStreamOf((filter) => broker.admin.streams.list(filter)),
      records.get(this.#name),
    ]);
    if (stream === undefined) return undefined;
    const { name, logStart, logEnd } = stream;
    const { bridges } = broker.admin;
    const source = JSON.stringify([name, bridges.shardOf(`${prefix}#`), record?.resent, bridges.erasures]);
    const isValid = this.#known?.source === source && (this.#known.waiting.firstOffset ?? logStart) >= logStart;
    const known = isValid ? this.#known : undefined;
    if (known && (known.waiting.hasMore || known.next >= logEnd)) return known.waiting;
    let waiting: WaitingDeadLetters = known?.waiting ?? { count: 0, hasMore: false, stream: name };
    for await (const letter of pendingDeadLetters(this.#name, this.#deps, known && Math.max(known.next, logStart))) {
      const { position: offset, topicName, properties } = letter;
      if (isInbound(letter)) continue;
      if (waiting.count === COUNTED_MAX) {
        waiting = { ...waiting, hasMore: true };
        break;
      }
      const { count, firstOffset = offset, latest } = waiting;
      const { reason } = splitRejection(properties?.userProperties ?? []);
      waiting = {
        ...waiting,
        count: count + 1,
        firstOffset: Math.min(firstOffset, offset),
        latest:
          latest && latest.offset > offset
            ? latest
            : { offset, topicName: topicName.slice(prefix.length), reason, code: codeIn(reason ?? '') },
      };
    }
    this.#known = { waiting, source, logEnd, next: Math.max(known?.logEnd ?? 0, (waiting.latest?.offset ?? -1) + 1) };
    return waiting;
  }
}
