// Finds the messages that are discarded with a session, a subscription or a share group, and passes their number to
// the DiscardRecorder. A queue is snapshotted just before its deletion, and counted in the background, so that no
// deletion waits for storage.

import { nextTurn, waitAtMost } from '@robustmq/stdx/pause';
import { SerialQueue } from '@robustmq/stdx/serial-queue';
import { forEachTimeSliced } from '@robustmq/stdx/time-sliced-loop';
import type { ClientIdentity } from '../access/authorizer.js';
import { type CurrentPermissions, identityOf } from '../access/policy-permissions.js';
import type { ClusterFacade } from '../cluster/cluster-facade.js';
import { shareName } from '../delivery/subscriber-queue.js';
import type { StoredAt } from '../log/message-position.js';
import { DISCARD_CAUSES, type DiscardCause, isDiscardCause } from '../losses/discard.js';
import type { DiscardRecorder } from '../losses/discard-recorder.js';
import { topicMatches } from '../protocol/topic-filter.js';
import type { ActiveSubscription, Session } from '../session/session.js';
import type { SubscriptionRecord } from '../session/subscription-record.js';
import type { AbandonedBacklog, GroupCoordinator } from '../shared-subscriptions/group-coordinator.js';
import type { ShareBacklog } from '../shared-subscriptions/share-backlog.js';
import { type BacklogSnapshot, isEmptyBacklog, type MessageCount, type StoredBacklog } from './backlog-counter.js';
import { recordsIn } from './backlog-estimate.js';
import {
  inflightBacklog,
  narrowed,
  purgedBacklog,
  queuedBy,
  queuedWithout,
  replayBacklog,
  unreadBacklog,
} from './backlog-snapshots.js';
import { type DeletedBacklog, DeletedQueueCounter, type QueueTally } from './deleted-queue-counter.js';
import { type DeletionPreviewDeps, endsWithConnection } from './deletion-preview.js';
import type { RetentionMonitor } from './retention-monitor.js';

interface DeletionRecorderDeps extends Omit<DeletionPreviewDeps, 'delayedStore'> {
  readonly discards: DiscardRecorder;
  readonly cluster: Pick<ClusterFacade, 'listed' | 'isSettled'>;
  readonly retention: Pick<RetentionMonitor, 'recordedTo' | 'heldBy'>;
  readonly sessionExpirySecondsMax: number;
  readonly groups: Pick<GroupCoordinator, 'explainRemoval'>;
  readonly permissions: Pick<CurrentPermissions, 'snapshot'>;
  /** Returns the offset up to which each shard has been dispatched. */
  readonly ends: () => readonly number[];
}

type ReadRules = Pick<CurrentPermissions, 'mayRead'>;

/** A cause, or the description of an operator's change. Brokers send it to the group coordinator as text. */
type Reason = DiscardCause | (string & {});

interface DeletedQueue extends QueueTally {
  readonly name: string;
  readonly reason: Reason;
  readonly atMs: number;
}

/** Bounds the snapshots that await their count to about 100 MB. A queue weighs as much as `perQueue` offset ranges. */
const UNCOUNTED = { rangesMax: 1_500_000, perQueue: 15 } as const;
/** An UNSUBSCRIBE copies at most this many of the remaining subscriptions. */
const COPIED_SUBSCRIPTIONS_MAX = 100;
/** The longest delay of a response or the shutdown. */
const WAIT_MS_MAX = 1_000;
/** A peer's clock may be this far ahead. The log end, which is read just after a deletion, is the closer bound. */
const CLOCK_SKEW_MS = 250;
const RULE_VERSIONS_MAX = 16;
/** The reason if the coordinator has not learned why a member left. */
const ABANDONED = 'the share group lost its last member';

export class DeletionRecorder {
  readonly #deps: DeletionRecorderDeps;
  readonly #uncounted: DeletedQueue[] = [];
  #uncountedRanges = 0;
  readonly #endedSessions = new WeakSet<Session>();
  /** The sessions in which a subscription has ended while messages were in flight. */
  readonly #endedInFlight = new WeakMap<Session, DiscardCause>();
  #mayRead = true;
  /** From then on, a deletion may get no record. */
  isClosing = false;
  /** Earlier access rules, each with the log ends at which it was replaced. */
  #earlierRules: readonly { readonly rules: ReadRules; readonly ends: readonly number[] }[] = [];
  #rules: ReadRules | undefined;
  /** By shard. Earlier messages may have been queued under rules that this process does not know. */
  #rulesKnownFrom: readonly number[];
  /** The previous login of a session, if it had other permissions, and the log ends at which it was replaced. */
  readonly #earlierLogins = new WeakMap<Session, { client: ClientIdentity; ends: readonly number[] }>();
  #counter: DeletedQueueCounter | undefined;
  readonly #counts = new SerialQueue();

