// Flow control limits for the bytes in flight between the server and a listener process. Each side acknowledges bytes
// in batches, so one report covers many messages.

import { KiB, MiB } from '@robustmq/stdx/byte-size';

/** The listener process reports sent bytes in steps of this size, or in smaller steps for a slow client. */
export const SENT_STEP_BYTES = 16 * KiB;
/** A client with more bytes in flight is under backpressure and receives nothing more until they are sent. */
export const CLIENT_BYTES_MAX = 256 * KiB;
/** If all clients of a process together have more bytes in flight, the limit per client drops to SENT_STEP_BYTES. */
export const ALL_CLIENTS_BYTES_MAX = 32 * MiB;

/** Reading from a client pauses while the server has more than this many of its bytes left to consume. */
export const UNREAD_BYTES_MAX = 64 * KiB;
/** The server reports the bytes consumed from a client in steps of this size. */
export const READ_STEP_BYTES = 32 * KiB;
/** Reading from all clients pauses while more than this is queued for the server. */
export const ALL_UNREAD_BYTES_MAX = 4 * MiB;
