// Tracks recently removed users, so that their connections can be closed.
//
// A client whose authentication was in progress during the removal must not be admitted afterwards. So each removal is
// remembered for as long as authentication can take. It applies to all connections that were opened before the removal.

import type { Clock } from '@robustmq/stdx/clock';

export const USER_REMOVED = 'its user was removed';

export class RemovedUserTracker {
  readonly #clock: Clock;
  readonly #rememberMs: number;
  readonly #removals = new Map<string, { readonly generation: number; readonly atMs: number }>();
  /** Incremented by each removal. A connection records the value when it opens. */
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
      if (removal.atMs > atMs - this.#rememberMs) break; // entries are ordered by removal time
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
