// A job that a consumer got from the previous coordinator, and still holds when that has stopped or crashed:
//
//   1. Each assignment of a declared queue, or of a group with keys, names its group.
//   2. The consumer's broker reports those that are open to the successor, after its members and before the update `all`.
//      A coordinator that stops announces it, and the broker then also reports the outcomes that it has sent since.
//   3. The successor waits for the report or the removal of each peer, and adopts the jobs before it dispatches.
//   4. An adopted job occupies its member and its key at once. Its outcome counts when the successor's reader reaches
//      it, unless an earlier job of its key is repeated. It must then run again, after that job.

import type {
  AssignmentOwner,
  ConnectionLoss,
  Exclusion,
  GroupAssignment,
  Undelivered,
} from '../../sessions/delivery/delivery-interfaces.js';
import type { GroupMember } from '../../sessions/delivery/share-group-member.js';
import type { StoredAt } from '../../storage/log/message-position.js';
import type { GroupName } from './share-groups.js';

export type RunningJob = Pick<GroupAssignment, 'message' | 'terms' | 'at' | 'monitoring'> & {
  readonly queue: GroupName;
};

/** Holds back the job's outcome until bind(). */
export class InheritedJob implements AssignmentOwner {
  readonly member: GroupMember;
  readonly assignment: GroupAssignment & RunningJob;
  #owner: AssignmentOwner | undefined;
  #outcome: ((owner: AssignmentOwner) => void) | undefined;

  #onEnded: (() => void) | undefined;

  constructor(member: GroupMember, job: RunningJob) {
    this.member = member;
    this.assignment = { ...job, kind: 'group', owner: this };
  }

  get hasEnded(): boolean {
    return this.#outcome !== undefined;
  }

  /** Calls the listener if the job ends before bind(). */
  onEnded(listener: () => void): void {
    this.#onEnded = listener;
    if (this.hasEnded) listener();
  }

  bind(owner: AssignmentOwner): void {
    this.#owner = owner;
    this.#outcome?.(owner);
  }

  settled(at: StoredAt | undefined, undelivered?: Undelivered): void {
    this.#report((owner) => owner.settled(at, undelivered));
  }

  returned(assignment: GroupAssignment, why?: ConnectionLoss | 'declined'): void {
    this.#report((owner) => owner.returned(assignment, why));
  }

  excluded(clientId: string, why: Exclusion): void {
    this.#report((owner) => owner.excluded?.(clientId, why));
  }

  #report(outcome: (owner: AssignmentOwner) => void): void {
    if (this.#owner !== undefined) outcome(this.#owner);
    else {
      this.#outcome = outcome;
      this.#onEnded?.();
    }
  }
}
