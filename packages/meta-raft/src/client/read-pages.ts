import { assert } from '@robustmq/stdx/assert';
import type { KeySelector, KeyValue, MetaClient } from './meta-client-interface.js';

/** Keys per response, limited so that one request does not block the serving node. */
const PAGE = 1000;

interface ReadPagesOptions {
  /**
   * Reads every page at the revision of the first. That is slower, and fails if the revision is compacted meanwhile.
   * Otherwise later pages may be newer.
   */
  readonly isSnapshot: boolean;
  readonly signal: AbortSignal | undefined;
  readonly onPage: (page: { readonly kvs: readonly KeyValue[]; readonly isLast: boolean }) => void;
}

/** Reads the selected keys in order, and resolves with the revision of the first page. @internal */
export async function readPages(
  meta: MetaClient,
  selector: KeySelector,
  { isSnapshot, signal, onPage }: ReadPagesOptions,
): Promise<number> {
  let revision: number | undefined;
  for (let after: string | undefined; ; ) {
    const { kvs, revision: found } = await meta.range(selector, {
      limit: PAGE,
      ...(signal && { signal }),
      ...(after !== undefined && { after }),
      ...(isSnapshot && revision !== undefined && { revision }),
    });
    assert(kvs.length <= PAGE, 'a page must not exceed its limit');
    revision ??= found;
    after = kvs.at(-1)?.key;
    const isLast = kvs.length < PAGE;
    onPage({ kvs, isLast });
    if (isLast) return revision;
  }
}
