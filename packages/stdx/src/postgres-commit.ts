// Commits a PostgreSQL transaction, for the storage driver and the bridge.

type OnNotice = (notice: { readonly routine?: string | undefined }) => void;

/** The part of a `pg` client that a commit uses. */
export interface CommittingClient {
  query(text: string): Promise<unknown>;
  on(event: 'notice', listener: OnNotice): unknown;
  off(event: 'notice', listener: OnNotice): unknown;
}

/** Each transaction needs these, so that the server waits for its standby, and sends the warning. */
export const DURABLE_COMMIT_SETTINGS = 'SET LOCAL synchronous_commit = on; SET LOCAL client_min_messages = warning';

export const UNCONFIRMED_COMMIT =
  'the wait for a synchronous standby was cancelled, so the standby may not have the commit';

/**
 * Runs `lastStatements`, and commits. If the wait for a synchronous standby is cancelled, PostgreSQL reports success
 * with a warning. The transaction may then exist only on the primary. The warning is recognised by its source, because
 * its text depends on `lc_messages`.
 */
export async function commitTransaction(
  client: CommittingClient,
  lastStatements = '',
): Promise<'committed' | 'unconfirmed'> {
  let isUnconfirmed = false;
  const onNotice: OnNotice = ({ routine }) => {
    isUnconfirmed ||= routine === 'SyncRepWaitForLSN';
  };
  client.on('notice', onNotice);
  try {
    await client.query(`${lastStatements} COMMIT`.trimStart());
  } finally {
    client.off('notice', onNotice);
  }
  return isUnconfirmed ? 'unconfirmed' : 'committed';
}
