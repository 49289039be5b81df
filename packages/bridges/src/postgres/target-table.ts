// The table into which a bridge inserts: its statements, its column types and its keys.
//
// The insert has no ON CONFLICT clause, which deferrable keys, rules and some views do not allow. It names no column's
// type, which could be in a schema that the user may not use.

import type { Client, DatabaseError } from 'pg';
import { BridgeError } from '../errors.js';

/** A unique index that has a column with the message id. */
export interface IdKey {
  readonly name: string;
  readonly columns: readonly string[];
  /** Whether the user may read those columns. */
  readonly isReadable: boolean;
  /** False behind a view, where a column of the same name may hold other values. */
  readonly isOwn: boolean;
}

export class TargetTable {
  /** Quoted and qualified as configured. */
  readonly name: string;
  readonly #columns: readonly string[];
  readonly #idColumns: readonly string[];
  /** It differs from the table's name if a built-in type has that too, such as `line`. */
  #rowType: string | undefined;

  constructor(table: string, { names, idNames }: { names: readonly string[]; idNames: readonly string[] }) {
    this.name = table.split('.').map(quoted).join('.');
    this.#columns = names;
    this.#idColumns = idNames;
  }

  /** Throws if the table or a column is missing. Errors: UNREACHED for a missing privilege. */
  async check(client: Client): Promise<void> {
    const { rows } = await client.query(
      `SELECT bool_and(has_column_privilege($1, name, 'INSERT')) AS may FROM unnest($2::text[]) AS name`,
      [this.name, this.#columns],
    );
    if (rows[0]?.may !== true)
      throw new BridgeError('UNREACHED', `the user may not insert into ${this.name}: GRANT INSERT, SELECT`);
  }

  /** Returns this table and its partitions, if they are partitioned and lack a default partition. Hashes need none. */
  async withoutDefaultPartition(client: Client): Promise<string[]> {
    const { rows } = await client.query<{ name: string }>(
      `WITH RECURSIVE family (id) AS (
          SELECT $1::regclass::oid UNION SELECT inhrelid FROM pg_inherits JOIN family ON inhparent = id)
        SELECT partrelid::regclass::text AS name FROM pg_partitioned_table JOIN family ON partrelid = id
        WHERE partdefid = 0 AND partstrat <> 'h' ORDER BY partrelid`,
      [this.name],
    );
    return rows.map(({ name }) => name);
  }

  /** Returns the type OID of each column. It is not cached, because the table may be altered at any time. */
  async columnTypes(client: Client): Promise<number[]> {
    const found = `${client.escapeLiteral(this.name)}::regclass`; // gives a missing table its usual error
    this.#rowType ??= (
      await client.query(`SELECT reltype::regtype::text AS name FROM pg_class WHERE oid = ${found}`)
    ).rows[0]?.name;
    const { fields } = await client.query(`SELECT typed.* FROM (SELECT ${found}) AS found, ${this.#rows(`'[]'`)}`);
    return this.#columns.map((column) => fields.find(({ name }) => name === column)?.dataTypeID ?? 0);
  }

  /** The statement that inserts the JSON array $1, except the rows that the table has under one of these keys. */
  insert(keys: readonly IdKey[] = []): string {
    const columns = this.#columns.map(quoted).join(', ');
    const conditions = keys.map((key) => {
      const equal = key.columns.map(quoted).map((column) => `stored.${column} = typed.${column}`);
      return `NOT EXISTS (SELECT FROM ${this.name} AS stored WHERE ${equal.join(' AND ')})`;
    });
    const where = keys.length === 0 ? '' : `WHERE ${conditions.join(' AND ')}`;
    return `INSERT INTO ${this.name} (${columns}) SELECT ${columns} FROM ${this.#rows('$1::json')} ${where}`;
  }

  /** The statement that only converts the values of $1 to their columns' types. */
  get convert(): string {
    return `SELECT count(*) FROM ${this.#rows('$1::json')}`;
  }

  /**
   * Returns the keys of the table in which a conflict occurred, if that is this table, a partition, or behind this view.
   * A trigger or a rule may write to any other table.
   */
  async idKeys(client: Client, { schema, table }: DatabaseError): Promise<IdKey[]> {
    if (this.#idColumns.length === 0) return [];
    const { rows } = await client.query<IdKey>(
      `WITH RECURSIVE family (id) AS (
          SELECT $3::regclass::oid UNION SELECT inhrelid FROM pg_inherits JOIN family ON inhparent = id)
        SELECT ix.relname AS name, array_agg(col.attname::text) AS columns, bool_and(family.id IS NOT NULL) AS "isOwn",
          bool_and(coalesce(has_column_privilege(own.attrelid, own.attnum, 'SELECT'), false)) AS "isReadable"
        FROM pg_index JOIN pg_class AS ix ON ix.oid = indexrelid JOIN pg_class AS tab ON tab.oid = indrelid
          JOIN pg_namespace AS ns ON ns.oid = tab.relnamespace
          JOIN pg_attribute AS col ON col.attrelid = indrelid AND col.attnum = ANY (indkey[0:indnkeyatts - 1])
          LEFT JOIN pg_attribute AS own ON own.attrelid = $3::regclass AND own.attname = col.attname
          LEFT JOIN family ON family.id = indrelid
        WHERE indisunique AND ns.nspname = $1 AND tab.relname = $2 AND col.attname = ANY ($4::text[])
          AND (family.id IS NOT NULL OR (SELECT relkind FROM pg_class WHERE oid = $3::regclass) = 'v')
        GROUP BY ix.relname HAVING bool_or(col.attname = ANY ($5::text[]))`,
      [schema, table, this.name, this.#columns, this.#idColumns],
    );
    return rows;
  }

  /** Given a row of NULLs instead of NULL, the function does not check the domains of the columns that have no value. */
  #rows(json: string): string {
    return `json_populate_recordset(ROW((NULL::${this.#rowType}).*)::${this.#rowType}, ${json}) AS typed`;
  }
}

export const quoted = (name: string): string => `"${name.replaceAll('"', '""')}"`;
