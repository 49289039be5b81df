// The `storage` settings: the message storage backends and how to connect to them.

import * as z from 'zod';
import { address, bucketName, objectStore, setting } from './setting.js';

const url = (schemes: readonly string[]) =>
  z.string().refine((text) => schemes.some((scheme) => text.startsWith(`${scheme}://`)), {
    message: `must begin with ${schemes.map((scheme) => `${scheme}://`).join(' or ')}`,
  });

const redis = z
  .strictObject({
    url: setting(url(['redis', 'rediss']).optional(), {
      description:
        'With storage.type redis, or a rule that names it: the server, redis://user:password@host:port/database, or rediss:// for TLS. With sentinels, the name of the master takes the place of host and port. Redis Cluster is not supported.',
      secret: true,
    }),
    sentinels: setting(
      z.array(address).max(16).prefault([]),
      'The Sentinels that are asked for the master, each as host:port. The host of url is then the name of the master.',
    ),
    sentinel_username: setting(z.string().optional(), 'The user at the Sentinels, if they have ACL users.'),
    sentinel_password: setting(z.string().optional(), {
      description: 'The password at the Sentinels, if they require one. That of the master is in url.',
      secret: true,
    }),
    prefix: setting(
      z.string().prefault('robustmq:'),
      'What every key begins with. The name of the cluster follows, so that clusters may share a server.',
    ),
    settings_check: setting(
      z.enum(['required', 'skipped']).prefault('required'),
      'required: a server that evicts, or that writes no append-only file, is refused. skipped: for hosted servers that do not answer CONFIG GET; you answer for their settings.',
    ),
  })
  .prefault({});

const postgres = z
  .strictObject({
    url: setting(url(['postgres', 'postgresql']).optional(), {
      description:
        'With storage.type postgres, or a rule that names it: the database, postgres://user:password@host:port/database. With ?sslmode=require the certificate of the server is checked, by &sslrootcert=FILE where no public authority signed it; sslmode=no-verify does not check it.',
      secret: true,
    }),
    schema: setting(
      z
        .string()
        .regex(/^(?!pg_)[a-z_][a-z0-9_]{0,62}$/, 'must be 1 to 63 of a-z 0-9 _, no digit and no pg_ first')
        .prefault('robustmq'),
      'The schema of all tables. Another one for each cluster that shares the database: two clusters in one schema disturb each other.',
    ),
  })
  .prefault({});

const s3 = z
  .strictObject({
    bucket: setting(
      bucketName.optional(),
      'With storage.type s3, or a rule that names it: the bucket, which must exist.',
    ),
    endpoint: setting(
      url(['http', 'https']).optional(),
      'The object store, such as http://10.0.0.5:7480; left out for Amazon S3 of the region.',
    ),
    region: objectStore.region,
    prefix: setting(
      z.string().prefault('robustmq/'),
      'What every key begins with. The name of the cluster follows, so that clusters may share a bucket.',
    ),
    access_key_id: objectStore.access_key_id,
    secret_access_key: objectStore.secret_access_key,
  })
  .prefault({});

const TYPES = ['journal', 'memory', 'level', 'postgres', 's3', 'redis'] as const;
type StorageType = (typeof TYPES)[number];

/** Matches `redis telemetry/#`, `default telemetry/alarms/#`, `redis` and `-redis`. */
const RULE = new RegExp(`^(?:(?:default|${TYPES.join('|')}) +\\S.*|-?(?:${TYPES.join('|')}))$`);

/** Backends that support concurrent writers (`capabilities.manyWriters` in their drivers). */
const MANY_WRITERS: readonly StorageType[] = ['journal', 'postgres', 'redis'];

interface StoragePlaces {
  readonly storage: { readonly type: StorageType; readonly rules: readonly string[] };
  readonly mqtt: { readonly topics: { readonly streams: readonly string[] } };
}

/** Returns the backends other than `storage.type` that storage rules and streams refer to. */
export function otherStorages({ storage: { type, rules }, mqtt }: StoragePlaces): ReadonlySet<StorageType> {
  const inRules = rules.flatMap((rule) => /^-?(\w+)/.exec(rule)?.[1] ?? []);
  const inStreams = mqtt.topics.streams.flatMap((line) => / store=(\S+) /.exec(line)?.[1] ?? []);
  const named = [...inRules, ...inStreams.filter((store) => store !== 'memory')]; // not a separate backend
  return new Set(TYPES.filter((one) => one !== type && named.includes(one)));
}

/** Returns the reason why these settings rule out several active brokers, or undefined if they do not. */
export function singleWriterReason(settings: StoragePlaces): string | undefined {
  const { type, rules } = settings.storage;
  if (!MANY_WRITERS.includes(type)) return `the storage ${type} (storage.type) takes one writer`;
  const others = [...otherStorages(settings)];
  const single = others.filter((one) => !MANY_WRITERS.includes(one));
  if (single.length > 0) return `the storage ${single.join(', ')} takes one writer, and some topics are kept there`;
  const abandoned = others.filter((one) => rules.includes(`-${one}`)); // each node substitutes an empty one
  if (abandoned.length > 0) return `what lies in the storage ${abandoned.join(', ')} is given up (storage.rules)`;
  const hasMemoryStream = settings.mqtt.topics.streams.some((line) => / store=memory /.test(line));
  return hasMemoryStream ? 'a stream is kept in the memory of one node (mqtt.topics.streams, store=memory)' : undefined;
}

/**
 * Returns the reason why these settings default to a single active broker. If a backend failover loses messages,
 * several brokers restart one after another, and sessions may miss messages published in the meantime.
 */
export function oneBrokerBecause(settings: StoragePlaces): string | undefined {
  const external = [settings.storage.type, ...otherStorages(settings)].filter((one) => one !== 'journal');
  const mayLose = `a failover of ${external.join(', ')} may lose the newest messages; where it does not, mqtt.cluster.brokers = "many" has all nodes serve`;
  return singleWriterReason(settings) ?? (external.length > 0 ? mayLose : undefined);
}

export const storage = z
  .strictObject({
    type: setting(
      z.enum(TYPES).prefault('journal'),
      'Where messages are kept. journal: on disk, every acknowledged message synced. level: on disk, for small nodes. memory: gone with the process. postgres: in a PostgreSQL database of yours. s3: in a bucket of an object store, tens of milliseconds for an acknowledgement. redis: in a Redis server of yours, which may lose the newest messages when it fails over (docs/backends.md).',
    ),
    rules: setting(
      z
        .array(
          z
            .string()
            .regex(RULE, 'must be "<storage> <topic filter>", such as "redis telemetry/#", with a storage as in type'),
        )
        .max(256)
        .prefault([]),
      'Topics whose messages lie in another storage, such as "redis telemetry/#"; the first that fits counts, and "default telemetry/alarms/#" before it makes an exception. docs/backends.md has the rest.',
    ),
    redis,
    postgres,
    s3,
  })
  .prefault({});
