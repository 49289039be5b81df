// Reads the subscriptions and assignments that consumers exchange through the coordinator. Every version of both
// begins with the same fields, and the rest is ignored:
//
//   subscription    int16 version | array of topics
//   assignment      int16 version | array of (topic | array of int32 partitions)

import { ByteReader, UnexpectedEnd } from '@robustmq/stdx/byte-reader';

export const PROTOCOL_TYPE = 'consumer';
const ELEMENTS_MAX = 10_000;

function readArray<Element>(reader: ByteReader, read: () => Element): Element[] {
  const elements: Element[] = [];
  for (let count = reader.u32(); count > 0; count--) {
    if (elements.length === ELEMENTS_MAX) throw new RangeError('too many elements');
    elements.push(read());
  }
  return elements;
}

function decode<Element>(bytes: Buffer, read: (topic: string, reader: ByteReader) => Element): Element[] | undefined {
  const reader = new ByteReader(bytes);
  try {
    reader.u16();
    return readArray(reader, () => read(reader.raw(reader.u16()).toString(), reader));
  } catch (error) {
    if (error instanceof UnexpectedEnd || error instanceof RangeError) return undefined;
    throw error;
  }
}

/** Returns undefined if the subscription is malformed. */
export const subscribedTopics = (subscription: Buffer): string[] | undefined => decode(subscription, (topic) => topic);

/** A malformed assignment counts as empty. */
export const assignedPartitions = (assignment: Buffer): { topic: string; partitions: number[] }[] =>
  decode(assignment, (topic, reader) => ({ topic, partitions: readArray(reader, () => reader.u32()) })) ?? [];
