import type { GroupAssignment, OfferOutcome } from '../../sessions/delivery/delivery-interfaces.js';
import { type Consumer, type GroupMember, isConsumer } from '../../sessions/delivery/share-group-member.js';
import { MemberInbox, type MemberInboxDeps } from './member-inbox.js';

/** The inboxes of the connected local members. A member needs one only for a peer's or a monitored message. */
export class MemberInboxes {
  readonly #deps: MemberInboxDeps;
  readonly #inboxes = new Map<GroupMember, MemberInbox>();
  #lastConnection = 0;

  constructor(deps: MemberInboxDeps) {
    this.#deps = deps;
  }

  /** Returns undefined unless the client is connected. */
  open(consumer: Consumer): MemberInbox | undefined {
    if (consumer.channel === undefined || consumer.channel.isLeaving) return undefined;
    let inbox = this.#inboxes.get(consumer);
    if (inbox === undefined) {
      inbox = new MemberInbox(consumer, this.#nextConnection(), this.#deps);
      this.#inboxes.set(consumer, inbox);
    }
    return inbox;
  }

  consumers(): Consumer[] {
    return [...this.#inboxes.keys()].filter(isConsumer);
  }

  *copies(): Generator<GroupAssignment> {
    for (const inbox of this.#inboxes.values()) yield* inbox.copies();
  }

  canTake(member: GroupMember): boolean {
    return this.#find(member)?.hasCapacity ?? member.canTakeMessage;
  }

  /** Offers a message that this broker dispatches to a local or remote member. */
  offer(member: GroupMember, assignment: GroupAssignment): OfferOutcome {
    const inbox = assignment.monitoring && isConsumer(member) ? this.open(member) : this.#find(member);
    return inbox === undefined ? member.take(assignment, this.#deps.stats) : inbox.offerLocal(assignment);
  }

  onCapacity(consumer: Consumer): void {
    this.#find(consumer)?.drain();
  }

  /** Returns the unsent messages, and those still in transit, so that a new subscription starts with the oldest. */
  onUnsubscribed(consumer: Consumer): void {
    const inbox = this.#find(consumer);
    if (inbox === undefined) return;
    inbox.connection = this.#nextConnection();
    inbox.returnWaiting();
  }

  onDisconnected(consumer: Consumer): void {
    this.#find(consumer)?.close();
    this.#inboxes.delete(consumer);
  }

  #find(member: GroupMember): MemberInbox | undefined {
    return this.#inboxes.size === 0 ? undefined : this.#inboxes.get(member);
  }

  #nextConnection(): number {
    this.#lastConnection = (this.#lastConnection + 1) >>> 0;
    return this.#lastConnection;
  }
}
