// Keeps a SessionSequencer (session-sequencer.ts) for each session whose retained and live messages wait for each other.

import { MiB } from '@robustmq/stdx/byte-size';
import { clientKind } from '../../../access/client-kinds.js';
import type { Session } from '../../../sessions/state/session.js';
import type { SessionMatch } from '../../../sessions/state/subscription-index-types.js';
import type { Placeholder } from './held-messages.js';
import type { NewSubscriptions } from './read-prerequisites.js';
import { type RetainedLookup, SessionSequencer, type SessionSequencerDeps } from './session-sequencer.js';

/**
 * The limit on the held messages of all sessions: `bytes`, or `queueShare` of the node's limit on queued bytes if that
 * is less. The share is small, because all held messages may move to the queues at once.
 */
const NODE_LIMIT = { bytes: 48 * MiB, queueShare: 1 / 8 } as const;

export class SequencerRegistry {
  readonly #deps: SessionSequencerDeps;
  readonly #sequencers = new Map<Session, SessionSequencer>();

  constructor(deps: Omit<SessionSequencerDeps, 'memory' | 'onIdle'>, queuedBytesNodeMax: number) {
    const bytesMax = Math.min(NODE_LIMIT.bytes, queuedBytesNodeMax * NODE_LIMIT.queueShare);
    const memory = { bytes: 0, bytesMax, holders: new Map() };
    this.#deps = { ...deps, memory, onIdle: (session) => this.#sequencers.delete(session) };
  }

  of(session: Session): SessionSequencer | undefined {
    return this.#sequencers.size === 0 ? undefined : this.#sequencers.get(session);
  }

  /**
   * Whether a new message may have to be held for one of its receivers, or be preceded by a retained message. If
   * checking would cost more than asking each receiver, it returns true.
   */
  mayHold({ topicName, receivers, subscribers }: SessionMatch): boolean {
    if (this.#sequencers.size === 0) return false;
    if (this.#sequencers.size > receivers.length) return true;
    const isRetained = this.#deps.retained.get(topicName) !== undefined;
    for (const [session, sequencer] of this.#sequencers)
      if (
        (!sequencer.held.isEmpty || (isRetained && session.openPort !== undefined)) &&
        subscribers.some((ofFilter) => ofFilter.of(session) !== undefined)
      )
        return true;
    return false;
  }

  /** Holds the session's later live messages behind a placeholder. The caller must call resolve(). */
  reserve(session: Session, newSubscriptions: NewSubscriptions): Placeholder | undefined {
    return session.openPort?.isLeaving !== false || clientKind(session.clientId).ordersOwnMessages
      ? undefined
      : this.#getOrCreate(session).reserve(newSubscriptions);
  }

  onReconnected(session: Session): void {
    const isUnfinished = this.of(session) !== undefined || this.#deps.reader().hasReads(session);
    if (isUnfinished && !clientKind(session.clientId).ordersOwnMessages) this.#getOrCreate(session).onReconnected();
  }

  /** Sends the retained messages of these subscriptions at the placeholder, or else after the session's queue. */
  resolve(session: Session, placeholder: Placeholder | undefined, lookup: RetainedLookup): void {
    const { subscriptions } = lookup;
    if (session.phase === 'ended') return;
    if (clientKind(session.clientId).ordersOwnMessages)
      for (const one of subscriptions) this.#deps.reader().begin(session, one);
    else if (subscriptions.length > 0) this.#getOrCreate(session).resolve(placeholder, lookup);
    else if (placeholder !== undefined) this.of(session)?.resolve(placeholder, lookup);
  }

  forget(session: Session): void {
    this.of(session)?.onDisconnected();
    this.#sequencers.delete(session);
  }

  #getOrCreate(session: Session): SessionSequencer {
    const sequencer = this.#sequencers.get(session) ?? new SessionSequencer(session, this.#deps);
    this.#sequencers.set(session, sequencer);
    return sequencer;
  }
}
