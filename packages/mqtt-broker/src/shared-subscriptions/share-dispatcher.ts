// Dispatches each message of a shared subscription to one member of its group. (MQTT5 §4.8.2)
//
//   - Members that are offline or have a full send window are skipped. If all members are skipped, the message waits in
//     the group's backlog until a member has capacity.
//   - If a member disconnects, its QoS 1 messages go to another member. Its QoS 2 messages stay with it [MQTT-4.8.2-4]
//     and are discarded with its session [MQTT-4.8.2-5]. A message that a member rejects is not redelivered.
//     [MQTT-4.8.2-6]
//   - A message that a hook withholds from a member goes to another. It is dropped if it is withheld from every
//     connected member, because waiting for an offline member would block the group.

import { assert } from '@robustmq/stdx/assert';
import type { Clock } from '@robustmq/stdx/clock';
import type { Assignment, AssignmentOwner, OfferOutcome, SubscriptionGrant } from '../delivery/delivery-interfaces.js';
import { lowerQoS } from '../delivery/effective-qos.js';
import { checkExpiry } from '../delivery/message-expiry.js';
import type { OfflineIndex } from '../delivery/offline-index.js';
import type { GroupMember } from '../delivery/share-group-member.js';
import { type SubscriberQueueDeps, shareName } from '../delivery/subscriber-queue.js';
import type { CachedPageReader } from '../log/cached-page-reader.js';
import type { StoredAt } from '../log/message-position.js';
import { ShardReader } from '../log/shard-reader.js';
import type { LogPositionsDeps, UnreadRange } from '../log/unread-offset-tracker.js';
import { expiryNow, type OutgoingMessage } from '../protocol/outgoing-message.js';
import { topicMatches } from '../protocol/topic-filter.js';
import type { SharedGroup, SharedSubscription } from '../routing/shared-group.js';
import type { CursorCommitter } from '../session/cursor-committer.js';
import { ShareBacklog, type ShareBacklogDeps, type WaitingMessage } from './share-backlog.js';

export interface ShareDispatcherDeps extends SubscriberQueueDeps {
  readonly options: ShareBacklogDeps['options'];
  readonly clock: Clock;
  readonly reader: CachedPageReader;
  readonly log: Omit<LogPositionsDeps, 'places'>;
  readonly offlineIndex: OfflineIndex;
  readonly cursors: CursorCommitter;
  /** Returns the groups to which the member belongs. */
  readonly groupsOf: (member: GroupMember) => ReadonlySet<SharedGroup<GroupMember>> | undefined;
  /**
   * Whether another broker may have to take over a group. If so, every group reads QoS 1 and 2 messages from the log.
   */
  readonly storesAll: boolean;
}

export class ShareDispatcher {
  readonly #deps: ShareDispatcherDeps;
  readonly #backlogs = new Map<string, ShareBacklog>();
  /** Backlogs that have messages to dispatch, by group. Checked when a member has capacity again. */
  readonly #working = new Map<SharedGroup<GroupMember>, ShareBacklog>();
  /** The client ids of the members from which a hook has withheld a message. */
  readonly #withheld = new WeakMap<OutgoingMessage, Set<string>>();
  /** Whether this broker is the group coordinator. */
  isCoordinator: 'here' | 'elsewhere' = 'here';
  readonly storesAll: boolean;
  #state: 'open' | 'paused' = 'open';

  constructor(deps: ShareDispatcherDeps) {
    this.#deps = deps;
    this.storesAll = deps.storesAll;
  }

  backlogs(): Iterable<ShareBacklog> {
    return this.#backlogs.values();
  }

  /** Returns whether the group has a cursor and its messages are stored. Otherwise they are queued in memory. */
  needsCursor({ members }: SharedGroup<GroupMember>): boolean {
    return this.storesAll || members.some(({ session, qos }) => qos > 0 && session.lifetime === 'durable');
  }

