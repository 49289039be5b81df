import { payloadBudgetOf } from '@robustmq/stdx/payload-budget';
import { CONNECTION_OPTIONS, type OptionsOf, SESSION_OPTIONS } from './option-tables.js';
import type { ReservationLimits } from './reservation-queue.js';

/** Which limits of a subscriber's queue the user has set. The others give way to the allowance of a QoS 0 burst. */
export interface QueueBurstPolicy {
  readonly burstBytes: number;
  readonly isByteLimitSet: boolean;
  readonly isMessageLimitSet: boolean;
}

export interface PayloadLimits {
  readonly inbound: ReservationLimits;
  readonly engine: { readonly appendingBytesMax: number; readonly queuedNodeBytesMax: number };
  readonly queueBursts: QueueBurstPolicy;
}

interface GivenOptions {
  readonly limits?: OptionsOf<typeof CONNECTION_OPTIONS>;
  readonly engine?: OptionsOf<typeof SESSION_OPTIONS>;
}

/** Lowers the default limits to the payload budget. A limit that the user has set is kept. */
export function payloadLimitsOf({ limits, engine }: GivenOptions, memoryLimitBytes: number): PayloadLimits {
  const { inboundBytes, appendBytes, outboundBytes } = payloadBudgetOf(memoryLimitBytes);
  const { appendingBytesMax, queuedNodeBytesMax } = SESSION_OPTIONS;
  const { packetNodeBytesMax, burstBytesMax } = CONNECTION_OPTIONS;
  const largeBytesMax = limits?.packetNodeBytesMax ?? Math.min(packetNodeBytesMax.standard, inboundBytes);
  return {
    inbound: { bytesMax: Math.max(inboundBytes, largeBytesMax), largeBytesMax },
    engine: {
      appendingBytesMax: engine?.appendingBytesMax ?? Math.min(appendingBytesMax.standard, appendBytes),
      queuedNodeBytesMax: engine?.queuedNodeBytesMax ?? Math.min(queuedNodeBytesMax.standard, outboundBytes),
    },
    queueBursts: {
      burstBytes: limits?.burstBytesMax ?? burstBytesMax.standard,
      isByteLimitSet: typeof engine?.queuedBytesMax === 'number',
      isMessageLimitSet: typeof engine?.queuedMessagesMax === 'number',
    },
  };
}
