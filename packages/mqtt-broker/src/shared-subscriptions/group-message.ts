import { assert } from '@robustmq/stdx/assert';
import type { Assignment, AssignmentOwner, DeliveryFailure, Rejection } from '../delivery/delivery-interfaces.js';
import type { StoredAt } from '../log/message-position.js';
import type { OutgoingMessage } from '../protocol/outgoing-message.js';

/** Receives the outcomes of one group's messages. */
export interface GroupOutcomes {
  settled(item: GroupMessage, rejection: Rejection | undefined): void;
  returned(item: GroupMessage, failure: DeliveryFailure | undefined): void;
  withheld(item: GroupMessage, clientId: string): void;
  transferred(item: GroupMessage): void;
}

/**
 *   - `available`: waits for a member.
 *   - `acquired`: a member has it, or it is on its way there.
 *   - `archiving`: its dead letter is being stored.
 *   - `settled`: acknowledged, discarded or stored as a dead letter.
 */
type MessageState = 'available' | 'acquired' | 'archiving' | 'settled';

const TRANSITIONS: Readonly<Record<MessageState, readonly MessageState[]>> = {
  available: ['acquired', 'settled'],
  acquired: ['available', 'archiving', 'settled'],
  archiving: ['available', 'settled'],
  settled: [],
};

/** One message of a share group, from its first dispatch until it is settled. */
export class GroupMessage implements AssignmentOwner {
  readonly message: OutgoingMessage;
  /** Undefined for a message that was not stored. */
  readonly at: StoredAt | undefined;
  /** The position in the order of dispatch. */
  readonly sequence: number;
  readonly #outcomes: GroupOutcomes;
  #state: MessageState = 'available';
  /** The deliveries that failed while no other message was in flight. */
  attempts = 0;
  /** Whether the message was in flight when a member failed. */
  isSuspect = false;
  /** Whether a persistent session owns the message, so that it does not hold back the group's cursor. */
  isTransferred = false;

  constructor(message: OutgoingMessage, at: StoredAt | undefined, sequence: number, outcomes: GroupOutcomes) {
    this.message = message;
    this.at = at;
    this.sequence = sequence;
    this.#outcomes = outcomes;
  }

  transitionTo(state: MessageState): void {
    assert(TRANSITIONS[this.#state].includes(state), 'a group message cannot make this transition from', this.#state);
    this.#state = state;
  }

  settled(_at: StoredAt | undefined, rejection?: Rejection): void {
    this.#outcomes.settled(this, rejection);
  }

  returned(_assignment: Assignment, failure?: DeliveryFailure): void {
    if (this.isTransferred) this.#outcomes.settled(this, undefined);
    else this.#outcomes.returned(this, failure);
  }

  withheld(_assignment: Assignment, clientId: string): void {
    this.#outcomes.withheld(this, clientId);
  }

  transferred(): void {
    this.isTransferred = true;
    this.#outcomes.transferred(this);
  }
}
