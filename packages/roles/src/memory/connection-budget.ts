// Derives from the resident memory how many connections a node can hold. Most of a TLS connection is outside the heap.
//
// Resident memory overstates what is in use: it includes garbage, and the allocator keeps the pages of closed
// connections for reuse. So garbage counts as used only near the limit, and a node may always grow back to its earlier
// peak of connections.

import { GiB, KiB } from '@robustmq/stdx/byte-size';

/**
 * The memory of a TLS connection with its session. Cheaper connections are not refused too early, because resident
 * memory is measured again as they arrive.
 */
const CONNECTION_BYTES = 64 * KiB;

/** What the traffic of a connection may add after its admission. */
const TRAFFIC_BYTES = 48 * KiB;

/** Fractions of the memory limit. */
const LEVELS = {
  /** This much is always available for connections, because refusing so few would not save the node. */
  guaranteed: 0.02,
  /** Below this, the earlier peak is forgotten, because there is enough free memory anyway. */
  ample: 0.5,
  /** Above this, garbage counts as used, and the capacity falls below the earlier peak. */
  ceiling: 0.9,
  /** Above this, closed connections have not freed enough memory, so the capacity is at most half the peak. */
  exhausted: 0.95,
};

export interface ResidentSample {
  readonly residentBytes: number;
  /** The part that the heap can reuse after a collection. */
  readonly garbageBytes: number;
  readonly connections: number;
}

export class ConnectionBudget {
  readonly #limitBytes: number;
  /** The most connections that the resident pages have held. */
  #peakConnections = 0;
  /** The fraction of the limit below which nothing is refused. The rest is for traffic, caches and garbage. */
  readonly threshold: number;
  /** The total number of connections that the node can hold. */
  capacity = Number.POSITIVE_INFINITY;

  constructor(limitBytes: number) {
    this.#limitBytes = limitBytes;
    if (limitBytes >= 2 * GiB) this.threshold = 0.8;
    else this.threshold = limitBytes >= GiB ? 0.7 : 0.6;
  }

  update({ residentBytes, garbageBytes, connections }: ResidentSample): void {
    // `resident` and `garbage` are fractions of the limit. Each `room…` is a number of further connections.
    const resident = residentBytes / this.#limitBytes;
    const garbage = garbageBytes / this.#limitBytes;
    const connectionsIn = (fraction: number) => Math.floor((fraction * this.#limitBytes) / CONNECTION_BYTES);
    this.#peakConnections =
      resident < LEVELS.ample ? connections : Math.max(this.#peakConnections, Math.min(connections, this.capacity));
    const roomBelowThreshold = connectionsIn(this.threshold + garbage - resident);
    // With few connections, the reserve above the threshold is more than their traffic needs, so admit more.
    const freeBytes = (LEVELS.ceiling + garbage - resident) * this.#limitBytes - connections * TRAFFIC_BYTES;
    const roomWithTraffic = Math.floor(freeBytes / (CONNECTION_BYTES + TRAFFIC_BYTES));
    const roomBelowCeiling = connectionsIn(LEVELS.ceiling - resident);
    const additional = Math.min(Math.max(roomBelowThreshold, roomWithTraffic), roomBelowCeiling);
    // The connections that fit into the pages of the earlier peak, less any excess over the ceiling.
    const reusable = this.#peakConnections + Math.min(0, roomBelowCeiling);
    const fitting = additional > 0 ? Math.max(reusable, connections + additional) : reusable;
    const safe = resident < LEVELS.exhausted ? fitting : Math.min(fitting, Math.floor(this.#peakConnections / 2));
    this.capacity = Math.max(safe, connectionsIn(LEVELS.guaranteed));
  }
}
