// Excludes the time that sessions spent in a backup from their expiry. Runs on restored metadata, before any broker
// starts.
//
// The will delay is paused together with the session. The will's Message Expiry Interval keeps running: the pause is
// subtracted from it, and a will with no time left is discarded. If a client was connected at the time of the backup,
// its will is not due yet. That will is published at startup, as after a crash.

import type { MetaClient, Operation } from '@robustmq/meta-raft/client';
import { MiB } from '@robustmq/stdx/byte-size';
import { remainingSeconds } from '../protocol/outgoing-message.js';
import { sessionsPrefix } from '../storage/metadata/session-keys.js';
import { BROKER_KEYS } from './broker-list.js';

export interface PausedSessionStores {
  /** The store of the broker list. */
  readonly meta: MetaClient;
  /** The store of the session records. */
  readonly sessions: MetaClient;
}

/** The JSON fields that depend on time (session-record.ts, broker-list.ts). All others are preserved. */
interface StoredTimes {
  readonly lostAt?: unknown;
  readonly offlineSince?: unknown;
  readonly will?: StoredWill | undefined;
  readonly late?: readonly StoredWill[] | undefined;
}

interface StoredWill {
  readonly properties?: { readonly messageExpiryInterval?: number };
}

const PAGE_KEYS = 100;
/** Below the request limit of the metadata service. A larger record is written alone. */
const TRANSACTION_BYTES = MiB / 2;

/**
 * Moves all disconnect times forward by the length of the pause. No time is moved beyond `toMs`, which could otherwise
 * happen because `fromMs` comes from another clock. The times are whole Unix milliseconds. Errors: MetaError.
 */
export async function pauseSessions(
  { meta, sessions }: PausedSessionStores,
  { fromMs, toMs }: { readonly fromMs: number; readonly toMs: number },
): Promise<void> {
  const pauseMs = Math.max(0, toMs - fromMs);
  const shifted = (timeMs: number) => Math.min(timeMs + pauseMs, toMs);
  await rewrite(meta, BROKER_KEYS.epochs, (life) =>
    typeof life.lostAt === 'number' ? { ...life, lostAt: shifted(life.lostAt) } : undefined,
  );
  await rewrite(sessions, sessionsPrefix(), (session) => {
    const { offlineSince, will } = session;
    const late = session.late?.flatMap((one) => agedWill(one, pauseMs) ?? []);
    const aged = { ...session, late: late?.length ? late : undefined };
    if (typeof offlineSince !== 'number') return late && aged;
    return { ...aged, offlineSince: shifted(offlineSince), will: will && agedWill(will, pauseMs) };
  });
}

function agedWill(will: StoredWill, pauseMs: number): StoredWill | undefined {
  const seconds = will.properties?.messageExpiryInterval;
  if (seconds === undefined) return will;
  const messageExpiryInterval = remainingSeconds(seconds * 1000, pauseMs);
  return messageExpiryInterval > 0 ? { ...will, properties: { ...will.properties, messageExpiryInterval } } : undefined;
}

/** Replaces the JSON values under a prefix. `change` returns undefined to leave a value unchanged. */
async function rewrite(
  meta: MetaClient,
  prefix: string,
  change: (stored: StoredTimes) => StoredTimes | undefined,
): Promise<void> {
  for (let after: string | undefined; ; ) {
    const { kvs } = await meta.range({ prefix }, { limit: PAGE_KEYS, ...(after === undefined ? {} : { after }) });
    let then: Operation[] = [];
    let bytes = 0;
    for (const { key, value: stored } of kvs) {
      const value = changed(stored, change);
      if (value === undefined) continue;
      bytes += key.length + value.length;
      if (bytes > TRANSACTION_BYTES && then.length > 0) {
        await meta.transact({ when: [], then });
        then = [];
        bytes = key.length + value.length;
      }
      then.push({ put: { key, value } });
    }
    if (then.length > 0) await meta.transact({ when: [], then });
    after = kvs.at(-1)?.key;
    if (kvs.length < PAGE_KEYS) return;
  }
}

function changed(stored: Buffer, change: (stored: StoredTimes) => StoredTimes | undefined): Buffer | undefined {
  try {
    const value = change(JSON.parse(stored.toString()));
    return value && Buffer.from(JSON.stringify(value));
  } catch {
    return undefined; // the broker reports a corrupt record at startup
  }
}
