// What all parts of the server share.

import { MiB } from '@robustmq/stdx/byte-size';
import type { Clock } from '@robustmq/stdx/clock';
import type { Logger } from '@robustmq/stdx/logger';
import type { KafkaStats } from './metrics.js';
import type { ResponseBudget } from './response-budget.js';

export const METADATA_PREFIX = 'mqtt/default/kafka/';

/** The limits that a setting or a test changes. */
export const DEFAULT_LIMITS = {
  connectionsMax: 1000,
  /** A Fetch response may exceed these two limits by its first record. */
  partitionBytesMax: MiB,
  fetchBytesMax: 4 * MiB,
  /** The stored bytes that one Fetch examines. */
  scanBytesMax: 8 * MiB,
  /** All responses that have not left the process. Unanswered requests may take as much again. */
  bufferedBytesMax: 128 * MiB,
};

export type Limits = Readonly<typeof DEFAULT_LIMITS>;

export interface Runtime {
  readonly clock: Clock;
  readonly logger: Logger;
  readonly limits: Limits;
  readonly stats: KafkaStats;
  readonly budget: ResponseBudget;
  /** Separate, so that incomplete requests make no fetch wait. */
  readonly requestBudget: Pick<ResponseBudget, 'resize'>;
}
