import { assert } from '@robustmq/stdx/assert';
import type { OutgoingMessage } from '../../protocol/outgoing-message.js';
import type {
  AssignmentOwner,
  ConnectionLoss,
  Exclusion,
  GroupAssignment,
  Undelivered,
} from '../../sessions/delivery/delivery-interfaces.js';
import type { GroupMember } from '../../sessions/delivery/share-group-member.js';
import type { ShareMessage } from '../../sessions/routing/share-strategy.js';
import type { StoredAt } from '../../storage/log/message-position.js';
import { type DeliveryHistory, NO_FAILURES } from './delivery-failures.js';

/** `absent`: it was settled and compacted, or its loss has been reported. */
export type Reread = OutgoingMessage | 'absent' | 'failed';

/** A queue's dead letter whose retry is requested. It stays stored until its job is settled. */
export interface StoredLetter extends ShareMessage {
  readonly id: string;
  /** Changes each time that the job is given up. */
  readonly offset: number;
  readonly bytes: number;
  readonly publishedAtMs: number;
  /** Calls that are made together share their reads. Never rejects. */
  read(): Promise<Reread>;
}

/** Receives the outcomes of one group's messages. */
export interface GroupOutcomes {
  settled(item: GroupMessage, undelivered: Undelivered | undefined): void;
  returned(item: GroupMessage, loss: ConnectionLoss | undefined): void;
  excluded(item: GroupMessage, clientId: string, why: Exclusion): void;
  transferred(item: GroupMessage): void;
}

/**
 *   - `available`: waits for a member.
 *   - `acquired`: a member has it, or it is on its way there.
 *   - `delayed`: waits for its retry, or behind a retry of its key. If it is stored, it is unloaded meanwhile.
 *   - `archiving`: its dead letter is being stored. If storage refuses that, it is unloaded until the next attempt.
 *   - `settled`: acknowledged, discarded or stored as a dead letter.
 */
export type MessageState = 'available' | 'acquired' | 'delayed' | 'archiving' | 'settled';

const TRANSITIONS: Readonly<Record<MessageState, readonly MessageState[]>> = {
  available: ['acquired', 'delayed', 'archiving', 'settled'],
  acquired: ['available', 'delayed', 'archiving', 'settled'],
  delayed: ['available', 'settled'],
  archiving: ['available', 'delayed', 'settled'],
  settled: [],
};

/** One message of a share group, from its first dispatch until it is settled. */
export class GroupMessage implements AssignmentOwner {
  #message: OutgoingMessage | undefined;
  /** Undefined for a message that was not stored. */
  readonly at: StoredAt | undefined;
  /** The position in the order of dispatch. */
  readonly sequence: number;
  readonly #outcomes: GroupOutcomes;
  #state: MessageState = 'available';
  /** The job id. Most messages need none, so the queue sets it on first use. */
  id: string | undefined;
  letter: StoredLetter | undefined;
  history: DeliveryHistory = NO_FAILURES;
  /** Set while the message is acquired. */
  member: GroupMember | undefined;
  /** Whether a persistent session owns the message, so that it does not hold back the group's cursor. */
  isTransferred = false;
  /** While it is delayed: the time of Clock.now() from which it may be sent. */
  dueMs = 0;
  /** Set once it has been the head or a follower of a blocked key (retry-schedule.ts). */
  blockedKey: string | undefined;

  constructor(
    message: OutgoingMessage | undefined,
    at: StoredAt | undefined,
    sequence: number,
    outcomes: GroupOutcomes,
  ) {
    this.#message = message;
    this.at = at;
    this.sequence = sequence;
    this.#outcomes = outcomes;
  }

  get state(): MessageState {
    return this.#state;
  }

  get isLoaded(): boolean {
    return this.#message !== undefined;
  }

  get message(): OutgoingMessage {
    assert(this.#message !== undefined, 'a delayed message must be loaded before it is used');
    return this.#message;
  }

  load(message: OutgoingMessage): void {
    message.ownTightly();
    this.#message = message;
  }

  unload(): void {
    assert(
      (this.#state === 'delayed' || this.#state === 'archiving') && (this.at ?? this.letter) !== undefined,
      'only a waiting message that is stored can be unloaded',
    );
    this.#message = undefined;
  }

  transitionTo(state: MessageState): void {
    assert(TRANSITIONS[this.#state].includes(state), 'a group message cannot make this transition from', this.#state);
    this.#state = state;
  }

  settled(_at: StoredAt | undefined, undelivered?: Undelivered): void {
    this.#outcomes.settled(this, undelivered);
  }

  returned(_assignment: GroupAssignment, why?: ConnectionLoss | 'declined'): void {
    this.#outcomes.returned(this, why === 'declined' ? undefined : why);
  }

  excluded(clientId: string, why: Exclusion): void {
    this.#outcomes.excluded(this, clientId, why);
  }

  transferred(): void {
    this.isTransferred = true;
    this.#outcomes.transferred(this);
  }
}
