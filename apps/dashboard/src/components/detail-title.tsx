import type { JSX } from 'preact';

/** A longer name would fill most of the page. */
const LONG = 160;

/** The name of a client or topic as a heading. A very long name is shown in a scrollable box. */
export function Title({ text }: { text: string }): JSX.Element {
  const isLong = text.length > LONG;
  return (
    <h1 class={isLong ? 'tall' : ''} tabIndex={isLong ? 0 : undefined}>
      <bdi>{text}</bdi>
    </h1>
  );
}
