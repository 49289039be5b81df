// Authorizes existing subscriptions again, because permissions may have been revoked since they were granted.
//
//   - After a permission change, all connected clients are checked in batches. A client with many subscriptions needs
//     several batches. Until the last of them is done, each message for that client is checked against the access
//     rules.
//   - A reconnecting client is checked before anything is sent to it. A client with many subscriptions is checked in
//     batches before it is attached. If permissions change meanwhile, the check is repeated.
//   - A client's queued messages are checked once all its subscriptions have been checked.
//   - A client that may read only part of a subscription is checked for each message while it is connected.

import type { Clock } from '@robustmq/stdx/clock';
import type { Logger } from '@robustmq/stdx/logger';
import { forEachTimeSliced, TimeSlicedLoop } from '@robustmq/stdx/time-sliced-loop';
import type { CurrentPermissions } from '../access/policy-permissions.js';
import type { SessionPort } from '../delivery/session-connection-interface.js';
import type { EventLog } from '../diagnostics/event-log.js';
import { ReasonCode } from '../protocol/reason-codes.js';
import type { Dispatcher } from '../publish/dispatcher.js';
import { TopicTrie } from '../routing/topic-trie.js';
import type { Session } from '../session/session.js';
import type { SubscribeHandler } from './subscribe-handler.js';

const WITHDRAWN = 'its subscription has ended because its permission was revoked';
/** Subscriptions of one session that are checked between two clock reads. */
const STEP_SUBSCRIPTIONS = 256;
/**
 * Maximum number of times that the batched check is run, so that repeated permission changes cannot lock a client out.
 * After that, the client is checked in one pass.
 */
const ROUNDS_MAX = 4;

/** Limit on the events logged for one client's revoked subscriptions, of which there may be thousands. */
const EVENTS_MAX = 10;

interface SubscriptionRecheckDeps {
  readonly events: Pick<EventLog, 'add'>;
  readonly clock: Clock;
  readonly logger: Logger;
  readonly permissions: CurrentPermissions;
  readonly subscriptions: Pick<SubscribeHandler, 'withdrawWhere'>;
  readonly dispatcher: Pick<Dispatcher, 'receiversChanged'>;
  readonly sessions: () => Iterable<Session>;
  readonly onCapacity: (session: Session) => void;
}

export class SubscriptionRecheck {
  readonly #deps: SubscriptionRecheckDeps;
  readonly #loop: TimeSlicedLoop<void>;
  #changes = 0;
  /** For each connection, the value that `#changes` had when precheck() checked the connection's subscriptions. */
  readonly #prechecked = new WeakMap<SessionPort, number>();

  constructor(deps: SubscriptionRecheckDeps) {
    this.#deps = deps;
    this.#loop = new TimeSlicedLoop(deps.clock, { items: () => this.#stepsOfAll(), visit: () => {} });
  }

  /**
   * Starts revoking the subscriptions that connected clients may no longer read. Messages already sent are unaffected.
   */
  begin(): void {
    this.#changes++;
    this.#loop.begin();
  }

  /**
   * Checks a reconnecting client's subscriptions in batches before it is attached. Returns undefined if they are few
   * enough to check in one pass.
   */
  precheck(session: Session, port: SessionPort): Promise<void> | undefined {
    if (session.subscriptionCount <= STEP_SUBSCRIPTIONS) return undefined;
    return this.#checkInBatches(session, port);
  }

  async #checkInBatches(session: Session, port: SessionPort): Promise<void> {
    for (let round = 0; round < ROUNDS_MAX && this.#prechecked.get(port) !== this.#changes; round++) {
      const asOf = this.#changes;
      await forEachTimeSliced(this.#deps.clock, stepsThrough(session), (some) => this.#withdraw(session, port, some));
      this.#prechecked.set(port, asOf);
    }
  }

  /** Checks all subscriptions of a client in one pass, unless `precheck()` has done so. */
  recheck(session: Session): void {
    const port = session.link?.port;
    if (port === undefined) return;
    if (this.#prechecked.get(port) !== this.#changes) {
      const ended = this.#withdraw(session, port, [...session.subscriptions.keys()]);
      this.#finish(session, port, ended);
    }
    this.#stopCheckingPerMessage(port);
    this.granting(port);
  }

