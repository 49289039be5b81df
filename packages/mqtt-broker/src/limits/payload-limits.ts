import { payloadBudgetOf } from '@robustmq/stdx/payload-budget';
import { CONNECTION_OPTIONS, type OptionsOf, SESSION_OPTIONS } from './option-tables.js';
import type { ReservationLimits } from './reservation-queue.js';

const UPLOAD_RESERVE_SHARE = 1 / 2;
const DOWNLOAD_RESERVE_SHARE = 3 / 8;
/** The part of the whole memory for messages in flight, which are in the heap. */
const INFLIGHT_SHARE = 1 / 16;
/** The same for the objects of queued messages. No alarm refuses them, so they must fit into the heap above it. */
const QUEUED_OBJECTS_SHARE = 1 / 10;

/** Which limits of a subscriber's queue the user has set. The others only pause its publishers. */
export interface QueuePolicy {
  readonly isByteLimitSet: boolean;
  readonly isMessageLimitSet: boolean;
  /** How many times the node's budget counts a message's objects, unlike its bytes outside the heap. Default 1. */
  readonly objectWeight?: number;
}

export interface PayloadLimits {
  readonly inbound: ReservationLimits & { readonly reserveBytes: number };
  /** Additional memory for fast downloads. */
  readonly downloadReserveBytes: number;
  readonly engine: Readonly<Record<'appendingBytesMax' | 'queuedNodeBytesMax' | 'inflightNodeBytesMax', number>>;
  readonly queuePolicy: QueuePolicy;
}

interface GivenOptions {
  readonly limits?: OptionsOf<typeof CONNECTION_OPTIONS>;
  readonly engine?: OptionsOf<typeof SESSION_OPTIONS>;
}

/** Lowers the default limits to the payload budget. A limit that the user has set is kept. */
export function payloadLimitsOf({ limits, engine }: GivenOptions, memoryLimitBytes: number): PayloadLimits {
  const { inboundBytes, appendBytes, outboundBytes } = payloadBudgetOf(memoryLimitBytes);
  const { appendingBytesMax, queuedNodeBytesMax, inflightNodeBytesMax } = SESSION_OPTIONS;
  const { packetNodeBytesMax } = CONNECTION_OPTIONS;
  const largeBytesMax = limits?.packetNodeBytesMax ?? Math.min(packetNodeBytesMax.standard, inboundBytes);
  const outgoingBytesMax = engine?.queuedNodeBytesMax ?? Math.min(queuedNodeBytesMax.standard, outboundBytes);
  return {
    inbound: {
      bytesMax: Math.max(inboundBytes, largeBytesMax),
      largeBytesMax,
      reserveBytes: Math.min(inboundBytes, largeBytesMax) * UPLOAD_RESERVE_SHARE,
    },
    downloadReserveBytes: Math.min(outboundBytes, outgoingBytesMax) * DOWNLOAD_RESERVE_SHARE,
    engine: {
      appendingBytesMax: engine?.appendingBytesMax ?? Math.min(appendingBytesMax.standard, appendBytes),
      queuedNodeBytesMax: outgoingBytesMax,
      inflightNodeBytesMax:
        engine?.inflightNodeBytesMax ??
        Math.min(inflightNodeBytesMax.standard, Math.floor(memoryLimitBytes * INFLIGHT_SHARE)),
    },
    queuePolicy: {
      isByteLimitSet: typeof engine?.queuedBytesMax === 'number',
      isMessageLimitSet: typeof engine?.queuedMessagesMax === 'number',
      objectWeight:
        typeof engine?.queuedNodeBytesMax === 'number'
          ? 1
          : Math.max(1, outgoingBytesMax / (memoryLimitBytes * QUEUED_OBJECTS_SHARE)),
    },
  };
}
