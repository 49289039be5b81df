// Inserts rows in a transaction. If the database rejects a batch, bisects it to find the offending rows.
// https://www.postgresql.org/docs/current/errcodes-appendix.html

import type { Clock } from '@robustmq/stdx/clock';
import { errorMessage } from '@robustmq/stdx/coded-error';
import { extraTransferMs, SMALL_TRANSFER_BYTES, type TransferAllowance } from '@robustmq/stdx/internal/transfer-time';
import { waitAtMost } from '@robustmq/stdx/pause';
import type { Client, DatabaseError, QueryResult } from 'pg';
import type { Reason } from '../contract/reason.js';
import { BridgeError } from '../errors.js';
import type { IdKey, TargetTable } from './target-table.js';

/** The row of a message, or the rows of its metrics, which are accepted or rejected together. */
export interface Row {
  /** The index of the message in the batch. */
  readonly index: number;
  /** `count` objects, separated by commas. */
  readonly json: string;
  readonly count: number;
}

interface Timing {
  readonly clock: Clock;
  /** The client's query timeout. */
  readonly usualMs: number;
  readonly allowance: TransferAllowance;
  /** Whether the allowance was granted when the batch began. */
  readonly hasExtraTime: boolean;
}

export interface Rejection {
  readonly reason: Reason;
  /**
   * Whether the row itself caused the error. False if the table may be at fault, for example because of a missing
   * partition or a bug in a trigger.
   */
  readonly isAboutRow: boolean;
}

/**
 * SQLSTATE classes for connection, transaction state, rollback, resource, lock, operator, system and internal errors.
 */
const SERVER_ERRORS = /^(08|25|40|53|55|57|58|F0|XX)/;
/** SQLSTATEs for values that violate a type, a constraint, a view check or a size limit. */
const VALUE_ERRORS = /^(22|23|44|54)/;
/** SQLSTATEs for RAISE and ASSERT. */
const RAISED_ERRORS = /^(P0001|P0004)/;
const UNIQUE_VIOLATION = '23505';
const SEQUENCE_EXHAUSTED = '2200H';
const NO_PRIVILEGE = '42501';
/** Names of the PostgreSQL routines that raise an error. Unlike messages, they do not depend on the locale. */
const RAISE = 'exec_stmt_raise';
const ROW_SECURITY = 'ExecWithCheckOptions';
const NO_PARTITION = 'ExecFindPartition';

/**
 * The routines whose errors name only parts of the schema. Any other error about a row may quote its values, whatever
 * its SQLSTATE, because a trigger can choose both.
 */
const QUOTES_NO_VALUE: ReadonlySet<string | undefined> = new Set([
  ROW_SECURITY,
  NO_PARTITION,
  'ExecConstraints',
  'ExecPartitionCheckEmitError',
  'ReportNotNullViolationError',
  '_bt_check_unique',
  'aclcheck_error',
  'apply_typmod',
  'bpchar_input',
  'check_exclusion_or_unique_constraint',
  'domain_check_input',
  'plpgsql_exec_get_datum_type_info',
  'plpgsql_exec_trigger',
  'ri_ReportViolation',
  'varchar_input',
]);
/** The default SQLSTATE, which extensions such as PostGIS also use for invalid values. The rest of its class is corruption. */
const INTERNAL_ERROR = 'XX000';
/** The routines that stop all writes before ids wrap around. Their SQLSTATE is also that of a row that is too large. */
const WRAPAROUND: ReadonlySet<string | undefined> = new Set(['GetNewTransactionId', 'GetNewMultiXactId']);
const DATA_ERRORS = /^22/;
const DIVISION_BY_ZERO = '22012';

const isLarge = ({ json }: Row): boolean => Buffer.byteLength(json) > SMALL_TRANSFER_BYTES;

export class RowInserter {
  /** Rejected rows by batch index. */
  readonly rejected = new Map<number, Rejection>();
  /** The highest index of an inserted row. */
  lastInserted = -1;
  /** The number of rows that were skipped, because the table has them under their message id. */
  duplicates = 0;
  readonly #client: Client;
  readonly #table: TargetTable;
  readonly #timing: Timing;
  readonly #idKeys = new Map<string, readonly IdKey[]>();
  /** After the first conflict, the statement skips the rows that the table has under these keys. */
  #skippingKeys: readonly IdKey[] = [];
  #triggers: readonly { readonly name: string; readonly routine: string }[] | undefined;

