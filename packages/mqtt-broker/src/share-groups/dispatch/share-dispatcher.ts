// Dispatches the messages of shared subscriptions. A message goes to its group's queue (group-queue.ts), which assigns
// it to a member. If the queue refuses it, it waits in the group's backlog until a member has capacity.

import { assert } from '@robustmq/stdx/assert';
import { RateLimitedLog } from '@robustmq/stdx/rate-limited-log';
import { expiryNow, type OutgoingMessage } from '../../protocol/outgoing-message.js';
import { type DeadLetterWriter, type GroupAssignment, NO_OWNER } from '../../sessions/delivery/delivery-interfaces.js';
import { checkExpiry } from '../../sessions/delivery/message-expiry.js';
import { PacedWakeups } from '../../sessions/delivery/paced-wakeups.js';
import type { GroupMember } from '../../sessions/delivery/share-group-member.js';
import { groupKey, shareName } from '../../sessions/delivery/subscriber-queue.js';
import type { FilterGroups } from '../../sessions/routing/filter-groups.js';
import type { ShareGroupPolicies } from '../../sessions/routing/share-group-policy.js';
import type { ShareStrategy } from '../../sessions/routing/share-strategy.js';
import type { SharedGroup } from '../../sessions/routing/shared-group.js';
import type { StoredAt } from '../../storage/log/message-position.js';
import { ShardReader } from '../../storage/log/shard-reader.js';
import type { UnreadRange } from '../../storage/log/unread-offset-tracker.js';
import { describeFailure } from '../jobs/delivery-failures.js';
import type { GroupName } from '../jobs/share-groups.js';
import { GroupOffsets } from './group-offsets.js';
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

/** Maximum number of parked groups identified in the drop events of one QoS 0 message. The rest are only counted. */
const DROPS_NAMED_MAX = 8;

export class ShareDispatcher {
  readonly #deps: ShareDispatcherDeps;
  readonly #qos0Log: RateLimitedLog;
  readonly #wakeups: PacedWakeups<GroupMember>;
  readonly #backlogs = new Map<string, ShareBacklog>();
  /** Backlogs that have messages to dispatch, by group. Checked when a member has capacity again. */
  readonly #working = new Map<SharedGroup<GroupMember>, ShareBacklog>();
  /** Saves building a key for each message. */
  readonly #byGroup = new Map<SharedGroup<GroupMember>, ShareBacklog>();
  /** By filter, for as long as it has a backlog. */
  readonly #offsets = new Map<string, GroupOffsets<ShareBacklog>>();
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

