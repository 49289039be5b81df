// The search field above a list of useListPage(), and the buttons below it.
import type { JSX } from 'preact';
import { useEffect, useRef, useState } from 'preact/hooks';
import { searchText, updateQuery } from '../data/router.js';
import type { Pages, Paging } from '../data/use-list-page.js';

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

/** Both buttons always exist and can have the focus, so that neither replaces the other under the pointer. */
export function ListPages({ list: { cursors, setCursors, data, isLoading } }: { list: Pages }): JSX.Element | null {
  const row = useRef<HTMLDivElement>(null);
  const isTurning = useRef(false);
  useEffect(() => {
    if (isLoading || !isTurning.current) return;
    isTurning.current = false;
    row.current?.parentElement?.querySelector('tbody tr')?.scrollIntoView({ block: 'center' });
  }, [isLoading, cursors.length]);
  if (cursors.length === 0 && data?.nextCursor === undefined && !isTurning.current) return null;
  // While a page loads, the cursor is that of another page.
  const next = isLoading ? undefined : data?.nextCursor;
  const turnTo = (label: string, target: readonly string[] | undefined): JSX.Element => {
    const turn = (): void => {
      if (target === undefined) return;
      isTurning.current = true;
      setCursors(target);
    };
    return (
      <button type="button" data-repeatable aria-disabled={target === undefined} onClick={turn}>
        {label}
      </button>
    );
  };
  return (
    <div class="row after list-pages" ref={row}>
      {turnTo('Previous page', cursors.length > 0 ? cursors.slice(0, -1) : undefined)}
      {turnTo('Next page', next === undefined ? undefined : [...cursors, next])}
      <span class="dim" aria-live="polite">
        {isLoading ? `Loading page ${cursors.length + 1} …` : `Page ${cursors.length + 1}`}
      </span>
    </div>
  );
}

/** Explains an empty page that is not the start of the whole list. */
export const describeEmptyPage = (things: string, { search, cursors }: Paging): string =>
  cursors.length > 0 ? `No more ${things}.` : `No ${things} match “${search}”.`;
