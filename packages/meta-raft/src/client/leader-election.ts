// Leader election for applications: the leader is the process that has created a key with its lease.
//
// Invariants:
//   - A leader's signal aborts before it releases the key, and no later than its lease can expire. A paused process
//     notices late, so external resources must check the fencing token.
//   - Every leader has a higher token than its predecessors.

import type { BytesLike } from '@robustmq/stdx/argument-checks';
import { type Clock, keepProcessAliveFor } from '@robustmq/stdx/clock';
import { pause } from '@robustmq/stdx/pause';
import { retry } from '@robustmq/stdx/retry';
import { check, MetaError } from '../errors.js';
import { toTtlMs } from './call-to-command-mapping.js';
import { type FollowPrefixOptions, followKeys, type PrefixUpdate } from './follow-keys.js';
import { LeaseRenewer } from './lease-renewer.js';
import { type CallOptions, type MetaClient, unchanged } from './meta-client-interface.js';
import { type ClockDeps, checkAllOptions, clockOf } from './option-types.js';
import { isTransient, OUTAGE_RETRY_MS } from './retry.js';

const DEFAULT_TTL_MS = 10_000;

export interface CampaignOptions extends CallOptions {
  /** The key that all candidates compete for. */
  readonly key: string;
  /** The value of the key while this candidate leads, such as its name or address. */
  readonly value: BytesLike;
  /** How long a crashed leader holds the key, in milliseconds. Default: 10,000. */
  readonly ttlMs?: number;
}

export interface Leadership extends AsyncDisposable {
  /** The fencing token: the revision that created the key. */
  readonly token: number;
  /** Aborts when this process must stop acting as the leader. */
  readonly signal: AbortSignal;
  /** Releases the key. If the service is unreachable, the key expires with its lease. */
  resign(): Promise<void>;
  /** Calls resign(). Neither rejects. */
  close(): Promise<void>;
}

/**
 * Resolves when this candidate is the leader. It waits through outages of the service, until `signal` aborts. Rejects
 * with the signal's reason, or with a MetaError that no retry can resolve, such as INVALID_ARGUMENT or CLOSED.
 */
export async function campaign(meta: MetaClient, given: CampaignOptions, deps: ClockDeps = {}): Promise<Leadership> {
  check.object('meta', meta, ['range', 'transact']);
  const options = checkAllOptions('campaign()', given, { required: ['key', 'value'], optional: ['ttlMs', 'signal'] });
  toTtlMs(options.ttlMs ?? DEFAULT_TTL_MS); // fail now, not when the current leader resigns
  const clock = clockOf(deps);
  const { key, signal = new AbortController().signal } = options;
  const attempt = async (): Promise<Leadership | undefined> => {
    const { count, revision } = await meta.range({ key }, { signal });
    if (count === 0) return await tryToLead(meta, options, clock);
    await changed(meta, { key, after: revision, signal });
    return undefined;
  };
  for (;;) {
    const round = retry(attempt, { clock, delays: OUTAGE_RETRY_MS, isRetryable: isTransient, signal });
    const leadership = await keepProcessAliveFor(clock, round);
    if (leadership !== undefined) return leadership;
  }
}

/** Returns undefined if another candidate was faster. */
async function tryToLead(meta: MetaClient, options: CampaignOptions, clock: Clock): Promise<Leadership | undefined> {
  const { key, value, ttlMs = DEFAULT_TTL_MS, signal: canceled = new AbortController().signal } = options;
  const ended = new AbortController();
  const { signal } = ended;
  const resign = async (): Promise<void> => {
    ended.abort();
    await renewer.close();
  };
  const renewer = new LeaseRenewer({ ttlMs }, { meta, clock, onExpired: () => void resign() });
  const leftMs = () => renewer.heldUntil.nowMs - clock.now();
  const expired = async (): Promise<void> => {
    while (!signal.aborted && leftMs() > 0) await pause(clock, leftMs(), signal);
  };
  try {
    const lease = await renewer.acquire({ signal: canceled });
    const create = { when: [unchanged(key, undefined)], then: [{ put: { key, value, lease } }] };
    const { succeeded, revision: token } = await meta.transact(create, { signal: canceled });
    if (succeeded && leftMs() > 0) {
      void Promise.race([expired(), changed(meta, { key, after: token, signal })]).then(resign, resign);
      return { token, signal, resign, close: resign, [Symbol.asyncDispose]: resign };
    }
  } catch (error) {
    void resign(); // the key may have been created
    throw error;
  }
  await resign();
  return undefined;
}

/** Resolves at the first change of the key after a revision, or when the signal aborts. */
async function changed(
  meta: MetaClient,
  { key, after, signal }: { readonly key: string; readonly after: number; readonly signal: AbortSignal },
): Promise<void> {
  for (let revision = after; ; ) {
    try {
      for await (const { events } of meta.watch({ key }, { fromRevision: revision + 1, signal }))
        if (events.length > 0) return;
      return;
    } catch (error) {
      if (!(error instanceof MetaError) || error.code !== 'COMPACTED') throw error;
      const now = await meta.range({ key }, { signal });
      // A lower revision means that the service was restored from a snapshot.
      if (now.revision < revision || !now.kvs.some(({ modRevision }) => modRevision <= after)) return;
      revision = now.revision;
    }
  }
}

export interface ObserveLeaderOptions extends FollowPrefixOptions {
  /** The key that the candidates pass to campaign(). */
  readonly key: string;
}

export interface Leader {
  /** The value that the leader passed to campaign(). */
  readonly value: Buffer;
  /** The leader's fencing token. */
  readonly token: number;
}

/**
 * Yields the current leader and then each change, without campaigning. Undefined means that there is no leader. An
 * observer that lags beyond the retained history skips to the current leader. Errors: those of followPrefix().
 */
export function observeLeader(
  meta: MetaClient,
  options: ObserveLeaderOptions,
  deps: ClockDeps = {},
): AsyncIterableIterator<Leader | undefined> {
  check.object('meta', meta, ['range', 'watch']);
  const { key, signal } = checkAllOptions('observeLeader()', options, { required: ['key'], optional: ['signal'] });
  return leadersOf(followKeys(meta, { key: check.string('key', key) }, { signal, clock: clockOf(deps) }));
}

async function* leadersOf(updates: AsyncIterable<PrefixUpdate>): AsyncGenerator<Leader | undefined> {
  for await (const { events } of updates) {
    if (events.length === 0) yield undefined; // the first read found no key
    for (const event of events)
      yield event.type === 'put' ? { value: event.kv.value, token: event.kv.createRevision } : undefined;
  }
}
