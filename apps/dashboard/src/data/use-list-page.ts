// Polls one page of a list that the server searches. The search text is in the URL.
import { useState } from 'preact/hooks';
import type { ListPage } from './api-client.js';
import { searchText } from './router.js';
import { type Polled, usePolling } from './use-polling.js';

const PAGE_SIZE = 50;
/** A search of users, rules or bans may scan all of them, so it is repeated less often. */
const REFRESH_MS = { page: 10_000, search: 60_000 } as const;

export interface Pages {
  /** The cursors of the pages after the first, up to the current one. */
  readonly cursors: readonly string[];
  readonly setCursors: (cursors: readonly string[]) => void;
  readonly data?: ListPage | undefined;
  readonly isLoading: boolean;
}

export interface Paging extends Pages {
  readonly search: string | undefined;
  /** Whether the page starts with the first item of the whole list. */
  readonly isFromStart: boolean;
}

export type PolledPage<List> = Polled<List> & Omit<Paging, 'data'>;

/** Holds the cursors of a list. Another `selection`, such as a new search, starts on the first page. */
export function useCursors(selection: string | undefined): [Pages['cursors'], Pages['setCursors']] {
  const [position, setPosition] = useState({ selection, cursors: [] as Pages['cursors'] });
  if (position.selection !== selection) setPosition({ selection, cursors: [] });
  return [position.selection === selection ? position.cursors : [], (cursors) => setPosition({ selection, cursors })];
}

export function useListPage<List extends ListPage>(
  path: string,
  input: object = {},
  everyMs?: number,
): PolledPage<List> {
  const search = searchText().trim() || undefined;
  const [cursors, setCursors] = useCursors(search);
  const polled = usePolling<List>(
    path,
    { ...input, search, limit: PAGE_SIZE, cursor: cursors.at(-1) },
    everyMs ?? REFRESH_MS[search === undefined ? 'page' : 'search'],
  );
  return {
    ...polled,
    search,
    cursors,
    setCursors,
    isFromStart: search === undefined && cursors.length === 0,
  };
}