  /** Also yields those for which it is a delegate. */
  allBacklogs(): Iterable<ShareBacklog> {
    return this.#backlogs.values();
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
    const backlog = this.find(group) ?? this.#createBacklog(group);
    if (this.#working.delete(backlog.group)) this.#working.set(group, backlog);
    this.#byGroup.delete(backlog.group);
    backlog.group = group;
    this.#backlogs.set(groupKey(group), backlog);
    this.#byGroup.set(group, backlog);
    this.#configure(backlog);
    return backlog;
  }

  #createBacklog(group: SharedGroup<GroupMember>): ShareBacklog {
    const offsets = this.#offsets.get(group.filter) ?? new GroupOffsets<ShareBacklog>();
    const backlog = new ShareBacklog(group, offsets, this.#deps, this.#node);
    offsets.readers.add(backlog);
    this.#offsets.set(group.filter, offsets);
    return backlog;
  }

  /** Returns the offsets of the messages queued for the filter's offline groups. */
  offsetsOf(filter: string): GroupOffsets<ShareBacklog> | undefined {
    return this.#offsets.get(filter);
  }

  #configure({ group, queue }: ShareBacklog): void {
    const strategy = this.#deps.strategyFor(group.group, group.filter);
    // An unchanged strategy keeps its state.
    if (strategy.constructor !== group.strategy.constructor || strategy.keyOf !== group.strategy.keyOf)
      group.strategy = strategy;
    queue.configure(this.#deps.policies.get(group.group));
  }

  find(name: { readonly group: string; readonly filter: string }): ShareBacklog | undefined {
    return this.#backlogs.get(groupKey(name));
  }

  /** Removes the backlog when the last member has left. */
  forget(name: { readonly group: string; readonly filter: string }): ShareBacklog | undefined {
    const backlog = this.find(name);
    if (backlog === undefined) return undefined;
    this.#backlogs.delete(groupKey(name));
    this.#working.delete(backlog.group);
    backlog.end();
    this.#byGroup.delete(backlog.group);
    const { readers } = backlog.offlineOffsets;
    readers.delete(backlog);
    if (readers.size === 0) this.#offsets.delete(name.filter);
    return backlog;
  }

  /**
   * Parks the groups that have no connected member. Call periodically, and never during a dispatch. A declared queue
   * stays active, because it counts and logs its own dropped messages.
   */
  parkOfflineGroups(): void {
    for (const backlog of this.#backlogs.values()) if (!this.#deps.policies.isQueue(backlog.name)) backlog.tryPark();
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
  dispatchDelegated(message: OutgoingMessage, shared: readonly FilterGroups<GroupMember>[], at: StoredAt): void {
    if (this.isCoordinator || message.qos === 0 || this.#byGroup.size === 0) return;
    for (const { filter } of shared)
      for (const backlog of this.#offsets.get(filter)?.readers ?? [])
        if (backlog.isDelegatedHere(at.shard)) this.dispatch(message, backlog.group, at);
  }

  /** Handles a message once for all offline groups of a filter. Returns the groups that need a call of dispatch(). */
  beginDispatch(
    message: OutgoingMessage,
    groups: FilterGroups<GroupMember>,
    at: StoredAt | undefined,
  ): readonly SharedGroup<GroupMember>[] {
    const { active, parked } = groups;
    if (message.qos === 0) {
      if (at === undefined && parked.size > 0) this.#dropForParked(parked, message.topicName);
      return active;
    }
    if (at === undefined) return parked.size > 0 ? groups.all() : active; // each group queues it in memory
    // Groups go online before the position is recorded, so that those that are caught up get the message directly.
    let hasOffline = parked.size > 0;
    for (const group of active) if (!this.backlogOf(group).tryGoOnline()) hasOffline = true;
    if (!hasOffline) return active;
    const offsets = this.#offsets.get(groups.filter);
    assert(offsets !== undefined, 'an offline group must have a backlog');
    this.#deps.offlineIndex.record([offsets], at);
    return active;
  }

  #dropForParked(parked: ReadonlySet<GroupName>, topic: string): void {
    const { stats } = this.#deps;
    let named = 0;
    for (const group of parked) {
      stats.drop('congested', { client: shareName(group), topic });
      if (++named === DROPS_NAMED_MAX) break;
    }
    if (parked.size > named) stats.drop('congested', { topic }, parked.size - named);
  }

  /** Dispatches a message to a group that beginDispatch() has returned, or that is online. */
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
    if (backlog?.hasConnectedMember) stats.onCongested(undefined, dropped);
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
    if (backlog.skips(at) || backlog.isTransferred(at)) return false;
    const isHere = backlog.tryGoOnline();
    if (isHere && backlog.isLive(at.shard)) return true;
    if (message.qos === 0) return false;
    if (isHere) backlog.markUnread(at); // otherwise beginDispatch() has recorded it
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
    for (const group of this.#deps.groupsOf(member) ?? []) {
      const backlog = this.#byGroup.get(group);
      backlog?.queue.onMembersChanged();
      if (backlog?.isOffline !== true || !member.isConnected) continue;
      backlog.unpark();
      if (backlog.hasWork) this.#working.set(group, backlog); // a parked group does not notice its messages
    }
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
      filtersFrom: () => [backlog.name.filter],
      next: () => this.#next(backlog),
      endOfRange: (range) => (this.find(backlog.name) === backlog ? backlog.endOfRange(range) : undefined),
      offer: (message, at, nowMs) => {
        if (backlog.isTransferred(at)) backlog.onCursorMoved(at.shard); // no acknowledgement follows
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
