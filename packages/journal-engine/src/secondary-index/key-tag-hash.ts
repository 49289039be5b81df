// Hashes a label (a key or a tag) with 32-bit FNV-1a over its UTF-16 code units, low byte first, seeded with the label
// kind. The result is platform-independent, and the string is not copied.

import { HASH32_START, hash32Step } from '@robustmq/stdx/hash32';

export const keyHash = (key: string): number => hashOf(key, 1);
export const tagHash = (tag: string): number => hashOf(tag, 2);

function hashOf(text: string, kind: number): number {
  let hash = hash32Step(HASH32_START, kind);
  for (let i = 0; i < text.length; i++) {
    const unit = text.charCodeAt(i);
    hash = hash32Step(hash32Step(hash, unit & 0xff), unit >>> 8);
  }
  return hash >>> 0;
}