  /** Returns the group's backlog, creating it on first use. */
  backlogOf(group: SharedGroup<GroupMember>): ShareBacklog {
    const key = backlogKey(group);
    const known = this.#backlogs.get(key);
    if (known !== undefined) {
      if (known.group !== group && this.#working.delete(known.group)) this.#working.set(group, known);
      known.group = group;
      return known;
    }
    const backlog = new ShareBacklog(group, this.#deps);
    this.#backlogs.set(key, backlog);
    return backlog;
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
    backlog.reader?.cancelRetry();
    backlog.waiting.clear();
    return backlog;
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
    // Returned messages are dispatched before new ones.
    const busy = backlog.returned.length > 0 || backlog.waiting.length > 0;
    if (message.qos === 0) {
      if (this.#offerToMembers(backlog, { message, at: undefined }) === 'taken') return;
      if (this.#offerToMembers(backlog, { message, at: undefined, isBurst: true }) === 'taken') return;
      const dropped = { client: shareName(group), topic: message.topicName };
      if (group.members.some(({ session }) => session.isConnected)) this.#deps.stats.onCongested(undefined, dropped);
      else this.#deps.stats.drop('congested', dropped); // not a limit: QoS 0 is not queued for offline members
    } else if (busy || this.#offerToMembers(backlog, { message, at: stored }) === 'refused')
      this.#wait(backlog, { message, at: stored });
  }

  /**
   * Returns whether a stored message is dispatched to the group now. If not, its position is recorded for a later read.
   */
  #dispatchesNow(
    backlog: ShareBacklog,
    { message, at }: { readonly message: OutgoingMessage; readonly at: StoredAt },
  ): boolean {
    const isHere = backlog.arrive();
    if (isHere && backlog.isLive(at.shard)) return true;
    if (message.qos === 0) return false;
    if (isHere) backlog.markUnread(at);
    else this.#deps.offlineIndex.record([backlog.places], at);
    this.#working.set(backlog.group, backlog);
    return false;
  }

  /**
   * Called when the member has capacity again or has reconnected. Runs for every acknowledgement, so it is cheap when
   * nothing is queued.
   */
  onCapacity(member: GroupMember): void {
    const groups = this.#working.size === 0 ? undefined : this.#deps.groupsOf(member);
    if (groups === undefined) return;
    // Iterate over the smaller set, because either may be large.
    for (const group of groups.size < this.#working.size ? groups : [...this.#working.keys()]) {
      const backlog = groups.has(group) ? this.#working.get(group) : undefined;
      if (backlog === undefined) continue;
      if (!member.canTakeMessage) return;
      this.#pump(backlog);
    }
  }

  /** Called when members of any group may have capacity again. */
  onAnyCapacity(): void {
    for (const backlog of [...this.#working.values()]) this.#pump(backlog);
  }

  /** Stops dispatching to members. New messages are queued. */
  pause(): void {
    this.#state = 'paused';
  }

  close(): void {
    this.#working.clear();
    for (const { waiting, reader } of this.#backlogs.values()) {
      reader?.cancelRetry();
      waiting.close();
    }
  }

  /** Starts dispatching from a backlog that may have messages to read, for example after its cursor was loaded. */
  wake(backlog: ShareBacklog): void {
    if (!backlog.hasWork) return;
    this.#working.set(backlog.group, backlog);
    this.#pump(backlog);
  }

  #wait(backlog: ShareBacklog, waiting: WaitingMessage): void {
    const wasCrowded = backlog.waiting.isCrowded;
    if (waiting.at !== undefined) backlog.markUnread(waiting.at);
    else if (backlog.waiting.push(waiting, backlog.name) === 'dropped') return;
    if (!wasCrowded && backlog.waiting.isCrowded) for (const { session } of backlog.group.members) session.expedite?.();
    this.#working.set(backlog.group, backlog);
  }

  /** Offers the message to each member until one accepts it. A message that is dropped counts as taken. */
  #offerToMembers(backlog: ShareBacklog, waiting: Offered): 'taken' | 'refused' {
    if (this.#state === 'paused') return 'refused';
    const { message } = waiting;
    const tried = new Set<GroupMember>();
    for (let left = backlog.group.members.length; left > 0; left--) {
      const member = backlog.group.pick(message, tried);
      if (member === undefined) break;
      const { clientId } = member.session;
      if (this.#withheld.get(message)?.has(clientId) !== true) {
        const outcome = this.#offer(backlog, { member, waiting });
        if (outcome === 'taken') return 'taken';
        if (outcome === 'withheld') this.#withhold(message, clientId);
      }
      tried.add(member.session);
    }
    const withheld = this.#withheld.get(message);
    const connected = withheld && backlog.group.members.filter(({ session }) => session.isConnected);
    if (!connected?.length || connected.some(({ session }) => !withheld?.has(session.clientId))) return 'refused';
    if (waiting.at !== undefined) this.#deps.cursors.moved(backlog, waiting.at.shard);
    return 'taken';
  }

  #withhold(message: OutgoingMessage, clientId: string): void {
    this.#withheld.set(message, (this.#withheld.get(message) ?? new Set<string>()).add(clientId));
  }

  #offer(
    backlog: ShareBacklog,
    { member, waiting }: { readonly member: SharedSubscription<GroupMember>; readonly waiting: Offered },
  ): OfferOutcome {
    const { session, qos, retainAsPublished, subscriptionIdentifier } = member;
    const { message, at, isBurst = false } = waiting;
    const subscriptionIdentifiers = subscriptionIdentifier === undefined ? undefined : [subscriptionIdentifier];
    const terms: SubscriptionGrant = { qos, retainAsPublished, subscriptionIdentifiers };
    const isAcknowledged = lowerQoS(message.qos, qos) > 0;
    if (isAcknowledged) backlog.assign(at);
    backlog.owner ??= this.#ownerFor(backlog);
    const assignment: Assignment = {
      owner: backlog.owner,
      message,
      terms,
      at,
      onDetach: 'return',
      isBurst,
      isShared: true,
    };
    const outcome = session.take(assignment, this.#deps.stats);
    if (isAcknowledged && outcome !== 'taken') backlog.settle(at);
    return outcome;
  }

  #ownerFor(backlog: ShareBacklog): AssignmentOwner {
    return {
      settled: (at) => {
        backlog.settle(at);
        if (at !== undefined) this.#deps.cursors.moved(backlog, at.shard);
      },
      withheld: (assignment, clientId) => {
        this.#withhold(assignment.message, clientId);
        assignment.owner.returned(assignment);
      },
      returned: ({ message, at }: Assignment) => {
        if (this.#backlogs.get(backlogKey(backlog.name)) !== backlog) return; // the group is gone
        backlog.returned.push({ message, at }); // stays assigned, which holds back the cursor
        this.#working.set(backlog.group, backlog);
        this.#deps.clock.setImmediate(() => this.#pump(backlog)); // wait until the member has returned all its messages
      },
    };
  }

  #pump(backlog: ShareBacklog): void {
    if (!this.#working.has(backlog.group) || this.#state === 'paused') return;
    if (!backlog.group.members.some(({ session }) => session.canTakeMessage)) return;
    backlog.arrive();
    backlog.reader ??= this.#openReader(backlog);
    backlog.reader.start();
  }

  #openReader(backlog: ShareBacklog): ShardReader {
    return new ShardReader(this.#deps.reader, {
      consumer: backlog.consumer,
      next: () => this.#next(backlog),
      endOfRange: (range) => backlog.endOfRange(range),
      offer: (message, at, nowMs) => {
        const isWanted = message.qos > 0 && topicMatches(backlog.name.filter, message.topicName);
        if (!isWanted || backlog.wasDelivered(at)) return 'taken';
        if (!checkExpiry(message, nowMs, this.#deps.stats, backlog.shareName)) return 'taken';
        return this.#offerToMembers(backlog, { message, at });
      },
      moveTo: (at) => backlog.moveTo(at),
    });
  }

  /**
   * Dispatches the returned messages and the messages queued in memory, then returns the next range of the log to read.
   */
  #next(backlog: ShareBacklog): UnreadRange | undefined {
    if (!this.#working.has(backlog.group)) return undefined;
    if (this.#dispatchReturned(backlog) === 'refused' || this.#dispatchQueued(backlog) === 'refused') return undefined;
    if (!backlog.hasWork) this.#working.delete(backlog.group);
    return backlog.next();
  }

  #dispatchQueued(backlog: ShareBacklog): 'taken' | 'refused' {
    const { waiting } = backlog;
    for (let next = waiting.peek(); next !== undefined; next = waiting.peek()) {
      if (this.#checkExpiry(next, backlog) && this.#offerToMembers(backlog, next) === 'refused') return 'refused';
      waiting.shift();
    }
    return 'taken';
  }

  #dispatchReturned(backlog: ShareBacklog): 'taken' | 'refused' {
    const { returned } = backlog;
    for (let next = returned.peek(); next !== undefined; next = returned.peek()) {
      backlog.settle(next.at); // reassigned when a member accepts it
      if (this.#checkExpiry(next, backlog) && this.#offerToMembers(backlog, next) === 'refused') {
        backlog.assign(next.at); // must still hold back the cursor
        return 'refused';
      }
      if (next.at !== undefined) this.#deps.cursors.moved(backlog, next.at.shard);
      assert(returned.shift() === next, 'returned messages must be dispatched in order');
    }
    return 'taken';
  }

  #checkExpiry({ message }: WaitingMessage, { shareName: group }: ShareBacklog): boolean {
    return checkExpiry(message, expiryNow(this.#deps.clock, message), this.#deps.stats, group);
  }
}

type Offered = WaitingMessage & Pick<Assignment, 'isBurst'>;

function backlogKey({ group, filter }: { readonly group: string; readonly filter: string }): string {
  return `${group}/${filter}`; // group names contain no slash
}
