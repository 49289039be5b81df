/** `whole` marks a command, which is never wrapped because users copy it from the screen. */
export type Row = readonly [label: string, text: string, form?: 'whole'];

/**
 * Formats labels and texts in two columns, omitting rows without text. Long texts wrap at spaces, because a terminal
 * would break them inside words. Nothing wraps if the terminal reports 0 columns.
 */
export function rows(all: readonly Row[], columns = 0): string[] {
  const shown = all.filter(([, text]) => text !== '');
  const width = Math.max(0, ...shown.map(([label]) => label.length));
  return shown.flatMap(([label, text, form]) => {
    const lines =
      form === 'whole' ? [text] : wrapAtSpaces(text, (columns || Number.POSITIVE_INFINITY) - width - MARGINS);
    return lines.map((line, at) => `  ${(at === 0 ? label : '').padEnd(width)}  ${line}`);
  });
}

/** The spaces before and after the label. */
const MARGINS = 4;

function wrapAtSpaces(text: string, lengthMax: number): string[] {
  const lines: string[] = [];
  let rest = text;
  while (rest.length > lengthMax) {
    const before = rest.lastIndexOf(' ', lengthMax);
    const end = before > 0 ? before : rest.indexOf(' '); // an overlong word gets its own line
    if (end === -1) break;
    lines.push(rest.slice(0, end).trimEnd());
    rest = rest.slice(end).trimStart();
  }
  return [...lines, rest];
}
