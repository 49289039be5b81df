// Shared subscriptions: the broker that has been on the list for longest dispatches the messages of all groups, to
// members wherever they are connected.
//
//   - What the groups are sent at QoS 1 and 2 is stored, so whoever comes next goes on from their places in the log. At
//     QoS 0 the publisher's broker sends it to the one that hands out (other-brokers.ts).
//   - Each broker tells that one of its members, and tells all of them again when it is another one.
//   - SUBACK waits until the group's place is kept there: what is acknowledged to publishers after that reaches the
//     group.
//   - A group whose last member has gone keeps its place for a while: the member may have moved, and its new broker tells
//     of it later. Members may also come back with the sessions of a broker that has ended, or from one that is not
//     heard: until then no group is forgotten, and nothing is trimmed.
//   - Groups that lost their last member with the one that handed out are found by their names (persisted-groups.ts).
//   - A group that needs no cursor (ShareDispatcher.needsCursor) queues in memory. One that has lost its last persistent
//     member keeps its cursor until the other members have received what is in the log.

import { assert } from '@robustmq/stdx/assert';
import type { Clock } from '@robustmq/stdx/clock';
import { errorMessage } from '@robustmq/stdx/coded-error';
import type { Logger } from '@robustmq/stdx/logger';
import { pause } from '@robustmq/stdx/pause';
import { inPortions } from '@robustmq/stdx/portioned-loop';
import { StorageError } from '@robustmq/storage-adapter';
import { type BrokerFrame, FrameType } from '../cluster/broker-frames.js';
import {
  decodeMembership,
  decodeNews,
  decodeOutcome,
  encodeMembership,
  encodeNews,
  type GroupMembership,
  type GroupNews,
} from '../cluster/group-frames.js';
import type { LogFloors } from '../cluster/log-floors.js';
import type { OtherBrokers } from '../cluster/other-brokers.js';
import { HEARD_MS, type PeerBroker } from '../cluster/peer-broker.js';
import type { AwayPlaces } from '../delivery/offline-index.js';
import type { SharedSubscription } from '../routing/shared-group.js';
import type { CursorCommitter } from '../session/cursor-committer.js';
import type { Session } from '../session/session.js';
import type { SessionIndex } from '../session/session-index.js';
import type { BorrowedMessages } from './forwarded-messages.js';
import type { HandedAheadNote } from './handover-record.js';
import type { KeptGroups } from './persisted-groups.js';
import { MembersElsewhere } from './remote-members.js';
import { consumerOfGroup, type ShareBacklog } from './share-backlog.js';
import type { ShareDispatcher } from './share-dispatcher.js';
import type { GroupName } from './share-groups.js';

export interface GroupsOfClusterDeps {
  readonly clock: Clock;
  readonly logger: Logger;
  readonly options: { readonly tenant: string; readonly inflightMax: number; readonly queuedBytesMax: number };
  readonly others: OtherBrokers;
  readonly floors: LogFloors;
  readonly index: SessionIndex;
  readonly shares: ShareDispatcher;
  readonly cursors: CursorCommitter;
  readonly kept: KeptGroups;
  readonly ahead: HandedAheadNote;
  readonly awayPlaces: AwayPlaces;
  readonly borrowed: BorrowedMessages;
  /** The ends of the message shards, as far as this broker has handed them out. */
  readonly ends: () => readonly number[];
  /** The ends of the message shards, as far as this broker has heard of them. */
  readonly knownEnds: () => readonly number[];
  /** Resolves when all that the log holds now was handed out here. Errors: SESSION_ELSEWHERE, StorageError. */
  readonly catchUp: () => Promise<void>;
  /** Called after groups were taken over: there may be messages for them. */
  readonly onTaken: () => void;
}

/** A member on this broker. */
interface OwnMember {
  readonly membership: GroupMembership;
  readonly subscription: SharedSubscription<Session>;
  /** Called when the group's place is written. */
  readonly waiters: (() => void)[];
  /** Rejects the SUBSCRIBE of a new member while it waits for the group's cursor. */
  refuse?: ((error: StorageError) => void) | undefined;
}

