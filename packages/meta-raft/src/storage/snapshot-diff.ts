import { check } from '../errors.js';
import { decodeVersion } from '../state/record-codec.js';
import { decodeStateStreams } from './snapshot-stream-codec.js';

export interface SnapshotChange {
  readonly key: string;
  /** Undefined if the key was deleted. */
  readonly value: Buffer | undefined;
}

const VERSION_PREFIX = 'v/';

/**
 * Yields the key history of all groups in a snapshot file (snapshot-file.ts), in constant memory. The last change of a
 * key is its value in the snapshot. Verifies each record, but not the file checksum. Errors: INVALID_ARGUMENT, DAMAGED.
 */
export async function* snapshotChanges(file: AsyncIterable<Buffer>): AsyncGenerator<readonly SnapshotChange[]> {
  if (!Array.isArray(file) && !(Symbol.asyncIterator in Object(file)))
    throw check.error('file', file, 'a stream of Buffers');
  for await (const rows of decodeStateStreams(file)) {
    const versions = rows.filter(([recordKey]) => recordKey.startsWith(VERSION_PREFIX));
    yield versions.map(([recordKey, record]) => {
      const { key, value } = decodeVersion(recordKey, record);
      return {
        key: Buffer.from(key, 'latin1').toString(),
        value: typeof value === 'string' ? Buffer.from(value, 'latin1') : value,
      };
    });
  }
}
