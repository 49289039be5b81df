// 32-bit FNV-1a, used to distribute strings over slots and shards. It is not cryptographic and not collision-resistant.
//
// Stored data, such as the shard of a topic, depends on these hashes, so they must never change.

/** The initial value for `hash32Step`. */
export const HASH32_START = 0x811c9dc5;
const PRIME = 0x01000193;

/** Hashes one byte. The result is signed; apply `>>> 0` to get the final hash. */
export function hash32Step(hash: number, byte: number): number {
  return Math.imul(hash ^ byte, PRIME);
}

/** Returns the unsigned hash of the UTF-8 bytes of a string, or of its first `length` code units. */
export function hash32(text: string, length: number = text.length): number {
  let hash = HASH32_START;
  for (let i = 0; i < length; i++) {
    const unit = text.charCodeAt(i);
    if (unit > 0x7f) return hashUtf8(text.slice(0, length));
    hash = hash32Step(hash, unit); // ASCII is already UTF-8
  }
  return hash >>> 0;
}

function hashUtf8(text: string): number {
  let hash = HASH32_START;
  for (const byte of Buffer.from(text)) hash = hash32Step(hash, byte);
  return hash >>> 0;
}
