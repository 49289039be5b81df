// Retained messages that a durable session is owed because of a new subscription.
//
//   - From SUBACK on the record of the subscription says that they are owed, until all were sent and acknowledged. A
//     start that finds it so sends them again: the client has no reason to subscribe once more, and would miss the
//     rest. Some may come twice.
//   - Only what was sent is ever paid: another SUBSCRIBE may be on its way meanwhile.

import type { Logger } from '@robustmq/stdx/logger';
import type { HeldSubscription, Session } from '../session/session.js';

export class OwedRetained {
  readonly #logger: Logger;
  /** Read from storage, and not connected since. */
  readonly #restored = new WeakSet<Session>();
  /** Subscriptions whose messages were all sent, and perhaps not all acknowledged. */
  readonly #sent = new WeakMap<Session, HeldSubscription[]>();

  constructor(logger: Logger) {
    this.#logger = logger;
  }

  /** Called when all retained messages for a subscription were sent. */
  readonly onThrough = (session: Session, held: HeldSubscription): void => {
    if (held.record.retained !== 'owed') return;
    this.#sent.set(session, [...(this.#sent.get(session) ?? []), held]);
    this.settle(session);
  };

  restored(session: Session): void {
    if (owed(session).length > 0) this.#restored.add(session);
  }

  /** The client is here: returns the subscriptions whose messages are to be sent again. */
  started(session: Session): readonly HeldSubscription[] {
    return this.#restored.delete(session) ? owed(session) : [];
  }

  /** A retained message was acknowledged, or none is left to send: writes down what is owed no more. */
  settle(session: Session): void {
    const sent = this.#sent.get(session);
    const { durable, subscriptions } = session;
    if (sent === undefined || durable === undefined || durable.hasRetained) return;
    this.#sent.delete(session);
    // others have ended, or were made anew
    const paid = sent.filter(({ record }) => subscriptions.get(record.topicFilter)?.record === record);
    for (const { record, target } of paid) session.hold({ record: { ...record, retained: undefined }, target });
    if (paid.length > 0) void session.note(this.#logger, 'subscriptions');
  }
}

export function owed({ subscriptions }: Session): HeldSubscription[] {
  return [...subscriptions.values()].filter(({ record }) => record.retained === 'owed');
}
