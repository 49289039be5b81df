// Shared subscriptions: each message of a group goes to one of its members. (MQTT5 §4.8.2)
//
//   - A member that has no room, or no connection, is passed over; when all are, the message waits in the
//     group's backlog, and the next member with room goes on with it.
//   - A QoS 1 message whose member lost its connection goes to another; a QoS 2 message stays with its
//     member [MQTT-4.8.2-4] and dies with its session [MQTT-4.8.2-5]. One that a member refused is done.
//     [MQTT-4.8.2-6]

import { assert } from '@robustmq/stdx/assert';
import type { Clock } from '@robustmq/stdx/clock';
import type { GroupMember } from '../delivery/group-member.js';
import { isInTime } from '../delivery/is-in-time.js';
import { lowerQoS } from '../delivery/lower-qos.js';
import type { AwayPlaces } from '../delivery/offline-index.js';
import type { Assignment, AssignmentOwner, SubscriptionTerms } from '../delivery/session-delivery.js';
import { type SubscriberQueueDeps, shareName } from '../delivery/subscriber-queue.js';
import type { LogPositionsDeps, UnreadRange } from '../log/log-positions.js';
import type { MessageReader } from '../log/message-reader.js';
import { ShardReader } from '../log/shard-reader.js';
import type { StoredAt } from '../log/stored-at.js';
import type { OutgoingMessage } from '../protocol/outgoing-message.js';
import { topicMatches } from '../protocol/topic-filter.js';
import type { SharedGroup, SharedSubscription } from '../routing/shared-group.js';
import type { CursorCommitter } from '../session/cursor-committer.js';
import { ShareBacklog, type ShareBacklogDeps, type WaitingMessage } from './share-backlog.js';

export interface ShareDispatcherDeps extends SubscriberQueueDeps {
  readonly options: ShareBacklogDeps['options'];
  readonly clock: Clock;
  readonly reader: MessageReader;
  readonly log: Omit<LogPositionsDeps, 'places'>;
  readonly awayPlaces: AwayPlaces;
  readonly cursors: CursorCommitter;
  /** The groups that the member belongs to. */
  readonly groupsOf: (member: GroupMember) => ReadonlySet<SharedGroup<GroupMember>> | undefined;
  /** Whether another broker may have to continue a group: then every group reads QoS 1 and 2 from the log. */
  readonly storesAll: boolean;
}

export class ShareDispatcher {
  readonly #deps: ShareDispatcherDeps;
  readonly #backlogs = new Map<string, ShareBacklog>();
  /** By group, backlogs with something to hand out. A member that has room again looks here. */
  readonly #working = new Map<SharedGroup<GroupMember>, ShareBacklog>();
  /** Whether this broker hands out the messages of groups. */
  handsOut: 'here' | 'elsewhere' = 'here';
  readonly storesAll: boolean;
  #state: 'open' | 'paused' = 'open';

  constructor(deps: ShareDispatcherDeps) {
    this.#deps = deps;
    this.storesAll = deps.storesAll;
  }

  backlogs(): Iterable<ShareBacklog> {
    return this.#backlogs.values();
  }

  /** Whether the group's messages are stored, and it has a cursor. Otherwise they are queued in memory. */
  needsCursor({ members }: SharedGroup<GroupMember>): boolean {
    return this.storesAll || members.some(({ session, qos }) => qos > 0 && session.lifetime === 'durable');
  }

  /** The backlog of a group, made when it is first asked for. */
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

  /** Called when the last member has gone. */
  forget(name: { readonly group: string; readonly filter: string }): ShareBacklog | undefined {
    const backlog = this.#backlogs.get(backlogKey(name));
    if (backlog === undefined) return undefined;
    this.#backlogs.delete(backlogKey(name));
    this.#working.delete(backlog.group);
    backlog.reader?.cancelRetry();
    backlog.waiting.clear();
    return backlog;
  }

