// Opens the object store for tiered storage (journal.tier).

import type { MetaClient } from '@robustmq/meta-raft/client';
import { errorMessage } from '@robustmq/stdx/coded-error';
import { lastFailureOf } from '@robustmq/stdx/internal/unknown-outcome';
import { StorageError } from '@robustmq/storage-adapter';
import { S3ObjectStore } from '@robustmq/storage-adapter/external';
import type { Node } from '../../node/node.js';
import { readTierPrefix } from '../../recovery/restore-record.js';
import { withSetting } from './open-storages.js';

/** How long startup waits for the object store. A healthy store responds within a second. */
const PROBE_MS_MAX = 5_000;

/**
 * Returns undefined if no store is configured. An unreachable store does not block startup, because segments stay on
 * local disk meanwhile. Errors for an unusable configuration: StorageError CLIENT_MISSING or ENGINE_UNFIT, RuntimeError
 * CONFIG_INVALID.
 */
export async function openTier(node: Node, meta: MetaClient): Promise<S3ObjectStore | undefined> {
  const { bucket, endpoint, region, access_key_id: id, secret_access_key: secret } = node.config.journal.tier;
  if (bucket === undefined) return undefined;
  const credentials =
    id === undefined || secret === undefined ? {} : { credentials: { accessKeyId: id, secretAccessKey: secret } };
  const location = { bucket, prefix: await readTierPrefix(meta, node.config), ...credentials };
  let objects: S3ObjectStore | undefined;
  try {
    objects = await S3ObjectStore.load({
      ...location,
      ...(endpoint === undefined ? {} : { endpoint }),
      ...(node.loaded.given.has('journal.tier.region') && { region }), // otherwise the SDK resolves it
    });
    await probe(objects, node);
    node.log.info({ part: 'journal' }, `tiered storage is in s3://${bucket}/${location.prefix}`);
    return objects;
  } catch (error) {
    objects?.close();
    throw withSetting(error, 'journal.tier');
  }
}

/** Rejects only on a permanent error. */
async function probe(objects: S3ObjectStore, { clock, log }: Node): Promise<void> {
  let stopWaiting = () => {};
  const timeout = new Promise<never>((_, reject) => {
    const onTimeout = () => reject(new StorageError('UNAVAILABLE', `no response within ${PROBE_MS_MAX} ms`));
    const timer = clock.setTimer(PROBE_MS_MAX, onTimeout);
    stopWaiting = () => timer.cancel();
  });
  try {
    await Promise.race([objects.probe(), timeout]);
  } catch (error) {
    if (!(error instanceof StorageError) || lastFailureOf(error).next === 'never') throw error;
    log.warn({ part: 'journal' }, `segments stay on this disk until the object store responds: ${errorMessage(error)}`);
  } finally {
    stopWaiting();
  }
}
