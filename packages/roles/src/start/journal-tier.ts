// The object store that old segments of the journal go to, from the table journal.tier.

import { errorMessage } from '@robustmq/stdx/coded-error';
import { StorageError } from '@robustmq/storage-adapter';
import { S3Objects } from '@robustmq/storage-adapter/external';
import type { Node } from '../node/node.js';
import { withSetting } from './storage-role.js';

/** A start waits so long for the store, in milliseconds: one that is up answers within a second. */
const PATIENCE_MS = 5_000;

/**
 * Undefined when none is configured. StorageError CLIENT_MISSING or ENGINE_UNFIT, RuntimeError CONFIG_INVALID: what is
 * configured cannot work. A store that is away is waited for while the node runs: messages are kept without it.
 */
export async function openTier(node: Node): Promise<S3Objects | undefined> {
  const { bucket, endpoint, region, prefix, access_key_id: id, secret_access_key: secret } = node.config.journal.tier;
  if (bucket === undefined) return undefined;
  const credentials =
    id === undefined || secret === undefined ? {} : { credentials: { accessKeyId: id, secretAccessKey: secret } };
  const place = { bucket, prefix: `${prefix}${node.config.cluster_name}/journal/`, ...credentials };
  let objects: S3Objects | undefined;
  try {
    objects = await S3Objects.load({
      ...place,
      ...(endpoint === undefined ? {} : { endpoint }),
      ...(node.loaded.given.has('journal.tier.region') && { region }), // otherwise the SDK looks for it
    });
    await probe(objects, node);
    return objects;
  } catch (error) {
    objects?.close();
    throw withSetting(error, 'journal.tier');
  }
}

/** Rejects only when waiting cannot help. */
async function probe(objects: S3Objects, { clock, log }: Node): Promise<void> {
  let stopWaiting = () => {};
  const silence = new Promise<never>((_, reject) => {
    const giveUp = () => reject(new StorageError('UNAVAILABLE', `it said nothing for ${PATIENCE_MS} ms`));
    const timer = clock.setTimer(PATIENCE_MS, giveUp);
    stopWaiting = () => timer.cancel();
  });
  try {
    await Promise.race([objects.probe(), silence]);
  } catch (error) {
    if (!(error instanceof StorageError) || error.next === 'never') throw error;
    log.warn({ part: 'journal' }, `segments stay on this disk until the object store answers: ${errorMessage(error)}`);
  } finally {
    stopWaiting();
  }
}
