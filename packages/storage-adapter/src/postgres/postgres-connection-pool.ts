// The PostgreSQL connection pool, with transactions and error mapping.

import { errorMessage } from '@robustmq/stdx/coded-error';
import {
  commitTransaction,
  DURABLE_COMMIT_SETTINGS,
  UNCONFIRMED_COMMIT,
} from '@robustmq/stdx/internal/postgres-commit';
import type { Logger } from '@robustmq/stdx/logger';
import { readTlsFiles } from '@robustmq/stdx/tls-files';
import type { Pool, PoolClient } from 'pg';
import { invalidArgument, StorageError } from '../contract/errors.js';
import { STORAGE_LIMITS } from '../contract/shard-storage.js';
import { loadClient } from '../external-backend/load-client-library.js';
import type { ResolvedPostgresStorageOptions } from './postgres-options.js';

/** A statement parameter. */
export type Value = string | number | Buffer | null | readonly (string | number | Buffer | null)[];
/** int8 arrives as text, bytea as a Buffer. */
export type Row = Readonly<Record<string, string | Buffer | null>>;
/**
 * A statement's timeout. `usual` is the default. `largest-record` is long enough to transfer the largest record. `day`
 * is for work that grows with the size of the shard.
 */
export type TimeLimit = 'usual' | 'largest-record' | 'day';
export type Query = (text: string, values?: readonly Value[]) => Promise<Row[]>;

const DAY_MS = 24 * 60 * 60 * 1000;
/**
 * How long a stalled or dead process can hold its locks and block all appends. The limit is longer than a garbage
 * collection pause.
 */
const IDLE_MS_MAX = 2_000;
/** The minimum assumed throughput for large payloads: 4 MB/s. */
const BYTES_PER_MS = 4_000;

export class PostgresConnectionPool {
  readonly #pool: Pool;
  /** The statements that start a transaction and apply its settings. */
  readonly #begin: string;
  /** The response timeout in milliseconds. */
  readonly #timeoutMs: number;
  /** The connections opened since the server was last found to be read-only. */
  #trusted = new WeakSet<PoolClient>();

