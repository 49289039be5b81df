import { assert } from '@robustmq/stdx/assert';
import type { KeySelector, KeyValue, MetaClient } from './meta-client-interface.js';

/** Keys per response, limited so that one request does not block the serving node. */
const PAGE = 1000;

interface ReadPagesOptions {
  readonly signal: AbortSignal | undefined;
  readonly onPage: (page: {
    readonly kvs: readonly KeyValue[];
    readonly revision: number;
    readonly count: number;
    readonly isLast: boolean;
  }) => void;
}

/** Reads the selected keys in order, and resolves with the revision of the first page. Later pages may be newer. @internal */
export async function readPages(
  meta: MetaClient,
  selector: KeySelector,
  { signal, onPage }: ReadPagesOptions,
): Promise<number> {
  let revision: number | undefined;
  for (let after: string | undefined; ; ) {
    const {
      kvs,
      count,
      revision: found,
    } = await meta.range(selector, {
      limit: PAGE,
      ...(signal && { signal }),
      ...(after !== undefined && { after }),
    });
    assert(kvs.length <= PAGE, 'a page must not exceed its limit');
    revision ??= found;
    after = kvs.at(-1)?.key;
    const isLast = kvs.length < PAGE;
    onPage({ kvs, revision: found, count, isLast });
    if (isLast) return revision;
  }
}
