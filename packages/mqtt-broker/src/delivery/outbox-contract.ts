// The limits of an outbox, and the events that it reports to its connection.

import type { TracedClient } from '../diagnostics/traces.js';
import type { BurstLimits } from './burst-allowance.js';

export interface OutboxLimits extends BurstLimits {
  /** Above this many bytes that the kernel has not taken, the outbox is congested. */
  readonly highWaterBytes: number;
  /** Above this many unread bytes the client is given up: it does not read. */
  readonly bytesMax: number;
}

export interface OutboxOwner extends TracedClient {
  /** The outbox was congested and everything has left. */
  onWritable(): void;
  /** Became congested. */
  onCongested(): void;
  /** The client has not read many responses: it is not to be read either, until onResponsesSent(). */
  onResponsesPileUp(): void;
  onResponsesSent(): void;
  /**
   * Called when more than `bytesMax` wait; or when all clients together have more waiting than the node may hold, and
   * this one has been behind for longest. The owner closes the connection.
   */
  onOverflow(pendingBytes: number, limit: 'unread' | 'node_queue'): void;
}
