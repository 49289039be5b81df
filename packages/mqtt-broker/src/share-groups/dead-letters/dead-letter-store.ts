// Stores the dead letters of share groups in their stream. Those of a declared queue go to its own shard first, and the
// stream gets a copy.

import { setMaxListeners } from 'node:events';
import { MiB } from '@robustmq/stdx/byte-size';
import type { Clock } from '@robustmq/stdx/clock';
import { errorMessage } from '@robustmq/stdx/coded-error';
import type { Logger } from '@robustmq/stdx/logger';
import { RateLimitedLog, shortText } from '@robustmq/stdx/rate-limited-log';
import { retry } from '@robustmq/stdx/retry';
import { StorageError } from '@robustmq/storage-adapter';
import { isRefusedMessage } from '../../access/reserved-topics.js';
import type { EventLog } from '../../diagnostics/event-log.js';
import { MqttError } from '../../protocol/errors.js';
import { isErased } from '../../protocol/message.js';
import type { OutgoingMessage } from '../../protocol/outgoing-message.js';
import type { PublishPath } from '../../publishing/publish/publish-path.js';
import { shareName } from '../../sessions/delivery/subscriber-queue.js';
import type { ShareGroupPolicies } from '../../sessions/routing/share-group-policy.js';
import { encodeStoredMessage } from '../../storage/log/stored-message.js';
import type { StreamShards } from '../../storage/log/stream-shards.js';
import type { DiscardRecorder } from '../../storage/losses/discard-recorder.js';
import type { DeadLetterShard } from './dead-letter-shard.js';
import {
  type DeadLetterMessage,
  type FailedMessage,
  GROUP_DEAD_LETTERS,
  subscriptionOf,
  toDeadLetter,
  withJobId,
} from './group-dead-letter.js';

export interface DeadLetterStoreDeps {
  readonly clock: Clock;
  readonly logger: Logger;
  readonly events: EventLog;
  readonly discards: DiscardRecorder;
  readonly streams: StreamShards;
  readonly sharePolicies: ShareGroupPolicies;
  readonly publishPath: Pick<PublishPath, 'publishLocal'>;
  readonly shard: DeadLetterShard;
  /** Whether this broker may add to `shard`. If not, the group coordinator imports the dead letter from the stream. */
  readonly mayAdd: () => boolean;
}

type GivenUp = FailedMessage & { readonly message: OutgoingMessage };

const RETRY_MS = 500;
/** A replaced dead letter frees its space only in a later compaction, so most of the reserve must stay for deletions. */
const RESERVE_BYTES_MAX = 4 * MiB;
const TRUNCATED = 'a dead letter was too large to be stored whole';

export class DeadLetterStore {
  /** The dead letters stored since the start, by group name. Only configured groups have any. */
  readonly counts = new Map<string, number>();
  readonly #deps: DeadLetterStoreDeps;
  readonly #log: RateLimitedLog;
  readonly #closed = new AbortController();
  /** The messages of store(), and those whose attempt is running. Their groups and sessions bound both. */
  readonly #retried = new Set<GivenUp>();
  readonly #attempts = new Map<Promise<void>, GivenUp>();
  /** The size of the dead letters that may have used the disk reserve since one was last stored without it. */
  #reserveBytes = 0;

  constructor(deps: DeadLetterStoreDeps) {
    this.#deps = deps;
    this.#log = new RateLimitedLog(deps.clock, deps.logger, { level: 'warn' });
    setMaxListeners(0, this.#closed.signal); // one for each waiting dead letter
  }

  /**
   * Retries until the dead letter is stored. Rejects if the broker closes or the group loses its delivery limit first,
   * in which case the group must keep the message.
   */
  async store(failed: GivenUp, progress = { isAdded: false }): Promise<void> {
    this.#retried.add(failed);
    try {
      await retry(() => this.storeOnce(failed, progress), {
        clock: this.#deps.clock,
        delays: RETRY_MS,
        signal: this.#closed.signal,
        isRetryable: () => this.#hasLimit(failed),
      });
    } finally {
      this.#retried.delete(failed);
    }
  }

  /** Makes one attempt. All attempts must share `progress`, because a second append would undo a dismissal. */
  storeOnce(failed: GivenUp, progress: { isAdded: boolean }): Promise<void> {
    if (isErased(failed.message)) return Promise.resolve();
    const attempt = this.#attempt(failed, progress);
    const forget = () => this.#attempts.delete(attempt);
    this.#attempts.set(attempt, failed);
    attempt.then(forget, forget);
    return attempt;
  }

  copies(): GivenUp[] {
    return [...this.#retried, ...this.#attempts.values()];
  }

  /** Resolves when the attempts that are running have ended. */
  async settled(): Promise<void> {
    await Promise.allSettled(this.#attempts.keys());
  }

  async #attempt(failed: FailedMessage, progress: { isAdded: boolean }): Promise<void> {
    const { events } = this.#deps;
    const { name, message, reason, attempts } = failed;
    const fields = { group: name.group, topic: shortText(message.topicName), reason, attempts };
    // A dead letter is already stored. Another would return to the group that consumes them, without end.
    const isStored = isRefusedMessage(message.topicName);
    if (!isStored) {
      this.#closed.signal.throwIfAborted();
      await this.#publish(failed, progress).catch((error: unknown) => {
        this.#log.log(fields, `a dead letter cannot be stored yet: ${errorMessage(error)}`);
        throw error;
      });
      this.counts.set(name.group, 1 + (this.counts.get(name.group) ?? 0));
    }
    const outcome = isStored ? 'remains a dead letter' : 'is stored as a dead letter';
    this.#log.log(fields, `a message of a share group ${outcome}`);
    events.add('dropped', {
      client: shareName(name),
      topic: message.topicName,
      action: 'dead letter',
      reason: `its delivery failed; it ${outcome}`,
      unredacted: `${reason}; it ${outcome}`,
    });
  }

