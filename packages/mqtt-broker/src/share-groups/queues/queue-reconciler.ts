// Makes the share groups follow the stored queues. Every broker gives each queue a member that is always offline, so
// that its messages are stored and its group never ends. The group coordinator also carries out the requested changes.

import type { Clock } from '@robustmq/stdx/clock';
import { errorMessage } from '@robustmq/stdx/coded-error';
import type { Logger } from '@robustmq/stdx/logger';
import { RateLimitedLog } from '@robustmq/stdx/rate-limited-log';
import { retryUntilAborted } from '@robustmq/stdx/retry';
import { SerialQueue } from '@robustmq/stdx/serial-queue';
import type { FilterAnnouncer } from '../../cluster/filter-announcer.js';
import type { OutgoingMessage } from '../../protocol/outgoing-message.js';
import { topicMatches } from '../../protocol/topic-filter.js';
import { QUEUE_MEMBER } from '../../sessions/delivery/share-group-member.js';
import type { ShareGroupPolicies } from '../../sessions/routing/share-group-policy.js';
import type { SessionIndex } from '../../sessions/state/subscription-index-types.js';
import type { Uptime } from '../../storage/uptime/uptime.js';
import { periodAhead } from '../../storage/uptime/uptime-history.js';
import type { FilterChange, GroupCoordinator } from '../coordinator/group-coordinator.js';
import { AckedOffsetTracker, settledInBoth } from '../dispatch/acked-offset-tracker.js';
import type { MessagePredicate, ShareBacklog } from '../dispatch/share-backlog.js';
import type { ShareDispatcher } from '../dispatch/share-dispatcher.js';
import type { GroupName } from '../jobs/share-groups.js';
import { deletedBy, type EarlierMessages, neverQueued, withNarrowing } from './filter-narrowing.js';
import { changeIdOf, type QueueRecord, subscriptionsOf, wideningsOf } from './queue-record.js';
import type { QueueStore } from './queue-store.js';

interface QueueReconcilerDeps {
  readonly clock: Clock;
  readonly logger: Logger;
  readonly uptime: Pick<Uptime, 'current'>;
  readonly store: QueueStore;
  readonly index: SessionIndex;
  readonly announcer: FilterAnnouncer;
  readonly sharePolicies: ShareGroupPolicies;
  readonly shareDispatcher: ShareDispatcher;
  readonly groupCoordinator: GroupCoordinator;
  /** Returns whether all brokers have the feature `filterStarts`. */
  readonly mayStoreStart: () => boolean;
  /** Returns the highest log end known to this broker, by message shard. */
  readonly knownEnds: () => readonly number[];
  /** Returns the offset up to which this broker has dispatched, by message shard. */
  readonly ends: () => readonly number[];
  /** Resolves when this broker has dispatched up to the current log ends. */
  readonly catchUp: () => Promise<void>;
  /** Adds or removes the dead-letter stream. */
  readonly updateStreams: () => Promise<void>;
  /** Records the deletion of a backlog, except for the messages that match `keptFilter`. */
  readonly onDeleting: (backlog: ShareBacklog, keptFilter?: string) => void;
}

const RETRY_MS = 500;
const SUBSCRIPTION = {
  session: QUEUE_MEMBER,
  qos: 1,
  retainAsPublished: false,
  subscriptionIdentifier: undefined,
} as const;

const hasNewFilter = (before: QueueRecord | undefined, { state, queue }: QueueRecord): boolean =>
  state === 'creating' || (state === 'changingFilter' && before?.queue.filter !== queue.filter);

export class QueueReconciler {
  readonly #deps: QueueReconcilerDeps;
  readonly #log: RateLimitedLog;
  /** The coordinator's steps, by group. */
  readonly #steps = new Map<string, SerialQueue>();
  /** Resolves when the streams reflect the last change. Never rejects. */
  streamsUpdated: Promise<void> = Promise.resolve();

  constructor(deps: QueueReconcilerDeps) {
    this.#deps = deps;
    this.#log = new RateLimitedLog(deps.clock, deps.logger, { level: 'warn' });
  }