  constructor(client: Client, table: TargetTable, timing: Timing) {
    this.#client = client;
    this.#table = table;
    this.#timing = timing;
  }

  /** Inserts the rows and records the rejected ones. Throws errors that affect all rows. */
  async insert(rows: readonly Row[]): Promise<void> {
    const [first] = rows;
    if (first === undefined) return;
    const statement = this.#table.insert(this.#skippingKeys);
    const outcome = await this.#attempt(statement, rows);
    if (typeof outcome === 'number') {
      const total = rows.reduce((sum, { count }) => sum + count, 0);
      const skipped = this.#skippingKeys.length === 0 ? 0 : total - outcome;
      this.duplicates += skipped;
      if (skipped < total) this.lastInserted = Math.max(this.lastInserted, rows.at(-1)?.index ?? -1);
      return;
    }
    const error = outcome;
    const keys = error.code === UNIQUE_VIOLATION ? await this.#idKeysOf(error) : [];
    // A crash repeats whole batches, which are too slow to bisect. A repeat may also conflict on another key first.
    // The failed insert has written to the log, so the commit waits for a standby even if every row is skipped.
    if (this.#skippingKeys.length === 0 && keys.some(({ isReadable }) => isReadable)) {
      this.#skippingKeys = keys.filter(({ isReadable }) => isReadable);
      return await this.insert(rows);
    }
    const isInvalid = isInvalidValue(error) || (await this.#isUnconvertible(error, rows));
    const isAboutRow = isInvalid || isRefusal(error);
    // Check whether the error affects all rows. If a column or a privilege is missing, even an empty batch fails.
    if (this.rejected.size === 0 && !isAboutRow) await this.#client.query(statement, ['[]']);
    if (rows.length > 1) {
      const half = Math.ceil(rows.length / 2);
      await this.insert(rows.slice(0, half));
      await this.insert(rows.slice(half));
    } else if (isRepeat(error, keys)) this.duplicates += first.count;
    else {
      const reason = await this.#describe(error);
      this.rejected.set(first.index, { reason: isInvalid ? { ...reason, isInvalid } : reason, isAboutRow });
    }
  }

  /** Returns the number of rows that the statement has affected, or its error. */
  async #attempt(statement: string, rows: readonly Row[]): Promise<number | DatabaseError> {
    await this.#client.query('SAVEPOINT rows');
    try {
      return (await sendRows(this.#client, statement, rows, this.#timing)).rowCount ?? 0;
    } catch (thrown) {
      const error = thrown as DatabaseError; // other errors have no severity
      if (error.severity === undefined || isOutage(error)) throw error;
      await this.#client.query('ROLLBACK TO rows; RELEASE rows');
      return error;
    }
  }

  async #idKeysOf(error: DatabaseError): Promise<readonly IdKey[]> {
    const table = JSON.stringify([error.schema, error.table]);
    const keys = this.#idKeys.get(table) ?? (await this.#table.idKeys(this.#client, error));
    this.#idKeys.set(table, keys);
    return keys;
  }

  /** The type of an extension may reject a value with any SQLSTATE. It then does so without an insert too. */
  async #isUnconvertible(error: DatabaseError, rows: readonly Row[]): Promise<boolean> {
    if (isRefusal(error) || error.routine === NO_PARTITION || error.code === NO_PRIVILEGE) return false;
    const outcome = await this.#attempt(this.#table.convert, rows);
    return typeof outcome !== 'number' && outcome.code === error.code && outcome.routine === error.routine;
  }

