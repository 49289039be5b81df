import type { MetaClient } from '@robustmq/meta-raft/client';
import { readPages } from '@robustmq/meta-raft/internal';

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
  const revision = await readPages(
    meta,
    { prefix },
    {
      isSnapshot: false,
      signal,
      onPage: ({ kvs, isLast }) => {
        for (const { key, value } of kvs) entries.set(key.slice(prefix.length), value);
        if (!isLast) onProgress?.(`reading ${prefix} from the metadata, ${entries.size} keys so far`);
      },
    },
  );
  return { entries, revision };
}
