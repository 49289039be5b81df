import type { Message } from '../../protocol/message.js';
import { remainingSeconds } from '../../protocol/outgoing-message.js';

/** Returns the Message Expiry Interval that a message had when it was published, if any. */
export const expiryIntervalOf = ({ expiresAtMs, publishedAtMs }: Message): number | undefined =>
  expiresAtMs === undefined ? undefined : remainingSeconds(expiresAtMs, publishedAtMs);
