// The `journal.tier` settings: offloading of closed segments to tiered storage.

import { GiB, MiB } from '@robustmq/stdx/byte-size';
import * as z from 'zod';
import { bucketName, DAY_MS, HOUR_MS, objectStore, setting } from './setting-declaration.js';

export const tier = z
  .strictObject({
    bucket: setting(
      bucketName.optional(),
      'The existing bucket to which closed segments are offloaded. If unset, tiered storage is disabled (docs/backends.md).',
    ),
    endpoint: objectStore.endpoint,
    region: objectStore.region,
    prefix: setting(
      z.string().prefault('robustmq/'),
      "The prefix of all object keys. The cluster name is appended. It must be the same on every node, because nodes read each other's uploads. Two clusters with the same name need different prefixes.",
    ),
    access_key_id: objectStore.access_key_id,
    secret_access_key: objectStore.secret_access_key,
    after_ms: setting(
      z
        .int()
        .min(0)
        .max(365 * DAY_MS)
        .prefault(HOUR_MS),
      'A closed segment is uploaded when its newest message reaches this age, in milliseconds. The default avoids uploading data that a short retention would soon delete.',
    ),
    interval_ms: setting(
      z.int().min(100).max(DAY_MS).prefault(60_000),
      'The interval between scans for segments to upload and local files to delete, in milliseconds.',
    ),
    keep_local_bytes: setting(
      z
        .int()
        .min(0)
        .prefault(10 * GiB),
      'How many bytes of the newest segments each node retains locally for the shards that it writes. Older segments are deleted from disk after their upload is verified. The newest 64 MiB of each shard always stay.',
    ),
    cache_bytes: setting(
      z
        .int()
        .min(0)
        .max(64 * GiB)
        .prefault(32 * MiB),
      'The size of the cache for data read from the bucket, in bytes.',
    ),
  })
  .prefault({});
