// Remembers that users or stored access rules have existed, so that deleting the last one opens nothing, and whether
// stored users or the `claims` settings have supplied claims, so that a start can recognize a mistyped one.
//
//   mqtt/<tenant>/has-had/users, has-had/rules, has-had/claims, has-had/listed-claims   →   true

import type { MetaClient } from '@robustmq/meta-raft/client';
import { pause } from '@robustmq/stdx/pause';
import { PrefixWatcher, type PrefixWatcherDeps } from '../storage/metadata/prefix-watcher.js';

const KINDS = ['users', 'rules', 'claims', 'listed-claims'] as const;
export type HistoryKind = (typeof KINDS)[number];

type HistoryDeps = Omit<PrefixWatcherDeps, 'onChange'> & { readonly tenant: string };

const RETRY_MS = 5_000;

const historyPrefix = (tenant: string): string => `mqtt/${tenant}/has-had/`;

/** Errors: MetaError. */
export const hasHad = async (meta: MetaClient, tenant: string, kind: HistoryKind): Promise<boolean> =>
  (await meta.get(historyPrefix(tenant) + kind)) !== undefined;

/** The brokers write these keys, and not the deletion, because a deletion must succeed on a full disk. */
export class AccessHistory {
  readonly #deps: HistoryDeps;
  readonly #onFirst: (kind: HistoryKind) => void;
  readonly #known = new Set<HistoryKind>();
  readonly #closed = new AbortController();
  #watched: PrefixWatcher | undefined;

  private constructor(deps: HistoryDeps, onFirst: (kind: HistoryKind) => void) {
    this.#deps = deps;
    this.#onFirst = onFirst;
  }

  /** Calls `onFirst` once for each kind that any broker has seen. Errors: MetaError. */
  static async open(deps: HistoryDeps, onFirst: (kind: HistoryKind) => void): Promise<AccessHistory> {
    const history = new AccessHistory(deps, onFirst);
    history.#watched = await PrefixWatcher.open(historyPrefix(deps.tenant), {
      ...deps,
      onChange: (changes) => {
        for (const kind of KINDS) if (changes.get(kind) !== undefined) history.#learn(kind);
      },
    });
    return history;
  }

  has(kind: HistoryKind): boolean {
    return this.#known.has(kind);
  }

  /** Applies at once. The write is retried until the broker closes. */
  add(kind: HistoryKind): void {
    if (this.#learn(kind)) void this.#write(kind);
  }

  close(): void {
    this.#closed.abort();
    this.#watched?.close();
  }

  #learn(kind: HistoryKind): boolean {
    if (this.#known.has(kind)) return false;
    this.#known.add(kind);
    this.#onFirst(kind);
    return true;
  }

  async #write(kind: HistoryKind): Promise<void> {
    const { meta, tenant, clock } = this.#deps;
    const { signal } = this.#closed;
    while (!signal.aborted) {
      try {
        return void (await meta.put(historyPrefix(tenant) + kind, Buffer.from('true')));
      } catch {
        await pause(clock, RETRY_MS, signal);
      }
    }
  }
}
