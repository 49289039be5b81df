// Tracks the owner of each session from the writes to the shared services. A previous owner may write again only in a
// new generation (`turn`), or after the session was returned to it. Without this check, a write by a stale owner would
// be detected only if its successor failed too.

import type { TransactionInput } from '@robustmq/meta-raft/client';

interface Owner {
  readonly turn: number;
  readonly name: string;
  /** Earlier owners in the same generation. */
  readonly before: readonly string[];
}

/** The owning broker, according to the session record. */
interface Holder {
  readonly name: string;
  readonly since: number;
  readonly epoch: number;
}

interface Held {
  readonly holder: Holder;
  readonly turn: number;
  /** The previous owner. */
  readonly before: Holder | undefined;
}

const SESSION = /^mqtt\/[^/]+\/sessions\//;

export class Owners {
  readonly #violate: (what: string) => void;
  readonly #owners = new Map<string, Owner>();
  /** Keyed by the key of the session record. */
  readonly #held = new Map<string, Held>();
  /** The epoch in which each record's session started, and whether the record exists. */
  readonly #records = new Map<string, { readonly born: number; readonly is: 'there' | 'removed' }>();
  /** Epochs follow the clock, so a new session can have a lower one after the clock was set back. */
  readonly #hasClockSteps: boolean;

  constructor(violate: (what: string) => void, { hasClockSteps = false } = {}) {
    this.#hasClockSteps = hasClockSteps;
    this.#violate = violate;
  }

  /** Records a successful transaction. */
  committed({ then }: TransactionInput): void {
    for (const operation of then) {
      const deleted = 'delete' in operation ? operation.delete : undefined;
      if (typeof deleted === 'string') this.#removed(deleted);
      else if (deleted && 'key' in deleted) this.#removed(deleted.key);
      if (!('put' in operation)) continue;
      const { key, value } = operation.put;
      if (!SESSION.test(key)) continue;
      const { at, since, epoch, born } = JSON.parse(value.toString());
      if (typeof since !== 'number') continue; // the record has no owner
      this.#written(key, born);
      const name = `broker ${at}`;
      this.#changed(key, this.#turnOf(key, { name, since, epoch }), name);
    }
  }

  #removed(key: string): void {
    const record = this.#records.get(key);
    if (record !== undefined) this.#records.set(key, { ...record, is: 'removed' });
  }

  /** A client may start a session while another broker ends the previous one in a higher generation. */
  #written(key: string, born: number): void {
    const before = this.#records.get(key);
    if (before?.is === 'removed' && (this.#hasClockSteps ? before.born !== born : before.born < born)) {
      this.#held.delete(key);
      for (const what of [key, placeOf(key)]) this.#owners.delete(what);
    }
    this.#records.set(key, { born, is: 'there' });
  }

  /**
   * A broker may get its session back from a peer that wrote the record but admitted no client. `since` is then
   * unchanged, because the broker's session log covers the session from that point. Its epoch is higher than that of
   * the peer.
   */
  #turnOf(key: string, holder: Holder): number {
    const last = this.#held.get(key);
    if (last !== undefined && isSame(last.holder, holder)) {
      this.#held.set(key, { ...last, holder });
      return last.turn;
    }
    const isAbove = last !== undefined && holder.since < last.holder.since && last.holder.epoch < holder.epoch;
    const isBack = isAbove && last.before !== undefined && isSame(last.before, holder);
    const turn = isBack ? holder.epoch : holder.since;
    this.#held.set(key, { holder, turn, before: last?.holder });
    return turn;
  }

  /** Records a move of a consumer's cursor. */
  moved(consumer: string, generation: number, process: string): void {
    if (consumer.includes('/sessions/')) this.#changed(placeOf(consumer), generation, process);
  }

  /** `turn` increases whenever a new owner takes over from one that may still be running. */
  #changed(what: string, turn: number, name: string): void {
    const owner = this.#owners.get(what);
    if (owner !== undefined && (turn < owner.turn || (turn === owner.turn && owner.before.includes(name)))) {
      this.#violate(`${name} changes ${what} as of turn ${turn}, after ${owner.name} did as of ${owner.turn}`);
      return;
    }
    if (owner?.turn === turn && owner.name === name) return;
    const before = owner?.turn === turn ? [...owner.before, owner.name] : [];
    this.#owners.set(what, { turn, name, before });
  }
}

/** The consumer of a session has the same name as its record. */
const placeOf = (consumer: string): string => `the place of ${consumer}`;

const isSame = (one: Holder, other: Holder): boolean => one.name === other.name && one.since === other.since;
