// Cursors. A cursor contains the sort key of the last item of a page, so it stays valid while the list changes.

import { invalidField } from './operation-error.js';

export const encodeCursor = (key: string): string => Buffer.from(JSON.stringify(key)).toString('base64url');

/** Returns the key. Errors: INVALID_REQUEST. */
export function decodeCursor(cursor: string | undefined): string | undefined {
  if (cursor === undefined) return undefined;
  try {
    const key: unknown = JSON.parse(Buffer.from(cursor, 'base64url').toString());
    if (typeof key === 'string') return key;
  } catch {
    // reported below
  }
  throw invalidCursor();
}

export const invalidCursor = () => invalidField('cursor', 'must be the nextCursor of a previous response');

/** Returns one page of a complete list, sorted by a unique key. */
export function pageOf<Item>(
  all: readonly Item[],
  {
    limit,
    cursor,
    order,
  }: { readonly limit: number; readonly order?: 'asc' | 'desc'; readonly cursor?: string | undefined },
  keyOf: (item: Item) => string | number,
): { items: Item[]; nextCursor: string | undefined } {
  const textOf = (key: string | number) => (typeof key === 'number' ? String(key).padStart(16, '0') : key);
  const after = decodeCursor(cursor);
  const precedes = (one: string, other: string) => (order === 'desc' ? one > other : one < other);
  const rest = all
    .map((item) => ({ item, key: textOf(keyOf(item)) }))
    .filter(({ key }) => after === undefined || precedes(after, key))
    .sort((one, other) => (precedes(one.key, other.key) ? -1 : 1));
  const { items, nextCursor } = firstPage(rest, limit, ({ key }) => key);
  return { items: items.map(({ item }) => item), nextCursor };
}

/** Returns the start of a sorted list. The list must have an item beyond `limit` if there is a next page. */
export function firstPage<Item>(sorted: readonly Item[], limit: number, keyOf: (item: Item) => string) {
  const last = sorted.length > limit ? sorted[limit - 1] : undefined;
  return { items: sorted.slice(0, limit), nextCursor: last && encodeCursor(keyOf(last)) };
}

/** Encodes the cursor of a list that each node numbers: the number of the last item that was read, by node. */
export const encodePositions = (positions: ReadonlyMap<number, number>): string =>
  encodeCursor(Array.from(positions, (position) => position.join(':')).join(','));

/** Errors: INVALID_REQUEST. */
export function decodePositions(cursor: string | undefined): Map<number, number> {
  const text = decodeCursor(cursor) ?? '';
  if (!/^(\d+:\d+(,\d+:\d+)*)?$/.test(text)) throw invalidCursor();
  return new Map(Array.from(text.matchAll(/(\d+):(\d+)/g), ([, node, number]) => [Number(node), Number(number)]));
}
