import type { MetaClient } from '@robustmq/meta-raft/client';
import { assert } from '@robustmq/stdx/assert';

/** Keys per response, limited so that one request does not block the serving node. */
const PAGE = 1000;

/**
 * Reads all entries under a prefix, in key order and with the prefix removed. `revision` is the revision of the first
 * page. Later pages may be newer, and a watch from `revision + 1` reports all such changes. Reading every page at the
 * first revision would be worse: each read would scan all keys, and would fail once that revision is compacted.
 */
export async function readPrefix(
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
    assert(kvs.length <= PAGE, 'a page must not exceed its limit');
    revision ??= found;
    for (const { key, value } of kvs) entries.set(key.slice(prefix.length), value);
    after = kvs.at(-1)?.key;
    if (after === undefined || kvs.length < PAGE) return { entries, revision };
    onProgress?.(`reading ${prefix} from the metadata, ${entries.size} keys so far`);
  }
}
