// The table `robustmq_places`, which stores checkpoints in the same schema as the target table.
//
// The table cannot get new columns: the bridge's user may not be allowed to alter it, and nodes of earlier versions
// write to it during an upgrade. A checkpoint is therefore stored as four rows per filter, distinguished by a suffix of
// `reader`:
//
//   <reader>           the next offset; the only row that earlier versions use
//   <reader>:offset    a copy of the next offset; if the copy differs, the two rows below are stale
//   <reader>:shard     the shard of the last message
//   <reader>:time      the publish time of the last message

import type { Client } from 'pg';
import type { Checkpoint } from '../contract/stream-checkpoint.js';
import { BridgeError } from '../errors.js';

const COLUMNS = '(reader text, filter text, next bigint NOT NULL, PRIMARY KEY (reader, filter))';
const SUFFIXES = ['', ':offset', ':shard', ':time'] as const;
const UNSET = -1;

export class CheckpointTable {
  readonly #name: string;
  readonly #schema: string | undefined;
  readonly #reader: string;

  /** `name` is quoted and qualified; `schema` is neither. */
  constructor(name: string, { schema, reader }: { readonly schema: string | undefined; readonly reader: string }) {
    this.#name = name;
    this.#schema = schema;
    this.#reader = reader;
  }

  /** Whether the table exists. If privileges are missing, throws UNREACHED with the SQL that grants them. */
  async exists(client: Client): Promise<boolean> {
    const { rows } = await client.query(
      `SELECT quote_ident(current_user) AS name, to_regclass($1) IS NOT NULL AS exists, CASE WHEN to_regclass($1) IS NULL
        THEN has_schema_privilege(coalesce($2, current_schema()), 'CREATE') ELSE has_table_privilege($1, 'SELECT')
        AND has_table_privilege($1, 'INSERT') AND has_table_privilege($1, 'UPDATE') END AS may`,
      [this.#name, this.#schema],
    );
    const { name, exists, may } = rows[0] ?? {};
    if (may === true) return exists === true;
    const make = exists === true ? '' : `CREATE TABLE ${this.#name} ${COLUMNS}; `;
    throw new BridgeError(
      'UNREACHED',
      `the bridge may not store its checkpoints in ${this.#name}: ask an administrator to run ${make}GRANT SELECT, INSERT, UPDATE ON ${this.#name} TO ${name}`,
    );
  }

  async createIfMissing(client: Client): Promise<void> {
    if (!(await this.exists(client))) await client.query(`CREATE TABLE IF NOT EXISTS ${this.#name} ${COLUMNS}`);
  }

  /** Returns the checkpoints by filter. */
  async read(client: Client): Promise<Map<string, Checkpoint>> {
    const readers = SUFFIXES.map((suffix) => `${this.#reader}${suffix}`);
    const { rows } = await client.query(`SELECT reader, filter, next FROM ${this.#name} WHERE reader = ANY($1)`, [
      readers,
    ]);
    const values = new Map<string, number[]>();
    for (const { reader, filter, next } of rows) {
      const ofFilter = values.get(filter) ?? [];
      ofFilter[readers.indexOf(reader)] = Number(next);
      values.set(filter, ofFilter);
    }
    const checkpoints = new Map<string, Checkpoint>();
    for (const [filter, [next = 0, offset, shard = 0, publishedAtMs = 0]] of values) {
      if (next === 0 && offset === undefined) continue; // a row created only as a lock
      checkpoints.set(filter, offset === next ? { next, last: { shard, publishedAtMs } } : { next });
    }
    return checkpoints;
  }

  /** Returns SQL that locks the checkpoints of these filters against a concurrent writer on another node. */
  lock(client: Client, filters: Iterable<string>): string {
    const rows = [...filters].sort().map((filter) => this.#row(client, { suffix: '', filter, value: 0 }));
    return this.#upsert(rows, 'place.next');
  }

  /** Returns SQL that stores the checkpoints. */
  store(client: Client, checkpoints: ReadonlyMap<string, Checkpoint>): string {
    const rows = [...checkpoints].flatMap(([filter, { next, last }]) => {
      const values = [next, last && next, last?.shard, last?.publishedAtMs];
      return SUFFIXES.map((suffix, at) => this.#row(client, { suffix, filter, value: values[at] ?? UNSET }));
    });
    return this.#upsert(rows, 'excluded.next');
  }

  #row(client: Client, { suffix, filter, value }: { suffix: string; filter: string; value: number }): string {
    return `(${client.escapeLiteral(`${this.#reader}${suffix}`)}, ${client.escapeLiteral(filter)}, ${value})`;
  }

  #upsert(rows: readonly string[], value: string): string {
    if (rows.length === 0) return '';
    return `INSERT INTO ${this.#name} AS place VALUES ${rows.join(', ')}
      ON CONFLICT (reader, filter) DO UPDATE SET next = ${value};`;
  }
}
