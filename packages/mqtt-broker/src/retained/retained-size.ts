/** Bytes that a level of a topic takes in the trie, where no other topic shares it. */
const LEVEL_BYTES = 64;

/** Bytes that a retained message takes in memory with its topic. */
export function sizeOf(topicName: string, bytes: Buffer): number {
  let size = topicName.length + bytes.length;
  for (let at = topicName.indexOf('/'); at >= 0; at = topicName.indexOf('/', at + 1)) size += LEVEL_BYTES;
  return size;
}