  close(): void {
    this.#closed.abort();
  }

  async #publish(failed: FailedMessage, progress: { isAdded: boolean }): Promise<void> {
    const { publishPath, discards, sharePolicies } = this.#deps;
    const { jobId, name } = failed;
    let letter = toDeadLetter(failed);
    try {
      progress.isAdded ||= await this.#addToQueue(failed, letter, progress);
      // A queue without a delivery limit may have no stream.
      if (!progress.isAdded || this.#hasLimit(failed)) this.#checkStream();
      const isJob = jobId !== undefined && (progress.isAdded || sharePolicies.isQueue(name));
      await publishPath.publishLocal(isJob ? withJobId(letter, jobId, progress.isAdded ? 'queue' : 'stream') : letter);
    } catch (error) {
      const code = error instanceof StorageError ? error.code : undefined;
      // The stream has had a copy of this job. Waiting for another would prevent the retry that can free the disk.
      if (code === 'DISK_FULL' && failed.isRetried && progress.isAdded) return;
      if (code !== 'RECORD_TOO_LARGE') throw error;
      this.#checkStream();
      letter = toDeadLetter(failed, { truncates: true });
      await publishPath.publishLocal(letter);
    }
    // A truncated dead letter cannot be resent.
    if (!progress.isAdded && subscriptionOf(letter) === '')
      discards.record({ queue: shareName(name), cause: 'tooLarge', details: TRUNCATED });
  }

  #hasLimit({ name }: FailedMessage): boolean {
    return this.#deps.sharePolicies.get(name.group)?.deliveriesMax !== undefined;
  }

  /** Without the stream, a dead letter would reach only its current subscribers. */
  #checkStream(): void {
    if (this.#deps.streams.coveringThroughout(GROUP_DEAD_LETTERS) === undefined)
      throw new MqttError('STREAM_NOT_KEPT', 'its stream is not active; give all nodes the same queues and streams');
  }

  /** Resolves with false if only the stream can keep the dead letter. */
  async #addToQueue(
    { name, jobId: id, isRetried }: FailedMessage,
    letter: DeadLetterMessage,
    write: object,
  ): Promise<boolean> {
    const { shard, sharePolicies, mayAdd, clock } = this.#deps;
    const isWhole = subscriptionOf(letter) !== '';
    const fitsIndex = isRetried || shard.hasCapacity(name.group);
    if (id === undefined || !isWhole || !sharePolicies.isQueue(name) || !fitsIndex || !mayAdd()) return false;
    const stored = { ...letter, publisherId: '', publishedAtMs: Math.floor(clock.wallTime()), expiresAtMs: undefined };
    // A retried dead letter can be neither retried nor dismissed until it is replaced, so it may use the reserve.
    const bytes = isRetried ? encodeStoredMessage(stored).length : Number.POSITIVE_INFINITY;
    const letters = [{ id, letter: stored, write }];
    if (this.#reserveBytes + bytes > RESERVE_BYTES_MAX) {
      await shard.add(name.group, letters);
      this.#reserveBytes = 0;
    } else {
      this.#reserveBytes += bytes;
      await shard.add(name.group, letters, 'reclaim').catch((error: unknown) => {
        this.#reserveBytes = Math.max(0, this.#reserveBytes - bytes);
        throw error;
      });
    }
    shard.endWrites(name.group, letters);
    return true;
  }
}