  constructor(deps: DeletionRecorderDeps) {
    this.#deps = deps;
    this.#rules = deps.permissions.snapshot?.();
    this.#rulesKnownFrom = [...deps.ends()];
  }

  /** Must precede the deletion. The first reason applies. */
  beforeSessionEnds(session: Session, given: Reason): void {
    if (this.#endedSessions.has(session)) return;
    if (!isDiscardCause(given)) this.#endedSessions.add(session);
    const { log, discards, sessionExpirySecondsMax } = this.#deps;
    const { clientId, delivery, expirySeconds } = session;
    const reason =
      given === 'sessionExpired' && expirySeconds === sessionExpirySecondsMax ? 'sessionExpiryLimit' : given;
    const all = [...session.subscriptions.values()];
    this.#explainRemoval(session, all, reason);
    if (session.lifetime === 'transient' && isDiscardCause(reason))
      discards.record({
        queue: clientId,
        cause: reason,
        messages: delivery.waiting.messages + (delivery.cleared ?? 0),
      });
    else if (this.#uncountedRanges > UNCOUNTED.rangesMax && log.replays.allOf(session).length === 0)
      this.#record(reason, clientId, { messages: delivery.waiting.messages + delivery.inflight, isExact: false });
    else {
      const { inflight, inMemory } = delivery.contents();
      const isQueued = queuedBy(all, session, log);
      this.#add(reason, clientId, {
        inMemory: inMemory.length + inflight.filter(({ returnsToGroup }) => !returnsToGroup).length,
        stored: [...unreadBacklog(session, log, isQueued), ...replayBacklog(session, all, log)],
        filters: session.imported ? undefined : all.map(({ target }) => target.filter),
        undispatched: session.durable && all.length > 0 ? this.#undispatched(isQueued, all) : undefined,
      });
    }
  }

  beforeDisconnect(clientId: string, cause: string): void {
    const session = this.#deps.sessions.get(clientId);
    if (session !== undefined && endsWithConnection(session)) this.beforeSessionEnds(session, cause);
  }

  beforeGroupEnds(backlog: ShareBacklog, reason: Reason): void {
    const { filter } = backlog.name;
    const undispatched = this.#undispatched(matching(filter));
    // A member that has only unsubscribed, or is on a peer, may still receive the messages that are on their way to it.
    const isExact = !backlog.mayHaveAssigned || (reason !== 'unsubscribed' && undispatched === undefined);
    this.#add(
      reason,
      backlog.shareName,
      { ...this.#lostWith(backlog, undefined), filters: [filter], undispatched },
      { isExact },
    );
  }

  beforeQueuePurged(backlog: ShareBacklog, keptFilter: string | undefined): void {
    const cause = keptFilter === undefined ? 'the queue was deleted' : 'the filter of the queue was changed';
    this.#add(cause, backlog.shareName, this.#lostWith(backlog, keptFilter));
  }

