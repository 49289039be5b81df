// Shares this broker's `$SYS` statistics with its peers. Each sample is sent once and is not retried, because the next
// sample follows soon.

import { object } from '../sessions/state/json-field-validators.js';
import { encodeFrame, FrameType } from './inter-broker-wire-format.js';
import type { PeerConnection } from './peer-connection.js';

/** Values by topic, relative to the broker's `$SYS` topic. */
export type Readings = Readonly<Record<string, string | number>>;

export class PeerSysStats {
  /** The node id of this broker. */
  readonly node: number;
  readonly #peers: () => Iterable<PeerConnection>;
  readonly #known = new WeakMap<PeerConnection, Readings>();

  constructor(node: number, peers: () => Iterable<PeerConnection>) {
    this.node = node;
    this.#peers = peers;
  }

  broadcast(readings: Readings): void {
    const frame = encodeFrame(FrameType.readings, Buffer.from(JSON.stringify(readings)));
    for (const peer of this.#peers()) peer.sendVolatile(frame);
  }

  /** Errors: TypeError and SyntaxError. */
  onFrame(content: Buffer, from: PeerConnection): void {
    const entries = Object.entries(object(JSON.parse(content.toString('utf8')), 'readings'));
    const readings = entries.filter((one): one is [string, string | number] =>
      ['string', 'number'].includes(typeof one[1]),
    );
    this.#known.set(from, Object.fromEntries(readings));
  }

  /** Returns the statistics of the reachable peers, by node id. */
  byNode(): ReadonlyMap<number, Readings> {
    const found = new Map<number, Readings>();
    for (const peer of this.#peers()) {
      const readings = peer.isHeard ? this.#known.get(peer) : undefined;
      if (readings !== undefined) found.set(peer.node, readings);
    }
    return found;
  }
}
