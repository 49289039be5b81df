// An in-memory PostgreSQL that answers the statements of the bridge. Its one table has a unique key.

import { EventEmitter } from 'node:events';
import type { PostgresSink } from '../src/postgres/postgres-sink.js';
import type { IdKey } from '../src/postgres/target-table.js';

type Client = Awaited<ReturnType<NonNullable<ConstructorParameters<typeof PostgresSink>[2]>>>;
type Row = Readonly<Record<string, string>>;

interface Tables {
  /** By key. */
  readonly rows: ReadonlyMap<string, Row>;
  readonly places: ReadonlyMap<string, { readonly reader: string; readonly filter: string; readonly next: string }>;
}

const TEXT_TYPE = 25;
const CONFLICT = { severity: 'ERROR', code: '23505', routine: '_bt_check_unique', constraint: 'key' } as const;

export class MemoryPostgres {
  isUp = true;
  #committed: Tables = { rows: new Map(), places: new Map() };
  readonly #columns: readonly string[];
  readonly #key: readonly string[];

  constructor(columns: readonly string[], key: readonly string[]) {
    this.#columns = columns;
    this.#key = key;
  }

  get rows(): Row[] {
    return [...this.#committed.rows.values()];
  }

  /** The bridge asks for the keys that have the message id, which must be in the column `id`. */
  get #idKeys(): IdKey[] {
    const key = { name: CONFLICT.constraint, columns: this.#key, isReadable: true, isOwn: true };
    return this.#key.includes('id') ? [key] : [];
  }

  readonly connect = async (): Promise<Client> => {
    /** The state at BEGIN and at each savepoint, and then the current one. Empty outside a transaction. */
    let states: Tables[] = [];
    const query = async (text: string, [values]: readonly unknown[] = []) => {
      if (!this.isUp) throw new Error('Connection terminated unexpectedly');
      if (text.includes('FROM pg_index')) return { rows: this.#idKeys };
      if (text.startsWith('BEGIN')) states = [this.#committed];
      if (text.startsWith('ROLLBACK')) states = text.startsWith('ROLLBACK TO') ? states.slice(0, -1) : [];
      const before = states.at(-1) ?? this.#committed;
      if (text.startsWith('SAVEPOINT')) states.push(before);
      const after = text.includes('$1::json') ? this.#insert(before, text, String(values)) : storePlaces(before, text);
      if (states.length > 0) states[states.length - 1] = after;
      if (text.endsWith('COMMIT')) states = [];
      if (states.length === 0) this.#committed = after;
      const rows = text.startsWith('SELECT reader') ? [...after.places.values()] : [{ may: true, exists: true }];
      const fields = this.#columns.map((name) => ({ name, dataTypeID: TEXT_TYPE }));
      return { rows, fields, rowCount: after.rows.size - before.rows.size };
    };
    const client = { query, escapeLiteral: (text: string) => `'${text}'`, end: async () => {} };
    return Object.assign(new EventEmitter(), client) as unknown as Client; // the part that the bridge uses
  };

  #insert(tables: Tables, statement: string, json: string): Tables {
    const rows = new Map(tables.rows);
    for (const row of JSON.parse(json) as Row[]) {
      const key = this.#key.map((column) => row[column]).join();
      if (!rows.has(key)) rows.set(key, row);
      else if (!(tables.rows.has(key) && statement.includes('NOT EXISTS')))
        throw Object.assign(new Error('duplicate key'), CONFLICT);
    }
    return { ...tables, rows };
  }
}

function storePlaces(tables: Tables, statement: string): Tables {
  if (!statement.includes('excluded.next')) return tables;
  const places = new Map(tables.places);
  for (const [, reader = '', filter = '', next = ''] of statement.matchAll(/\('([^']*)', '([^']*)', (-?\d+)\)/g))
    places.set(`${reader} ${filter}`, { reader, filter, next });
  return { ...tables, places };
}
