// The limits of an outbox, and the events that it reports to its connection.

import type { TracedClient } from '../diagnostics/packet-traces.js';
import type { BurstLimits } from './qos0-burst-limit.js';

export interface WriteBufferLimits extends BurstLimits {
  /** The outbox is congested when more bytes than this are waiting for the kernel. */
  readonly highWaterBytes: number;
  /** The client is disconnected when more bytes than this are unsent. */
  readonly bytesMax: number;
}

export interface WriteBufferOwner extends TracedClient {
  /** Called when a congested outbox has drained. */
  onWritable(): void;
  onCongested(): void;
  /** Called when too many responses are unsent. The owner stops reading from the client until onResponsesSent(). */
  onResponsesPileUp(): void;
  onResponsesSent(): void;
  /**
   * Called when more than `bytesMax` bytes are unsent. Also called when the node exceeds its memory limit, for the
   * client that has been blocked the longest. The owner closes the connection.
   */
  onOverflow(pendingBytes: number, limit: 'unread' | 'node_queue'): void;
}