  /** Describes an error. Looks up the trigger, because the error context names only the functions that were running. */
  async #describe(error: DatabaseError): Promise<Reason> {
    const { where = '', code = '', internalQuery } = error;
    const text = errorMessage(error);
    const isSafe = QUOTES_NO_VALUE.has(error.routine) || (code === DIVISION_BY_ZERO && error.routine !== RAISE);
    const explanation = DATA_ERRORS.test(code) ? 'a value of the row is invalid' : 'the database rejects the row';
    const state = `(SQLSTATE ${code})`;
    if (!where.includes('()'))
      return isSafe ? { why: `${text} ${state}` } : { why: `${explanation} ${state}`, unredacted: `${text} ${state}` };
    this.#triggers ??= (
      await this.#client.query(
        `SELECT DISTINCT tgname AS name, proname AS routine
          FROM pg_trigger JOIN pg_proc ON pg_proc.oid = tgfoid
          WHERE tgrelid = to_regclass($1) OR tgrelid IN (SELECT inhrelid FROM pg_inherits WHERE inhparent = to_regclass($1))`,
        [this.#table.name],
      )
    ).rows;
    const running: readonly string[] = where.match(/[^\s."]+(?="?\(\))/g) ?? [];
    const triggers = this.#triggers.filter(({ routine }) => running.includes(routine));
    if (triggers.length === 0)
      return {
        why: `${isSafe ? text : explanation} ${state}`,
        unredacted: `${text} (${where.split('\n').at(-1)}, SQLSTATE ${code})`, // the context may quote a value too
      };
    const source = `(trigger ${triggers.map(({ name }) => name).join(' or ')}, SQLSTATE ${code})`;
    if (isSafe || (await this.#isInFunctionText(internalQuery))) return { why: `${text} ${source}` };
    return { why: `${explanation} ${source}`, unredacted: `${text} ${source}` };
  }

  /**
   * Takes a statement that is invalid, for example for a missing table. One that a function contains literally was not
   * built from the row.
   */
  async #isInFunctionText(statement: string | undefined): Promise<boolean> {
    if (statement === undefined) return false;
    const { rows } = await this.#client.query('SELECT FROM pg_proc WHERE strpos(prosrc, $1) > 0 LIMIT 1', [statement]);
    return rows.length > 0;
  }
}

/** Small rows get no extra time, because the session that follows a timeout starts with a smaller batch. */
async function sendRows(client: Client, text: string, rows: readonly Row[], timing: Timing): Promise<QueryResult> {
  const { clock, usualMs, allowance, hasExtraTime } = timing;
  const array = `[${rows.map(({ json }) => json).join(',')}]`;
  const largeSizes = rows.filter(isLarge).map(({ json }) => Buffer.byteLength(json));
  if (largeSizes.length === 0) return await client.query(text, [array]);
  const bytes = Math.max(...largeSizes);
  // `pg` 8.11 reads the timeout of a single query only from a Query object.
  const { Query } = await import('pg');
  const inserted = new Promise<QueryResult>((resolve, reject) => {
    const query = new Query(text, [array], (error, result) => (error ? reject(error) : resolve(result)));
    client.query(Object.assign(query, { query_timeout: usualMs + extraTransferMs(Buffer.byteLength(array)) }));
  });
  // The ordinary timeout is measured here, because only its text tells a timeout of `pg` from other errors.
  if ((await waitAtMost(clock, usualMs, inserted)) === 'done') {
    allowance.onTimelyArrival(bytes);
    return await inserted;
  }
  // A timeout ends the session, which would lose the messages at QoS 0, including those that have arrived meanwhile.
  if (hasExtraTime || allowance.carriesQos0) return await inserted;
  allowance.onTimeout(bytes);
  throw new BridgeError(
    'UNREACHED',
    `the database did not insert a row of ${bytes} bytes within ${usualMs / 1000} s: it is resent with more time, in case the link is slow`,
  );
}

/** A trigger's statement may insert other values than the row's, even into the same table. */
const isRepeat = ({ constraint, where = '' }: DatabaseError, keys: readonly IdKey[]): boolean =>
  !where.includes('()') && keys.some(({ name, isOwn }) => isOwn && name === constraint);

const isInvalidValue = ({ code = '', routine }: DatabaseError): boolean =>
  VALUE_ERRORS.test(code) && routine !== NO_PARTITION && code !== SEQUENCE_EXHAUSTED;

/** Whether a trigger or a policy refuses the row. They may refuse every row, so a run of these starts a hold. */
const isRefusal = ({ code = '', routine }: DatabaseError): boolean =>
  !SERVER_ERRORS.test(code) && (RAISED_ERRORS.test(code) || routine === RAISE || routine === ROW_SECURITY);

const isOutage = ({ code = '', routine }: DatabaseError): boolean =>
  WRAPAROUND.has(routine) || (SERVER_ERRORS.test(code) && code !== INTERNAL_ERROR && routine !== RAISE);
