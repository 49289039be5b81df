// A barrier that waits until peers have stored their pending retained messages. A peer may dispatch a retained message
// before it receives the filter of a new subscription. Without the barrier, the subscription would miss that message if
// it is not yet in the retained store.
//
// A response has the end of the peer's writes to the retained shard, which saves a request to storage after it.

import { FrameType } from './inter-broker-wire-format.js';
import type { PeerConnection } from './peer-connection.js';

/** Whether all peers have responded, or some were unreachable. */
export type BarrierOutcome = 'all' | 'some';

/** The end of the peers' writes, if it is known. */
export type BarrierResult = number | BarrierOutcome;

export interface RetainedWrites {
  /** Resolves when the pending writes are stored or have failed, and never rejects. Undefined if none is pending. */
  pendingWrites(): Promise<void> | undefined;
  readonly writtenTo: number;
}

export class RetainedWriteBarrier {
  /** Pending requests, by peer and request number. */
  readonly #pending = new Map<PeerConnection, Map<number, (result: BarrierResult) => void>>();
  #number = 0;

  /** Resolves when each peer has stored its pending retained messages or has become unreachable. */
  async request(peers: readonly PeerConnection[]): Promise<BarrierResult> {
    const outcomes = await Promise.all(
      peers.map((peer) => (peer.isHeard ? this.#requestOne(peer) : ('some' as const))),
    );
    return outcomes.every((end) => typeof end === 'number') ? Math.max(0, ...outcomes) : 'some';
  }

  #requestOne(peer: PeerConnection): Promise<BarrierResult> {
    const number = (this.#number + 1) % 2 ** 32;
    this.#number = number;
    const waiting = this.#pending.get(peer) ?? new Map<number, (result: BarrierResult) => void>();
    this.#pending.set(peer, waiting);
    return new Promise((resolve) => {
      waiting.set(number, resolve);
      const content = Buffer.allocUnsafe(4);
      content.writeUInt32BE(number);
      peer.send(FrameType.isRetained, content);
    });
  }

  /** Responds to a request once the pending writes are stored. */
  respond(content: Buffer, from: PeerConnection, writes: RetainedWrites | undefined): void {
    const response = Buffer.concat([content], 12);
    const send = (): void => {
      response.writeDoubleBE(writes?.writtenTo ?? 0, 4);
      from.send(FrameType.areRetained, response);
    };
    const stored = writes?.pendingWrites();
    if (stored === undefined) send();
    else void stored.then(send);
  }

  onResponse(content: Buffer, from: PeerConnection): void {
    const waiting = this.#pending.get(from);
    const number = content.readUInt32BE(0);
    waiting?.get(number)?.(content.readDoubleBE(4));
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
