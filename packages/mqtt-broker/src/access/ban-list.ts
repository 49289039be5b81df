// The in-memory ban list, against which every CONNECT is checked.

import { assert } from '@robustmq/stdx/assert';
import { type Clock, rebased } from '@robustmq/stdx/clock';
import { CLOCK_SET_FROM_MS } from '@robustmq/stdx/clock-steps';
import type { Logger } from '@robustmq/stdx/logger';
import { TrustedAddressSet } from '../network/transport/trusted-address-set.js';
import type { Changes, ChangesFrom } from '../storage/metadata/prefix-watcher.js';
import { type Ban, type BanKind, type BanRecord, banKey, decodeBan } from './ban-record-codec.js';

/** A client that is checked against the bans. */
export interface BanSubject {
  readonly clientId: string;
  readonly username: string | undefined;
  readonly address: string;
}

interface Term {
  /** A timestamp of the ban's start. */
  readonly sinceMs: number;
  readonly forMs: number;
}

/** Maximum number of local bans. When it is reached, the oldest ban is evicted. */
export const OWN_MAX = 16_384;

/**
 *   - An expired ban has no effect, even if it is still stored.
 *   - A local ban (one created by this node) applies until it expires, even if the metadata is unavailable. An operator
 *     lifts it by removing it from the metadata.
 */
export class BanList {
  readonly #clock: Clock;
  readonly #logger: Logger;
  readonly #exact = new Map<string, Ban>();
  readonly #networks = new Map<string, { readonly ban: Ban; readonly addresses: TrustedAddressSet }>();
  readonly #own = new Map<string, Ban>();
  readonly #terms = new WeakMap<Ban, Term>();
  readonly refused: Record<BanKind, number> = { client: 0, user: 0, address: 0 };

  constructor(clock: Clock, logger: Logger) {
    this.#clock = clock;
    this.#logger = logger;
  }

  /** The number of known bans, including expired bans that have not been removed yet. */
  get size(): number {
    return this.#exact.size + this.#networks.size + this.#own.size;
  }

  /** Applies metadata changes. Keys are relative to the prefix. */
  change(changes: Changes, from: ChangesFrom): void {
    for (const [key, value] of changes) {
      const wasStored = this.#exact.delete(key);
      this.#networks.delete(key);
      if (value === undefined) {
        if (wasStored) this.#own.delete(key); // lifted by an operator
        continue;
      }
      const record = decodeBan(key, value);
      if (record === undefined) {
        this.#logger.error({ key }, 'a ban in the metadata has an invalid subject; ignored');
        continue;
      }
      const ban = this.#ending(record, this.#termOf(record, from));
      if (ban.kind === 'address') this.#networks.set(key, { ban, addresses: new TrustedAddressSet([ban.value]) });
      else this.#exact.set(key, ban);
    }
  }

  /**
   * If the ban comes from a watch event, it was just written, so its full duration starts now. If it comes from a read,
   * it may be old, so its stored start is used, unless that is in the future or from an unset clock.
   */
  #termOf({ untilMs, forMs }: BanRecord, from: ChangesFrom): Term | undefined {
    if (untilMs === undefined || forMs === undefined) return undefined;
    const sinceMs = untilMs - forMs;
    const timeMs = rebased(this.#clock, sinceMs);
    const startsNow = from === 'watch' || timeMs < CLOCK_SET_FROM_MS || timeMs > this.#clock.wallTime();
    return { sinceMs: startsNow ? this.#clock.wallTime() : sinceMs, forMs };
  }

  /** Returns the ban with the end of its term on this node's clock. */
  #ending(ban: Ban, term: Term | undefined): Ban {
    if (term === undefined) return ban;
    const ending = { ...ban, untilMs: rebased(this.#clock, term.sinceMs) + term.forMs };
    this.#terms.set(ending, term);
    return ending;
  }

  /** Moves the end of every ban with a step of the clock, unless the ban is older than the error that the step corrects. */
  shift(byMs: number): void {
    const shifted = (ban: Ban): Ban =>
      ban.untilMs === undefined ? ban : this.#ending({ ...ban, untilMs: ban.untilMs + byMs }, this.#terms.get(ban));
    for (const bans of [this.#exact, this.#own]) for (const [key, ban] of bans) bans.set(key, shifted(ban));
    for (const [key, { ban, addresses }] of this.#networks) this.#networks.set(key, { ban: shifted(ban), addresses });
  }

  /** Adds a local ban, which takes effect immediately. */
  addOwn(ban: Ban): void {
    const { done, value: oldest } = this.#own.keys().next();
    if (this.#own.size >= OWN_MAX && done !== true) this.#own.delete(oldest);
    this.#own.set(banKey(ban), ban);
    assert(this.#own.size <= OWN_MAX, 'local bans must stay bounded');
  }

  /** Returns whether the metadata holds this ban with the same or a later expiry time. */
  isStored(ban: Ban): boolean {
    const stored = this.#exact.get(banKey(ban));
    return stored !== undefined && endOf(stored) >= endOf(ban);
  }

  /** Returns the active ban that matches the client, if any. */
  find({ clientId, username, address }: BanSubject): Ban | undefined {
    if (this.size === 0) return undefined;
    this.#clock.wallTime(); // detects a step before any ban is read
    const byName =
      this.#active('client', clientId) ?? (username === undefined ? undefined : this.#active('user', username));
    if (byName !== undefined) return byName;
    for (const { ban, addresses } of this.#networks.values())
      if (this.#isActive(ban) && addresses.has(address)) return ban;
    return undefined;
  }

  #active(kind: BanKind, value: string): Ban | undefined {
    const key = banKey({ kind, value });
    return [this.#exact.get(key), this.#own.get(key)].find((ban) => ban !== undefined && this.#isActive(ban));
  }

  #isActive({ untilMs }: Ban): boolean {
    return untilMs === undefined || untilMs > this.#clock.wallTime();
  }
}

function endOf({ untilMs = Number.POSITIVE_INFINITY }: Ban): number {
  return untilMs;
}
