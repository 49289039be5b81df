// Escapes bidirectional control characters. For example, U+202E reverses the text after it, which makes
// `invoice\u202efdp.exe` look like a PDF. A Preact hook escapes the text of all elements, because almost every
// component shows names.
import { options } from 'preact';

/** The embeddings, overrides and isolates of UAX #9. */
const MARKS = /[\u202a-\u202e\u2066-\u2069]/g;

function escaped(child: unknown): unknown {
  if (Array.isArray(child)) return child.map(escaped);
  return typeof child === 'string' ? child.replace(MARKS, (mark) => `\\u${mark.charCodeAt(0).toString(16)}`) : child;
}

export function installBidiEscaping(): void {
  const next = options.vnode;
  options.vnode = (vnode) => {
    const props: { children?: unknown; title?: unknown } = vnode.props;
    if (props.children !== undefined) props.children = escaped(props.children);
    if (props.title !== undefined) props.title = escaped(props.title);
    next?.(vnode);
  };
}
