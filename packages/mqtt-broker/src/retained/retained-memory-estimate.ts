/** Memory that an unshared topic level uses in the trie, in bytes. */
const LEVEL_BYTES = 64;

/** Returns the memory that a retained message and its topic use, in bytes. */
export function sizeOf(topicName: string, bytes: Buffer): number {
  let size = topicName.length + bytes.length;
  for (let at = topicName.indexOf('/'); at >= 0; at = topicName.indexOf('/', at + 1)) size += LEVEL_BYTES;
  return size;
}
