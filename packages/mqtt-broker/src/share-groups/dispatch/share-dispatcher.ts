// Dispatches the messages of shared subscriptions. A message goes to its group's queue (group-queue.ts), which assigns
// it to a member. If the queue refuses it, it waits in the group's backlog until a member has capacity.

import { RateLimitedLog } from '@robustmq/stdx/rate-limited-log';
import { expiryNow, type OutgoingMessage } from '../../protocol/outgoing-message.js';
import { type DeadLetterWriter, type GroupAssignment, NO_OWNER } from '../../sessions/delivery/delivery-interfaces.js';
import { checkExpiry } from '../../sessions/delivery/message-expiry.js';
import { PacedWakeups } from '../../sessions/delivery/paced-wakeups.js';
import type { GroupMember } from '../../sessions/delivery/share-group-member.js';
import { shareName } from '../../sessions/delivery/subscriber-queue.js';
import type { ShareGroupPolicies } from '../../sessions/routing/share-group-policy.js';
import type { ShareStrategy } from '../../sessions/routing/share-strategy.js';
import type { SharedGroup } from '../../sessions/routing/shared-group.js';
import type { StoredAt } from '../../storage/log/message-position.js';
import { ShardReader } from '../../storage/log/shard-reader.js';
import type { UnreadRange } from '../../storage/log/unread-offset-tracker.js';
import { describeFailure } from '../jobs/delivery-failures.js';
import type { GroupName } from '../jobs/share-groups.js';
import { type NodeQueueState, nodeLimitsOf } from './group-queue.js';
import { ShareBacklog, type ShareBacklogDeps, type WaitingMessage } from './share-backlog.js';

export interface ShareDispatcherDeps extends ShareBacklogDeps {
  readonly policies: ShareGroupPolicies;
  /** Creates the strategy that the group's current policy names. */
  readonly strategyFor: (group: string, filter: string) => ShareStrategy;
  /** Returns the groups to which the member belongs. */
  readonly groupsOf: (member: GroupMember) => ReadonlySet<SharedGroup<GroupMember>> | undefined;
  readonly groupsMatching: (topicName: string) => readonly SharedGroup<GroupMember>[];
}

export class ShareDispatcher {
  readonly #deps: ShareDispatcherDeps;
  readonly #qos0Log: RateLimitedLog;
  readonly #wakeups: PacedWakeups<GroupMember>;
  readonly #backlogs = new Map<string, ShareBacklog>();
  /** Backlogs that have messages to dispatch, by group. Checked when a member has capacity again. */
  readonly #working = new Map<SharedGroup<GroupMember>, ShareBacklog>();
  /** Saves building a key for each message. */
  readonly #byGroup = new Map<SharedGroup<GroupMember>, ShareBacklog>();
  /** Whether this broker is the group coordinator. */
  isCoordinator = true;
  readonly storesAll: boolean;
  readonly #node: NodeQueueState & { readonly wake: (backlog: ShareBacklog) => void };

  constructor(deps: ShareDispatcherDeps) {
    this.#deps = deps;
    const limits = nodeLimitsOf(deps.queueBudget.bytesMax);
    this.#node = { isPaused: false, bufferedBytes: 0, scheduled: 0, ...limits, wake: (backlog) => this.wake(backlog) };
    this.#qos0Log = new RateLimitedLog(deps.clock, deps.logger, { level: 'warn', linesMax: 1, windowMs: 60_000 });
    this.#wakeups = new PacedWakeups(deps.clock, (member) => this.#pumpGroupsOf(member));
    this.storesAll = deps.storesAll;
    deps.policies.onChange((groups) => {
      for (const backlog of this.#backlogs.values()) {
        if (!groups.has(backlog.name.group)) continue;
        this.#configure(backlog);
        this.wake(backlog);
      }
    });
  }

