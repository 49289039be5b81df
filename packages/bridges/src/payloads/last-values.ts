// Remembers the last value of each topic or metric, for `changed`. Forgetting one is always safe: it repeats a message.

import { createHash } from 'node:crypto';

export const VALUES_MAX = 100_000;
/** Longer texts are kept as digests of 16 characters. V8 would keep the whole string from which such a text is cut. */
const KEPT_LENGTH_MAX = 12;

const compact = (text: string): string =>
  text.length <= KEPT_LENGTH_MAX ? text : createHash('sha256').update(text).digest().toString('latin1', 0, 16);

export class LastValues {
  /** By group and name. A group is a Sparkplug device or edge node, whose metrics are forgotten together. */
  readonly #groups = new Map<string, Map<string, string>>();
  readonly #onFull: () => void;
  #size = 0;

  constructor(onFull: () => void) {
    this.#onFull = onFull;
  }

  /** Stores a value, and returns whether it differs from the last one. */
  update(group: string, name: string, value: string): boolean {
    const groupKey = compact(group);
    const key = compact(name);
    const digest = compact(value);
    const last = this.#groups.get(groupKey)?.get(key);
    if (last === digest) return false;
    if (last === undefined && ++this.#size > VALUES_MAX) {
      this.#groups.clear();
      this.#size = 1;
      this.#onFull();
    }
    this.#groups.set(groupKey, (this.#groups.get(groupKey) ?? new Map<string, string>()).set(key, digest));
    return true;
  }

  forget(group: string, name: string): void {
    if (this.#groups.get(compact(group))?.delete(compact(name))) this.#size--;
  }

  forgetGroup(group: string): void {
    const key = compact(group);
    this.#size -= this.#groups.get(key)?.size ?? 0;
    this.#groups.delete(key);
  }
}