  /** Must be called before new subscriptions take effect. */
  granting(port: SessionPort): void {
    if (this.#deps.permissions.readsPart(port)) this.#checkPerMessage(port);
  }

  #checkPerMessage(port: SessionPort): void {
    const { permissions, dispatcher } = this.#deps;
    if (port.mayRead !== undefined) return;
    port.mayRead = (topicName) => permissions.mayRead(port, topicName) === 'allow';
    dispatcher.receiversChanged();
  }

  #stopCheckingPerMessage(port: SessionPort): void {
    const { permissions, dispatcher } = this.#deps;
    if (port.mayRead === undefined || permissions.readsPart(port)) return;
    port.mayRead = undefined;
    dispatcher.receiversChanged();
  }

  *#stepsOfAll(): Generator<void> {
    for (const session of this.#deps.sessions()) {
      if (session.subscriptionCount > STEP_SUBSCRIPTIONS) yield* this.#stepsOf(session);
      else this.recheck(session);
      yield;
    }
  }

  *#stepsOf(session: Session): Generator<void> {
    const { onCapacity } = this.#deps;
    const port = session.link?.port;
    if (port === undefined) return; // offline: checked on reconnect
    this.#checkPerMessage(port);
    const ended: string[] = [];
    for (const some of stepsThrough(session)) {
      if (session.link?.port !== port) break;
      for (const filter of this.#withdraw(session, port, some)) ended.push(filter);
      yield;
    }
    this.#finish(session, port, ended);
    this.#stopCheckingPerMessage(port);
    onCapacity(session); // a share group may have withheld messages
  }

  #withdraw(session: Session, port: SessionPort, topicFilters: readonly string[]): readonly string[] {
    const { permissions, subscriptions, logger, events } = this.#deps;
    let isUndecided = false;
    const ended = subscriptions.withdrawWhere(session, topicFilters, ({ record, target }) => {
      const decision = permissions.maySubscribe(port, target.filter, record);
      isUndecided ||= decision === 'undecided';
      return decision === 'deny';
    });
    const { clientId: client, username: user } = port;
    for (const topic of ended.slice(0, EVENTS_MAX))
      events.add('refused', { client, user, topic, action: 'subscribe', reason: WITHDRAWN });
    // After a crash before this write, the subscriptions are restored and checked again.
    if (ended.length > 0 && session.lifetime === 'durable') void session.writeChanges(logger, 'subscriptions');
    // The session keeps its queue, but nothing is delivered until the authorizer responds.
    if (isUndecided) port.disconnect(ReasonCode.serverBusy, 'the authorizer threw while it checked a subscription');
    return ended;
  }

  #finish(session: Session, port: SessionPort, ended: readonly string[]): void {
    const { permissions } = this.#deps;
    if (session.link?.port !== port) return;
    // Runs even if no subscription was revoked, because messages may still be queued for filters that the client
    // unsubscribed from.
    const wasOnlyInEnded = matcherOfEnded(ended, session);
    session.delivery.revoke(
      (topicName) => permissions.mayRead(port, topicName) === 'allow' && !wasOnlyInEnded(topicName),
    );
  }
}

/** Yields the session's filters in batches. Subscriptions added meanwhile are authorized under the new permissions. */
function* stepsThrough({ subscriptions }: Session): Generator<readonly string[]> {
  const filters = [...subscriptions.keys()];
  for (let from = 0; from < filters.length; from += STEP_SUBSCRIPTIONS)
    yield filters.slice(from, from + STEP_SUBSCRIPTIONS);
}

/**
 * Returns a predicate that accepts a topic if it matches a revoked subscription but none of the remaining
 * subscriptions. Many messages may be queued, so the filter trie is built once, on first use.
 */
function matcherOfEnded(ended: readonly string[], { subscriptions }: Session): (topicName: string) => boolean {
  let filters: TopicTrie<'ended' | 'held'> | undefined;
  const sorted = (): TopicTrie<'ended' | 'held'> => {
    const trie = new TopicTrie<'ended' | 'held'>();
    for (const filter of ended) trie.set(filter, 'ended');
    for (const { target } of subscriptions.values()) trie.set(target.filter, 'held');
    return trie;
  };
  return (topicName) => {
    if (ended.length === 0) return false;
    filters ??= sorted();
    const found: ('ended' | 'held')[] = [];
    filters.collect(topicName, found);
    return found.includes('ended') && !found.includes('held');
  };
}
