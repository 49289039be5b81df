// Proves that this broker was still on the broker list after a message had arrived, without trusting a clock. A paused
// virtual machine sees no time pass, so its lease seems valid. But no peer confirms a frame of an evicted broker.
//
// Invariants:
//   - One round is in progress at a time, and serves only the requests that were made before it began.
//   - A round asks one peer. If that is slow, it asks the others and the metadata too, so that no single peer delays it.
//   - A round that nobody answers ends when this broker gives up its membership (cluster-facade.ts).

import type { Clock, Timer } from '@robustmq/stdx/clock';
import type { FrameOutcome } from './frame-resend-buffer.js';
import { FrameType } from './inter-broker-wire-format.js';
import type { PeerConnection } from './peer-connection.js';

const ASK_ALL_MS = 100;
/** A list of arrived clients without any (unrecorded-clients.ts). A peer confirms it, and changes nothing. */
const NO_CLIENTS = Buffer.of(1);

type Peer = Pick<PeerConnection, 'isOpen' | 'send'>;
type Round = ((outcome: FrameOutcome) => void)[];

interface MembershipProofDeps {
  readonly clock: Clock;
  readonly peers: () => Iterable<Peer>;
  /** Reads from the metadata whether this broker is on the list. Errors: MetaError. */
  readonly isListedNow: () => Promise<boolean>;
}

export class MembershipProof {
  readonly #deps: MembershipProofDeps;
  #current: Round | undefined;
  #next: Round = [];
  /** The peer that answered first when all were asked. */
  #preferred: Peer | undefined;
  #timer: Timer | undefined;
  #isClosed = false;

  constructor(deps: MembershipProofDeps) {
    this.#deps = deps;
  }

  /** Calls `onSettled` in a later event-loop iteration, with `unconfirmed` if this broker leaves the cluster first. */
  request(onSettled: (outcome: FrameOutcome) => void): void {
    if (this.#next.push(onSettled) === 1 && this.#current === undefined) this.#schedule();
  }

  close(): void {
    this.#isClosed = true;
    if (this.#current !== undefined) this.#end(this.#current, 'unconfirmed');
  }

  /** The round also serves the other messages that are read in this event-loop iteration. */
  #schedule(): void {
    this.#deps.clock.setImmediate(() => this.#begin());
  }

  #begin(): void {
    const round = this.#next;
    this.#current = round;
    this.#next = [];
    if (this.#isClosed) this.#end(round, 'unconfirmed');
    else if (this.#preferred?.isOpen !== true) this.#askAll(round);
    else {
      this.#timer = this.#deps.clock.setTimer(ASK_ALL_MS, () => this.#askAll(round));
      this.#ask(round, this.#preferred);
    }
  }

  #askAll(round: Round): void {
    const peers = [...this.#deps.peers()].filter(({ isOpen }) => isOpen);
    this.#preferred = undefined;
    if (peers.length === 0) {
      this.#end(round, 'confirmed'); // nobody is left who could have taken over
      return;
    }
    for (const peer of peers) this.#ask(round, peer);
    this.#deps.isListedNow().then(
      (isListed) => isListed && this.#end(round, 'confirmed'),
      () => {}, // a peer answers, or leaves the list
    );
  }

  #ask(round: Round, peer: Peer): void {
    peer.send(FrameType.clients, NO_CLIENTS, 'always', () => {
      if (peer.isOpen) {
        this.#preferred ??= peer;
        this.#end(round, 'confirmed');
      } else if (this.#current === round) this.#askAll(round);
    });
  }

  #end(round: Round, outcome: FrameOutcome): void {
    if (this.#current !== round) return;
    this.#timer?.cancel();
    this.#current = undefined;
    if (this.#next.length > 0) this.#schedule();
    for (const onSettled of round) onSettled(outcome);
  }
}
