// Applies backpressure to publishers of large QoS 0 messages.
//
// A few large messages would exhaust the burst allowance even of a client that reads continuously
// (qos0-burst-limit.ts). So their publishers are paused until the client's socket has drained.

import { MiB } from '@robustmq/stdx/byte-size';
import { BackpressureGate } from '../../limits/backpressure-gate.js';
import type { OutgoingMessage } from '../../protocol/outgoing-message.js';
import type { QueueMemoryBudget } from './queue-memory-budget.js';
import type { SessionPort } from './session-connection-interface.js';

/** Smaller messages never trigger this backpressure. */
const LARGE_BYTES = 64 * 1024;
/** Backpressure starts at this many bytes: half of the default burst allowance. */
const HOLDING_BYTES = 8 * MiB;
/**
 * A publisher may be paused only for a limited time. If the subscriber reads at least this fast, the pause does not
 * count against that time.
 */
const READ_BYTES_PER_MS = 10_000;
const NO_CAPACITY = { bytesMax: 0, messagesMax: 0 } as const;

/** One instance serves all clients of a broker. */
export class LargeMessageBackpressure {
  readonly #queueBudget: QueueMemoryBudget;
  /** Sockets that have not yet drained a large message. */
  readonly #full = new Map<SessionPort, BackpressureGate>();

  constructor(queueBudget: QueueMemoryBudget) {
    this.#queueBudget = queueBudget;
  }

  /** Accounts for a message that congested the port, or that is queued after such a message. */
  fill(port: SessionPort, message: OutgoingMessage): void {
    const { length } = message.payload;
    if (length < LARGE_BYTES || port.isLeaving) return;
    const { pendingBytes, flushScheduler } = port.writeBuffer;
    if (pendingBytes <= Math.min(HOLDING_BYTES, flushScheduler.outboundMemory.share / 2)) return;
    this.#queueBudget.pauseIfFull(message, this.#full.get(port) ?? this.#add(port, pendingBytes));
  }

  close(): void {
    for (const socket of this.#full.values()) socket.close();
  }

  #add(port: SessionPort, bytes: number): BackpressureGate {
    const socket = new BackpressureGate(this.#queueBudget.kinds.subscriber, NO_CAPACITY, bytes / READ_BYTES_PER_MS);
    socket.add(bytes);
    this.#full.set(port, socket);
    port.onceWritable = () => {
      this.#full.delete(port);
      socket.remove(bytes);
    };
    return socket;
  }
}