  /** Yields the groups that this broker coordinates. */
  *backlogs(): Iterable<ShareBacklog> {
    for (const backlog of this.#backlogs.values()) if (!backlog.isDelegate) yield backlog;
  }

  get size(): number {
    return this.#backlogs.size;
  }

  /** Whether members have unacknowledged stored messages from this broker. */
  get hasAssigned(): boolean {
    return [...this.#backlogs.values()].some(({ hasAssigned, queue }) => hasAssigned && queue.awaitsOutcomes);
  }

  /** Returns whether the group has a cursor and its messages are stored. Otherwise they are queued in memory. */
  needsCursor({ members }: SharedGroup<GroupMember>): boolean {
    return this.storesAll || members.some(({ session, qos }) => qos > 0 && session.lifetime === 'durable');
  }

  /** Returns the group's backlog, creating it on first use. */
  backlogOf(group: SharedGroup<GroupMember>): ShareBacklog {
    const known = this.#byGroup.get(group);
    if (known !== undefined) return known;
    const backlog = this.find(group) ?? new ShareBacklog(group, this.#deps, this.#node);
    if (this.#working.delete(backlog.group)) this.#working.set(group, backlog);
    this.#byGroup.delete(backlog.group);
    backlog.group = group;
    this.#backlogs.set(backlogKey(group), backlog);
    this.#byGroup.set(group, backlog);
    this.#configure(backlog);
    return backlog;
  }

  #configure({ group, queue }: ShareBacklog): void {
    const strategy = this.#deps.strategyFor(group.group, group.filter);
    // An unchanged strategy keeps its state.
    if (strategy.constructor !== group.strategy.constructor || strategy.keyOf !== group.strategy.keyOf)
      group.strategy = strategy;
    queue.configure(this.#deps.policies.get(group.group));
  }

  find(name: { readonly group: string; readonly filter: string }): ShareBacklog | undefined {
    return this.#backlogs.get(backlogKey(name));
  }

  /** Removes the backlog when the last member has left. */
  forget(name: { readonly group: string; readonly filter: string }): ShareBacklog | undefined {
    const backlog = this.find(name);
    if (backlog === undefined) return undefined;
    this.#backlogs.delete(backlogKey(name));
    this.#working.delete(backlog.group);
    backlog.end();
    this.#byGroup.delete(backlog.group);
    return backlog;
  }

  canResend(name: GroupName): boolean {
    return this.isCoordinator && !this.#node.isPaused && this.find(name) !== undefined;
  }

  /** Delivers a dead letter again. Resolves with true when it is settled, or false if the group is not here. */
  async resend(name: GroupName, message: OutgoingMessage): Promise<boolean> {
    return this.canResend(name) && (await this.find(name)?.queue.resend(message)) === true;
  }

  /**
   * Returns the writer for a QoS 2 message that a local session owns, if its group has a delivery limit. The session log
   * does not record the group, so after a restart or migration, the first matching group with a limit is assumed.
   */
  deadLetterWriter(member: GroupMember, { message, owner, monitoring }: GroupAssignment): DeadLetterWriter | undefined {
    const { groupsOf, groupsMatching, policies, deadLetter } = this.#deps;
    const groups = monitoring?.group
      ? [monitoring.group]
      : groupsMatching(message.topicName).filter((group) => groupsOf(member)?.has(group));
    const name = groups.find(({ group }) => policies.get(group)?.deliveriesMax !== undefined);
    if (name === undefined || (groups.length > 1 && owner !== NO_OWNER)) return undefined; // the dispatching broker knows
    return (rejection) => deadLetter({ name, message, reason: describeFailure(rejection), attempts: 1 });
  }

  /** Dispatches a stored message to the groups whose coordinator has delegated its shard to this broker. */
  dispatchDelegated(message: OutgoingMessage, groups: Iterable<SharedGroup<GroupMember>>, at: StoredAt): void {
    if (this.isCoordinator || message.qos === 0 || this.#byGroup.size === 0) return;
    for (const group of groups) {
      const backlog = this.#byGroup.get(group);
      if (backlog?.isDelegate && backlog.isDelegatedHere(at.shard)) this.dispatch(message, group, at);
    }
  }

  dispatch(message: OutgoingMessage, group: SharedGroup<GroupMember>, at: StoredAt | undefined): void {
    const backlog = this.backlogOf(group);
    // Skip the message while the group's cursor is being loaded. The cursor is at or before this message, so the group
    // reads the message from the log later.
    if (message.qos > 0 && !backlog.isDurable && this.storesAll) return;
    if (
      at !== undefined &&
      backlog.isDurable &&
      (backlog.startsAfter(at) || !this.#dispatchesNow(backlog, { message, at }))
    )
      return;
    const stored = backlog.isDurable ? at : undefined;
    if (message.qos === 0) {
      if (backlog.queue.offerQoS0(message) === 'refused') this.dropQoS0(backlog.name, message.topicName);
    } else if (backlog.memoryQueue.length > 0 || backlog.queue.offer(message, stored) === 'refused')
      this.#wait(backlog, { message, at: stored });
    else if (backlog.queue.hasWaiting) this.#working.set(group, backlog);
  }

  /** Counts a QoS 0 message that no member of the group handles. */
  dropQoS0(name: GroupName, topic: string): void {
    const { stats, policies } = this.#deps;
    const backlog = this.find(name);
    const dropped = { client: shareName(name), topic };
    if (backlog?.group.members.some(({ session }) => session.isConnected)) stats.onCongested(undefined, dropped);
    else stats.drop('congested', dropped); // not a limit: QoS 0 is not queued for offline members
    if (!policies.isQueue(name)) return;
    if (backlog !== undefined) backlog.queue.droppedAtQoS0++;
    this.#qos0Log.log(
      { queue: name.group, topic },
      'a queue has dropped a message, because it was published at QoS 0 and no worker could take it: publish jobs at QoS 1',
    );
  }

  /**
   * Returns whether a stored message is dispatched to the group now. If not, its position is recorded for a later read.
   */
  #dispatchesNow(
    backlog: ShareBacklog,
    { message, at }: { readonly message: OutgoingMessage; readonly at: StoredAt },
  ): boolean {
    if (backlog.skips(at)) return false;
    const isHere = backlog.tryGoOnline();
    if (isHere && backlog.isLive(at.shard)) return true;
    if (message.qos === 0) return false;
    if (isHere) backlog.markUnread(at);
    else this.#deps.offlineIndex.record([backlog.offlineOffsets], at);
    this.#working.set(backlog.group, backlog);
    return false;
  }

  /**
   * Called when the member has capacity again or has reconnected. Runs for every acknowledgement, so it is cheap when
   * nothing is queued.
   */
  onCapacity(member: GroupMember): void {
    if (this.#working.size > 0 && this.#deps.groupsOf(member) !== undefined) this.#wakeups.wake(member);
  }

  *#pumpGroupsOf(member: GroupMember): Generator<void> {
    const groups = this.#deps.groupsOf(member);
    if (groups === undefined) return;
    // Iterate over the smaller set, because either may be large.
    for (const group of groups.size < this.#working.size ? groups : this.#working.keys()) {
      const backlog = groups.has(group) ? this.#working.get(group) : undefined;
      if (backlog !== undefined) {
        if (!this.#deps.inboxes.canTake(member)) return;
        this.#pump(backlog);
      }
      yield;
    }
  }

  /** Called when the member has connected or disconnected, or its permissions have changed. */
  onMemberChanged(member: GroupMember): void {
    for (const group of this.#deps.groupsOf(member) ?? []) this.#byGroup.get(group)?.queue.onMembersChanged();
  }

  /** Continues to dispatch a suspended shard, if that is possible yet. */
  resume(backlog: ShareBacklog, shard: number): void {
    if (!backlog.resume(shard) || !backlog.hasWork) return;
    this.#working.set(backlog.group, backlog);
    this.#read(backlog); // also without capacity, so that the cursor passes the records of other topics
  }

  /** Called when members of any group may have capacity again. */
  onAnyCapacity(): void {
    for (const backlog of [...this.#working.values()]) this.#pump(backlog);
  }

  /** Stops dispatching to members. New messages are queued. */
  pause(): void {
    this.#node.isPaused = true;
  }

  close(): void {
    this.#working.clear();
    for (const { memoryQueue, reader, queue } of this.#backlogs.values()) {
      reader?.cancelRetry();
      memoryQueue.close();
      queue.close();
    }
  }

  /** Starts dispatching from a backlog that may have messages to read, for example after its cursor was loaded. */
  wake(backlog: ShareBacklog): void {
    if (!backlog.hasWork) return;
    this.#working.set(backlog.group, backlog);
    this.#pump(backlog);
  }

  #wait(backlog: ShareBacklog, waiting: WaitingMessage): void {
    const wasCrowded = backlog.memoryQueue.isCrowded;
    if (waiting.message.publishedAtMs === 0) waiting.message.stamp(this.#deps.clock.wallTime());
    if (waiting.at !== undefined) backlog.markUnread(waiting.at);
    else if (backlog.memoryQueue.push(waiting, backlog.name) === 'dropped') return;
    if (!wasCrowded && backlog.memoryQueue.isCrowded)
      for (const { session } of backlog.group.members) session.expedite?.();
    this.#working.set(backlog.group, backlog);
  }

  #pump(backlog: ShareBacklog): void {
    if (!this.#working.has(backlog.group) || this.#node.isPaused) return;
    if (!backlog.queue.hasCapacity) return;
    backlog.tryGoOnline();
    if (backlog.reader?.isReading) backlog.queue.dispatchWaiting();
    else this.#read(backlog);
  }

  #read(backlog: ShareBacklog): void {
    backlog.reader ??= this.#openReader(backlog);
    backlog.reader.start();
  }

  #openReader(backlog: ShareBacklog): ShardReader {
    return new ShardReader(this.#deps.reader, {
      consumer: backlog.consumer,
      queue: backlog.shareName,
      keepsPage: true,
      next: () => this.#next(backlog),
      endOfRange: (range) => (this.find(backlog.name) === backlog ? backlog.endOfRange(range) : undefined),
      offer: (message, at, nowMs) => {
        if (!backlog.isQueued(message, at)) return 'taken';
        if (this.#node.isPaused) return 'refused'; // the final cursor may not include an expiry
        if (backlog.queue.assignIfAdopted(message, at)) return 'taken';
        if (checkExpiry(message, nowMs, this.#deps.stats, backlog.shareName)) return backlog.queue.offer(message, at);
        backlog.onCursorMoved(at.shard); // no acknowledgement may follow
        return 'taken';
      },
      moveTo: (at) => backlog.moveTo(at),
    });
  }

  /**
   * Dispatches the returned messages and the messages queued in memory, then returns the next range of the log to read.
   */
  #next(backlog: ShareBacklog): UnreadRange | undefined {
    if (!this.#working.has(backlog.group)) return undefined;
    if (backlog.queue.dispatchWaiting() === 'refused' || this.#dispatchQueued(backlog) === 'refused') return undefined;
    if (!backlog.hasWork) this.#working.delete(backlog.group);
    return backlog.next();
  }

  #dispatchQueued(backlog: ShareBacklog): 'taken' | 'refused' {
    const { memoryQueue } = backlog;
    for (let next = memoryQueue.peek(); next !== undefined; next = memoryQueue.peek()) {
      if (this.#checkExpiry(next, backlog) && backlog.queue.offer(next.message, next.at) === 'refused')
        return 'refused';
      if (memoryQueue.peek() === next) memoryQueue.shift(); // unless a hook's message has displaced it
    }
    return 'taken';
  }

  #checkExpiry({ message }: WaitingMessage, { shareName: group }: ShareBacklog): boolean {
    return checkExpiry(message, expiryNow(this.#deps.clock, message), this.#deps.stats, group);
  }
}

function backlogKey({ group, filter }: { readonly group: string; readonly filter: string }): string {
  return `${group}/${filter}`; // group names contain no slash
}
