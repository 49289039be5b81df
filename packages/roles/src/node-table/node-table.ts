// The table of nodes: which exist, where, and in which state. It follows the keys of node-keys.ts, so an idle cluster
// reads nothing. While the metadata is unavailable, it keeps its rows, because operators need them most then.

import { setMaxListeners } from 'node:events';
import type { KeyValue, MetaClient } from '@robustmq/meta-raft/client';
import { applyEvents, readAndWatch } from '@robustmq/meta-raft/internal';
import { limitedSignal } from '@robustmq/node-runtime';
import type { Clock } from '@robustmq/stdx/clock';
import { FOLLOWED_KEYS, NODE_KEYS, type NodeValues } from './node-keys.js';
import { type NodeRow, rowsOf, type UnreachableNode, unreachableNodes } from './node-rows.js';

type Name = keyof NodeValues;

/** The keys under one prefix, as of a revision of the metadata. */
interface PrefixSnapshot {
  readonly revision: number;
  readonly entries: Map<string, KeyValue>;
}

/** The timeout of a refresh, so that requests are also answered while the metadata has no quorum. */
const REFRESH_MS_MAX = 1_000;
/**
 * For this long after a failed refresh, refresh() returns without waiting for its read. Otherwise each query of a
 * request would time out.
 */
const UNAVAILABLE_MS = 5_000;

/** Reads the current rows directly from the metadata. Errors: MetaError. */
export async function readNodeRows(meta: MetaClient): Promise<NodeRow[]> {
  const read = async (name: Name) => [name, (await meta.range({ prefix: NODE_KEYS[name].prefix })).kvs] as const;
  return rowsOf(await Promise.all(FOLLOWED_KEYS.map(read)));
}

export class NodeTable {
  readonly #meta: MetaClient;
  readonly #clock: Clock;
  readonly #keys = new Map<Name, PrefixSnapshot>();
  readonly #listeners: (() => void)[] = [];
  #rows: readonly NodeRow[] = [];
  /** When a refresh last failed. A successful read resets it. */
  #failedMs = Number.NEGATIVE_INFINITY;

  constructor({ meta, clock }: { readonly meta: MetaClient; readonly clock: Clock }) {
    this.#meta = meta;
    this.#clock = clock;
  }

  /** Whether all keys have been read. Until then, there are no rows. */
  get isLoaded(): boolean {
    return this.#keys.size === FOLLOWED_KEYS.length;
  }

  /** Sorted by id. Each change creates a new array. */
  get rows(): readonly NodeRow[] {
    return this.#rows;
  }

  get unreachable(): UnreachableNode[] {
    return unreachableNodes(this.#rows);
  }

  get(node: number): NodeRow | undefined {
    return this.#rows.find(({ id }) => id === node);
  }

  onChange(listener: () => void): void {
    this.#listeners.push(listener);
  }

  /** Keeps the rows up to date until the signal aborts. */
  async follow(signal: AbortSignal): Promise<void> {
    setMaxListeners(0, signal); // one for each prefix
    await Promise.all(FOLLOWED_KEYS.map((name) => this.#follow(name, signal)));
  }

  /**
   * Catches up with the writes that have completed, for a request that must see them. `only` limits that to one kind of
   * key. Never rejects.
   */
  async refresh({ only, afterMs = REFRESH_MS_MAX }: { only?: Name; afterMs?: number } = {}): Promise<this> {
    const { signal, end } = limitedSignal({ afterMs, clock: this.#clock });
    const reading = this.#read(only, signal)
      .catch(() => {
        this.#failedMs = this.#clock.now(); // the metadata has its own health check
      })
      .finally(end);
    if (this.#clock.now() - this.#failedMs >= UNAVAILABLE_MS) await reading;
    return this;
  }

  /** Like refresh(), for a decision that must not rest on outdated keys. Errors: MetaError. */
  async read(only: Name, signal: AbortSignal = new AbortController().signal): Promise<readonly NodeRow[]> {
    await this.#read(only, signal);
    return this.#rows;
  }

  async #read(only: Name | undefined, signal: AbortSignal): Promise<void> {
    setMaxListeners(0, signal);
    const read = async (name: Name) => ({
      name,
      ...(await this.#meta.range({ prefix: NODE_KEYS[name].prefix }, { signal })),
    });
    const results = await Promise.all((only && this.isLoaded ? [only] : FOLLOWED_KEYS).map(read));
    this.#failedMs = Number.NEGATIVE_INFINITY;
    let hasChanged = false;
    for (const { name, revision, kvs } of results) {
      const known = this.#keys.get(name);
      if (known && known.revision >= revision) continue;
      const isSame = (kv: KeyValue) => known?.entries.get(kv.key)?.modRevision === kv.modRevision;
      // If the keys are unchanged, keep the known revision. After a restore lowers the revisions, a higher one would
      // make this code skip changes that the watch has missed.
      if (known?.entries.size === kvs.length && kvs.every(isSame)) continue;
      hasChanged = true;
      this.#keys.set(name, { revision, entries: new Map(kvs.map((kv) => [kv.key, kv])) });
    }
    if (hasChanged) this.#rebuildRows();
  }

  async #follow(name: Name, signal: AbortSignal): Promise<void> {
    const { prefix } = NODE_KEYS[name];
    for await (const update of readAndWatch(this.#meta, { prefix }, { clock: this.#clock, signal })) {
      const known = this.#keys.get(name);
      // Always accept a full read, because a restore lowers the revision. Skip watch events that a refresh has already
      // covered.
      if (update.kind === 'read') this.#keys.set(name, update);
      else if (update.kind === 'watch' && known && update.revision > known.revision) {
        applyEvents(update.events, known.entries);
        this.#keys.set(name, { revision: update.revision, entries: known.entries });
      } else continue;
      this.#rebuildRows();
    }
  }

  #rebuildRows(): void {
    if (!this.isLoaded) return;
    this.#rows = rowsOf(Array.from(this.#keys, ([name, { entries }]) => [name, entries.values()] as const));
    for (const listener of this.#listeners) listener();
  }
}
