// Hands the dead letters whose retry is requested to their queues. It runs on the group coordinator.
//
// A dead letter stays stored until its job is settled, so a crash, a failover or a change of the queue repeats the
// retry and loses nothing.

import { OutgoingMessage } from '../../protocol/outgoing-message.js';
import { topicMatches } from '../../protocol/topic-filter.js';
import type { ShareGroupPolicies } from '../../sessions/routing/share-group-policy.js';
import type { CachedPageReader } from '../../storage/log/cached-page-reader.js';
import type { ShareBacklog } from '../dispatch/share-backlog.js';
import type { ShareDispatcher } from '../dispatch/share-dispatcher.js';
import type { Reread } from '../jobs/group-message.js';
import type { DeadLetterShard, LetterEntry } from './dead-letter-shard.js';
import type { FailedMessage } from './group-dead-letter.js';

export interface DeadLetterRetrierDeps {
  readonly shard: DeadLetterShard;
  readonly reader: Pick<CachedPageReader, 'erasures'>;
  readonly sharePolicies: ShareGroupPolicies;
  readonly shareDispatcher: Pick<ShareDispatcher, 'canResend' | 'find' | 'isCoordinator'>;
}

interface RetrierEvents {
  readonly onSettled: () => void;
  readonly onReadFailed: (error: unknown) => void;
}

/** The jobs that one queue has been given. */
interface HandedOver {
  /** An id leaves when its queue has closed, or when its dead letter is removed. */
  readonly ids: Set<string>;
  readonly settled: LetterEntry[];
}

/** The number of dead letters that one append changes. */
export const BATCH_LETTERS = 2048;

export class DeadLetterRetrier {
  readonly #deps: DeadLetterRetrierDeps;
  readonly #events: RetrierEvents;
  readonly #queues = new Map<string, HandedOver>();
  /** The entries of `#nextRead`, which has not begun. */
  readonly #wanted: LetterEntry[] = [];
  #nextRead: Promise<Map<LetterEntry, FailedMessage>> | undefined;

  constructor(deps: DeadLetterRetrierDeps, events: RetrierEvents) {
    this.#deps = deps;
    this.#events = events;
  }

  /** Returns the number of retried jobs that the queue has been given. */
  handedOver(queue: string): number {
    return this.#queues.get(queue)?.ids.size ?? 0;
  }

  /**
   * Removes the dead letters of the settled jobs, unless a job has failed again. Calls must not overlap. Errors:
   * StorageError.
   */
  async removeSettled(): Promise<void> {
    const { shard } = this.#deps;
    for (const [queue, { ids, settled }] of this.#queues) {
      for (let left = settled.length; left > 0; left -= BATCH_LETTERS) {
        const batch = settled.slice(0, BATCH_LETTERS);
        await shard.catchUp();
        const isCurrent = ({ id, offset }: LetterEntry) => shard.queues.get(queue)?.all.get(id)?.offset === offset;
        await shard.remove(queue, batch.filter(isCurrent));
        await shard.catchUp();
        for (const { id } of settled.splice(0, batch.length)) ids.delete(id);
      }
      if (ids.size === 0) this.#queues.delete(queue);
    }
  }

  handOverAll(): void {
    const { shard, sharePolicies, shareDispatcher } = this.#deps;
    for (const group of shard.queues.keys()) {
      const filter = sharePolicies.queueFilterOf(group);
      const backlog = filter === undefined ? undefined : shareDispatcher.find({ group, filter });
      if (backlog?.isDurable && shareDispatcher.canResend(backlog.name)) this.handOver(backlog);
    }
  }

  handOver({ name: { group, filter }, queue }: ShareBacklog): void {
    const requested = this.#deps.shard.queues.get(group)?.requested;
    const { ids, settled }: HandedOver = this.#queues.get(group) ?? { ids: new Set(), settled: [] };
    if (requested === undefined || requested.size === ids.size) return;
    this.#queues.set(group, { ids, settled });
    for (const entry of requested.values()) {
      if (!queue.acceptsDeadLetterRetries) return;
      if (ids.has(entry.id) || !topicMatches(filter, entry.topicName)) continue;
      ids.add(entry.id);
      void queue.retryDeadLetter({ ...entry, read: () => this.#read(entry) }).then((isSettled) => {
        if (!isSettled) return void ids.delete(entry.id);
        settled.push(entry);
        this.#events.onSettled();
      });
    }
  }

  /** The calls that a queue makes together, before it awaits any, share their reads. */
  async #read(entry: LetterEntry): Promise<Reread> {
    const { erasures } = this.#deps.reader;
    this.#wanted.push(entry);
    this.#nextRead ??= Promise.resolve().then(() => {
      this.#nextRead = undefined;
      return this.#deps.shard.read(this.#wanted.splice(0));
    });
    try {
      const failed = (await this.#nextRead).get(entry);
      if (erasures !== this.#deps.reader.erasures) return await this.#read(entry);
      return failed === undefined ? 'absent' : new OutgoingMessage(failed.message, 0, 'chunk');
    } catch (error) {
      this.#events.onReadFailed(error);
      return 'failed';
    }
  }
}
