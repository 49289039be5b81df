import type { MetaClient } from '@robustmq/meta-raft/client';
import { assert } from '@robustmq/stdx/assert';

/** Keys in one answer: the node that gives it has other things to do. */
const PAGE = 1000;

/**
 * Reads all keys below a prefix, by key without the prefix and in the order of keys. `revision` is that of the first
 * page: later pages may have changed since, and a watch from the next revision on reports all these changes. Pages of
 * the first revision would each cost a walk over all keys, and end where that is compacted.
 */
export async function entriesBelow(
  meta: MetaClient,
  prefix: string,
  {
    signal,
    onProgress,
  }: { readonly signal?: AbortSignal; readonly onProgress?: ((text: string) => void) | undefined } = {},
): Promise<{ readonly entries: ReadonlyMap<string, Buffer>; readonly revision: number }> {
  const entries = new Map<string, Buffer>();
  let revision: number | undefined;
  for (let after: string | undefined; ; ) {
    const { kvs, revision: found } = await meta.range(
      { prefix },
      {
        limit: PAGE,
        ...(signal === undefined ? {} : { signal }),
        ...(after === undefined ? {} : { after }),
      },
    );
    assert(kvs.length <= PAGE, 'a page has so many entries at most');
    revision ??= found;
    for (const { key, value } of kvs) entries.set(key.slice(prefix.length), value);
    after = kvs.at(-1)?.key;
    if (after === undefined || kvs.length < PAGE) return { entries, revision };
    onProgress?.(`reading ${prefix} from the metadata, ${entries.size} keys so far`);
  }
}
