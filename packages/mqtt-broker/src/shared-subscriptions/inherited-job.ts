// A job that a consumer got from the previous coordinator, and keeps through an orderly handover:
//
//   1. The stopping coordinator tells each peer which of its assignments are jobs of declared queues.
//   2. The peer keeps those jobs, and any outcome that it has reported since.
//   3. It reports them to the successor, after its members and before the update `all`.
//   4. The successor waits for the report or the removal of each peer, and adopts the jobs before it dispatches.

import type {
  Assignment,
  AssignmentOwner,
  ConnectionLoss,
  Exclusion,
  Undelivered,
} from '../delivery/delivery-interfaces.js';
import type { GroupMember } from '../delivery/share-group-member.js';
import type { StoredAt } from '../log/message-position.js';
import type { GroupName } from './share-groups.js';

export type RunningJob = Pick<Assignment, 'message' | 'terms' | 'at' | 'monitoring'> & { readonly queue: GroupName };

/** Holds back the job's outcome until its queue has resumed. */
export class InheritedJob implements AssignmentOwner {
  readonly member: GroupMember;
  readonly assignment: Assignment & RunningJob;
  #owner: AssignmentOwner | undefined;
  #outcome: ((owner: AssignmentOwner) => void) | undefined;

  constructor(member: GroupMember, job: RunningJob) {
    this.member = member;
    this.assignment = { ...job, owner: this, onDetach: 'return', isShared: true };
  }

  bind(owner: AssignmentOwner): void {
    this.#owner = owner;
    this.#outcome?.(owner);
  }

  settled(at: StoredAt | undefined, undelivered?: Undelivered): void {
    this.#report((owner) => owner.settled(at, undelivered));
  }

  returned(assignment: Assignment, why?: ConnectionLoss | 'declined'): void {
    this.#report((owner) => owner.returned(assignment, why));
  }

  excluded(clientId: string, why: Exclusion): void {
    this.#report((owner) => owner.excluded?.(clientId, why));
  }

  #report(outcome: (owner: AssignmentOwner) => void): void {
    if (this.#owner === undefined) this.#outcome = outcome;
    else outcome(this.#owner);
  }
}
