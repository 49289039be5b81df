// The search field above a list of useListPage(), and the buttons below it.
import type { JSX } from 'preact';
import { useEffect, useState } from 'preact/hooks';
import { searchText, updateQuery } from '../data/router.js';
import type { Paging } from '../data/use-list-page.js';
import { PageButtons } from './page-buttons.js';

/** The server finishes every search that it has started, so a search waits for a pause in the typing. */
const WAIT_MS = 250;

export function ListSearch({ label }: { label: string }): JSX.Element {
  const [typed, setTyped] = useState<string>();
  useEffect(() => {
    if (typed === undefined) return;
    const timer = setTimeout(() => {
      updateQuery({ q: typed || undefined });
      setTyped((latest) => (latest === typed ? undefined : latest));
    }, WAIT_MS);
    return () => clearTimeout(timer);
  }, [typed]);
  return (
    <input
      type="search"
      class="list-search"
      aria-label={label}
      placeholder={label}
      dir="auto"
      maxLength={1024}
      spellcheck={false}
      value={typed ?? searchText()}
      onInput={({ currentTarget }) => setTyped(currentTarget.value)}
    />
  );
}

export function ListPages({ list: { cursors, nextCursor, setCursors } }: { list: Paging }): JSX.Element | null {
  if (cursors.length === 0 && nextCursor === undefined) return null;
  return (
    <div class="row after list-pages">
      <PageButtons cursors={cursors} nextCursor={nextCursor} onChange={setCursors} />
      <span class="dim">Page {cursors.length + 1}</span>
    </div>
  );
}

/** Explains an empty page that is not the start of the whole list. */
export const describeEmptyPage = (things: string, { search, cursors }: Paging): string =>
  cursors.length > 0 ? `No more ${things}.` : `No ${things} match “${search}”.`;
