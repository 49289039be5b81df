// Diagnoses why commits stall on a responsive PostgreSQL server.

import type { PostgresConnectionPool } from './postgres-connection-pool.js';

/**
 * This query needs no privileges. Without pg_read_all_stats, sync_state is null, so the query counts every connected
 * standby as synchronous. It still detects commits that wait for a missing standby, because users can see the wait
 * events of their own sessions.
 */
const REPLICATION_STATE = `SELECT current_setting('synchronous_standby_names') AS names,
  (SELECT count(*) FROM pg_stat_replication WHERE sync_state IS DISTINCT FROM 'async') AS connected,
  (SELECT count(*) FROM pg_stat_activity
    WHERE wait_event = 'SyncRep' AND query_start < now() - interval '5 seconds') AS waiting
  WHERE NOT pg_is_in_recovery()`;

/** `connections` must not be the write pool, because stalled commits occupy all its connections. */
export async function diagnosePostgres(connections: PostgresConnectionPool): Promise<string | undefined> {
  const [row] = await connections.query(REPLICATION_STATE);
  const names = String(row?.['names'] ?? '');
  if (names === '') return undefined;
  const required = Number(/^\s*(?:FIRST|ANY)?\s*(\d+)\s*\(/i.exec(names)?.[1] ?? 1);
  const isOffline = Number(row?.['connected']) < required;
  if (!isOffline && Number(row?.['waiting']) === 0) return undefined;
  const state = isOffline ? 'is offline' : 'does not confirm them';
  return `writes to PostgreSQL stall, because a synchronous standby ${state} (synchronous_standby_names = '${names}'). Start or repair the standby, or remove it from that setting`;
}
