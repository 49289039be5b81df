// Orders the retained messages of one session among its other messages.
//
//   1. The retained messages of a filter wait for what was queued at their SUBSCRIBE, unless none of that can match the
//      filter (read-prerequisites.ts). Nothing that happens later on the connection extends this wait (waiting-reads.ts).
//   2. Later live messages are held until the retained messages are sent, within limits (held-messages.ts). Beyond those,
//      they overtake the unsent retained messages, and share the send window with them (sessions/delivery/send-window.ts).
//   3. Overtaking must not leave the client with an older value. A live message without the RETAIN flag is therefore
//      preceded by the unsent retained value of its topic (retained-reader.ts), and a retained value that overtakes an
//      older one is repeated (overtaken-topics.ts).
//
// Example: a client subscribes to `state/#` at QoS 1, and its send window is full. `state/door = open` is queued. The
// retained value is already `closed`, but it was published at QoS 0, which is not queued.
//
//   0 s   It subscribes to `state/#` again, and to `config` at QoS 0. No queued message can match `config`, so that
//         retained message is sent at once. Those of `state/#` wait for `open`.
//   1 s   `state/lamp = on` is published, and held. If the client catches up now, it gets `open`, `closed` and `on`.
//   4 s   It has not caught up, so `on` joins its queue. `closed` still waits only for `open`.

import type { OutgoingMessage } from '../../../protocol/outgoing-message.js';
import type { QueueEnd } from '../../../sessions/delivery/delivery-interfaces.js';
import type { ActiveSubscription, Session } from '../../../sessions/state/session.js';
import { HeldMessages, type HeldMessagesDeps, type Placeholder } from './held-messages.js';
import type { LiveMessage } from './live-message.js';
import { OvertakenTopics, type OvertakenTopicsDeps } from './overtaken-topics.js';
import { type NewSubscriptions, readPrerequisites } from './read-prerequisites.js';
import { RESENDS_END, WaitingReads, type WaitingSubscriptions } from './waiting-reads.js';

/** What is known about a SUBSCRIBE once its retained messages have been looked up. */
export interface RetainedLookup {
  /** The subscriptions that have retained messages. */
  readonly subscriptions: readonly ActiveSubscription[];
  /** Whether the retained store has every change from before the SUBSCRIBE. */
  readonly isStoreCurrent?: boolean;
  /** The end offset of each shard at the time of the SUBSCRIBE. Set only if peers append to the log too. */
  readonly logEnds?: QueueEnd | undefined;
}

/** The part of RetainedReader that a sequencer uses. A read sends the retained messages of one subscription. */
export interface RetainedReads {
  begin(session: Session, subscription: ActiveSubscription): void;
  /** Returns the subscriptions of the unfinished reads, which continue when they are passed to begin(). */
  pause(session: Session): ActiveSubscription[];
  /** Sends the retained message of a live message's topic now, if an unfinished read could send it afterwards. */
  sendAhead(session: Session, live: OutgoingMessage, waitingSubscriptions: WaitingSubscriptions): void;
  /** Keeps the unfinished reads from repeating a retained message that the client has just been sent. */
  skip(session: Session, sent: OutgoingMessage, waitingSubscriptions: WaitingSubscriptions): void;
  /** Whether a read can continue. hasReads() also counts those that wait for the retained store. */
  hasReadyRead(session: Session): boolean;
  hasReads(session: Session): boolean;
}

export interface SessionSequencerDeps extends HeldMessagesDeps, OvertakenTopicsDeps {
  readonly reader: () => RetainedReads;
  /** Called when nothing waits any more, so that the session needs no SessionSequencer. */
  readonly onIdle: (session: Session) => void;
}

export class SessionSequencer {
  readonly #session: Session;
  readonly #deps: SessionSequencerDeps;
  readonly #waitingReads: WaitingReads;
  readonly #overtaken: OvertakenTopics;
  readonly #waitingSubscriptions: WaitingSubscriptions = (filter) => this.#waitingReads.of(filter);
  readonly held: HeldMessages;

