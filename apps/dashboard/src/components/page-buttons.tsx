import type { JSX } from 'preact';

interface PageButtonsProps {
  /** The cursors of the pages after the first, up to the current one. */
  readonly cursors: readonly string[];
  readonly nextCursor: string | undefined;
  readonly onChange: (cursors: readonly string[]) => void;
}

export function PageButtons({ cursors, nextCursor, onChange }: PageButtonsProps): JSX.Element {
  return (
    <>
      {cursors.length > 0 && (
        <button type="button" data-repeatable onClick={() => onChange(cursors.slice(0, -1))}>
          Previous page
        </button>
      )}
      {nextCursor !== undefined && (
        <button
          type="button"
          data-repeatable
          disabled={nextCursor === cursors.at(-1)}
          onClick={() => onChange([...cursors, nextCursor])}
        >
          Next page
        </button>
      )}
    </>
  );
}
