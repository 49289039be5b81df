// Subscriptions that are asked for again, because rights may have gone since they were granted.
//
//   - After a change all clients that are here are asked for in portions, and one with very many subscriptions in
//     several. Until the last of its subscriptions was asked for, such a client gets only messages that the access
//     rules let it read.
//   - A client that comes back is asked for before it is sent anything: one with very many subscriptions in portions,
//     before it has its session. After a change that comes meanwhile it is asked for again.
//   - What waits for a client is judged when all of its subscriptions were.
//   - A client that may read only a part of what it subscribes to is asked for with each message, as long as it is here.

import type { Clock } from '@robustmq/stdx/clock';
import type { Logger } from '@robustmq/stdx/logger';
import { inPortions, PortionedLoop } from '@robustmq/stdx/portioned-loop';
import type { CurrentRights } from '../access/current-rights.js';
import type { SessionPort } from '../delivery/client-port.js';
import type { EventLog } from '../diagnostics/event-log.js';
import { ReasonCode } from '../protocol/reason-codes.js';
import type { Dispatcher } from '../publish/dispatcher.js';
import { TopicTrie } from '../routing/topic-trie.js';
import type { Session } from '../session/session.js';
import type { Subscriptions } from './subscriptions.js';

const WITHDRAWN = 'its subscription has ended, because it has lost the right';
/** Subscriptions of one session that are asked for before the time is looked at. */
const STEP_SUBSCRIPTIONS = 256;
/**
 * Rights that change again and again while a client comes back must not keep it away: then it is asked for in one
 * piece.
 */
const ROUNDS_MAX = 4;

/** Ended subscriptions of one client that are events of their own: it may have had thousands. */
const EVENTS_MAX = 10;

interface SubscriptionRecheckDeps {
  readonly events: Pick<EventLog, 'add'>;
  readonly clock: Clock;
  readonly logger: Logger;
  readonly rights: CurrentRights;
  readonly subscriptions: Pick<Subscriptions, 'withdrawWhere'>;
  readonly dispatcher: Pick<Dispatcher, 'receiversChanged'>;
  readonly sessions: () => Iterable<Session>;
  readonly onRoom: (session: Session) => void;
}

export class SubscriptionRecheck {
  readonly #deps: SubscriptionRecheckDeps;
  readonly #loop: PortionedLoop<void>;
  #changes = 0;
  /** By connection, the number of changes after which all its subscriptions were checked ahead. */
  readonly #askedAhead = new WeakMap<SessionPort, number>();

  constructor(deps: SubscriptionRecheckDeps) {
    this.#deps = deps;
    this.#loop = new PortionedLoop(deps.clock, { items: () => this.#stepsOfAll(), visit: () => {} });
  }

  /** Withdraws what the clients that are here may not read any more; what they were sent is not called back. */
  begin(): void {
    this.#changes++;
    this.#loop.begin();
  }

  /**
   * Checks the subscriptions of a client that comes back before it is let in. Undefined when they are too few to hold
   * anybody up.
   */
  askAhead(session: Session, port: SessionPort): Promise<void> | undefined {
    if (session.subscriptionCount <= STEP_SUBSCRIPTIONS) return undefined;
    return this.#askInPortions(session, port);
  }

  async #askInPortions(session: Session, port: SessionPort): Promise<void> {
    for (let round = 0; round < ROUNDS_MAX && this.#askedAhead.get(port) !== this.#changes; round++) {
      const asOf = this.#changes;
      await inPortions(this.#deps.clock, stepsThrough(session), (some) => this.#withdraw(session, port, some));
      this.#askedAhead.set(port, asOf);
    }
  }

  /** Checks all subscriptions of one client again, in one piece, unless `askAhead()` has done so. */
  recheck(session: Session): void {
    const port = session.link?.port;
    if (port === undefined) return;
    if (this.#askedAhead.get(port) !== this.#changes) {
      const ended = this.#withdraw(session, port, [...session.subscriptions.keys()]);
      this.#finish(session, port, ended);
    }
    this.#askNoLonger(port);
    this.granting(port);
  }

  /** To be called before new subscriptions are in force. */
  granting(port: SessionPort): void {
    if (this.#deps.rights.readsPart(port)) this.#askWithEach(port);
  }

  #askWithEach(port: SessionPort): void {
    const { rights, dispatcher } = this.#deps;
    if (port.mayRead !== undefined) return;
    port.mayRead = (topicName) => rights.mayRead(port, topicName) === 'allow';
    dispatcher.receiversChanged();
  }

  #askNoLonger(port: SessionPort): void {
    const { rights, dispatcher } = this.#deps;
    if (port.mayRead === undefined || rights.readsPart(port)) return;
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
    const { onRoom } = this.#deps;
    const port = session.link?.port;
    if (port === undefined) return; // nobody to ask for: done when it comes back
    this.#askWithEach(port);
    const ended: string[] = [];
    for (const some of stepsThrough(session)) {
      if (session.link?.port !== port) break;
      for (const filter of this.#withdraw(session, port, some)) ended.push(filter);
      yield;
    }
    this.#finish(session, port, ended);
    this.#askNoLonger(port);
    onRoom(session); // a share group may have kept messages from it
  }

  #withdraw(session: Session, port: SessionPort, topicFilters: readonly string[]): readonly string[] {
    const { rights, subscriptions, logger, events } = this.#deps;
    let isUndecided = false;
    const ended = subscriptions.withdrawWhere(session, topicFilters, ({ record, target }) => {
      const decision = rights.maySubscribe(port, target.filter, record);
      isUndecided ||= decision === 'undecided';
      return decision === 'deny';
    });
    const { clientId: client, username: user } = port;
    for (const topic of ended.slice(0, EVENTS_MAX))
      events.add('refused', { client, user, topic, action: 'subscribe', reason: WITHDRAWN });
    // A crash before it is kept brings them back, to be asked for again.
    if (ended.length > 0 && session.lifetime === 'durable') void session.note(logger, 'subscriptions');
    // The session keeps its queue, and the client receives none of it until the authorizer answers.
    if (isUndecided) port.disconnect(ReasonCode.serverBusy, 'the authorizer threw while it checked a subscription');
    return ended;
  }

  #finish(session: Session, port: SessionPort, ended: readonly string[]): void {
    const { rights } = this.#deps;
    if (session.link?.port !== port) return;
    // This runs also when no subscription has ended: messages of filters that the client has unsubscribed from may
    // still wait for it.
    const wasOnlyInEnded = matcherOfEnded(ended, session);
    session.delivery.revoke((topicName) => rights.mayRead(port, topicName) === 'allow' && !wasOnlyInEnded(topicName));
  }
}

/** The filters of its subscriptions, some at a time. Those that come meanwhile are granted under the new rights. */
function* stepsThrough({ subscriptions }: Session): Generator<readonly string[]> {
  const filters = [...subscriptions.keys()];
  for (let from = 0; from < filters.length; from += STEP_SUBSCRIPTIONS)
    yield filters.slice(from, from + STEP_SUBSCRIPTIONS);
}

/**
 * Tells of a topic whether subscriptions that have ended match it, and none that is held. Many messages may wait, so
 * the filters are sorted once, and only when one does.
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
