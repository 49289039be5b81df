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

/** One message of a share group, from its first dispatch until it is settled. */
export class GroupMessage implements AssignmentOwner {
  readonly message: OutgoingMessage;
  /** Undefined for a message that was not stored. */
  readonly at: StoredAt | undefined;
  /** The position in the order of dispatch. */
  readonly sequence: number;
  readonly #outcomes: GroupOutcomes;
  /** The deliveries that failed while no other message was in flight. */
  attempts = 0;
  /** Whether the message was in flight when a member failed. */
  isSuspect = false;
  isTransferred = false;

  constructor(message: OutgoingMessage, at: StoredAt | undefined, sequence: number, outcomes: GroupOutcomes) {
    this.message = message;
    this.at = at;
    this.sequence = sequence;
    this.#outcomes = outcomes;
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
