// The PostgreSQL schema, and the check of the server's settings.
//
//   claim         one row with the highest exclusive epoch
//   writer_claim  the highest epoch of each named writer. It is created on first use, because the user of an existing
//                 schema may lack the CREATE privilege
//   shard         each shard's configuration, head, and a copy of the `claim` epoch. Appends lock the row, so that
//                 offsets are dense and become visible in order; a sequence guarantees neither
//   record        one row per record; the key is bytea because text cannot hold NUL, and the tags are JSON
//   record_tag    indexes records by the SHA-256 of each tag, because index entries have a size limit
//   producer      the epoch and latest batches as JSON, by the SHA-256 of the producer id
//   attempt       each writer's last group of appends and its outcomes, to deduplicate retries
//   group_offset  the committed offsets of consumer groups
//   group_generation  each group's highest generation; the row is locked during a commit

import type { Durability } from '../contract/capabilities.js';
import { StorageError } from '../contract/errors.js';
import { type PostgresConnectionPool, type Query, READ_ONLY_TEXT } from './postgres-connection-pool.js';

/** Versions before 13 no longer receive fixes. */
const VERSION_MIN = 130_000;
/** The advisory lock that serializes table creation between processes. */
const CREATION_LOCK = 0x526f_6271;

interface SchemaPart {
  readonly name: string;
  readonly create: string;
}

/** The tables and indexes, created in the first schema of the search path. */
const PARTS: readonly SchemaPart[] = [
  { name: 'claim', create: 'TABLE claim (one boolean PRIMARY KEY DEFAULT true CHECK (one), epoch bigint NOT NULL)' },
  {
    name: 'shard',
    create: `TABLE shard (
      id bigint GENERATED ALWAYS AS IDENTITY PRIMARY KEY, name text COLLATE "C" NOT NULL UNIQUE, config text NOT NULL,
      log_start bigint NOT NULL DEFAULT 0, next bigint NOT NULL DEFAULT 0, last_ms bigint NOT NULL DEFAULT 0,
      bytes bigint NOT NULL DEFAULT 0, claimed bigint NOT NULL DEFAULT 0)`,
  },
  {
    name: 'record',
    create: `TABLE record (
      shard bigint NOT NULL REFERENCES shard ON DELETE CASCADE, off bigint NOT NULL, ts bigint NOT NULL,
      key bytea, tags text NOT NULL, payload bytea NOT NULL, PRIMARY KEY (shard, off))`,
  },
  { name: 'record_key', create: 'INDEX record_key ON record (shard, sha256(key), off) WHERE key IS NOT NULL' },
  { name: 'record_time', create: 'INDEX record_time ON record (shard, ts, off)' },
  {
    name: 'record_tag',
    create: `TABLE record_tag (
      shard bigint NOT NULL, tag bytea NOT NULL, off bigint NOT NULL, PRIMARY KEY (shard, tag, off),
      FOREIGN KEY (shard, off) REFERENCES record ON DELETE CASCADE)`,
  },
  { name: 'record_tag_record', create: 'INDEX record_tag_record ON record_tag (shard, off)' },
  {
    name: 'producer',
    create: `TABLE producer (
      shard bigint NOT NULL REFERENCES shard ON DELETE CASCADE, id bytea NOT NULL, state text NOT NULL,
      PRIMARY KEY (shard, id))`,
  },
  {
    name: 'attempt',
    create: `TABLE attempt (
      shard bigint NOT NULL REFERENCES shard ON DELETE CASCADE, writer text NOT NULL, sequence bigint NOT NULL,
      outcomes text NOT NULL, PRIMARY KEY (shard, writer))`,
  },
  {
    name: 'group_offset',
    create:
      'TABLE group_offset (grp bytea NOT NULL, shard text NOT NULL, off bigint NOT NULL, PRIMARY KEY (grp, shard))',
  },
  { name: 'group_generation', create: 'TABLE group_generation (grp bytea PRIMARY KEY, generation bigint NOT NULL)' },
];