  onChange(previous: ReadonlyMap<string, QueueRecord | undefined>): void {
    const { store, sharePolicies, updateStreams } = this.#deps;
    sharePolicies.setQueues(Array.from(previous.keys(), (group) => [group, store.records.get(group)?.queue]));
    const updated = updateStreams().catch((error: unknown) => this.#log.log({}, errorMessage(error)));
    this.streamsUpdated = this.streamsUpdated.then(() => updated);
    for (const [group, before] of previous) {
      const record = store.records.get(group);
      this.#replaceMembers(subscriptionsOf(before), subscriptionsOf(record));
      if (record === undefined) this.#steps.delete(group);
      else this.#coordinate(record, hasNewFilter(before, record) ? 'new' : 'known');
    }
  }

  /** Resumes all queues and their incomplete changes, if this broker is the coordinator. */
  resume(): void {
    for (const record of this.#deps.store.records.values()) this.#coordinate(record, 'known');
  }

  /** Describes the last change of the filter to a queue that resumes at these cursors. */
  lastChangeOf({ group, filter }: GroupName, cursors: readonly number[]): FilterChange {
    const record = this.#deps.store.records.get(group);
    if (record === undefined || !subscriptionsOf(record).some((one) => one.filter === filter))
      return { id: undefined, stage: 'passed' };
    const id = changeIdOf(record, filter);
    if (record.state === 'changingFilter') return { id, stage: filter === record.queue.filter ? 'pending' : 'rewound' };
    return { id, stage: record.rewoundAt?.some((end, shard) => (cursors[shard] ?? 0) < end) ? 'rewound' : 'passed' };
  }

  /** Returns the filter that has the queue's backlog, if this group may be left over from an earlier one. */
  successorOf({ group, filter }: GroupName): string | undefined {
    const record = this.#deps.store.records.get(group);
    if (record?.state === 'changingFilter' && record.queue.filter === filter) return record.previousFilter;
    return record?.rewoundAt !== undefined && record.queue.filter !== filter ? record.queue.filter : undefined;
  }

  deletedFrom({ group, filter }: GroupName): MessagePredicate | undefined {
    const record = this.#deps.store.records.get(group);
    if (record === undefined || !subscriptionsOf(record).some((one) => one.filter === filter)) return undefined;
    const { narrowings = [] } = record;
    const widenings = wideningsOf(record, filter);
    if (narrowings.length + widenings.length === 0) return undefined;
    const isDeleted = deletedBy(narrowings, this.#deps.clock);
    const isForeign = neverQueued(widenings, this.#deps.clock);
    return (message, at) => isDeleted(message, at) || isForeign(message, at);
  }

  #replaceMembers(before: readonly GroupName[], after: readonly GroupName[]): void {
    const { index, announcer, groupCoordinator } = this.#deps;
    for (const name of after)
      if (index.addShared(name, SUBSCRIPTION) === 'added') void announcer.hold(name.filter, 'shared');
    for (const name of before) {
      if (after.some(({ filter }) => filter === name.filter)) continue;
      index.removeShared(name, QUEUE_MEMBER);
      announcer.release(name.filter, 'shared');
      groupCoordinator.onQueueRemoved(name);
    }
  }

  /** `age` is that of the current filter. A new one ignores a cursor that was left behind by an ended group. */
  #coordinate(record: QueueRecord, age: 'new' | 'known'): void {
    const { clock, store, shareDispatcher, groupCoordinator } = this.#deps;
    if (!shareDispatcher.isCoordinator) return;
    for (const name of subscriptionsOf(record))
      void groupCoordinator.ensureCursor(name, name.filter === record.queue.filter ? age : 'known');
    if (record.state === 'active') return;
    const { group } = record.queue;
    const complete = () => store.complete(group, (current) => this.#carryOut(current));
    const onRetry = (error: unknown) => this.#log.log({ group }, `a queue change is delayed: ${errorMessage(error)}`);
    const steps = this.#steps.get(group) ?? new SerialQueue();
    this.#steps.set(group, steps);
    void steps.run(() => retryUntilAborted(complete, { clock, delays: RETRY_MS, signal: store.closed, onRetry }));
  }

  async #carryOut(record: QueueRecord): Promise<QueueRecord | undefined> {
    const { announcer, groupCoordinator, shareDispatcher, knownEnds, mayStoreStart } = this.#deps;
    const { queue } = record;
    for (const name of subscriptionsOf(record)) await groupCoordinator.ensureCursor(name, 'known');
    if (record.state === 'deleting') return void (await this.#purge(queue));
    await announcer.hold(queue.filter, 'shared'); // a peer may not have seen the record yet
    announcer.release(queue.filter, 'shared');
    if (record.state !== 'changingFilter') return { queue, state: 'active' };
    const own = record.start === undefined && mayStoreStart() ? shareDispatcher.find(queue) : undefined;
    if (own?.isDurable) return { ...record, start: this.#messagesBelow(own.cursors()) };
    const previous = { group: queue.group, filter: record.previousFilter };
    await groupCoordinator.moveCursor(queue, (backlog) => {
      const carried = shareDispatcher.find(previous);
      const from = carried?.cursors() ?? [];
      const kept = carried?.unloggedMessages().filter(({ topicName }) => topicMatches(queue.filter, topicName)) ?? [];
      // Until it had a cursor, the new filter queued in memory, also the messages that the old one has in the log.
      const isCopy = (message: OutgoingMessage) =>
        !backlog.queue.unlogged.has(message) &&
        message.publishedAtMs >= (record.changeId ?? Number.POSITIVE_INFINITY) &&
        topicMatches(previous.filter, message.topicName);
      // What the new filter has passed or settled returns only if the old one still has it.
      const passed = new AckedOffsetTracker(backlog.settledOffsets());
      const isDeleted = this.deletedFrom(queue);
      const wasDeleted = this.deletedFrom(previous);
      return {
        cursors: backlog.cursors().map((offset, shard) => Math.min(offset, from[shard] ?? offset)),
        unlogged: [...kept, ...backlog.unloggedMessages().filter((message) => !isCopy(message))],
        settled: carried && settledInBoth(backlog.settledOffsets(), carried.settledOffsets()),
        changeId: record.changeId,
        isDeleted: (message, at) =>
          isDeleted?.(message, at) === true ||
          (passed.has(at) && (!topicMatches(previous.filter, message.topicName) || wasDeleted?.(message, at) === true)),
      };
    });
    // A crash may return the queue to its committed cursor.
    const committed = shareDispatcher.find(queue)?.committedAt ?? [];
    const ends = await this.#purge(previous, queue.filter);
    const change = { from: previous.filter, to: queue.filter, ...this.#messagesBelow(ends) };
    const narrowings = withNarrowing(record.narrowings ?? [], change, committed);
    const needed = wideningsOf(record, queue.filter, committed);
    const widenings = needed.length > 0 ? needed : undefined;
    return { queue, state: 'active', rewoundAt: knownEnds(), changeId: record.changeId, narrowings, widenings };
  }

  #messagesBelow(ends: readonly number[]): EarlierMessages {
    const { clock, uptime } = this.#deps;
    return { ends, atMs: Math.ceil(clock.wallTime()), aheadMs: periodAhead(uptime.current()) };
  }

  /** Deletes the backlog, also if the group still has members. Returns the offsets at which it ended. */
  async #purge(name: GroupName, keptFilter?: string): Promise<readonly number[]> {
    const { groupCoordinator, onDeleting, ends, catchUp } = this.#deps;
    await catchUp(); // the backlog must contain what the peers have acknowledged
    let cursors: readonly number[] = [];
    await groupCoordinator.moveCursor(name, (backlog) => {
      onDeleting(backlog, keptFilter);
      cursors = [...ends()];
      return { cursors, unlogged: [] };
    });
    return cursors;
  }
}
