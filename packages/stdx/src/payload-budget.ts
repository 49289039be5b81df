import { MiB } from './byte-size.js';

/** What a node needs without any traffic. */
const BASE_BYTES = 128 * MiB;
const BUDGET_BYTES_MIN = 32 * MiB;

/** The memory for payloads in transit. Each stage has a fixed part, so that no stage can block the one that drains it. */
export interface PayloadBudget {
  readonly inboundBytes: number;
  readonly appendBytes: number;
  readonly replicationBytes: number;
  readonly outboundBytes: number;
}

/** Gives payloads half of the free memory. The rest is for sessions, garbage and the kernel's socket buffers. */
export function payloadBudgetOf(memoryLimitBytes: number): PayloadBudget {
  const sixteenth = Math.floor(Math.max(BUDGET_BYTES_MIN, (memoryLimitBytes - BASE_BYTES) / 2) / 16);
  return {
    inboundBytes: 4 * sixteenth,
    appendBytes: sixteenth,
    replicationBytes: 3 * sixteenth,
    outboundBytes: 8 * sixteenth,
  };
}