const AGAIN_MS = 20;
/**
 * A broker that ends waits this long for acknowledgements of what it has handed out. The next broker hands out the rest
 * again.
 */
const UNACKNOWLEDGED_MS_MAX = 1_000;
/** Places that one review deletes; the next review deletes more. */
const DELETED_TOGETHER = 256;

export class GroupsOfCluster {
  readonly #deps: GroupsOfClusterDeps;
  readonly #own = new Map<string, OwnMember>();
  /** By the epoch of their broker, members on other brokers. */
  readonly #elsewhere = new Map<number, MembersElsewhere>();
  /** Groups whose place is being read or written. */
  readonly #taking = new Map<string, Promise<void>>();
  /** By consumer, groups that have had no member since the last review: storage has their places. */
  #emptied = new Map<string, GroupName>();
  #emptiedBefore: ReadonlyMap<string, GroupName> = new Map();
  #reviewedMs = Number.NEGATIVE_INFINITY;
  /** Members that wait until the place of their group is kept. */
  #uncounted = 0;
  /** The epoch of the broker that hands out. */
  #handsOut: number | undefined;
  #begin = () => {};
  /** Resolves when this broker hands out, or never will. */
  readonly #begun = new Promise<void>((resolve) => {
    this.#begin = resolve;
  });
  readonly #ended = new AbortController();
  /** Subscriptions of members on other brokers that the index has. */
  foreign = 0;

  constructor(deps: GroupsOfClusterDeps) {
    this.#deps = deps;
    deps.shares.handsOut = 'elsewhere';
  }

  /**
   * The index has the subscription. `known`: the session had it before this broker had the session. Resolves when the
   * group's cursor is stored. Errors: StorageError.
   */
  came(name: GroupName, subscription: SharedSubscription<Session>, age: 'new' | 'known'): Promise<void> {
    const { group, filter } = name;
    const membership = { group, filter, clientId: subscription.session.clientId };
    const key = keyOf(membership);
    const member: OwnMember = { membership, subscription, waiters: [...(this.#own.get(key)?.waiters ?? [])] };
    this.#own.set(key, member);
    // it is counted in restore(), or where its session goes on
    if (this.#handsOut === undefined || this.#ended.signal.aborted) return Promise.resolve();
    return new Promise<void>((resolve, reject) => {
      if (age === 'new') member.refuse = reject;
      if (this.#handsOut === this.#deps.others.epoch) this.#keepPlace(name, age).then(resolve, reject);
      else {
        member.waiters.push(resolve);
        this.#tellOf(member, age);
      }
    }).finally(() => {
      member.refuse = undefined;
    });
  }

  /** SUBACK is on its way: queued messages may go to the member. */
  joined(name: GroupName): void {
    const { index, shares } = this.#deps;
    const group = shares.handsOut === 'here' ? index.groupOf(name) : undefined;
    if (group !== undefined) shares.wake(shares.backlogOf(group));
  }

  left({ group, filter }: GroupName, session: Session): void {
    const membership = { group, filter, clientId: session.clientId };
    const member = this.#own.get(keyOf(membership));
    if (member !== undefined && member.subscription.session !== session) return; // its client is back already
    this.#own.delete(keyOf(membership));
    for (const resolve of member?.waiters ?? []) resolve();
    this.#tell({ is: 'gone', ...membership });
    this.#forgetIfEmpty(membership);
    const rest = this.#deps.index.groupOf(membership);
    if (rest !== undefined && this.#deps.shares.handsOut === 'here')
      this.#dropCursor(this.#deps.shares.backlogOf(rest));
  }

  connected(session: Session): void {
    const { clientId, subscriptions } = session;
    for (const { target } of subscriptions.values()) {
      if (target.kind !== 'shared') continue;
      this.#tell({ is: 'room', clientId, room: this.#roomOf(session) });
      return; // it is the same for all its groups
    }
  }

  /**
   * Continues the groups of inherited sessions from their cursors, without a write. To be called when all these
   * sessions are back. Errors: StorageError, MetaError.
   */
  async restore(onProgress?: (text: string) => void): Promise<void> {
    const { others, index, shares, cursors, ahead, ends } = this.#deps;
    this.#handsOut = others.epoch;
    await this.#readNotes();
    const groups = [...new Set(Array.from(this.#own.values(), ({ membership }) => index.groupOf(membership)))];
    for (const [done, group] of groups.entries()) {
      assert(group !== undefined, 'the index has the group of every member');
      onProgress?.(`reading the cursors of share groups, ${done} of ${groups.length} so far`);
      if (!shares.needsCursor(group)) continue;
      const backlog = shares.backlogOf(group);
      const places = await cursors.read(backlog.consumer, { beginnings: [] });
      backlog.becomeDurable(places, ahead.of(backlog.name, ends()));
      cursors.restored(backlog, places);
      shares.wake(backlog);
    }
    shares.handsOut = 'here';
  }

  /** Groups that have a cursor. */
  *owners(): Generator<ShareBacklog> {
    for (const backlog of this.#deps.shares.backlogs()) if (backlog.isDurable) yield backlog;
  }

  /** Deletes places of groups. A group needs its place as long as it has a member, or a client may come back to it. */
  review(): void {
    const { clock, index, others, shares } = this.#deps;
    for (const backlog of shares.backlogs()) this.#dropCursor(backlog);
    if (clock.now() - this.#reviewedMs < HEARD_MS) return; // whoever is heard by then has told of its members
    this.#reviewedMs = clock.now();
    const before = this.#emptiedBefore;
    // a broker that joins may take sessions over from one that was alone
    if (!this.isSettled || others.listed.some(({ state }) => state === 'joining')) {
      this.#emptied = new Map([...before, ...this.#emptied]);
      this.#emptiedBefore = new Map();
      return;
    }
    this.#emptiedBefore = this.#emptied;
    this.#emptied = new Map();
    let deleted = 0;
    for (const [consumer, name] of before) {
      const group = index.groupOf(name);
      if (group !== undefined && (shares.needsCursor(group) || shares.backlogOf(group).isDurable)) continue;
      if (deleted === DELETED_TOGETHER || this.#taking.has(consumer)) {
        this.#emptied.set(consumer, name);
        continue;
      }
      deleted++;
      this.#deletePlace(consumer, name);
    }
  }

  /** Brokers have come or gone. */
  look(): void {
    const { others } = this.#deps;
    for (const [epoch, members] of this.#elsewhere) {
      if (others.isListed(epoch)) continue;
      if (members.state !== 'ended') {
        members.end();
        this.#withdraw(members, 'transient');
      }
      if (others.isRemembered(epoch)) continue; // its sessions may not be taken over yet
      this.#withdraw(members, 'all');
      this.#elsewhere.delete(epoch);
    }
    if (this.#ended.signal.aborted || this.#handsOut === others.firstListed) return;
    this.#handsOut = others.firstListed;
    if (this.#handsOut === others.epoch) void this.#takeOver();
    else void this.#tellAll(this.#handsOut);
  }

  /** Errors: PROTOCOL_ERROR, TypeError, SyntaxError, RangeError. */
  onFrame({ type, content }: BrokerFrame, from: PeerBroker): void {
    if (type === FrameType.lent || type === FrameType.lentFleeting) this.#deps.borrowed.onLent(content, from);
    else if (type === FrameType.counted) this.#onCounted(decodeMembership(content));
    else if (type === FrameType.member) this.#onNews(decodeNews(content), from);
    else {
      assert(type === FrameType.returned, 'five frames are about share groups', type);
      const { number, outcome } = decodeOutcome(content);
      const member = this.#elsewhere.get(from.epoch)?.onOutcome(number, outcome);
      if (member !== undefined) this.#deps.shares.onRoom(member);
    }
  }

  /** Ends handing out. Resolves when members have acknowledged what they were handed, or after a time limit. */
  async close(): Promise<void> {
    const { clock, shares, others } = this.#deps;
    this.#ended.abort();
    shares.pause();
    this.#begin(); // nobody is counted here any more, and none of them may keep the broker from its end
    for (const { waiters } of this.#own.values()) for (const resolve of waiters.splice(0)) resolve();
    const endMs = clock.now() + UNACKNOWLEDGED_MS_MAX;
    // only members on other brokers are still connected
    const isWaiting = () => others.listed.length > 1 && [...shares.backlogs()].some(({ hasAssigned }) => hasAssigned);
    while (isWaiting() && clock.now() < endMs) await pause(clock, AGAIN_MS);
  }

  /**
   * Whether the former members of all groups are known. Sessions of members may have gone to a broker that is not heard
   * here, and cannot tell of them.
   */
  get isSettled(): boolean {
    const { others } = this.#deps;
    const isKnown = (epoch: number) => epoch === others.epoch || this.#elsewhere.get(epoch)?.state === 'known';
    return others.isSettled && others.silent.length === 0 && others.listed.every(({ epoch }) => isKnown(epoch));
  }

  /**
   * Whether this broker knows the places of all groups, so that nothing a group needs is trimmed. A broker that is
   * about to end takes no places any more for members that come.
   */
  get hasPlaces(): boolean {
    const isOpen = !this.#ended.signal.aborted;
    return isOpen && this.isSettled && this.#deps.shares.handsOut === 'here' && this.#uncounted === 0;
  }

  /** Takes over the places of all groups after the broker that handed out before has ended. */
  async #takeOver(): Promise<void> {
    const { clock, logger, others, shares, catchUp } = this.#deps;
    const { signal } = this.#ended;
    while (!signal.aborted)
      try {
        if (!others.isSettling) {
          await catchUp(); // places of the groups lie below
          await this.#readNotes();
          break;
        }
        await pause(clock, AGAIN_MS, signal);
      } catch (error) {
        logger.debug({ error: errorMessage(error) }, 'the messages of share groups cannot be handed out yet');
        await pause(clock, AGAIN_MS, signal);
      }
    if (signal.aborted) return;
    shares.handsOut = 'here';
    this.#begin();
    for (const { membership, waiters } of this.#own.values())
      void this.#keepPlace(membership, 'known').then(() => {
        for (const resolve of waiters.splice(0)) resolve();
      });
  }

  /** Reads what the broker that dispatched before has left in the metadata. Errors: MetaError. */
  async #readNotes(): Promise<void> {
    const { options, kept, ahead } = this.#deps;
    await ahead.take();
    for (const name of await kept.read()) this.#emptied.set(consumerOfGroup(options.tenant, name), name);
  }

  /** Never rejects. */
  async #keepPlace(name: GroupName, age: 'new' | 'known'): Promise<void> {
    this.#uncounted++;
    await this.#findPlace(name, age);
    this.#uncounted--;
    assert(this.#uncounted >= 0, 'a member is counted once');
  }

  /** Finds the place of a group in the log, and writes it. A place that cannot be written now is written later. */
  async #findPlace(name: GroupName, age: 'new' | 'known'): Promise<void> {
    const { index, shares, cursors, knownEnds } = this.#deps;
    if (shares.handsOut === 'elsewhere') await this.#begun;
    const group = index.groupOf(name);
    if (group === undefined || shares.handsOut === 'elsewhere') return; // it has gone again, or this broker ends
    if (!shares.needsCursor(group)) return;
    const backlog = shares.backlogOf(group);
    const { consumer } = backlog;
    const earlier = this.#taking.get(consumer);
    if (earlier !== undefined) {
      await earlier;
      await this.#findPlace(name, age); // that may have been another group of this name, which has gone
      return;
    }
    if (cursors.committedOf(backlog) !== undefined) return;
    // a group that has queued in memory until now needs nothing of the log
    const isNew = backlog.isDurable || !shares.storesAll || (age === 'new' && this.isSettled);
    if (isNew && !backlog.isDurable) backlog.becomeDurable(knownEnds());
    const taking = (isNew ? this.#commitPlace(backlog) : this.#takePlace(backlog, age)).finally(() =>
      this.#taking.delete(consumer),
    );
    this.#taking.set(consumer, taking);
    await taking;
  }

  /** The group goes on where it was, if it was there. */
  async #takePlace({ consumer, name }: ShareBacklog, age: 'new' | 'known'): Promise<void> {
    const { clock, logger, index, shares, cursors, floors, awayPlaces, ends, knownEnds, ahead, onTaken } = this.#deps;
    const { signal } = this.#ended;
    const since = age === 'new' ? knownEnds() : ends();
    while (!signal.aborted)
      try {
        const places = (await cursors.find(consumer)) ?? since;
        await floors.lowerTo(places);
        const group = index.groupOf(name); // its members may have gone, and others come
        if (group === undefined) return;
        const backlog = shares.backlogOf(group);
        awayPlaces.addUnexplored(ends().map((to, shard) => ({ shard, offset: places[shard] ?? to, to })));
        backlog.becomeDurable(places, ahead.of(name, ends()));
        await this.#commitPlace(backlog);
        shares.wake(backlog);
        onTaken();
        return;
      } catch (error) {
        logger.warn({ ...name, error: errorMessage(error) }, 'a share group cannot go on yet: trying again');
        await pause(clock, AGAIN_MS, signal);
      }
  }

  /**
   * Resolves when storage has the group's cursor, or the group needs none any more, or this broker stops. Each failed
   * attempt refuses the new members on this broker; those on other brokers run into their time limit.
   */
  async #commitPlace(backlog: ShareBacklog): Promise<void> {
    const { clock, logger, shares, cursors, kept } = this.#deps;
    const { signal } = this.#ended;
    for (;;) {
      try {
        await kept.add(backlog.name);
        await cursors.commitWhole(backlog);
      } catch (error) {
        logger.debug({ ...backlog.name, error: errorMessage(error) }, 'a share group cannot be noted yet');
      }
      if (cursors.committedOf(backlog) !== undefined || backlog.cursorState === 'forgotten' || signal.aborted) return;
      if (!shares.needsCursor(backlog.group)) return;
      const error = new StorageError('UNAVAILABLE', 'the cursor of a shared subscription could not be stored');
      for (const { session } of backlog.group.members)
        this.#own.get(keyOf({ ...backlog.name, clientId: session.clientId }))?.refuse?.(error);
      await pause(clock, AGAIN_MS, signal);
    }
  }

  #forgetIfEmpty(name: GroupName): void {
    const { index, shares } = this.#deps;
    if (index.groupOf(name) !== undefined) return;
    const backlog = shares.forget(name);
    if (backlog?.isDurable) void this.#leavePlace(backlog);
  }

  /**
   * Commits the place of a group that has no member left here, but does not delete it: the last member may have moved
   * to another broker that has not told of it yet.
   */
  async #leavePlace(backlog: ShareBacklog): Promise<void> {
    const { cursors, kept } = this.#deps;
    kept.add(backlog.name).catch(() => {}); // earlier versions did not note every group; it is deleted soon in any case
    await cursors.commitWhole(backlog);
    cursors.release(backlog);
    this.#emptied.set(backlog.consumer, backlog.name);
  }

  /** Deletes the cursor of a group that needs none any more, once its members have received what is in the log. */
  #dropCursor(backlog: ShareBacklog): void {
    const { shares, cursors } = this.#deps;
    const { consumer, name, group } = backlog;
    if (!backlog.isDurable || shares.needsCursor(group) || backlog.isBehind || this.#taking.has(consumer)) return;
    backlog.becomeTransient();
    cursors.release(backlog);
    this.#deletePlace(consumer, name);
  }

  /** Members that come meanwhile wait. */
  #deletePlace(consumer: string, name: GroupName): void {
    const { logger, cursors, kept } = this.#deps;
    const deleting = cursors
      .remove(consumer)
      .then(() => kept.remove(name))
      .catch((error: unknown) => {
        this.#emptied.set(consumer, name);
        const fields = { ...name, error: errorMessage(error) };
        logger.warn(fields, 'the place of a share group could not be deleted: trying again');
      })
      .finally(() => this.#taking.delete(consumer));
    this.#taking.set(consumer, deleting);
  }

  #onNews(news: GroupNews, from: PeerBroker): void {
    const { options, index, shares } = this.#deps;
    const members = this.#elsewhere.get(from.epoch) ?? new MembersElsewhere(from, options.queuedBytesMax);
    this.#elsewhere.set(from.epoch, members);
    if (news.is === 'all') members.state = 'known';
    else if (news.is === 'room') {
      const member = members.get(news.clientId);
      member?.connected(news.room);
      if (member !== undefined && news.room > 0) shares.onRoom(member);
    } else if (news.is === 'gone') this.#remove(members, news);
    else {
      const { clientId, group, filter, lifetime, room, age } = news;
      const { qos, retainAsPublished, subscriptionIdentifier } = news;
      const member = members.open(clientId, lifetime);
      member.connected(room);
      member.groups.set(keyOf(news), { group, filter });
      const subscription = { session: member, qos, retainAsPublished, subscriptionIdentifier };
      if (index.addShared({ group, filter }, subscription) === 'added') this.foreign++;
      assert(this.foreign <= index.sharedSize, 'members elsewhere are some of all');
      void this.#keepPlace(news, age).then(() => {
        if (shares.handsOut === 'elsewhere') return;
        if (this.#ended.signal.aborted && !this.#hasPlace(news)) return; // counted by the next one that hands out
        from.send(FrameType.counted, encodeMembership(news));
        this.joined(news);
      });
    }
  }

  /** Whether the next broker that hands out finds the group's place: a broker that ends may not have written it. */
  #hasPlace(name: GroupName): boolean {
    const { index, shares, cursors } = this.#deps;
    const group = index.groupOf(name);
    return group !== undefined && cursors.committedOf(shares.backlogOf(group)) !== undefined;
  }

  #remove(members: MembersElsewhere, membership: GroupMembership): void {
    const { group, filter, clientId } = membership;
    const member = members.get(clientId);
    if (member === undefined || !this.#deps.index.removeShared({ group, filter }, member)) return;
    this.foreign--;
    assert(this.foreign >= 0, 'a member leaves a group once');
    member.groups.delete(keyOf(membership));
    members.forget(member);
    this.#forgetIfEmpty(membership);
  }

  #withdraw(members: MembersElsewhere, whose: 'transient' | 'all'): void {
    for (const membership of members.memberships(whose)) this.#remove(members, membership);
  }

  #onCounted(membership: GroupMembership): void {
    for (const resolve of this.#own.get(keyOf(membership))?.waiters.splice(0) ?? []) resolve();
  }

  async #tellAll(handsOut: number): Promise<void> {
    await inPortions(this.#deps.clock, this.#own.values(), (member) => this.#tellOf(member, 'known'));
    if (this.#handsOut === handsOut) this.#tell({ is: 'all' });
  }

  #tellOf({ membership, subscription }: OwnMember, age: 'new' | 'known'): void {
    const { session, qos, retainAsPublished, subscriptionIdentifier } = subscription;
    const { lifetime } = session;
    const terms = { qos, retainAsPublished, subscriptionIdentifier };
    this.#tell({ is: 'come', ...membership, age, lifetime, ...terms, room: this.#roomOf(session) });
  }

  /** Tells the broker that hands out of a member, if that is another broker. */
  #tell(news: GroupNews): void {
    if (this.#handsOut !== undefined)
      this.#deps.others.peerOf(this.#handsOut)?.send(FrameType.member, encodeNews(news));
  }

  #roomOf({ link }: Session): number {
    return link === undefined || link.port.isLeaving
      ? 0
      : Math.min(link.port.receiveMaximum, this.#deps.options.inflightMax);
  }
}

// no name holds a line end
const keyOf = ({ group, filter, clientId }: GroupMembership): string => `${group}/${filter}\n${clientId}`;
