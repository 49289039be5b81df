// The users that were removed recently, so that their connections are closed.
//
// A login that was being verified during the removal must not be admitted afterwards. A removal is therefore remembered
// for as long as a login may take, and applies to the connections that began before it.

import type { Clock } from '@robustmq/stdx/clock';

export const USER_REMOVED = 'its user was removed';

export class RemovedUsers {
  readonly #clock: Clock;
  readonly #rememberMs: number;
  readonly #removals = new Map<string, { readonly generation: number; readonly atMs: number }>();
  /** Rises with each removal. A connection notes it when it begins. */
  generation = 0;
  #onChange: (() => void) | undefined;

  constructor(clock: Clock, rememberMs: number) {
    this.#clock = clock;
    this.#rememberMs = rememberMs;
  }

  add(usernames: readonly string[]): void {
    if (usernames.length === 0) return;
    const atMs = this.#clock.now();
    for (const [username, removal] of this.#removals) {
      if (removal.atMs > atMs - this.#rememberMs) break; // in the order of their removal
      this.#removals.delete(username);
    }
    this.generation++;
    for (const username of usernames) {
      this.#removals.delete(username);
      this.#removals.set(username, { generation: this.generation, atMs });
    }
    this.#onChange?.();
  }

  onChange(listener: () => void): void {
    this.#onChange = listener;
  }

  isRemovedSince(generation: number, username: string | undefined): boolean {
    return username !== undefined && (this.#removals.get(username)?.generation ?? 0) > generation;
  }
}
