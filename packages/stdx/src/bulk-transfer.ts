import { channel } from 'node:diagnostics_channel';
import { KiB } from './byte-size.js';

/**
 * Carries the size of each large page that is sent or received. A page is copied several times outside the heap, so the
 * owner of the process may want to collect the copies before V8 would.
 */
export const bulkTransfers = channel('robustmq:bulk-transfer');

const BULK_BYTES_MIN = 512 * KiB;

export function reportTransfer(bytes: number): void {
  if (bytes >= BULK_BYTES_MIN) bulkTransfers.publish(bytes);
}