  /** Includes the messages that retention has deleted, but that the group would still have delivered from memory. */
  #lostWith(backlog: ShareBacklog, keptFilter: string | undefined): BacklogSnapshot {
    const { retention } = this.#deps;
    const { inMemory, stored } = purgedBacklog(backlog, keptFilter);
    const held = retention.heldBy(backlog).filter(({ shard, offset }) => offset < (retention.recordedTo[shard] ?? 0));
    return { inMemory: inMemory + held.length, stored };
  }

  /** Members may have received some messages after the cursor, and the log may have been trimmed past it. */
  onGroupAbandoned(
    name: ShareBacklog['name'],
    { from, to, inMemory, cause = ABANDONED }: AbandonedBacklog,
    keptFilter: string | undefined,
  ): void {
    const backlog = between(name.filter, from, to);
    const stored = narrowed(
      backlog.stored,
      ({ topicName }) => keptFilter === undefined || !topicMatches(keptFilter, topicName),
    );
    this.#add(cause, shareName(name), { ...backlog, stored, inMemory }, { isExact: false, recordedTo: [] });
  }

  onInvalidSubscription({ clientId, durable }: Session, { topicFilter, qos }: SubscriptionRecord): void {
    if (durable === undefined || qos === 0) return;
    const from = durable.cursors().map((cursor, shard) => Math.min(cursor, durable.offlineSince(shard) ?? cursor));
    const backlog = between(topicFilter.replace(/^\$exclusive\//, ''), from, this.#deps.ends());
    this.#add('the subscription exceeds the topic limits', clientId, backlog, { isExact: false });
  }

  /** Covers the messages in the log. Those in memory or in flight are delivered, or recorded when they are dropped. */
  beforeSubscriptionsEnd(session: Session, ended: readonly ActiveSubscription[], cause: DiscardCause): void {
    const { log } = this.#deps;
    this.#explainRemoval(session, ended, cause);
    if (session.lifetime === 'transient' && cause === 'unsubscribed') return;
    const client = identityOf(session);
    if (session.inflightCount > 0) this.#endedInFlight.set(session, cause);
    const wasQueued = queuedBy(ended, session, log);
    const staysQueued: StoredBacklog['includes'] =
      session.subscriptionCount - ended.length <= COPIED_SUBSCRIPTIONS_MAX
        ? queuedWithout(ended, session, log)
        : (message, at) => (session.grantFor(message, at, log.index)?.qos ?? 0) > 0;
    const wasReadable: StoredBacklog['includes'] = ({ topicName }, at) =>
      cause !== 'revoked' ||
      at.offset < (this.#rulesKnownFrom[at.shard] ?? 0) ||
      (this.#wasReadable(client, topicName, at) ?? true);
    const isLost: StoredBacklog['includes'] = (message, at) =>
      wasQueued(message, at) && !staysQueued(message, at) && wasReadable(message, at);
    this.#add(cause, session.clientId, {
      inMemory: 0,
      stored: [...unreadBacklog(session, log, isLost), ...narrowed(replayBacklog(session, ended, log), wasReadable)],
      filters: ended.map(({ target }) => target.filter),
      undispatched: session.durable && this.#undispatched(isLost, ended),
    });
  }

  /** The next broker of a session resends a QoS 1 message only if a subscription still matches it. */
  beforeSessionLeaves(session: Session): void {
    const cause = this.#endedInFlight.get(session);
    if (cause === undefined) return;
    const { log } = this.#deps;
    const own = session.delivery.contents().inflight.filter(({ qos }) => qos === 1);
    const isQueued = queuedWithout([], session, log);
    const replays = log.replays.allOf(session).map((replay) => ({ filter: replay.filter, from: replay.cursors() }));
    const isReplayed: StoredBacklog['includes'] = ({ topicName }, { shard, offset }) =>
      replays.some(({ filter, from }) => offset >= (from[shard] ?? 0) && topicMatches(filter, topicName));
    const stored = narrowed(inflightBacklog(own), (message, at) => !isQueued(message, at) && !isReplayed(message, at));
    this.#add(cause, session.clientId, { inMemory: 0, stored });
  }

  /** A partly readable subscription skips messages all the time. That is routine unless earlier rules allowed them. */
  onUnreadable(client: ClientIdentity, topicName: string, at: StoredAt): void {
    const cause = this.#wasReadable(client, topicName, at) ? 'revoked' : 'notAuthorized';
    this.#deps.discards.record({ queue: client.clientId, cause });
  }

  onLoginChanged(session: Session, previous: string | undefined): void {
    const client = identityOf({ clientId: session.clientId, username: session.username, loginPermissions: previous });
    this.#earlierLogins.set(session, { client, ends: [...this.#deps.ends()] });
  }

  onRulesChanged(): void {
    const { permissions, ends } = this.#deps;
    const rules = this.#rules;
    this.#rules = permissions.snapshot?.();
    if (rules === undefined) return;
    this.#rulesKnownFrom = this.#earlierRules.at(-RULE_VERSIONS_MAX)?.ends ?? this.#rulesKnownFrom;
    this.#earlierRules = [...this.#earlierRules, { rules, ends: [...ends()] }].slice(-RULE_VERSIONS_MAX);
  }

  /** Resolves when all deletions so far are recorded, or after a second. */
  async settled(): Promise<void> {
    const { log, discards } = this.#deps;
    await waitAtMost(
      log.clock,
      WAIT_MS_MAX,
      this.counted().then(() => discards.flush()),
    );
  }

  /** Resolves when the deletions so far are counted, so that their messages may be trimmed. */
  counted(): Promise<void> {
    return this.#counts.settled();
  }

  async close(): Promise<void> {
    this.isClosing = true;
    for (const session of this.#deps.sessions.values()) this.beforeSessionLeaves(session);
    await waitAtMost(this.#deps.log.clock, WAIT_MS_MAX, this.counted());
    this.#mayRead = false;
    this.#counter?.stopReading();
    await this.settled();
    this.#deps.discards.close();
  }

  /** Returns undefined if no permission has changed since the message was queued, as far as this process knows. */
  #wasReadable(client: ClientIdentity, topicName: string, { shard, offset }: StoredAt): boolean | undefined {
    const since = this.#earlierRules.filter(({ ends }) => offset < (ends[shard] ?? 0));
    const session = this.#deps.sessions.get(client.clientId);
    const login = session && this.#earlierLogins.get(session);
    if (login !== undefined && offset < (login.ends[shard] ?? 0)) {
      const versions = [this.#rules, ...since.map(({ rules }) => rules)];
      return versions.some((rules) => rules?.mayRead(login.client, topicName) === 'allow');
    }
    return since.length === 0 ? undefined : since.some(({ rules }) => rules.mayRead(client, topicName) === 'allow');
  }

  #explainRemoval({ clientId }: Session, subscriptions: Iterable<ActiveSubscription>, cause: string): void {
    for (const { target } of subscriptions)
      if (target.kind === 'shared')
        this.#deps.groups.explainRemoval({ group: target.group, filter: target.filter, clientId }, cause);
  }

  /** Also selects the messages of the replays among `subscriptions`. */
  #undispatched(
    isQueued: StoredBacklog['includes'],
    subscriptions: readonly ActiveSubscription[] = [],
  ): DeletedBacklog['undispatched'] {
    const { cluster, ends, log } = this.#deps;
    if (cluster.listed.length === 1 && cluster.isSettled) return undefined;
    const untilMs = log.clock.wallTime() + CLOCK_SKEW_MS;
    const replays = subscriptions.filter(({ target, record }) => target.kind === 'replay' && record.qos > 0);
    const selectors = [isQueued, ...replays.map(({ target }) => matching(target.filter))];
    return {
      from: ends(),
      includes: (message, at) => message.publishedAtMs <= untilMs && selectors.some((selects) => selects(message, at)),
    };
  }

  #add(reason: Reason, name: string, backlog: DeletedBacklog, tally?: Partial<QueueTally>): void {
    if (isEmptyBacklog(backlog) && backlog.undispatched === undefined) return;
    const { log, retention } = this.#deps;
    if (this.#uncountedRanges > UNCOUNTED.rangesMax) {
      const messages = backlog.stored.reduce((sum, part) => sum + recordsIn(part, log), backlog.inMemory);
      this.#record(reason, name, { messages, isExact: false });
      return;
    }
    const [atMs, { recordedTo }] = [log.clock.wallTime(), retention];
    const queue = {
      name,
      reason,
      atMs,
      backlog,
      recordedTo,
      messages: backlog.inMemory,
      expired: 0,
      isExact: true,
      ...tally,
    };
    this.#uncountedRanges += weightOf(backlog);
    if (this.#uncounted.push(queue) === 1) void this.#counts.run(() => this.#count());
  }

  /** Never rejects. */
  async #count(): Promise<void> {
    const { log, discards } = this.#deps;
    await nextTurn(log.clock); // one change often deletes several queues
    const queues = this.#uncounted.splice(0);
    this.#counter = new DeletedQueueCounter(log, queues);
    if (!this.#mayRead) this.#counter.stopReading();
    await this.#counter.run();
    this.#counter = undefined;
    await forEachTimeSliced(log.clock, queues, (queue) => {
      this.#uncountedRanges -= weightOf(queue.backlog);
      this.#record(queue.reason, queue.name, queue, queue.atMs);
      this.#record('expired', queue.name, { messages: queue.expired, isExact: queue.isExact }, queue.atMs);
    });
    if (queues.some(({ reason }) => DISCARD_CAUSES[causeOf(reason)].kind === 'change')) void discards.flush();
  }

  #record(
    reason: Reason,
    queue: string,
    { messages, isExact }: MessageCount,
    atMs = this.#deps.log.clock.wallTime(),
  ): void {
    const cause = causeOf(reason);
    const details = cause === reason ? DISCARD_CAUSES[cause].details : reason;
    this.#deps.discards.record({ queue, cause, details, messages, isExact, atMs, isPersistent: true });
  }
}

const matching =
  (filter: string): StoredBacklog['includes'] =>
  ({ qos, topicName }) =>
    qos > 0 && topicMatches(filter, topicName);

/** The messages of a filter between two offsets of each shard. */
function between(filter: string, from: readonly number[], to: readonly number[]): DeletedBacklog {
  const stored = to.flatMap((end, shard) => {
    const range = { from: from[shard] ?? end, to: end };
    return range.from < end ? { shard, ranges: [range], includes: matching(filter) } : [];
  });
  return { inMemory: 0, stored, filters: [filter] };
}

function causeOf(reason: Reason): DiscardCause {
  if (reason === ABANDONED) return 'sessionEnded';
  return isDiscardCause(reason) ? reason : 'operator';
}

const weightOf = ({ stored }: BacklogSnapshot): number =>
  stored.reduce<number>((sum, { ranges }) => sum + ranges.length, UNCOUNTED.perQueue);
