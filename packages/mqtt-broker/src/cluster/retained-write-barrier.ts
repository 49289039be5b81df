// A barrier that waits until peers have stored their pending retained messages. A peer may dispatch a retained message
// before it receives the filter of a new subscription. Without the barrier, the subscription would miss that message if
// it is not yet in the retained store.

import { FrameType } from './inter-broker-wire-format.js';
import type { PeerConnection } from './peer-connection.js';

/** Whether all peers have responded, or some were unreachable. */
export type BarrierOutcome = 'all' | 'some';

export class RetainedWriteBarrier {
  /** Pending requests, by peer and request number. */
  readonly #pending = new Map<PeerConnection, Map<number, (outcome: BarrierOutcome) => void>>();
  #number = 0;

  /** Resolves when each peer has stored its pending retained messages or has become unreachable. */
  async request(peers: readonly PeerConnection[]): Promise<BarrierOutcome> {
    const outcomes = await Promise.all(peers.map((peer) => (peer.isHeard ? this.#requestOne(peer) : 'some')));
    return outcomes.includes('some') ? 'some' : 'all';
  }

  #requestOne(peer: PeerConnection): Promise<BarrierOutcome> {
    const number = (this.#number + 1) % 2 ** 32;
    this.#number = number;
    const waiting = this.#pending.get(peer) ?? new Map<number, (outcome: BarrierOutcome) => void>();
    this.#pending.set(peer, waiting);
    return new Promise((resolve) => {
      waiting.set(number, resolve);
      const content = Buffer.allocUnsafe(4);
      content.writeUInt32BE(number);
      peer.send(FrameType.isRetained, content);
    });
  }

  /** Responds to a request after `stored` resolves. `stored` is undefined if no retained message is pending. */
  respond(content: Buffer, from: PeerConnection, stored: Promise<void> | undefined): void {
    const number = Buffer.from(content); // copied because the response may be deferred
    if (stored === undefined) from.send(FrameType.areRetained, number);
    else void stored.then(() => from.send(FrameType.areRetained, number));
  }

  onResponse(content: Buffer, from: PeerConnection): void {
    const waiting = this.#pending.get(from);
    const number = content.readUInt32BE(0);
    waiting?.get(number)?.('all');
    waiting?.delete(number);
  }

  /** Resolves all requests to unreachable peers. */
  endWaits(): void {
    for (const peer of this.#pending.keys()) if (!peer.isHeard) this.onPeerLeft(peer);
  }

  onPeerLeft(peer: PeerConnection): void {
    for (const resolve of this.#pending.get(peer)?.values() ?? []) resolve('some');
    this.#pending.delete(peer);
  }
}
