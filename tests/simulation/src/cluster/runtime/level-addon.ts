// The native addon of classic-level, on SimLevel, for databases with string keys and binary values.

import type { LevelDatabase } from '../../../../../packages/meta-raft/src/storage/level-database.js';
import { framed } from '../../../../../packages/wal/src/level-files/log-format.js';
import { File } from './file-system.js';
import type { SimProcess } from './machine.js';

interface Database {
  opened?: { readonly level: NonNullable<File['level']>; readonly db: LevelDatabase };
}

type Snapshot = ReturnType<LevelDatabase['snapshot']>;
type Operation = Parameters<LevelDatabase['batch']>[0][number];
type Iterator = ReturnType<LevelDatabase['iterator']>;

interface Batch {
  readonly database: Database;
  readonly operations: Operation[];
}

const CACHED_MS = 0.1;
/** Lists no table and no log, so that the verification before an open passes. */
const EMPTY_MANIFEST = framed(Buffer.of(2, 0), 0);

const copyOf = (one: Operation): Operation => (one.type === 'put' ? { ...one, value: Buffer.from(one.value) } : one);

export function levelAddon(owner: SimProcess): object {
  const { disk } = owner.machine;
  const open = ({ opened }: Database) => {
    if (opened === undefined) throw new Error('the database is not open');
    return opened;
  };
  /** SimLevel adds a delay of its own, after which the process may have been paused. */
  const inPool = async <T>(duration: number | 'sync', work: () => Promise<T> | undefined): Promise<T | undefined> => {
    await owner.useThread(duration);
    try {
      return await work();
    } finally {
      await owner.passed(0, 'disk');
    }
  };
  const write = (
    database: Database,
    options: { sync?: boolean },
    work: (db: LevelDatabase) => Promise<void> | undefined,
  ) =>
    inPool(options.sync ? 'sync' : CACHED_MS, () => {
      const { level, db } = open(database);
      level.rows.isFull = disk.freeBytes <= 0;
      return work(db);
    });
  const writeBatch = ({ database, operations }: Batch, options: { sync?: boolean }) =>
    write(database, options, (db) => db.batch(operations, { sync: options.sync === true }));
  return {
    db_init: (): Database => ({}),
    async db_open(database: Database, directory: string) {
      await owner.useThread('sync');
      const path = `${directory}/CURRENT`;
      if (disk.find(path) === undefined) {
        const manifest = new File();
        manifest.content.write(EMPTY_MANIFEST, 0);
        disk.put(`${directory}/MANIFEST-000002`, manifest);
        disk.put(path, 'MANIFEST-000002\n');
      }
      const file = disk.find(path);
      if (!(file instanceof File)) throw new Error(`IO error: ${path}: Is a directory`);
      const level = disk.levelOf(file);
      // What is pending when this process ends has no effect.
      Object.defineProperty(level.host, 'life', { get: () => owner.host.life, configurable: true });
      database.opened = { level, db: level.rows.open() };
    },
    db_close: () => owner.useThread(CACHED_MS),
    db_get: (database: Database, _flags: number, key: string) =>
      inPool(CACHED_MS, () => open(database).db.get(key)).then((value) => value && Buffer.from(value)),
    batch_do: (database: Database, given: Operation[], options: { sync?: boolean }) =>
      writeBatch({ database, operations: given.map(copyOf) }, options),
    batch_init: (database: Database): Batch => ({ database, operations: [] }),
    batch_put: ({ operations }: Batch, key: string, value: Buffer) =>
      operations.push(copyOf({ type: 'put', key, value })),
    batch_del: ({ operations }: Batch, key: string) => operations.push({ type: 'del', key }),
    batch_write: writeBatch,
    db_clear: (database: Database, bounds: object) => write(database, {}, (db) => db.clear(bounds)),
    db_compact_range: (database: Database) => write(database, { sync: true }, (db) => db.compactRange?.('', '')),
    db_approximate_size: () => owner.useThread(CACHED_MS).then(() => 0),
    snapshot_init: (database: Database): Snapshot => open(database).db.snapshot(),
    snapshot_close() {},
    iterator_init: (database: Database, _state: unknown, bounds: object, snapshot?: Snapshot) =>
      open(database).db.iterator({ ...bounds, snapshot }),
    async iterator_nextv(iterator: Iterator, size: number) {
      const rows = (await inPool(CACHED_MS, () => iterator.nextv(size))) as [string, Buffer][]; // its encodings
      return rows.map(([key, value]) => [key, Buffer.from(value)]);
    },
    iterator_close() {},
  };
}
