// Connections to a PostgreSQL server, transactions on them, and what its errors mean.

import { errorMessage } from '@robustmq/stdx/coded-error';
import type { Logger } from '@robustmq/stdx/logger';
import type { Pool, PoolClient } from 'pg';
import { invalidArgument, StorageError } from '../contract/errors.js';
import { STORAGE_LIMITS } from '../contract/shard-storage.js';
import { loadClient } from '../engine/load-client.js';
import type { ResolvedPostgresStorageOptions } from './postgres-options.js';

/** A value in a statement. */
export type Value = string | number | Buffer | null | readonly (string | number | Buffer | null)[];
/** int8 arrives as text, bytea as a Buffer. */
export type Row = Readonly<Record<string, string | Buffer | null>>;
/**
 * How long a statement may take: as long as any other, as the largest record needs, or, where its work grows with the
 * shard, a day.
 */
export type TimeLimit = 'usual' | 'largest-record' | 'day';
export type Ask = (text: string, values?: readonly Value[]) => Promise<Row[]>;

const DAY_MS = 24 * 60 * 60 * 1000;
/**
 * A process that stands still or has lost its machine keeps what it has locked for so long, in milliseconds, and all
 * who append wait for it. Longer than a collection of garbage takes.
 */
const IDLE_MS_MAX = 2_000;
/** The lowest speed of a connection and a disk with a large payload: 4 MB a second. */
const BYTES_PER_MS = 4_000;

export class PostgresConnections {
  readonly #pool: Pool;
  /** The statements that begin a transaction, with the settings that must hold in it. */
  readonly #begin: string;
  /** How long an answer may take, in milliseconds. */
  readonly #answerMs: number;
  /** Connections that were made since the server was last found to take no writes. */
  #trusted = new WeakSet<PoolClient>();

