// A name with U+202E reverses the text after it, and makes `invoice\u202efdp.exe` read as a PDF. Names appear in nearly
// every component, so such marks are written out in one place: wherever text is put into an element.
import { options } from 'preact';

/** The embeddings, overrides and isolates of UAX #9. */
const MARKS = /[\u202a-\u202e\u2066-\u2069]/g;

function escaped(child: unknown): unknown {
  if (Array.isArray(child)) return child.map(escaped);
  return typeof child === 'string' ? child.replace(MARKS, (mark) => `\\u${mark.charCodeAt(0).toString(16)}`) : child;
}

export function showDirectionMarks(): void {
  const next = options.vnode;
  options.vnode = (vnode) => {
    const props: { children?: unknown; title?: unknown } = vnode.props;
    if (props.children !== undefined) props.children = escaped(props.children);
    if (props.title !== undefined) props.title = escaped(props.title);
    next?.(vnode);
  };
}
