import type { Assignment, OfferOutcome } from '../delivery/delivery-interfaces.js';
import type { GroupMember } from '../delivery/share-group-member.js';
import { Session } from '../session/session.js';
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
  open(session: Session): MemberInbox | undefined {
    if (session.link === undefined || session.link.port.isLeaving) return undefined;
    let inbox = this.#inboxes.get(session);
    if (inbox === undefined) {
      inbox = new MemberInbox(session, this.#nextConnection(), this.#deps);
      this.#inboxes.set(session, inbox);
    }
    return inbox;
  }

  canTake(member: GroupMember): boolean {
    return this.#find(member)?.hasCapacity ?? member.canTakeMessage;
  }

  /** Offers a message that this broker dispatches to a local or remote member. */
  offer(member: GroupMember, assignment: Assignment): OfferOutcome {
    const inbox = assignment.monitoring && member instanceof Session ? this.open(member) : this.#find(member);
    return inbox === undefined ? member.take(assignment, this.#deps.stats) : inbox.offerLocal(assignment);
  }

  onCapacity(session: Session): void {
    this.#find(session)?.drain();
  }

  /** Returns the unsent messages, and those still in transit, so that a new subscription starts with the oldest. */
  onUnsubscribed(session: Session): void {
    const inbox = this.#find(session);
    if (inbox === undefined) return;
    inbox.connection = this.#nextConnection();
    inbox.returnWaiting();
  }

  onDisconnected(session: Session): void {
    this.#find(session)?.close();
    this.#inboxes.delete(session);
  }

  #find(member: GroupMember): MemberInbox | undefined {
    return this.#inboxes.size === 0 ? undefined : this.#inboxes.get(member);
  }

  #nextConnection(): number {
    this.#lastConnection = (this.#lastConnection + 1) >>> 0;
    return this.#lastConnection;
  }
}
