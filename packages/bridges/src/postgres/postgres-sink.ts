// The PostgreSQL and TimescaleDB sink. Each message becomes a row, or one for each metric. Each batch is one transaction.
//
//   - Stream messages are written exactly once, because the transaction also stores a checkpoint. If the stored
//     checkpoint is not the one that this sink last saw, the session ends. The next session resumes from the stored
//     checkpoint.
//   - Other messages are written at least once. A conflict on a key that has the message id is a repeat, which is
//     skipped. Any other conflict rejects the row.
//   - A failed row is rejected if the error concerns its values, or if a later row is accepted. Otherwise the table may
//     be at fault, and the row is deferred. Dead letters are stored before the transaction commits.
//
// The sink connects on first use and reconnects after every error.

import { isDeepStrictEqual } from 'node:util';
import { at } from '@robustmq/stdx/at';
import type { Clock } from '@robustmq/stdx/clock';
import { errorMessage } from '@robustmq/stdx/coded-error';
import {
  commitTransaction,
  DURABLE_COMMIT_SETTINGS,
  UNCONFIRMED_COMMIT,
} from '@robustmq/stdx/internal/postgres-commit';
import { extraTransferMs, SMALL_TRANSFER_BYTES } from '@robustmq/stdx/internal/transfer-time';
import { whyNotLoaded } from '@robustmq/stdx/missing-package';
import { waitAtMost } from '@robustmq/stdx/pause';
import type { Client } from 'pg';
import type { Reason } from '../contract/reason.js';
import type { Deferrals, Sink, SinkMessage, SinkWork } from '../contract/sink-interface.js';
import {
  type Checkpoint,
  checkpointAfter,
  isCommitted,
  isUnreliable,
  resumeOffset,
} from '../contract/stream-checkpoint.js';
import type { ReadStream, ReplayPosition } from '../contract/stream-reader-interface.js';
import type { TlsFiles } from '../contract/tls-files.js';
import { BridgeError } from '../errors.js';
import { PayloadError } from '../payloads/message-fields.js';
import { CheckpointTable } from './checkpoint-table.js';
import { ColumnMapping } from './column-mapping.js';
import { connectionOptions, createSocket } from './connection-options.js';
import { type Row, RowInserter } from './insert-rows.js';
import { checkSampleValues } from './sample-values.js';
import { quoted, TargetTable } from './target-table.js';

/** The connect and query timeouts. */
const CONNECT_MS_MAX = 10_000;
const QUERY_TIMEOUT_MS = 60_000;
/** How long PostgreSQL keeps the locks of a node that has failed in the middle of a transaction. */
const IDLE_MS_MAX = 5_000;
const KEEP_OPEN_MS = IDLE_MS_MAX / 5;
/** PostgreSQL counts as idle until it has decrypted the first TLS record of a query, which has up to 16 KiB. */
const TLS_RECORD_MS = extraTransferMs(SMALL_TRANSFER_BYTES + 16 * 1024);
const BATCH = 1000;
/** Constraints are checked immediately, because a failure at COMMIT cannot be attributed to a row. */
const begin = ({
  ssl,
}: Client): string => `BEGIN ISOLATION LEVEL READ COMMITTED; ${DURABLE_COMMIT_SETTINGS}; SET CONSTRAINTS ALL IMMEDIATE;
  SET LOCAL lock_timeout = ${QUERY_TIMEOUT_MS / 2};
  SET LOCAL idle_in_transaction_session_timeout = ${IDLE_MS_MAX + (ssl ? TLS_RECORD_MS : 0)};`;
const PACKAGE = { name: 'pg', range: '^8.11', neededBy: 'this bridge' };

export interface PostgresOptions extends TlsFiles {
  readonly url: string;
  /** The table name, qualified if its schema is not on the search path: `plant.readings`. */
  readonly table: string;
  /** The template of each column; see column-mapping.ts. */
  readonly columns: Readonly<Record<string, string>>;
  /** Identifies the bridge and its cluster in the checkpoint table. */
  readonly reader: string;
  /** Whether rows can have the times of other sites. */
  readonly trustsOrigins?: boolean;
  /** When the bridge started; see isUnreliable(). */
  readonly startedAtMs?: number | undefined;
}

