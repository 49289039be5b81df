// A job's idempotency key is a user property, so every release keeps it through delays, retries and dead letters.

import type { MessageProperties } from './packets.js';
import { userProperty } from './worker-protocol.js';

const PROPERTY = 'idempotency-key';

/** An empty key counts as none, because it would make all such jobs repeats of each other. */
export const idempotencyKeyOf = (properties: MessageProperties | undefined): string | undefined =>
  userProperty(properties, PROPERTY) || undefined;

/** Replaces the key that a forwarded job may already have. */
export function withIdempotencyKey(properties: MessageProperties | undefined, key: string): MessageProperties {
  const others = properties?.userProperties?.filter(([name]) => name !== PROPERTY) ?? [];
  return { ...properties, userProperties: [...others, [PROPERTY, key]] };
}
