// Inserts rows in a transaction, and finds by bisection those that the database rejects.
// https://www.postgresql.org/docs/current/errcodes-appendix.html

import { errorMessage } from '@robustmq/stdx/coded-error';
import type { Client, DatabaseError } from 'pg';

export interface Row {
  /** The index of its message in the batch. */
  readonly index: number;
  readonly json: string;
}

export interface Rejection {
  readonly why: string;
  /** False if the table may be at fault as well, as with a missing partition or a bug in a trigger. */
  readonly isAboutRow: boolean;
}

/** Connection, transaction state, rollback, resources, locks, operator intervention, system and internal errors. */
const OF_THE_SERVER = /^(08|25|40|53|55|57|58|F0|XX)/;
/** Values that do not fit a type, a constraint or a view's check, or are too large; RAISE and ASSERT. */
const OF_THE_ROW = /^(22|23|44|54|P0001|P0004)/;
/** The functions of PostgreSQL that report an error: unlike its message, they do not depend on the language. */
const RAISE = 'exec_stmt_raise';
const ROW_SECURITY = 'ExecWithCheckOptions';
const NO_PARTITION = 'ExecFindPartition';

export class RowInserter {
  /** By index. */
  readonly rejected = new Map<number, Rejection>();
  /** The highest index of an inserted row. */
  lastInserted = -1;
  readonly #client: Client;
  readonly #table: string;
  #triggers: readonly { readonly name: string; readonly routine: string }[] | undefined;

  constructor(client: Client, table: string) {
    this.#client = client;
    this.#table = table;
  }

  /** Throws errors that concern all rows. */
  async insert(statement: string, rows: readonly Row[]): Promise<void> {
    const [first] = rows;
    if (first === undefined) return;
    const error = await this.#attempt(statement, rows);
    if (error === undefined) {
      this.lastInserted = Math.max(this.lastInserted, rows.at(-1)?.index ?? -1);
      return;
    }
    // A missing column or privilege fails without any row.
    if (this.rejected.size === 0 && !isAboutRow(error)) await this.#client.query(statement, ['[]']);
    if (rows.length === 1) {
      this.rejected.set(first.index, { why: await this.#describe(error), isAboutRow: isAboutRow(error) });
      return;
    }
    const half = Math.ceil(rows.length / 2);
    await this.insert(statement, rows.slice(0, half));
    await this.insert(statement, rows.slice(half));
  }

  async #attempt(statement: string, rows: readonly Row[]): Promise<DatabaseError | undefined> {
    await this.#client.query('SAVEPOINT rows');
    try {
      await this.#client.query(statement, [`[${rows.map(({ json }) => json).join(',')}]`]);
      return undefined;
    } catch (thrown) {
      const error = thrown as DatabaseError; // other errors have no severity
      if (error.severity === undefined || (OF_THE_SERVER.test(error.code ?? '') && error.routine !== RAISE))
        throw error;
      await this.#client.query('ROLLBACK TO rows; RELEASE rows');
      return error;
    }
  }

  /** The error's context names the functions that were running, but not the trigger that called them. */
  async #describe(error: DatabaseError): Promise<string> {
    const { where = '', code } = error;
    if (!where.includes('()')) return errorMessage(error);
    this.#triggers ??= (
      await this.#client.query(
        `SELECT DISTINCT tgname AS name, proname AS routine FROM pg_trigger JOIN pg_proc ON pg_proc.oid = tgfoid
          WHERE tgrelid = to_regclass($1) OR tgrelid IN (SELECT inhrelid FROM pg_inherits WHERE inhparent = to_regclass($1))`,
        [this.#table],
      )
    ).rows;
    const running: readonly string[] = where.match(/[^\s."]+(?="?\(\))/g) ?? [];
    const names = this.#triggers.filter(({ routine }) => running.includes(routine)).map(({ name }) => name);
    const source = names.length === 0 ? where.split('\n').at(-1) : `trigger ${names.join(' or ')}`;
    return `${errorMessage(error)} (${source}, SQLSTATE ${code})`;
  }
}

function isAboutRow({ code = '', routine }: DatabaseError): boolean {
  if (routine === NO_PARTITION || OF_THE_SERVER.test(code)) return false;
  return OF_THE_ROW.test(code) || routine === RAISE || routine === ROW_SECURITY;
}
