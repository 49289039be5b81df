// Reads one page of the entries under a prefix, in the order in which JavaScript sorts their names. Access rules are
// evaluated in that order, and cursors rely on it.
//
// The metadata sorts by UTF-8 bytes. The orders differ only among names that have the same start and then a code unit
// from U+D800 up, such as an emoji and a full-width letter. Such a run of names is contiguous in both orders, so it is
// read whole and sorted here.

import type { KeyValue, MetaClient } from '@robustmq/meta-raft/client';
import { systemClock } from '@robustmq/stdx/clock';
import { nextTurn } from '@robustmq/stdx/pause';

/** @internal */
export interface PageQuery {
  /** The page starts after this name. Default: at the first. */
  readonly after?: string | undefined;
  readonly limit: number;
  /** Only the items that contain this text, in any case. Default: all. */
  readonly search?: string | undefined;
}

interface SortedPageQuery<Item> extends Omit<PageQuery, 'search'> {
  /** Returns undefined to skip an entry. */
  readonly itemOf: (name: string, entry: KeyValue) => Item | undefined;
}

/** Keys per read, limited so that one read does not delay clients. */
const READ_KEYS_MAX = 1000;

/** Returns a text that sorts just before the run of a name in both orders, or the name if it is in no run. */
const runOf = (name: string): string => name.replace(/[\ud800-\uffff].*/s, '\ud7ff');

/** Returns a test for the texts that contain `search`, in any case. */
export function containing(search = ''): (text: string) => boolean {
  const wanted = search.toUpperCase(); // the lower case of Σ depends on the next letter
  return (text) => text.toUpperCase().includes(wanted);
}

/** Later reads may be newer. Errors: MetaError. */
export async function readSortedPage<Item>(
  meta: MetaClient,
  prefix: string,
  { after = '', limit, itemOf }: SortedPageQuery<Item>,
): Promise<Item[]> {
  const found: { readonly name: string; readonly item: Item }[] = [];
  let last = runOf(after);
  for (let keys = Math.min(limit, READ_KEYS_MAX); ; keys = READ_KEYS_MAX) {
    const { kvs } = await meta.range({ prefix }, { after: prefix + last, limit: keys });
    for (const entry of kvs) {
      last = entry.key.slice(prefix.length);
      const item = last > after ? itemOf(last, entry) : undefined;
      if (item !== undefined) found.push({ name: last, item });
    }
    const end = found[limit - 1]?.name;
    if (kvs.length < keys || (end !== undefined && (runOf(end) === end || runOf(end) !== runOf(last)))) break;
    await nextTurn(systemClock);
  }
  return found
    .sort((one, other) => (one.name < other.name ? -1 : 1))
    .slice(0, limit)
    .map(({ item }) => item);
}