  private constructor(pool: Pool, { schema, connectTimeoutMs }: ResolvedPostgresStorageOptions) {
    this.#pool = pool;
    this.#answerMs = connectTimeoutMs;
    pool.on('connect', (client) => this.#trusted.add(client));
    // All of it is said in each transaction, because a pooler takes no such start-up parameters, and may give the next
    // one another connection. READ COMMITTED: who has waited for the lock of a row must see what was committed
    // meanwhile. Who waits for a lock would not notice that nobody waits for him: the server ends that by itself,
    // before query_timeout. Warnings are needed by commit().
    this.#begin = `BEGIN ISOLATION LEVEL READ COMMITTED; SET LOCAL search_path = "${schema}"; SET LOCAL synchronous_commit = on;
      SET LOCAL client_min_messages = warning; SET LOCAL lock_timeout = ${Math.ceil(connectTimeoutMs / 2)};
      SET LOCAL idle_in_transaction_session_timeout = ${IDLE_MS_MAX}`;
  }

  /** Loads the client, which connects when it is first asked. StorageError CLIENT_MISSING or INVALID_ARGUMENT. */
  static async open(options: ResolvedPostgresStorageOptions, logger: Logger): Promise<PostgresConnections> {
    const { Client, Pool } = await loadClient({ name: 'pg', range: '^8.11' }, () => import('pg'));
    try {
      new Client({ connectionString: options.url }); // each connection reads the files that the URL names
    } catch (cause) {
      throw invalidArgument(`the url cannot be used: ${errorMessage(cause)}`);
    }
    const pool = new Pool({
      connectionString: options.url,
      max: options.connectionsMax,
      connectionTimeoutMillis: options.connectTimeoutMs,
      // An answer that takes longer is not waited for: the outcome is unknown then, and the attempt is sent again.
      query_timeout: options.connectTimeoutMs,
      // Statements that may take a day have no other end when the machine of the server is gone.
      keepAlive: true,
      keepAliveInitialDelayMillis: 10_000,
      application_name: 'robustmq',
    });
    pool.on('error', (error) => logger.debug({ engine: 'postgres' }, errorMessage(error)));
    return new PostgresConnections(pool, options);
  }

  /** Runs a statement outside of a transaction: it names the schema of its tables. */
  async ask(text: string, values: readonly Value[] = [], limit: TimeLimit = 'usual'): Promise<Row[]> {
    return await this.#with((client) => this.#rows(client, text, values, limit));
  }

  /** Does all of it or nothing. An error of the statements rolls back; one of the commit is UNKNOWN_OUTCOME. */
  async transact<T>(act: (ask: Ask) => Promise<T>, limit: TimeLimit = 'usual'): Promise<T> {
    return await this.#with(async (client) => {
      let result: T;
      try {
        await client.query(this.#begin);
        result = await act((text, values = []) => this.#rows(client, text, values, limit));
      } catch (error) {
        const failure = meaningOf(error, 'UNKNOWN_OUTCOME');
        // A connection that does not answer would not answer this either. It is closed, and the server rolls back.
        if (failure.code !== 'UNKNOWN_OUTCOME')
          await client.query('ROLLBACK').catch(() => this.#trusted.delete(client)); // its end rolls back
        throw failure;
      }
      await commit(client);
      return result;
    });
  }

  /** Resolves when the server takes writes. StorageError UNAVAILABLE when it does not, or does not answer. */
  async probe(): Promise<void> {
    await this.#with(async (client) => {
      const [row] = await this.#rows(client, "SELECT current_setting('transaction_read_only') AS state", [], 'usual');
      if (row?.['state'] !== 'on') return;
      this.#distrust();
      throw new StorageError('UNAVAILABLE', READ_ONLY_TEXT);
    });
  }

  async close(): Promise<void> {
    await this.#pool.end();
  }

  async #with<T>(act: (client: PoolClient) => Promise<T>): Promise<T> {
    let client: PoolClient;
    try {
      client = await this.#connect();
    } catch (error) {
      throw meaningOf(error, 'UNAVAILABLE');
    }
    // A connection that breaks while it is ours fails its statement; the event alone must not end the process.
    const ignore = () => {};
    client.on('error', ignore);
    let failure: StorageError | undefined;
    try {
      return await act(client);
    } catch (error) {
      failure = meaningOf(error, 'UNKNOWN_OUTCOME');
      if (stateOf(failure.cause) === READ_ONLY) this.#distrust();
      throw failure;
    } finally {
      client.off('error', ignore);
      client.release(failure?.code === 'UNKNOWN_OUTCOME' || !this.#trusted.has(client));
    }
  }

  async #rows(client: PoolClient, text: string, values: readonly Value[], limit: TimeLimit): Promise<Row[]> {
    const answerBytes = limit === 'largest-record' ? STORAGE_LIMITS.recordBytesMax : 0;
    const bytes = values.reduce<number>(
      (sum, value) => sum + (value instanceof Buffer ? value.length : 0),
      answerBytes,
    );
    const query_timeout = limit === 'day' ? DAY_MS : this.#answerMs + Math.floor(bytes / BYTES_PER_MS);
    const limited = { text, values: [...values], query_timeout }; // pg takes it, its types do not know
    return (await client.query<Row>(limited)).rows;
  }

  async #connect(): Promise<PoolClient> {
    for (;;) {
      const client = await this.#pool.connect();
      if (this.#trusted.has(client)) return client;
      client.release(true);
    }
  }

  /** Makes all connections anew, for reads as well: after a failover the name may lead to another server. */
  #distrust(): void {
    this.#trusted = new WeakSet();
  }
}

/**
 * When the wait for a synchronous standby is cancelled, PostgreSQL reports success with a warning, and only the primary
 * may have the transaction. The warning is recognised by its source, because its text depends on `lc_messages`.
 */
async function commit(client: PoolClient): Promise<void> {
  let isUnconfirmed = false;
  const onNotice = ({ routine }: { readonly routine?: string | undefined }) => {
    isUnconfirmed ||= routine === 'SyncRepWaitForLSN';
  };
  client.on('notice', onNotice);
  try {
    await client.query('COMMIT');
  } finally {
    client.off('notice', onNotice);
  }
  if (isUnconfirmed)
    throw new StorageError(
      'UNKNOWN_OUTCOME',
      'postgres: the wait for a synchronous standby was cancelled, so the standby may not have the commit',
    );
}

/**
 * Rolled back, and may work later: serialization failures, deadlocks, want of resources, locks, a server that starts, a
 * statement that was cancelled or waited too long, and a server that takes no writes (25006).
 */
const LATER = /^(40|53|57P03|55P03|57014|25006|25P0[34])/;
const READ_ONLY = '25006';
export const READ_ONLY_TEXT =
  'postgres takes no writes: it is a standby, or was made read-only. Name the primary; during a failover it is waited for';

/**
 * Judges an error of pg by its SQLSTATE. What has none is a connection that failed, and `lost` says what that means.
 */
export function meaningOf(cause: unknown, lost: 'UNAVAILABLE' | 'UNKNOWN_OUTCOME'): StorageError {
  if (cause instanceof StorageError) return cause;
  const state = stateOf(cause);
  const text = `postgres: ${errorMessage(cause)}${isCertificate(cause) ? CERTIFICATE_ADVICE : ''}`;
  if (state === '53100') return new StorageError('DISK_FULL', text, { cause });
  // The server had ended the connection before, and pg has not sent the statement.
  if (state === '' && /is not queryable$/.test(errorMessage(cause)))
    return new StorageError('UNAVAILABLE', text, { cause });
  if (LATER.test(state)) return new StorageError('UNAVAILABLE', text, { cause });
  if (/^(28|3D|42501)/.test(state))
    return new StorageError('ENGINE_UNFIT', `${text}. Check user, password, database and rights`, { cause });
  if (state === '' || /^(08|57P)/.test(state)) return new StorageError(lost, text, { cause });
  return new StorageError('FAILED', text, { cause });
}

export const isMissingTable = (error: unknown): boolean => error instanceof Error && stateOf(error.cause) === '42P01';

/** Returns the SQLSTATE of an error; empty for what is no answer of the server, such as EPIPE from the system. */
function stateOf(cause: unknown): string {
  const { code } = (cause ?? {}) as { code?: unknown }; // whatever was thrown
  return typeof code === 'string' && /^(?!E)[0-9A-Z]{5}$/.test(code) ? code : '';
}

const CERTIFICATE_ADVICE =
  '. The certificate of the server is checked with every sslmode but no-verify: name its authority with sslrootcert=FILE';

/** Whether an error has a code of TLS, such as DEPTH_ZERO_SELF_SIGNED_CERT or UNABLE_TO_VERIFY_LEAF_SIGNATURE. */
function isCertificate(cause: unknown): boolean {
  return /CERT|SIGNATURE/.test(String((cause as { code?: unknown }).code)); // whatever was thrown
}
