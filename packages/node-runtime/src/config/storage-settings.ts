// The `storage` settings: the message storage backends and how to connect to them.

import * as z from 'zod';
import { address, bucketName, objectStore, setting } from './setting-declaration.js';

const url = (schemes: readonly string[]) =>
  z.string().refine((text) => schemes.some((scheme) => text.startsWith(`${scheme}://`)), {
    message: `must start with ${schemes.map((scheme) => `${scheme}://`).join(' or ')}`,
  });

const redis = z
  .strictObject({
    url: setting(url(['redis', 'rediss']).optional(), {
      description:
        'The Redis URL: redis://user:password@host:port/database, or rediss:// for TLS. Required if storage.type or a storage rule uses redis. With sentinels, the master name replaces the host and port. Redis Cluster is not supported.',
      secret: true,
    }),
    sentinels: setting(
      z.array(address).max(16).prefault([]),
      'The Redis Sentinel addresses, each as host:port. If set, the host in url is the master name.',
    ),
    sentinel_username: setting(z.string().optional(), 'The ACL username for the Sentinels.'),
    sentinel_password: setting(z.string().optional(), {
      description: 'The password for the Sentinels. The password for the master goes in url.',
      secret: true,
    }),
    prefix: setting(
      z.string().prefault('robustmq:'),
      'The prefix of all keys. The cluster name is appended, so that clusters can share a server.',
    ),
    settings_check: setting(
      z.enum(['required', 'skipped']).prefault('required'),
      'Whether to verify the Redis configuration on each connection. required: store no messages in a server that evicts keys, or lacks appendonly yes and appendfsync always. skipped: for managed servers that disable CONFIG GET; you must verify their settings yourself.',
    ),
  })
  .prefault({});

const postgres = z
  .strictObject({
    url: setting(url(['postgres', 'postgresql']).optional(), {
      description:
        'The PostgreSQL URL: postgres://user:password@host:port/database. Required if storage.type or a storage rule uses postgres. ?sslmode=require verifies the server certificate; add &sslrootcert=FILE for a private CA. sslmode=no-verify skips the verification.',
      secret: true,
    }),
    schema: setting(
      z
        .string()
        .regex(
          /^(?!pg_)[a-z_][a-z0-9_]{0,62}$/,
          'must be 1 to 63 characters from a-z 0-9 _, and not start with a digit or pg_',
        )
        .prefault('robustmq'),
      'The schema for all tables. Clusters that share a database must use different schemas.',
    ),
  })
  .prefault({});

const s3 = z
  .strictObject({
    bucket: setting(
      bucketName.optional(),
      'The name of an existing bucket. Required if storage.type or a storage rule uses s3.',
    ),
    endpoint: setting(
      url(['http', 'https']).optional(),
      'The endpoint of an S3-compatible object store, such as http://10.0.0.5:7480. Leave it unset for Amazon S3.',
    ),
    region: objectStore.region,
    prefix: setting(
      z.string().prefault('robustmq/'),
      'The prefix of all object keys. The cluster name is appended, so that clusters can share a bucket.',
    ),
    access_key_id: objectStore.access_key_id,
    secret_access_key: objectStore.secret_access_key,
  })
  .prefault({});

const TYPES = ['journal', 'memory', 'level', 'postgres', 's3', 'redis'] as const;
type StorageType = (typeof TYPES)[number];

/**
 * Matches `redis telemetry/#`, `default telemetry/alarms/#`, `redis`, and `-redis`, which discards a storage's data.
 */
const RULE = new RegExp(`^(?:(?:default|${TYPES.join('|')}) +\\S.*|-?(?:${TYPES.join('|')}))$`);

/** Backends that support concurrent writers (`capabilities.manyWriters` in their drivers). */
const MANY_WRITERS: readonly StorageType[] = ['journal', 'postgres', 'redis'];

interface StoragePlaces {
  readonly storage: { readonly type: StorageType; readonly rules: readonly string[] };
  readonly streams: Readonly<Record<string, { readonly store: string }>>;
}

/** Returns the backends other than `storage.type` that storage rules and streams refer to. */
export function otherStorages({ storage: { type, rules }, streams }: StoragePlaces): ReadonlySet<StorageType> {
  const inRules = rules.flatMap((rule) => /^-?(\w+)/.exec(rule)?.[1] ?? []);
  const inStreams = Object.values(streams).map(({ store }) => store);
  const named = [...inRules, ...inStreams.filter((store) => store !== 'memory')]; // not a separate backend
  return new Set(TYPES.filter((one) => one !== type && named.includes(one)));
}

/** Returns the reason why these settings rule out several active brokers, or undefined if they do not. */
export function singleWriterReason(settings: StoragePlaces): string | undefined {
  const { type, rules } = settings.storage;
  if (!MANY_WRITERS.includes(type)) return `the storage ${type} (storage.type) supports only one writer`;
  const others = [...otherStorages(settings)];
  const single = others.filter((one) => !MANY_WRITERS.includes(one));
  if (single.length > 0)
    return `the storage ${single.join(', ')} supports only one writer, and some topics are stored there`;
  const abandoned = others.filter((one) => rules.includes(`-${one}`)); // each node replaces it with an empty one
  if (abandoned.length > 0) return `the data in the storage ${abandoned.join(', ')} is being discarded (storage.rules)`;
  const [inMemory] = Object.entries(settings.streams).find(([, { store }]) => store === 'memory') ?? [];
  return inMemory && `a stream is stored in the memory of one node (streams.${inMemory}.store)`;
}

/**
 * Returns the reason why these settings default to a single active broker. One reason is a backend that can lose
 * messages in a failover. Several brokers would then restart one after another, and sessions could miss the messages
 * published in the meantime.
 */
export function oneBrokerBecause(settings: StoragePlaces): string | undefined {
  const external = [settings.storage.type, ...otherStorages(settings)].filter((one) => one !== 'journal');
  const failoverReason = `a failover of ${external.join(', ')} may lose the newest messages; if yours cannot, set mqtt.cluster.brokers = "many" to make all nodes active`;
  return singleWriterReason(settings) ?? (external.length > 0 ? failoverReason : undefined);
}

export const storage = z
  .strictObject({
    type: setting(
      z.enum(TYPES).prefault('journal'),
      'The message storage. journal: on disk, synced before each acknowledgement. level: LevelDB on disk, for small nodes. memory: lost on restart. postgres: an external PostgreSQL database. s3: an object store, with an acknowledgement latency of tens of milliseconds. redis: an external Redis server, which may lose the newest messages in a failover (docs/backends.md).',
    ),
    rules: setting(
      z
        .array(
          z
            .string()
            .regex(
              RULE,
              'must be "<storage> <topic filter>", such as "redis telemetry/#", where <storage> is a valid storage.type',
            ),
        )
        .max(256)
        .prefault([]),
      'Rules that store some topics in another storage, such as "redis telemetry/#". The first matching rule applies, so an earlier "default telemetry/alarms/#" makes an exception. See docs/backends.md.',
    ),
    redis,
    postgres,
    s3,
  })
  .prefault({});
