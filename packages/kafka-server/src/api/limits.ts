import { KiB, MiB } from '@robustmq/stdx/byte-size';

export const DEFAULT_LIMITS = {
  connectionsMax: 1000,
  /** From accepting a connection until its client is authenticated. */
  authenticationMs: 10_000,
  /** Without a request, or without progress in sending a response. */
  idleMs: 10 * 60_000,
  /** Replaces `idleMs` for an unread response while the response budget is exhausted. */
  stalledMs: 10_000,
  requestBytesMax: MiB,
  unauthenticatedRequestBytesMax: 16 * KiB,
  /** A Fetch response may exceed these two limits by its first record. */
  partitionBytesMax: MiB,
  fetchBytesMax: 4 * MiB,
  /** The stored bytes that one Fetch examines. */
  scanBytesMax: 8 * MiB,
  fetchWaitMsMax: 30_000,
  /** The records in all Fetch responses that have not left the process. Further fetches wait. */
  bufferedBytesMax: 128 * MiB,
};

export type Limits = Readonly<typeof DEFAULT_LIMITS>;
