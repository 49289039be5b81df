// One replay subscription of one session: how far it has come in its stream, and what the client has not acknowledged.
//
// Invariants:
//   - The reader goes through the stream's shard in the order of offsets, from where it began to where new messages
//     appear and on: nothing is left out between history and what is live, and nothing comes twice.
//   - The committed cursor is the lowest of what is unacknowledged and the position: a broker that was killed goes on
//     there, and repeats what was acknowledged since the last commit; it leaves nothing out. A message of QoS 2 counts as
//     acknowledged when the session log has it (durable-inflight.ts).

import { assert } from '@robustmq/stdx/assert';
import type { Assignment, AssignmentOwner, SubscriptionTerms } from '../delivery/session-delivery.js';
import type { CursorOwner } from '../log/cursor-owner.js';
import type { ShardReader } from '../log/shard-reader.js';
import type { StoredAt } from '../log/stored-at.js';
import type { OutgoingMessage } from '../protocol/outgoing-message.js';
import { topicMatches } from '../protocol/topic-filter.js';
import type { Session } from '../session/session.js';
import type { SubscriptionRecord } from '../session/subscription-record.js';

export interface ReplayFields {
  readonly session: Session;
  readonly record: SubscriptionRecord;
  /** The filter behind `$replay/<start>/`. */
  readonly filter: string;
  readonly shard: number;
  /** Message shards in all. */
  readonly shards: number;
  readonly consumer: string;
  readonly onProgress: (replay: Replay) => void;
  /** Offsets of messages that the session sends again by itself, or has sent: of this replay, or of a share group. */
  readonly sentAgain: ReadonlySet<number>;
  /** Whether messages of QoS 0 are acknowledged as well. */
  readonly isAcknowledged: boolean;
  /** The first offset that a range does not read; undefined for a replay without an end. */
  readonly until: number | undefined;
}

export class Replay implements AssignmentOwner, CursorOwner {
  readonly consumer: string;
  readonly session: Session;
  readonly shard: number;
  readonly filter: string;
  readonly isAcknowledged: boolean;
  cursorState: CursorOwner['cursorState'] = 'kept';
  committedAt: CursorOwner['committedAt'];
  record: SubscriptionRecord;
  /** The next offset to deliver; undefined until it is known where the replay begins. */
  position: number | undefined;
  until: number | undefined;
  /** Settles when the first search for the position has ended. */
  positioned: Promise<void> | undefined;
  /** Finds that where storage did not answer before. Errors: StorageError. */
  findPosition: (() => Promise<void>) | undefined;
  state: 'open' | 'ended' = 'open';
  /**
   * The client's former replay, until it hears that the new one has begun: the former one goes on where the new one
   * cannot be kept.
   */
  before: Replay | undefined;
  /** Made at the first read. */
  reader: ShardReader | undefined;
  readonly #shards: number;
  readonly #onProgress: (replay: Replay) => void;
  readonly #unacknowledged = new Set<number>();
  readonly #sentAgain: ReadonlySet<number>;

  constructor({ session, record, filter, shard, shards, consumer, onProgress, sentAgain, ...more }: ReplayFields) {
    this.isAcknowledged = more.isAcknowledged;
    this.until = more.until;
    this.session = session;
    this.record = record;
    this.filter = filter;
    this.shard = shard;
    this.consumer = consumer;
    this.#shards = shards;
    this.#onProgress = onProgress;
    this.#sentAgain = sentAgain;
  }

  /** Whether this is a range with messages that it has not sent. */
  get isUnreadRange(): boolean {
    return this.until !== undefined && (this.position ?? -1) < this.until;
  }

  wants(message: OutgoingMessage, offset: number): boolean {
    if (this.until !== undefined && offset >= this.until) return false;
    if (this.#sentAgain.has(offset) && this.#isTheOnlyOne(message)) return false;
    if (this.record.noLocal && message.publisherId === this.session.clientId) return false; // [MQTT-3.8.3-3]
    return topicMatches(this.filter, message.topicName);
  }

  /** Whether only this replay can have handed out the message. */
  #isTheOnlyOne(message: OutgoingMessage): boolean {
    return this.session.groupTermsFor(message) === undefined && this.session.replaysOf(message) === 1;
  }

  get terms(): SubscriptionTerms {
    const { qos, retainAsPublished, identifier } = this.record;
    return { qos, retainAsPublished, subscriptionIdentifiers: identifier === undefined ? undefined : [identifier] };
  }

  /**
   * The assignment of a message. It stays with its client over a break of the connection, and is sent again with its
   * packet id. [MQTT-4.4.0-1]
   */
  assignment(message: OutgoingMessage, offset: number): Assignment {
    assert(!this.#unacknowledged.has(offset), 'a message is handed out once');
    assert(offset >= (this.position ?? 0), 'a replay hands out nothing that lies behind it');
    this.#unacknowledged.add(offset);
    return { owner: this, message, terms: this.terms, at: { shard: this.shard, offset }, onDetach: 'keep' };
  }

  /** The client could not take it after all. */
  takeBack({ at }: Assignment): void {
    if (at !== undefined) this.#unacknowledged.delete(at.offset);
  }

  moveTo(position: number): void {
    assert(position >= (this.position ?? 0), 'a replay never goes back');
    this.position = position;
    this.#onProgress(this);
  }

  settled(at: StoredAt | undefined): void {
    if (at !== undefined && this.#unacknowledged.delete(at.offset)) this.#onProgress(this);
  }

  returned(): void {
    // Nothing to do: the session has ended, and with it the reader.
  }

  needed(): number[] {
    return this.cursors();
  }

  /** Places in other shards are none of its business, and never change. */
  cursors(): number[] {
    const cursors = new Array<number>(this.#shards).fill(0);
    let lowest = this.position ?? 0;
    for (const offset of this.#unacknowledged) if (offset < lowest) lowest = offset;
    cursors[this.shard] = lowest;
    return cursors;
  }

  committed(): void {
    // Above the cursor only unacknowledged messages are remembered, so there is nothing to forget.
  }
}
