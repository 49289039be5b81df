// Inserts rows in a transaction. If the database rejects a batch, bisects it to find the offending rows.
// https://www.postgresql.org/docs/current/errcodes-appendix.html

import type { Clock } from '@robustmq/stdx/clock';
import { errorMessage } from '@robustmq/stdx/coded-error';
import { extraTransferMs, SMALL_TRANSFER_BYTES, type TransferAllowance } from '@robustmq/stdx/internal/transfer-time';
import { waitAtMost } from '@robustmq/stdx/pause';
import type { Client, DatabaseError } from 'pg';
import type { Reason } from '../contract/reason.js';
import { BridgeError } from '../errors.js';

export interface Row {
  /** The index of the message in the batch. */
  readonly index: number;
  readonly json: string;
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
/** SQLSTATEs for values that violate a type, a constraint, a view check or a size limit, and for RAISE and ASSERT. */
const ROW_ERRORS = /^(22|23|44|54|P0001|P0004)/;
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
/** The default SQLSTATE class, which extensions such as PostGIS also use for invalid values. */
const INTERNAL_ERRORS = /^XX/;
const DATA_ERRORS = /^22/;
const DIVISION_BY_ZERO = '22012';

const isLarge = ({ json }: Row): boolean => Buffer.byteLength(json) > SMALL_TRANSFER_BYTES;

export class RowInserter {
  /** Rejected rows by batch index. */
  readonly rejected = new Map<number, Rejection>();
  /** The highest index of an inserted row. */
  lastInserted = -1;
  readonly #client: Client;
  readonly #table: string;
  readonly #timing: Timing;
  #triggers: readonly { readonly name: string; readonly routine: string }[] | undefined;

  constructor(client: Client, table: string, timing: Timing) {
    this.#client = client;
    this.#table = table;
    this.#timing = timing;
  }

  /** Inserts the rows and records the rejected ones. Throws errors that affect all rows. */
  async insert(statement: string, rows: readonly Row[]): Promise<void> {
    const [first] = rows;
    if (first === undefined) return;
    const error = await this.#attempt(statement, rows);
    if (error === undefined) {
      this.lastInserted = Math.max(this.lastInserted, rows.at(-1)?.index ?? -1);
      return;
    }
    // Check whether the error affects all rows. If a column or a privilege is missing, even an empty batch fails.
    if (this.rejected.size === 0 && !isAboutRow(error)) await this.#client.query(statement, ['[]']);
    if (rows.length === 1) {
      this.rejected.set(first.index, { reason: await this.#describe(error), isAboutRow: isAboutRow(error) });
      return;
    }
    const half = Math.ceil(rows.length / 2);
    await this.insert(statement, rows.slice(0, half));
    await this.insert(statement, rows.slice(half));
  }

  async #attempt(statement: string, rows: readonly Row[]): Promise<DatabaseError | undefined> {
    await this.#client.query('SAVEPOINT rows');
    try {
      await sendRows(this.#client, statement, rows, this.#timing);
      return undefined;
    } catch (thrown) {
      const error = thrown as DatabaseError; // other errors have no severity
      const { severity, code = '', routine } = error;
      if (severity === undefined) throw error;
      if (SERVER_ERRORS.test(code) && routine !== RAISE) {
        if (!INTERNAL_ERRORS.test(code)) throw error;
        const why = `the database failed to insert a row (SQLSTATE ${code})`;
        throw new BridgeError('UNREACHED', why, { unredacted: errorMessage(error) });
      }
      await this.#client.query('ROLLBACK TO rows; RELEASE rows');
      return error;
    }
  }

  /** Describes an error. Looks up the trigger, because the error context names only the functions that were running. */
  async #describe(error: DatabaseError): Promise<Reason> {
    const { where = '', code = '', internalQuery } = error;
    const text = errorMessage(error);
    const isSafe = QUOTES_NO_VALUE.has(error.routine) || (code === DIVISION_BY_ZERO && error.routine !== RAISE);
    const explanation = DATA_ERRORS.test(code) ? 'a value of the row is invalid' : 'the database rejects the row';
    if (!where.includes('()'))
      return isSafe ? { why: text } : { why: `${explanation} (SQLSTATE ${code})`, unredacted: text };
    this.#triggers ??= (
      await this.#client.query(
        `SELECT DISTINCT tgname AS name, proname AS routine
          FROM pg_trigger JOIN pg_proc ON pg_proc.oid = tgfoid
          WHERE tgrelid = to_regclass($1) OR tgrelid IN (SELECT inhrelid FROM pg_inherits WHERE inhparent = to_regclass($1))`,
        [this.#table],
      )
    ).rows;
    const running: readonly string[] = where.match(/[^\s."]+(?="?\(\))/g) ?? [];
    const triggers = this.#triggers.filter(({ routine }) => running.includes(routine));
    if (triggers.length === 0)
      return {
        why: `${isSafe ? text : explanation} (SQLSTATE ${code})`,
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
async function sendRows(client: Client, text: string, rows: readonly Row[], timing: Timing): Promise<unknown> {
  const { clock, usualMs, allowance, hasExtraTime } = timing;
  const array = `[${rows.map(({ json }) => json).join(',')}]`;
  const largeSizes = rows.filter(isLarge).map(({ json }) => Buffer.byteLength(json));
  if (largeSizes.length === 0) return await client.query(text, [array]);
  const bytes = Math.max(...largeSizes);
  // `pg` 8.11 reads the timeout of a single query only from a Query object.
  const { Query } = await import('pg');
  const inserted = new Promise((resolve, reject) => {
    const query = new Query(text, [array], (error, result) => (error ? reject(error) : resolve(result)));
    client.query(Object.assign(query, { query_timeout: usualMs + extraTransferMs(Buffer.byteLength(array)) }));
  });
  // The ordinary timeout is measured here, because only its text tells a timeout of `pg` from other errors.
  if ((await waitAtMost(clock, usualMs, inserted)) === 'done') return allowance.onTimelyArrival(bytes);
  // A timeout ends the session, which would lose the messages at QoS 0, including those that have arrived meanwhile.
  if (hasExtraTime || allowance.carriesQos0) return await inserted;
  allowance.onTimeout(bytes);
  throw new BridgeError(
    'UNREACHED',
    `the database did not insert a row of ${bytes} bytes within ${usualMs / 1000} s: it is resent with more time, in case the link is slow`,
  );
}

function isAboutRow({ code = '', routine }: DatabaseError): boolean {
  if (routine === NO_PARTITION || SERVER_ERRORS.test(code)) return false;
  return ROW_ERRORS.test(code) || routine === RAISE || routine === ROW_SECURITY;
}
