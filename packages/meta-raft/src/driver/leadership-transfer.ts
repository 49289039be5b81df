// Leadership transfer. The core waits until the target has the whole log and sends it `timeout-now`. The target then
// campaigns without a pre-vote. A leader that is low on disk starts a transfer by itself
// (FullDiskPolicy.transferIfLowOnDisk).

import type { Raft } from '../core/raft.js';
import type { NodeId } from '../core/types.js';
import { MetaError } from '../errors.js';
import type { PendingCall } from './pending-call.js';
import { notLeader } from './pending-proposals.js';

interface RequestedTransfer {
  readonly to: NodeId;
  readonly call: PendingCall<void>;
}

/** Tracks transfer requests. A call is settled when another node becomes leader or the transfer times out. */
export class LeadershipTransfer {
  readonly #raft: Raft;
  #requested: RequestedTransfer[] = [];
  /** The call whose transfer is in progress. */
  #current: PendingCall<void> | undefined;

  constructor(raft: Raft) {
    this.#raft = raft;
  }

  get isIdle(): boolean {
    return this.#requested.length === 0 && !this.#current;
  }

  request(transfer: RequestedTransfer): void {
    this.#requested.push(transfer);
  }

  /** Passes the requested transfers to the core. If there are several, the last one wins. */
  enter(): void {
    for (const { to, call } of this.#requested.splice(0)) this.#begin(to, call);
  }

  /** Settles the call once the transfer has succeeded or failed. */
  observe(): void {
    const call = this.#current;
    if (!call) return;
    const { role, leader } = this.#raft;
    if (role.kind === 'leader' ? role.transfer : leader === undefined) return;
    this.#current = undefined;
    if (role.kind !== 'leader') call.resolve();
    else
      call.reject(
        new MetaError('UNAVAILABLE', 'The target node did not take over in time; this node remains the leader.'),
      );
  }

  expire(nowMs: number): void {
    if (this.#current?.expire(nowMs, 'leadership was transferred')) this.#current = undefined;
  }

  fail(error: MetaError): void {
    this.#current?.reject(error);
    for (const { call } of this.#requested.splice(0)) call.reject(error);
  }

  #begin(to: NodeId, call: PendingCall<void>): void {
    const outcome = this.#raft.transferLeadership(to);
    if (outcome.outcome === 'started') {
      this.#current?.reject(new MetaError('UNAVAILABLE', `Leadership is being transferred to node ${to} instead.`));
      this.#current = call;
    } else if (this.#raft.role.kind === 'leader') {
      call.reject(new MetaError('INVALID', `Leadership was not transferred: ${outcome.reason}.`));
    } else {
      call.reject(notLeader(this.#raft.leader));
    }
  }
}
