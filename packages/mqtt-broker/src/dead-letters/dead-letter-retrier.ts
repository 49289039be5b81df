// Hands the dead letters whose retry is requested to their queues. It runs on the group coordinator.
//
// A dead letter stays stored until its job is settled, so a crash, a failover or a change of the queue repeats the
// retry and loses nothing.

import { MiB } from '@robustmq/stdx/byte-size';
import { OutgoingMessage } from '../protocol/outgoing-message.js';
import { topicMatches } from '../protocol/topic-filter.js';
import type { ShareGroupPolicies } from '../routing/share-group-policy.js';
import type { ShareDispatcher } from '../shared-subscriptions/share-dispatcher.js';
import type { GroupName } from '../shared-subscriptions/share-groups.js';
import type { DeadLetterShard, LetterEntry } from './dead-letter-shard.js';

export interface DeadLetterRetrierDeps {
  readonly shard: DeadLetterShard;
  readonly sharePolicies: ShareGroupPolicies;
  readonly shares: Pick<ShareDispatcher, 'canResend' | 'resend' | 'isCoordinator'>;
}

/** The jobs that one queue holds in memory. */
interface Window {
  /** By job id. An entry leaves when its queue has closed, or when its dead letter is removed. */
  readonly entries: Map<string, LetterEntry>;
  readonly settled: LetterEntry[];
}

const WINDOW = { jobs: 256, bytes: 4 * MiB } as const;

/** The methods must not run concurrently, and reject with StorageError. */
export class DeadLetterRetrier {
  readonly #deps: DeadLetterRetrierDeps;
  readonly #onSettled: () => void;
  readonly #windows = new Map<string, Window>();

  constructor(deps: DeadLetterRetrierDeps, onSettled: () => void) {
    this.#deps = deps;
    this.#onSettled = onSettled;
  }

  /** Returns the number of retried jobs that the queue has been given. */
  handedOver(queue: string): number {
    return this.#windows.get(queue)?.entries.size ?? 0;
  }

  /** Removes the dead letters of the settled jobs, unless a job has failed again. */
  async removeSettled(): Promise<void> {
    const { shard } = this.#deps;
    for (const [queue, { entries, settled }] of this.#windows) {
      const batch = [...settled];
      if (batch.length > 0) {
        await shard.catchUp();
        const isCurrent = ({ id, offset }: LetterEntry) => shard.queues.get(queue)?.all.get(id)?.offset === offset;
        await shard.remove(queue, batch.filter(isCurrent));
        await shard.catchUp();
      }
      for (const { id } of settled.splice(0, batch.length)) entries.delete(id);
      if (entries.size === 0) this.#windows.delete(queue);
    }
  }

  async fillWindows(): Promise<void> {
    const { shard, sharePolicies, shares } = this.#deps;
    for (const [group, { requested }] of shard.queues) {
      const filter = sharePolicies.queueFilterOf(group);
      if (requested.size > 0 && filter !== undefined && shares.canResend({ group, filter }))
        await this.#fill({ group, filter }, requested.values());
    }
  }

  async #fill(name: GroupName, requested: Iterable<LetterEntry>): Promise<void> {
    const { shard, shares, sharePolicies } = this.#deps;
    const window: Window = this.#windows.get(name.group) ?? { entries: new Map(), settled: [] };
    this.#windows.set(name.group, window);
    const batch: LetterEntry[] = [];
    let bytes = [...window.entries.values()].reduce((sum, entry) => sum + entry.bytes, 0);
    for (const entry of requested) {
      if (window.entries.size + batch.length >= WINDOW.jobs || bytes >= WINDOW.bytes) break;
      if (window.entries.has(entry.id) || !topicMatches(name.filter, entry.topicName)) continue;
      batch.push(entry);
      bytes += entry.bytes;
    }
    const letters = await shard.read(batch);
    if (!sharePolicies.isQueue(name)) return;
    for (const entry of batch) {
      const failed = letters.get(entry);
      window.entries.set(entry.id, entry);
      if (failed === undefined) {
        window.settled.push(entry); // a lost record is reported by the read
        continue;
      }
      void shares
        .resend(name, new OutgoingMessage(failed.message, 0, 'chunk'), entry.id, entry.offset)
        .then((isSettled) => {
          if (!isSettled) return void window.entries.delete(entry.id);
          window.settled.push(entry);
          this.#onSettled();
        });
    }
  }
}
