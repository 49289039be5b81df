import type { MetaClient } from '@robustmq/meta-raft/client';
import { readPages } from '@robustmq/meta-raft/internal';

/** Reads all entries under a prefix, in key order and with the prefix removed. Later pages may be newer. */
export async function readPrefix(
  meta: MetaClient,
  prefix: string,
): Promise<{ readonly entries: ReadonlyMap<string, Buffer> }> {
  const entries = new Map<string, Buffer>();
  await readPages(
    meta,
    { prefix },
    {
      signal: undefined,
      onPage: ({ kvs }) => {
        for (const { key, value } of kvs) entries.set(key.slice(prefix.length), value);
      },
    },
  );
  return { entries };
}