/** This sink's progress in the stream of a filter. */
interface Progress {
  /** The checkpoint that was last read from or written to the database. */
  readonly checkpoint: Checkpoint | undefined;
  /** The offset to resume from if the checkpoint disappears. */
  readonly origin: number;
  /** Whether the checkpoint has only an offset that belongs to another stream, or is unreliable. */
  readonly isObsolete?: boolean;
}

export class PostgresSink implements Sink {
  readonly batchMax: number = BATCH;
  readonly takesMetrics = true;
  readonly #options: PostgresOptions;
  readonly #clock: Clock;
  readonly #connect: () => Promise<Client>;
  readonly #columns: ColumnMapping;
  readonly #table: TargetTable;
  readonly #checkpoints: CheckpointTable;
  readonly #progress = new Map<string, Progress>();
  /** All checkpoints, as read by the current transaction. */
  #stored: ReadonlyMap<string, Checkpoint> = new Map();
  #client: Client | undefined;

  /** `connect` replaces the connection to `url`. Errors: INVALID_COLUMN. */
  constructor(options: PostgresOptions, clock: Clock, connect?: () => Promise<Client>) {
    this.#connect = connect ?? (() => this.#connectToUrl());
    this.#options = options;
    this.#clock = clock;
    this.#columns = new ColumnMapping(options.columns);
    const schema = options.table.split('.').slice(0, -1);
    this.#table = new TargetTable(options.table, this.#columns);
    this.#checkpoints = new CheckpointTable([...schema.map(quoted), 'robustmq_places'].join('.'), {
      schema: schema.at(-1),
      reader: options.reader,
    });
  }

  get keepsIds(): boolean {
    return this.#columns.idNames.length > 0;
  }

  /** Checks the tables, the privileges and the bridge's own values. Changes nothing. Errors: UNREACHED, INVALID_COLUMN. */
  check(): Promise<string[]> {
    return this.#withCheckedTables(async (client) => {
      await checkSampleValues(this.#options.columns, { client, table: this.#table, clock: this.#clock });
      const [partitioned] = this.#options.trustsOrigins ? await this.#table.withoutDefaultPartition(client) : [];
      const warnings = partitioned === undefined ? [] : [noDefaultPartition(partitioned)];
      return [`connected to the database, and ${this.#table.name} has all columns`, ...warnings];
    });
  }

  /** Omits the samples, because a column may take the ids that this bridge happens to have. Errors: UNREACHED. */
  connect(): Promise<void> {
    return this.#withCheckedTables(async () => {});
  }

  async #withCheckedTables<T>(act: (client: Client) => Promise<T>): Promise<T> {
    const client = await this.#connect();
    try {
      await this.#table.check(client);
      await this.#checkpoints.exists(client);
      return await act(client);
    } finally {
      await client.end();
    }
  }

  /** Errors: UNREACHED. */
  async write(
    batch: readonly SinkMessage[],
    { signal, allowance, storeRejected, mayCommit, onDuplicates }: SinkWork,
  ): Promise<Deferrals> {
    return await this.#withClient(signal, async (client) => {
      const { rows, unreadable } = this.#rowsOf(batch, await this.#table.columnTypes(client));
      await this.#begin(client, batch);
      const isNew = (index: number) => !this.#has(at(batch, index));
      // `pg` prefers the timeout in the URL.
      const usualMs = Number(new URL(this.#options.url).searchParams.get('query_timeout')) || QUERY_TIMEOUT_MS;
      const hasExtraTime = allowance.isGranted;
      const inserter = new RowInserter(client, this.#table, { clock: this.#clock, usualMs, allowance, hasExtraTime });
      await inserter.insert(rows.filter(({ index }) => isNew(index)));
      const rejected = [...inserter.rejected].sort(([a], [b]) => a - b);
      const doubtful = rejected.find(([index, { isAboutRow }]) => !isAboutRow && index > inserter.lastInserted);
      const [end = batch.length, { reason = { why: '' } } = {}] = doubtful ?? [];
      const refused = [...unreadable, ...rejected.map(([index, { reason }]) => [index, reason] as const)];
      const reasons = new Map(refused.filter(([index]) => index < end && isNew(index)));
      await (reasons.size === 0 ? storeRejected(reasons) : this.#keepingOpen(client, storeRejected(reasons)));
      if (mayCommit?.() === false) await client.query('ROLLBACK');
      else {
        await this.#commit(client, batch.slice(0, end));
        onDuplicates?.(inserter.duplicates);
      }
      return new Map(batch.slice(end).map((_, after) => [end + after, { ...reason, cause: 'inconclusive' }]));
    });
  }

  /** Errors: UNREACHED. */
  async pass(skipped: readonly SinkMessage[], signal: AbortSignal): Promise<void> {
    await this.#withClient(signal, async (client) => {
      await this.#begin(client, skipped);
      await this.#commit(client, skipped);
    });
  }

  /** Errors: UNREACHED. */
  async resumeOffset(
    filter: string,
    read?: ReadStream,
    since?: number,
    replay?: ReplayPosition,
  ): Promise<number | undefined> {
    const checkpoints = await this.#withClient(new AbortController().signal, (client) =>
      this.#checkpoints.read(client),
    );
    const checkpoint = checkpoints.get(filter);
    // Only earlier releases wrote checkpoints that have just an offset. If `since` is set, the filter got its stream
    // later, so such a checkpoint belongs to another stream.
    const usable = since === undefined || checkpoint?.last ? checkpoint : undefined;
    const offset = usable && read ? await resumeOffset(usable, { filter, read }) : usable?.next;
    const nowMs = this.#clock.wallTime();
    const { startedAtMs = nowMs } = this.#options;
    if (usable && read && replay && (await isUnreliable(usable, { filter, read, replay, startedAtMs, nowMs }))) {
      this.#progress.set(filter, { checkpoint, origin: 0, isObsolete: true });
      return Math.min(offset ?? replay.cursor, replay.cursor);
    }
    this.#progress.set(filter, { checkpoint, origin: 0, isObsolete: offset === undefined && !checkpoint?.last });
    return offset;
  }

  /** Detects that the database was restored from a backup while the bridge is idle. Errors: UNREACHED. */
  async probe(signal: AbortSignal): Promise<void> {
    const written = [...this.#progress].flatMap(([filter, { checkpoint }]) => (checkpoint ? [filter] : []));
    if (written.length > 0) await this.#withClient(signal, (client) => this.#verify(client, written));
  }

  async close(): Promise<void> {
    const client = this.#client;
    this.#client = undefined;
    await client?.end();
  }

  async #begin(client: Client, batch: readonly SinkMessage[]): Promise<void> {
    const filters = new Set(batch.flatMap(({ filter, offset }) => (offset === undefined ? [] : [filter])));
    await client.query(`${begin(client)} ${this.#checkpoints.lock(client, filters)}`);
    if (filters.size > 0) await this.#verify(client, filters);
  }

  /** Waits for the local broker, without letting the open transaction count as idle. */
  async #keepingOpen(client: Client, storing: Promise<void>): Promise<void> {
    while ((await waitAtMost(this.#clock, KEEP_OPEN_MS, storing)) === 'late') await client.query('SELECT');
  }

  #rowsOf(batch: readonly SinkMessage[], types: readonly number[]) {
    const rows: Row[] = [];
    const unreadable = new Map<number, Reason>();
    for (const [index, message] of batch.entries()) {
      if (message.refusal !== undefined) {
        unreadable.set(index, { ...message.refusal, isInvalid: true });
        continue;
      }
      try {
        const all = this.#columns.rowsOf(message, types);
        rows.push({ index, json: all.join(','), count: all.length });
      } catch (error) {
        if (!(error instanceof PayloadError)) throw error;
        unreadable.set(index, { why: error.message, isInvalid: true });
      }
    }
    return { rows, unreadable };
  }

  #has(message: SinkMessage): boolean {
    const { checkpoint, isObsolete } = this.#progress.get(message.filter) ?? {};
    if (checkpoint === undefined || isObsolete) return false;
    const isFormer = checkpoint.last !== undefined && checkpoint.last.shard !== (message.shard ?? 0);
    const ofStream = isFormer ? this.#stored.get(formerKey(message.filter, message.shard ?? 0)) : checkpoint;
    return ofStream !== undefined && isCommitted(message, ofStream);
  }

  /** Throws UNREACHED if a stored checkpoint differs from the one that this sink last saw. */
  async #verify(client: Client, filters: Iterable<string>): Promise<void> {
    const stored = await this.#checkpoints.read(client);
    this.#stored = stored;
    const changed = [...filters].find((filter) => {
      const known = this.#progress.get(filter) ?? { checkpoint: stored.get(filter), origin: 0 };
      this.#progress.set(filter, known);
      return !isDeepStrictEqual(known.checkpoint, stored.get(filter));
    });
    if (changed === undefined) return;
    // The database may have been restored from a backup that predates the first row, and so has no checkpoint. In that
    // case, store the `origin` offset from memory, so that the next session resends from there.
    const lost = [...this.#progress].filter(([filter, { checkpoint }]) => checkpoint && !stored.has(filter));
    const origins = new Map(lost.map(([filter, { origin }]) => [filter, { next: origin }]));
    await client.query(`ROLLBACK; ${this.#checkpoints.store(client, origins)}`);
    throw new BridgeError(
      'UNREACHED',
      `the checkpoint of ${changed} in the database has changed, as after a restore or failover: the bridge resumes from there`,
    );
  }

  async #commit(client: Client, messages: readonly SinkMessage[]): Promise<void> {
    const streamed = messages.filter((message) => message.offset !== undefined && !this.#has(message));
    const moved = new Map<string, Checkpoint>();
    const former = new Map<string, Checkpoint>();
    for (const message of streamed) {
      const { filter, shard = 0 } = message;
      const before = moved.get(filter) ?? this.#progress.get(filter)?.checkpoint;
      if (before?.last && before.last.shard !== shard) former.set(formerKey(filter, before.last.shard), before);
      moved.set(filter, checkpointAfter(message));
    }
    const outcome = await commitTransaction(client, this.#checkpoints.store(client, new Map([...former, ...moved])));
    if (outcome === 'unconfirmed') throw new BridgeError('UNREACHED', `${UNCONFIRMED_COMMIT}: the batch is resent`);
    for (const [filter, checkpoint] of moved) {
      const known = this.#progress.get(filter);
      const origin = known?.checkpoint ? known.origin : streamed.find((one) => one.filter === filter)?.offset;
      this.#progress.set(filter, { checkpoint, origin: origin ?? 0 });
    }
  }

  async #withClient<T>(signal: AbortSignal, act: (client: Client) => Promise<T>): Promise<T> {
    // The promise of end() never rejects: pg resolves it when the socket has closed.
    const end = (): void => void this.#client?.end();
    try {
      const client = await this.#connected();
      signal.throwIfAborted();
      signal.addEventListener('abort', end, { once: true });
      return await act(client);
    } catch (cause) {
      // Closing the connection rolls back the open transaction.
      const client = this.#client;
      this.#client = undefined;
      this.#progress.clear(); // a COMMIT may have succeeded without a response
      client?.end().catch(() => {});
      throw cause instanceof BridgeError ? cause : new BridgeError('UNREACHED', errorMessage(cause), { cause });
    } finally {
      signal.removeEventListener('abort', end);
    }
  }

  async #connected(): Promise<Client> {
    if (this.#client !== undefined) return this.#client;
    const client = await this.#connect();
    client.on('error', () => {
      if (this.#client === client) this.#client = undefined; // the next batch reconnects
    });
    this.#client = client;
    await this.#checkpoints.createIfMissing(client);
    return client;
  }

  async #connectToUrl(): Promise<Client> {
    const { Client } = await import('pg').catch((cause: unknown) => {
      throw new BridgeError('UNREACHED', whyNotLoaded(PACKAGE, cause), { cause });
    });
    const client = new Client({
      ...(await connectionOptions(this.#options.url, this.#options)),
      stream: createSocket,
      connectionTimeoutMillis: CONNECT_MS_MAX,
      query_timeout: QUERY_TIMEOUT_MS,
      keepAlive: true,
      application_name: 'robustmq',
    });
    client.on('error', () => {}); // the next query reports the error
    await client.connect().catch((cause: unknown) => {
      throw new BridgeError('UNREACHED', errorMessage(cause), { cause });
    });
    return client;
  }
}

const noDefaultPartition = (table: string): string =>
  `warning: ${table} has no default partition, so the rows of a site with a wrong clock can block all others: CREATE TABLE other_rows PARTITION OF ${table} DEFAULT`;

/**
 * The checkpoint key for a stream that the filter used earlier. That stream's backlog may be redelivered after a crash.
 */
const formerKey = (filter: string, shard: number): string => `$shard/${shard}/${filter}`;
