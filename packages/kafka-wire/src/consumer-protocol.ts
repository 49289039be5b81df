// Reads the subscriptions and assignments that consumers exchange through the coordinator. Every version of both
// begins with the same fields, and the rest is ignored.

import { ByteReader } from '@robustmq/stdx/byte-reader';
import { array, int16, int32, string, struct, structs, type Type } from './schema.js';

const SUBSCRIPTION = struct({ version: int16, topics: array(string) });
const ASSIGNMENT = struct({ version: int16, topics: structs({ topic: string, partitions: array(int32) }) });

function decode<Value>(type: Type<Value, never>, bytes: Buffer): Value | undefined {
  try {
    return type.read({ reader: new ByteReader(bytes), version: 0, isFlexible: false, elementsLeft: 20_000 });
  } catch {
    return undefined;
  }
}

/** Returns undefined if the subscription is malformed. */
export const subscribedTopics = (bytes: Buffer): readonly string[] | undefined => decode(SUBSCRIPTION, bytes)?.topics;

/** A malformed assignment counts as empty. */
export const assignedPartitions = (bytes: Buffer): typeof ASSIGNMENT.fallback.topics =>
  decode(ASSIGNMENT, bytes)?.topics ?? [];