  private constructor(pool: Pool, { schema, connectTimeoutMs }: ResolvedPostgresStorageOptions) {
    this.#pool = pool;
    this.#timeoutMs = connectTimeoutMs;
    pool.on('connect', (client) => this.#trusted.add(client));
    // Each transaction applies these settings itself. A connection pooler would reject them as startup parameters, and
    // may run each transaction on a different server connection.
    //   - READ COMMITTED lets a transaction see what was committed while it waited for a row lock.
    //   - lock_timeout makes the server stop waiting for a lock before the client's query_timeout expires. Without it,
    //     the server would keep waiting after the client has given up.
    this.#begin = `BEGIN ISOLATION LEVEL READ COMMITTED; SET LOCAL search_path = "${schema}"; ${DURABLE_COMMIT_SETTINGS};
      SET LOCAL lock_timeout = ${Math.ceil(connectTimeoutMs / 2)};
      SET LOCAL idle_in_transaction_session_timeout = ${IDLE_MS_MAX}`;
  }

  /** Loads the client library, which connects on first use. Rejects with CLIENT_MISSING or INVALID_ARGUMENT. */
  static async open(options: ResolvedPostgresStorageOptions, logger: Logger): Promise<PostgresConnectionPool> {
    const { Client, Pool } = await loadClient({ name: 'pg', range: '^8.11' }, () => import('pg'));
    try {
      new Client({ connectionString: options.url }); // validates the files that the URL names
      const query = new URLSearchParams(options.url.split('?')[1]);
      await readTlsFiles({ cert: query.get('sslcert') || undefined, key: query.get('sslkey') || undefined });
    } catch (cause) {
      throw invalidArgument(`the url cannot be used: ${errorMessage(cause)}`);
    }
    const pool = new Pool({
      connectionString: options.url,
      max: options.connectionsMax,
      connectionTimeoutMillis: options.connectTimeoutMs,
      // After this timeout the outcome is unknown, and the attempt is retried.
      query_timeout: options.connectTimeoutMs,
      // Only TCP keepalive ends a long-running statement if the server's machine dies.
      keepAlive: true,
      keepAliveInitialDelayMillis: 10_000,
      application_name: 'robustmq',
    });
    pool.on('error', (error) => logger.debug({ engine: 'postgres' }, errorMessage(error)));
    return new PostgresConnectionPool(pool, options);
  }

  /** Runs a statement outside a transaction. Its table names must be schema-qualified. */
  async query(text: string, values: readonly Value[] = [], limit: TimeLimit = 'usual'): Promise<Row[]> {
    return await this.#with((client) => this.#rows(client, text, values, limit));
  }

  /** Runs a transaction. A failed statement rolls it back, and a failed commit is UNKNOWN_OUTCOME. */
  async transact<T>(act: (query: Query) => Promise<T>, limit: TimeLimit = 'usual'): Promise<T> {
    return await this.#with(async (client) => {
      let result: T;
      try {
        await client.query(this.#begin);
        result = await act((text, values = []) => this.#rows(client, text, values, limit));
      } catch (error) {
        const failure = toStorageError(error, 'UNKNOWN_OUTCOME');
        // Skip the ROLLBACK on an unresponsive connection. It is closed instead, and the server rolls back.
        if (failure.code !== 'UNKNOWN_OUTCOME')
          await client.query('ROLLBACK').catch(() => this.#trusted.delete(client)); // closing it rolls back
        throw failure;
      }
      if ((await commitTransaction(client)) === 'unconfirmed')
        throw new StorageError('UNKNOWN_OUTCOME', `postgres: ${UNCONFIRMED_COMMIT}`);
      return result;
    });
  }

  /** Resolves if the server accepts writes. Rejects with UNAVAILABLE if it is read-only or unreachable. */
  async probe(): Promise<void> {
    await this.#with(async (client) => {
      const [row] = await this.#rows(client, "SELECT current_setting('transaction_read_only') AS state", [], 'usual');
      if (row?.['state'] !== 'on') return;
      this.#replaceConnections();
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
      throw toStorageError(error, 'UNAVAILABLE');
    }
    // A broken connection already fails its statement. An unhandled error event would crash the process.
    const ignore = () => {};
    client.on('error', ignore);
    let failure: StorageError | undefined;
    try {
      return await act(client);
    } catch (error) {
      failure = toStorageError(error, 'UNKNOWN_OUTCOME');
      if (stateOf(failure.cause) === READ_ONLY) this.#replaceConnections();
      throw failure;
    } finally {
      client.off('error', ignore);
      client.release(failure?.code === 'UNKNOWN_OUTCOME' || !this.#trusted.has(client));
    }
  }

  async #rows(client: PoolClient, text: string, values: readonly Value[], limit: TimeLimit): Promise<Row[]> {
    const responseBytes = limit === 'largest-record' ? STORAGE_LIMITS.recordBytesMax : 0;
    const bytes = values.reduce<number>(
      (sum, value) => sum + (value instanceof Buffer ? value.length : 0),
      responseBytes,
    );
    const query_timeout = limit === 'day' ? DAY_MS : this.#timeoutMs + Math.floor(bytes / BYTES_PER_MS);
    const limited = { text, values: [...values], query_timeout }; // supported by pg, but missing in its types
    return (await client.query<Row>(limited)).rows;
  }

  async #connect(): Promise<PoolClient> {
    for (;;) {
      const client = await this.#pool.connect();
      if (this.#trusted.has(client)) return client;
      client.release(true);
    }
  }

  /** Replaces all connections, because after a failover the host name may resolve to another server. */
  #replaceConnections(): void {
    this.#trusted = new WeakSet();
  }
}

/**
 * SQLSTATEs that roll back and can be retried: serialization failure, deadlock, insufficient resources, lock timeout,
 * server starting, statement cancelled or timed out, and read-only server (25006).
 */
const LATER = /^(40|53|57P03|55P03|57014|25006|25P0[34])/;
const READ_ONLY = '25006';
export const READ_ONLY_TEXT =
  'postgres accepts no writes: it is a standby, or was made read-only. Point the url at the primary; during a failover, writes are retried';

/**
 * Maps a pg error by its SQLSTATE. An error without a SQLSTATE is a connection failure, and gets the code that is
 * passed as `lost`.
 */
export function toStorageError(cause: unknown, lost: 'UNAVAILABLE' | 'UNKNOWN_OUTCOME'): StorageError {
  if (cause instanceof StorageError) return cause;
  const state = stateOf(cause);
  const text = `postgres: ${errorMessage(cause)}${isCertificate(cause) ? CERTIFICATE_ADVICE : ''}`;
  if (state === '53100') return new StorageError('DISK_FULL', text, { cause });
  // The connection was already closed, so pg did not send the statement.
  if (state === '' && /is not queryable$/.test(errorMessage(cause)))
    return new StorageError('UNAVAILABLE', text, { cause });
  if (LATER.test(state)) return new StorageError('UNAVAILABLE', text, { cause });
  if (/^(28|3D|42501)/.test(state))
    return new StorageError('ENGINE_UNFIT', `${text}. Check user, password, database and privileges`, { cause });
  if (state === '' || /^(08|57P)/.test(state)) return new StorageError(lost, text, { cause });
  return new StorageError('FAILED', text, { cause });
}

export const isMissingTable = (error: unknown): boolean => error instanceof Error && stateOf(error.cause) === '42P01';

/** Returns an error's SQLSTATE, or '' for errors that are not from the server, such as EPIPE. */
function stateOf(cause: unknown): string {
  const { code } = (cause ?? {}) as { code?: unknown }; // any value may be thrown
  return typeof code === 'string' && /^(?!E)[0-9A-Z]{5}$/.test(code) ? code : '';
}

const CERTIFICATE_ADVICE =
  '. The server certificate is verified with every sslmode except no-verify: set its CA with sslrootcert=FILE';

/** Returns whether an error has a TLS code, such as DEPTH_ZERO_SELF_SIGNED_CERT or UNABLE_TO_VERIFY_LEAF_SIGNATURE. */
function isCertificate(cause: unknown): boolean {
  return /CERT|SIGNATURE/.test(String((cause as { code?: unknown }).code)); // any value may be thrown
}
