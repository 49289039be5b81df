// Polls one page of a list that the server searches. The search text is in the URL.
import { useState } from 'preact/hooks';
import type { ListPage } from './api-client.js';
import { searchText } from './router.js';
import { type Polled, usePolling } from './use-polling.js';

const PAGE_SIZE = 50;
/** A search of users, rules or bans may scan all of them, so it is repeated less often. */
const REFRESH_MS = { page: 10_000, search: 60_000 } as const;

export interface Paging {
  readonly search: string | undefined;
  /** The cursors of the pages after the first, up to the current one. */
  readonly cursors: readonly string[];
  readonly nextCursor: string | undefined;
  readonly setCursors: (cursors: readonly string[]) => void;
  /** Whether the page starts with the first item of the whole list. */
  readonly isFromStart: boolean;
}

export type PolledPage<List> = Polled<List> & Paging;

export function useListPage<List extends ListPage>(
  path: string,
  input: object = {},
  everyMs?: number,
): PolledPage<List> {
  const search = searchText().trim() || undefined;
  const [position, setPosition] = useState<Pick<Paging, 'search' | 'cursors'>>({ search, cursors: [] });
  if (position.search !== search) setPosition({ search, cursors: [] });
  const cursors = position.search === search ? position.cursors : [];
  const polled = usePolling<List>(
    path,
    { ...input, search, limit: PAGE_SIZE, cursor: cursors.at(-1) },
    everyMs ?? REFRESH_MS[search === undefined ? 'page' : 'search'],
  );
  return {
    ...polled,
    search,
    cursors,
    nextCursor: polled.data?.nextCursor,
    setCursors: (next) => setPosition({ search, cursors: next }),
    isFromStart: search === undefined && cursors.length === 0,
  };
}
