import type { OutgoingMessage } from '../../protocol/outgoing-message.js';
import type { CachedPageReader } from '../../storage/log/cached-page-reader.js';
import type { StoredAt } from '../../storage/log/message-position.js';
import type { SubscriptionGrant } from './delivery-interfaces.js';

/** Maximum number of records read per shard to find a client's oldest queued message. */
const SCAN_RECORDS_MAX = 256;

interface Reading {
  readonly reader: CachedPageReader;
  readonly grantFor: (message: OutgoingMessage, at: StoredAt) => SubscriptionGrant | undefined;
}

/**
 * Returns the publish time of a client's oldest queued message, or undefined if none is found. Reads from `places`, the
 * first unread position of each shard. Errors: StorageError.
 */
export async function oldestPublishTime(
  places: Iterable<StoredAt>,
  deps: Reading,
  consumer: string,
): Promise<number | undefined> {
  const found = Array.from(places, async ({ shard, offset: from }) => {
    const { records, next } = await deps.reader.read(shard, { from, maxRecords: SCAN_RECORDS_MAX, consumer });
    for (const { message, offset } of records.between(from, next))
      if (deps.grantFor(message, { shard, offset }) !== undefined) return message.publishedAtMs;
    return undefined;
  });
  return earliest(await Promise.all(found));
}

export function earliest(times: readonly (number | undefined)[]): number | undefined {
  const known = times.filter((time) => time !== undefined);
  return known.length === 0 ? undefined : Math.min(...known);
}
