// A job's idempotency key is a user property, so every release keeps it through delays, retries and dead letters.

import type { MessageProperties } from './packets.js';
import { userProperty } from './worker-protocol.js';

/** It has a prefix because handlers do not see it, and applications may have a property `idempotency-key` of their own. */
const PROPERTY = 'robustmq-idempotency-key';

/** An empty key counts as none, because it would make all such jobs repeats of each other. */
export const idempotencyKeyOf = (properties: MessageProperties | undefined): string | undefined =>
  userProperty(properties, PROPERTY) || undefined;

/** Returns the properties as they were before withIdempotencyKey(). */
export function withoutIdempotencyKey(properties: MessageProperties | undefined): MessageProperties | undefined {
  const { userProperties = [], ...rest } = properties ?? {};
  const others = userProperties.filter(([name]) => name !== PROPERTY);
  if (others.length > 0) return { ...rest, userProperties: others };
  return Object.keys(rest).length > 0 ? rest : undefined;
}

/** Replaces the key that a forwarded job may already have. */
export function withIdempotencyKey(properties: MessageProperties | undefined, key: string): MessageProperties {
  const others = withoutIdempotencyKey(properties)?.userProperties ?? [];
  return { ...properties, userProperties: [...others, [PROPERTY, key]] };
}
