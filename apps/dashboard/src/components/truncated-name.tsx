import type { JSX } from 'preact';

const LONG = 26;
/** The number of trailing characters of a long name that stay visible. */
const VISIBLE_END = 10;
/** Right-to-left names are truncated by the browser, which handles their direction correctly. */
const RIGHT_TO_LEFT = /[\u0590-\u08ff\ufb1d-\ufdff\ufe70-\ufefc]/;

/** A user-supplied name, with bidirectional isolation. A long name is truncated in the middle. */
export function Name({ text }: { text: string }): JSX.Element {
  if (text.length <= LONG || RIGHT_TO_LEFT.test(text)) {
    return (
      <bdi class="cut" title={text}>
        {text}
      </bdi>
    );
  }
  return (
    <bdi class="long" title={text}>
      <span>{text.slice(0, -VISIBLE_END)}</span>
      <span>{text.slice(-VISIBLE_END)}</span>
    </bdi>
  );
}

export const NameLink = ({ text, href }: { text: string; href: string }): JSX.Element => (
  <a href={href}>
    <Name text={text} />
  </a>
);
