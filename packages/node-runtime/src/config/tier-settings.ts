// The `journal.tier` settings: offloading of closed segments to tiered storage.

import { GiB, MiB } from '@robustmq/stdx/byte-size';
import * as z from 'zod';
import { bucketName, DAY_MS, HOUR_MS, objectStore, setting } from './setting.js';

export const tier = z
  .strictObject({
    bucket: setting(
      bucketName.optional(),
      'The bucket of an object store that closed segments move to; it must exist. Left out: everything stays on the disks of the nodes (docs/backends.md).',
    ),
    endpoint: setting(
      z
        .string()
        .regex(/^https?:\/\/.+/, 'must begin with http:// or https://')
        .optional(),
      'The object store, such as http://10.0.0.5:7480; left out for Amazon S3 of the region.',
    ),
    region: objectStore.region,
    prefix: setting(
      z.string().prefault('robustmq/'),
      'What every key begins with; the name of the cluster follows. The same on every node: they read what others uploaded. Two clusters of one name need two prefixes.',
    ),
    access_key_id: objectStore.access_key_id,
    secret_access_key: objectStore.secret_access_key,
    after_ms: setting(
      z
        .int()
        .min(0)
        .max(365 * DAY_MS)
        .prefault(HOUR_MS),
      'A closed segment is uploaded when its newest message is so old, in milliseconds. An hour: what a short retention removes is not uploaded first.',
    ),
    interval_ms: setting(
      z.int().min(100).max(DAY_MS).prefault(60_000),
      'Milliseconds between two looks for segments to upload, and for files to remove. A minute: a disk fills slower than that.',
    ),
    keep_local_bytes: setting(
      z
        .int()
        .min(0)
        .prefault(10 * GiB),
      'Bytes of segments that stay on disk, on each node of the shards it writes, the newest ones; older ones go once they are uploaded and read back. 10 GiB: few reads leave the machine.',
    ),
    cache_bytes: setting(
      z
        .int()
        .min(0)
        .max(64 * GiB)
        .prefault(32 * MiB),
      'Memory for what was fetched from the bucket, in bytes.',
    ),
  })
  .prefault({});
