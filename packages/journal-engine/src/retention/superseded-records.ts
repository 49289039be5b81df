// Finds the records that a later record with the same key supersedes, in bounded memory. Deleted keys stay in a shard
// for a day, so their number has no limit.
//
// If the keys do not fit, the records are read in several passes, each for one range of key hashes. Beyond the keys of
// one pass, a record costs one bit.

import { createHash } from 'node:crypto';
import { hash32 } from '@robustmq/stdx/hash32';

const HASHES = 2 ** 32;
/** The heap of a map entry and of its string, without the characters. */
const ENTRY_BYTES = 64;
/** A longer key is replaced by its SHA-256, so that long keys need no more passes. */
const KEY_LENGTH_MAX = 96;

/** Calls `visit` with the key of each record. Every call must visit the same records in the same order. */
export type KeyScan = (visit: (key: string | undefined) => void) => Promise<void>;

/** Records are identified by their position in the scan, starting at 0. */
export class SupersededRecords {
  #bits = new Uint8Array(1024);

  /** Throws the errors of `scan`. */
  static async find(scan: KeyScan, keyBytesMax: number): Promise<SupersededRecords> {
    const found = new SupersededRecords();
    for (let from = 0, width = HASHES; from < HASHES; from += width) {
      const isInPass = (key: string) => width === HASHES || Math.floor(hash32(key) / width) * width === from;
      const newest = new Map<string, number>();
      let bytes = 0;
      let position = -1;
      await scan((given) => {
        position++;
        if (given === undefined) return;
        const key = shortened(given);
        if (!isInPass(key)) return;
        const earlier = newest.get(key);
        newest.set(key, position);
        if (earlier === undefined) bytes += bytesOf(key);
        else found.#add(earlier);
        while (bytes > keyBytesMax && width > 1) {
          width /= 2;
          for (const one of newest.keys()) if (!isInPass(one) && newest.delete(one)) bytes -= bytesOf(one);
        }
      });
    }
    return found;
  }

  has(position: number): boolean {
    return ((this.#bits[Math.floor(position / 8)] ?? 0) & (1 << (position % 8))) !== 0;
  }

  #add(position: number): void {
    const at = Math.floor(position / 8);
    if (at >= this.#bits.length) {
      const grown = new Uint8Array(2 * at);
      grown.set(this.#bits);
      this.#bits = grown;
    }
    this.#bits[at] = (this.#bits[at] ?? 0) | (1 << (position % 8));
  }
}

const bytesOf = (key: string): number => ENTRY_BYTES + key.length;

/** A digest begins with a lone surrogate, which no key that was decoded from UTF-8 has. */
function shortened(key: string): string {
  return key.length <= KEY_LENGTH_MAX ? key : `\ud800${createHash('sha256').update(key).digest().toString('utf16le')}`;
}
