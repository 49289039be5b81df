// The compact in-memory form of a key version.
//
// A small value is stored as a latin1 string, because a Buffer has 96 bytes of overhead and keeps its whole pool block
// alive.

import { assert } from '@robustmq/stdx/assert';
import type { KeyBytes } from './key-range.js';
import { type Draft, isStoredAsText, type LeaseId, type StoredVersion, type Version } from './record-codec.js';

export class CompactKeyVersion implements Version {
  key: KeyBytes;
  readonly modRevision: number;
  readonly sub: number;
  readonly createRevision: number;
  readonly version: number;
  readonly lease: LeaseId | undefined;
  readonly #value: string | Buffer | undefined;
  /** Stored as a signed integer, which V8 does not box. */
  readonly #crc: number;
  /** The key's previous version; undefined if there is none or it was compacted. */
  before: CompactKeyVersion | undefined;

  /** Copies the value. */
  constructor(draft: Draft<StoredVersion>, crc: number, before: CompactKeyVersion | undefined) {
    this.key = before === undefined ? draft.key : before.key; // shares the string between versions
    this.modRevision = draft.modRevision;
    this.sub = draft.sub;
    this.createRevision = draft.createRevision;
    this.version = draft.version;
    this.lease = draft.lease;
    this.#value = draft.value === undefined ? undefined : toStoredValue(draft.value);
    this.#crc = crc | 0;
    this.before = before;
  }

  /** Links a loaded version to the key's previous one. */
  follow(before: CompactKeyVersion): void {
    this.key = before.key;
    this.before = before;
  }

  /** Callers must not modify the buffer. A small value is allocated on each call. */
  get value(): Buffer | undefined {
    return typeof this.#value === 'string' ? Buffer.from(this.#value, 'latin1') : this.#value;
  }

  /** The value without an allocation, as Latin-1 text if it is small. */
  get storedValue(): string | Buffer | undefined {
    return this.#value;
  }

  /** Returns a copy of the value. */
  copyValue(): Buffer {
    const { value } = this;
    assert(value !== undefined, 'a deletion has no value');
    return value === this.#value ? Buffer.from(value) : value;
  }

  /** The combined length of key and value. */
  get bytes(): number {
    return this.key.length + (this.#value === undefined ? 0 : this.#value.length);
  }

  get crc(): number {
    return this.#crc >>> 0;
  }
}

function toStoredValue(value: string | Buffer): string | Buffer {
  if (typeof value === 'string') return value;
  if (isStoredAsText(value.length)) return value.toString('latin1');
  const own = Buffer.allocUnsafeSlow(value.length);
  value.copy(own);
  return own;
}