const WRITER_CLAIM: SchemaPart = {
  name: 'writer_claim',
  create: 'TABLE writer_claim (writer text COLLATE "C" PRIMARY KEY, epoch bigint NOT NULL)',
};

/** Creates only what is missing. IF NOT EXISTS would require the CREATE privilege even if everything exists. */
export async function createTables(connections: PostgresConnectionPool, schema: string): Promise<void> {
  await connections.transact(async (query) => {
    await query('SELECT pg_advisory_xact_lock($1)', [CREATION_LOCK]);
    const schemas = await query('SELECT FROM pg_namespace WHERE nspname = $1', [schema]);
    if (schemas.length === 0) await query(`CREATE SCHEMA "${schema}"`);
    await createMissing(query, schema, PARTS);
    await query('INSERT INTO claim (epoch) VALUES (0) ON CONFLICT DO NOTHING');
  });
}

/**
 * Creates the table for named claims. Call it before the first such claim. Rejects with ENGINE_UNFIT if the user lacks
 * the privilege.
 */
export async function createWriterClaim(connections: PostgresConnectionPool, schema: string): Promise<void> {
  try {
    await connections.transact(async (query) => {
      await query('SELECT pg_advisory_xact_lock($1)', [CREATION_LOCK]);
      await createMissing(query, schema, [WRITER_CLAIM]);
    });
  } catch (cause) {
    if (!(cause instanceof StorageError) || cause.code !== 'ENGINE_UNFIT') throw cause;
    const text = `concurrent writers need the table ${schema}.${WRITER_CLAIM.name}, which this user may not create: GRANT CREATE ON SCHEMA "${schema}" to it`;
    throw new StorageError('ENGINE_UNFIT', text, { cause });
  }
}

async function createMissing(query: Query, schema: string, parts: readonly SchemaPart[]): Promise<void> {
  const found = await query(
    'SELECT c.relname AS name FROM pg_class c JOIN pg_namespace n ON n.oid = c.relnamespace WHERE n.nspname = $1',
    [schema],
  );
  const existing = new Set(found.map(({ name }) => name));
  for (const { name, create } of parts) if (!existing.has(name)) await query(`CREATE ${create}`);
}

/**
 * Checks the server's settings and derives its durability. Rejects with ENGINE_UNFIT, naming the setting to change.
 * Rejects with UNAVAILABLE for a standby, because a host name may point to one briefly after a failover.
 */
export async function checkServer(connections: PostgresConnectionPool): Promise<Durability> {
  const names = ['server_version_num', 'fsync', 'full_page_writes', 'synchronous_commit', 'synchronous_standby_names'];
  const rows = await connections.transact((query) =>
    query(
      'SELECT name, current_setting(name) AS value FROM unnest($1::text[]) AS name UNION ALL SELECT $2, pg_is_in_recovery()::text',
      [names, 'recovery'],
    ),
  );
  const settings = new Map(rows.map(({ name, value }) => [String(name), String(value)]));
  if (Number(settings.get('server_version_num')) < VERSION_MIN) throw unfit('it is older than version 13');
  if (settings.get('recovery') === 'true') throw new StorageError('UNAVAILABLE', READ_ONLY_TEXT);
  for (const name of ['fsync', 'full_page_writes'])
    if (settings.get(name) !== 'on')
      throw unfit(`${name} is ${settings.get(name)}: a power loss could lose or corrupt committed data; set it to on`);
  if (settings.get('synchronous_commit') !== 'on')
    throw unfit(
      `synchronous_commit cannot be set to on; a proxy or pooler changes it to ${settings.get('synchronous_commit')}`,
    );
  return settings.get('synchronous_standby_names') === '' ? 'single-fsync' : 'replicated-fsync';
}

const unfit = (text: string) =>
  new StorageError('ENGINE_UNFIT', `this PostgreSQL cannot store records safely: ${text}`);
