import { randomUUID } from 'node:crypto';
import { StorageError } from '../contract/errors.js';
import type { S3Bucket } from './s3-bucket-client.js';

/**
 * Verifies that the store supports conditional writes: an object created with `If-None-Match: *` must not be
 * overwritten, and must be readable immediately. A store that ignores the condition (such as s3rver) would give two
 * writers the same offsets. It also verifies deletion, which claims and retention need. Rejects with ENGINE_UNFIT or
 * UNAVAILABLE.
 */
export async function probeConditionalPut(bucket: S3Bucket, prefix: string): Promise<void> {
  const key = `${prefix}probe/${randomUUID()}`;
  // Ignore the outcome of the first write. It can be `taken` if the SDK retried the request.
  await bucket.putIfAbsent(key, Buffer.from('first'));
  const outcome = await bucket.putIfAbsent(key, Buffer.from('second'));
  const kept = (await bucket.get(key))?.toString();
  await bucket.delete([key]);
  if (outcome === 'taken' && kept === 'first') return;
  throw new StorageError(
    'ENGINE_UNFIT',
    'the object store does not honour If-None-Match: *, so it cannot arbitrate between two writers, and messages would be lost. Use one that does: Amazon S3, Ceph RGW from 16 on, MinIO',
  );
}
