// Loads the stored sessions at startup and corrects offsets that are beyond the log end.
//
// A storage driver that loses its newest messages in a restart may reuse their offsets. Before any message is written,
// every offset beyond the end of its shard is therefore lowered to that end and persisted. Otherwise the session would
// skip the new messages.
//
// A shard that does not exist ends at 0, because a stream that is added later takes its number.

import type { StoredAt } from '../../storage/log/message-position.js';
import { truncateQueue } from './imported-queue.js';
import type { SessionStore, StoredSession } from './session-store.js';

type SessionOffsets = Pick<StoredSession, 'record' | 'subscriptions'>;

/**
 * Loads all stored sessions, with their offsets capped at `ends`, the log end offsets of the message shards. Errors:
 * MetaError.
 */
export async function loadSessions(
  store: SessionStore,
  ends: readonly number[],
  onProgress?: (text: string) => void,
): Promise<StoredSession[]> {
  const loaded: StoredSession[] = [];
  const lowering: { session: StoredSession; i: number }[] = [];
  for await (const page of store.load(onProgress))
    for (const session of page) {
      if (refersToLostMessages(session, ends)) lowering.push({ session, i: loaded.length });
      loaded.push(session);
    }
  let lowered = 0;
  await Promise.all(
    lowering.map(async ({ session, i }) => {
      loaded[i] = await capOffsets(store, { session, ends });
      onProgress?.(`resetting cursors beyond the end of the log, ${++lowered} of ${lowering.length} sessions so far`);
    }),
  );
  return loaded;
}

/**
 * Resets all offsets in the message shards from this number on, because those shards are about to be replaced. Errors:
 * MetaError.
 */
export async function resetOffsetsFrom(
  shard: number,
  store: SessionStore,
  onProgress?: (text: string) => void,
): Promise<void> {
  await loadSessions(store, new Array<number>(shard).fill(Number.POSITIVE_INFINITY), onProgress);
}

export function refersToLostMessages({ record, subscriptions }: SessionOffsets, ends: readonly number[]): boolean {
  if (record.beginnings.some((offset, shard) => isBeyond({ shard, offset }, ends))) return true;
  if (isBeyond({ shard: 0, offset: record.imported?.end ?? 0 }, ends)) return true;
  return subscriptions.some(
    ({ since, earlier }) => isAnyBeyond(since, ends) || earlier?.some(({ until }) => isAnyBeyond(until, ends)),
  );
}

function isAnyBeyond(offsets: ReadonlyMap<number, number>, ends: readonly number[]): boolean {
  return offsets.size > 0 && [...offsets].some(([shard, offset]) => isBeyond({ shard, offset }, ends));
}

/** Stores the session with its offsets capped at `ends`. Errors: SESSION_FENCED, MetaError. */
export async function capOffsets(
  store: Pick<SessionStore, 'write'>,
  { session, ends }: { readonly session: StoredSession; readonly ends: readonly number[] },
): Promise<StoredSession> {
  const { clientId } = session;
  const { record, subscriptions } = withOffsetsCapped(session, ends);
  const changes = { born: record.born, record, subscriptions: new Map(subscriptions.map((one) => [one.number, one])) };
  const revision = await store.write(clientId, changes, session.revision);
  return { clientId, record, subscriptions, revision, hasInlineSubscriptions: false };
}

export function withOffsetsCapped({ record, subscriptions }: SessionOffsets, ends: readonly number[]): SessionOffsets {
  const within = (shard: number, offset: number) => Math.min(offset, ends[shard] ?? 0);
  const beginnings = record.beginnings.map((offset, shard) => within(shard, offset));
  const imported = record.imported && truncateQueue(record.imported, within(0, record.imported.end));
  const allWithin = (places: ReadonlyMap<number, number>) =>
    new Map(Array.from(places, ([shard, offset]) => [shard, within(shard, offset)]));
  const changed = subscriptions.map((subscription) => ({
    ...subscription,
    since: allWithin(subscription.since),
    earlier: subscription.earlier?.map((grant) => ({ ...grant, until: allWithin(grant.until) })),
  }));
  return { record: { ...record, beginnings, imported }, subscriptions: changed };
}

/** Returns whether a position is beyond the end of its shard. The log end offset itself is valid. */
export function isBeyond({ shard, offset }: StoredAt, ends: readonly number[]): boolean {
  return offset > (ends[shard] ?? 0);
}