  dispatch(message: OutgoingMessage, group: SharedGroup<GroupMember>, at: StoredAt | undefined): void {
    const backlog = this.backlogOf(group);
    // its place is being read, and lies before
    if (message.qos > 0 && !backlog.isDurable && this.storesAll) return;
    if (at !== undefined && backlog.isDurable && (backlog.beginsBehind(at) || !this.#isTold(backlog, { message, at })))
      return;
    const stored = backlog.isDurable ? at : undefined;
    // what was given back goes out before anything new
    const busy = backlog.returned.length > 0 || backlog.waiting.length > 0;
    if (message.qos === 0) {
      if (this.#handOut(backlog, { message, at: undefined }) === 'taken') return;
      if (this.#handOut(backlog, { message, at: undefined, isBurst: true }) === 'taken') return;
      const dropped = { client: shareName(group), topic: message.topicName };
      if (group.members.some(({ session }) => session.isConnected)) this.#deps.stats.onCongested(undefined, dropped);
      else this.#deps.stats.drop('congested', dropped); // no limit is reached: QoS 0 is not stored for offline members
    } else if (busy || this.#handOut(backlog, { message, at: stored }) === 'refused')
      this.#wait(backlog, { message, at: stored });
  }

  /** Whether the group gets a stored message now; otherwise its place is noted. */
  #isTold(
    backlog: ShareBacklog,
    { message, at }: { readonly message: OutgoingMessage; readonly at: StoredAt },
  ): boolean {
    const isHere = backlog.arrive();
    if (isHere && backlog.isLive(at.shard)) return true;
    if (message.qos === 0) return false;
    if (isHere) backlog.putOff(at);
    else this.#deps.awayPlaces.note([backlog.places], at);
    this.#working.set(backlog.group, backlog);
    return false;
  }

  /** The member has room or a connection again. Called for every ack: cheap when nothing waits for the member. */
  onRoom(member: GroupMember): void {
    const groups = this.#working.size === 0 ? undefined : this.#deps.groupsOf(member);
    if (groups === undefined) return;
    // either may be many: the groups of this member, and those of all members that have something
    for (const group of groups.size < this.#working.size ? groups : [...this.#working.keys()]) {
      const backlog = groups.has(group) ? this.#working.get(group) : undefined;
      if (backlog === undefined) continue;
      if (!member.canTakeMessage) return;
      this.#pump(backlog);
    }
  }

  /** Members of any groups may have room again. */
  onRoomSomewhere(): void {
    for (const backlog of [...this.#working.values()]) this.#pump(backlog);
  }

  /** Members get nothing more: what comes waits. */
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

  /** A backlog that was given positions may have messages to read. */
  wake(backlog: ShareBacklog): void {
    if (!backlog.hasWork) return;
    this.#working.set(backlog.group, backlog);
    this.#pump(backlog);
  }

  #wait(backlog: ShareBacklog, waiting: WaitingMessage): void {
    const wasCrowded = backlog.waiting.isCrowded;
    if (waiting.at !== undefined) backlog.putOff(waiting.at);
    else if (backlog.waiting.push(waiting, backlog.name) === 'dropped') return;
    if (!wasCrowded && backlog.waiting.isCrowded) for (const { session } of backlog.group.members) session.hurry?.();
    this.#working.set(backlog.group, backlog);
  }

  /** Offers the message to one member after the other, until one takes it. */
  #handOut(backlog: ShareBacklog, waiting: Offered): 'taken' | 'refused' {
    if (this.#state === 'paused') return 'refused';
    const { message } = waiting;
    const tried = new Set<GroupMember>();
    for (let left = backlog.group.members.length; left > 0; left--) {
      const member = backlog.group.pick(message, tried);
      if (member === undefined) return 'refused';
      if (this.#offer(backlog, { member, waiting }) === 'taken') return 'taken';
      tried.add(member.session);
    }
    return 'refused';
  }

  #offer(
    backlog: ShareBacklog,
    { member, waiting }: { readonly member: SharedSubscription<GroupMember>; readonly waiting: Offered },
  ): 'taken' | 'refused' {
    const { session, qos, retainAsPublished, subscriptionIdentifier } = member;
    const { message, at, isBurst = false } = waiting;
    const subscriptionIdentifiers = subscriptionIdentifier === undefined ? undefined : [subscriptionIdentifier];
    const terms: SubscriptionTerms = { qos, retainAsPublished, subscriptionIdentifiers };
    const isAcknowledged = lowerQoS(message.qos, qos) > 0;
    if (isAcknowledged) backlog.assign(at);
    backlog.owner ??= this.#ownerFor(backlog);
    const assignment: Assignment = { owner: backlog.owner, message, terms, at, onDetach: 'return', isBurst };
    const outcome = session.take(assignment, this.#deps.stats);
    if (isAcknowledged && outcome === 'refused') backlog.settle(at);
    return outcome;
  }

  #ownerFor(backlog: ShareBacklog): AssignmentOwner {
    return {
      settled: (at) => {
        backlog.settle(at);
        if (at !== undefined) this.#deps.cursors.moved(backlog, at.shard);
      },
      returned: ({ message, at }: Assignment) => {
        if (this.#backlogs.get(backlogKey(backlog.name)) !== backlog) return; // its members have gone
        backlog.returned.push({ message, at }); // stays assigned, so that the cursor stays below it
        this.#working.set(backlog.group, backlog);
        this.#deps.clock.setImmediate(() => this.#pump(backlog)); // after all that this member gives back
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
        if (!isWanted || backlog.hadBefore(at)) return 'taken';
        if (!isInTime(message, nowMs, this.#deps.stats, backlog.shareName)) return 'taken';
        return this.#handOut(backlog, { message, at });
      },
      moveTo: (at) => backlog.moveTo(at),
    });
  }

  /**
   * The next range of the log to read for the group. Messages that members gave back, and those that wait in memory,
   * are handed out before.
   */
  #next(backlog: ShareBacklog): UnreadRange | undefined {
    if (!this.#working.has(backlog.group)) return undefined;
    if (this.#handOutReturned(backlog) === 'refused' || this.#handOutWaiting(backlog) === 'refused') return undefined;
    if (!backlog.hasWork) this.#working.delete(backlog.group);
    return backlog.next();
  }

  #handOutWaiting(backlog: ShareBacklog): 'taken' | 'refused' {
    const { waiting } = backlog;
    for (let next = waiting.peek(); next !== undefined; next = waiting.peek()) {
      if (this.#isInTime(next, backlog) && this.#handOut(backlog, next) === 'refused') return 'refused';
      waiting.shift();
    }
    return 'taken';
  }

  #handOutReturned(backlog: ShareBacklog): 'taken' | 'refused' {
    const { returned } = backlog;
    for (let next = returned.peek(); next !== undefined; next = returned.peek()) {
      backlog.settle(next.at); // whoever acknowledges it has it assigned again
      if (this.#isInTime(next, backlog) && this.#handOut(backlog, next) === 'refused') {
        backlog.assign(next.at); // still out of the log's hands
        return 'refused';
      }
      if (next.at !== undefined) this.#deps.cursors.moved(backlog, next.at.shard);
      assert(returned.shift() === next, 'what was handed out is the first that was given back');
    }
    return 'taken';
  }

  #isInTime({ message }: WaitingMessage, { shareName: group }: ShareBacklog): boolean {
    return isInTime(message, this.#deps.clock.wallTime(), this.#deps.stats, group);
  }
}

type Offered = WaitingMessage & Pick<Assignment, 'isBurst'>;

function backlogKey({ group, filter }: { readonly group: string; readonly filter: string }): string {
  return `${group}/${filter}`; // a group holds no slash
}
