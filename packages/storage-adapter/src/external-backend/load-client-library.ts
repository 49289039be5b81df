import { type OptionalPackage, whyNotLoaded } from '@robustmq/stdx/missing-package';
import { StorageError } from '../contract/errors.js';

/** Lazily loads a backend's client library. Rejects with CLIENT_MISSING. */
export async function loadClient<T>(client: Omit<OptionalPackage, 'neededBy'>, load: () => Promise<T>): Promise<T> {
  try {
    return await load();
  } catch (cause) {
    throw new StorageError('CLIENT_MISSING', whyNotLoaded({ ...client, neededBy: 'this storage' }, cause), { cause });
  }
}