  constructor(session: Session, deps: SessionSequencerDeps) {
    this.#session = session;
    this.#deps = deps;
    this.#waitingReads = new WaitingReads(session.delivery, (subscription) =>
      deps.reader().begin(session, subscription),
    );
    this.#overtaken = new OvertakenTopics(session, deps);
    this.held = new HeldMessages(session, deps, {
      onReadAtFront: ({ subscription, prerequisite }, end) =>
        this.#waitingReads.add(subscription, prerequisite === 'queue' ? end : RESENDS_END),
      hasUnsentRetained: () => this.#hasUnsentRetained,
      beforeSending: (live) => this.#beforeSending(live),
      onQueued: (live) => this.#overtaken.watch(live.message),
      onLimitReached: () => this.advance(),
    });
  }

  get #hasUnsentRetained(): boolean {
    return !this.#waitingReads.isEmpty || this.#deps.reader().hasReadyRead(this.#session);
  }

  /** Holds later live messages until the retained messages are known and sent. The caller must call resolve(). */
  reserve(newSubscriptions: NewSubscriptions): Placeholder {
    return this.held.reserve(readPrerequisites(this.#session, newSubscriptions, this.held.messages()));
  }

  /** Schedules the reads. Without a placeholder, or if a limit has removed it, they follow the current queue. */
  resolve(reserved: Placeholder | undefined, { subscriptions, isStoreCurrent, logEnds }: RetainedLookup): void {
    const placeholder = reserved && this.held.has(reserved) ? reserved : undefined;
    const prerequisites =
      placeholder?.prerequisites ?? readPrerequisites(this.#session, { subscriptions }, this.held.messages());
    if (placeholder !== undefined) this.held.resolve(placeholder, { isStoreCurrent, logEnds });
    for (const subscription of subscriptions) {
      const prerequisite = prerequisites.get(subscription.target.filter) ?? 'queue';
      if (prerequisite === 'none') this.#deps.reader().begin(this.#session, subscription);
      else this.held.addRead(placeholder ?? this.held.appendPlaceholder(), { subscription, prerequisite });
    }
    if (this.#session.openPort?.isLeaving === false) this.advance();
    else this.onDisconnected();
  }

  /** Returns false if the caller must deliver the message. */
  hold(live: LiveMessage): boolean {
    if (this.held.add(live)) return true;
    this.#beforeSending(live);
    return false;
  }

  /** Keeps an older retained value from being the last one of the message's topic. May be repeated. */
  #beforeSending(live: LiveMessage): void {
    const { message } = live;
    this.#overtaken.beforeSending(live);
    // If a change is still held, the retained value is the newer one.
    if (message.retain || this.held.oldestChangeOf(message.topicName) === undefined)
      this.#deps.reader().sendAhead(this.#session, message, this.#waitingSubscriptions);
  }

  /** Sends what may be sent now. */
  advance(): void {
    if (this.#session.openPort?.isLeaving !== false) return;
    this.#overtaken.repeatDue((message) =>
      this.#deps.reader().skip(this.#session, message, this.#waitingSubscriptions),
    );
    this.#waitingReads.beginDue();
    this.held.advance();
    this.#reportIfIdle();
  }

  #reportIfIdle(): void {
    if (this.held.isEmpty && this.#overtaken.isEmpty && !this.#hasUnsentRetained) this.#deps.onIdle(this.#session);
  }

  cancelRead(filter: string): void {
    this.#waitingReads.cancel(filter);
    this.held.cancelRead(filter);
  }

  /** Drops the held messages that the client may no longer read. The session itself checks those in the log. */
  revoke(mayRead: (topicName: string) => boolean): void {
    if (this.held.isEmpty) return;
    this.held.revoke(mayRead);
    this.advance();
  }

  onDisconnected(): void {
    this.held.releaseAll();
    this.#reportIfIdle();
  }

  /** An older value may have been queued while the client was offline, so its unfinished reads wait again. */
  onReconnected(): void {
    const subscriptions = [...this.#deps.reader().pause(this.#session), ...this.#waitingReads.takeAll()];
    this.resolve(this.reserve({ subscriptions }), { subscriptions });
  }
}
