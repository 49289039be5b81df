// CSV (RFC 4180) as spreadsheets read and write it. A leading apostrophe marks a cell as text, and is not part of it.

interface ExactCell {
  readonly text: string;
  readonly isQuoted: boolean;
}

export interface CsvRow {
  readonly line: number;
  /** Trimmed, and without the empty cells at the end. */
  readonly cells: readonly string[];
  /** All cells, with their spaces and apostrophes. */
  readonly exact: readonly ExactCell[];
  readonly isMalformed: boolean;
}

/** Skips empty rows, and comments that start with `# `. */
export function parseCsv(text: string, delimiter: string): CsvRow[] {
  const field = new RegExp(`(?: *"([^"]*(?:""[^"]*)*)"[ \\r]*|([^${delimiter}\\n]*))([${delimiter}\\n]|$)`, 'gy');
  const rows: CsvRow[] = [];
  let line = 1;
  let row = { line, cells: [] as string[], exact: [] as ExactCell[], isMalformed: false };
  for (const [whole, quoted, plain = '', end] of text.matchAll(field)) {
    row.cells.push(textOf(quoted?.replaceAll('""', '"') ?? plain));
    row.exact.push({ text: quoted?.replaceAll('""', '"') ?? plain.replace(/\r$/, ''), isQuoted: quoted !== undefined });
    row.isMalformed ||= plain.trimStart().startsWith('"');
    line += whole.split('\n').length - 1;
    if (end === delimiter) continue;
    while (row.cells.at(-1) === '') row.cells.pop();
    // A spreadsheet quotes a comment that contains the delimiter, but adds no cells to it.
    const isComment = row.cells[0]?.startsWith('# ') && (row.cells.length === 1 || !row.exact[0]?.isQuoted);
    if (row.cells.length > 0 && !isComment) rows.push(row);
    row = { line, cells: [], exact: [], isMalformed: false };
  }
  return rows;
}

/** Exports also write `="007"` to keep leading zeros. */
const textOf = (cell: string): string => cell.trim().replace(/^'|^="([^"]*)"$/, '$1');

/** Headers with equal keys differ only in case, spaces and punctuation. */
export const keyOf = (header: string): string =>
  header
    .normalize()
    .toLowerCase()
    .replace(/[\s_.:-]/g, '');

/** The words that can be part of a number, a time, a date or a boolean. */
const VALUE_WORD =
  /^(e|t|z|[ap]m?|true|false|jan(uary)?|feb(ruary)?|mar(ch)?|apr(il)?|may|june?|july?|aug(ust)?|sep(t(ember)?)?|oct(ober)?|(nov|dec)(ember)?)$/i;

/** Returns whether a spreadsheet could evaluate or convert the text, even in quotes. */
export function needsTextMark(text: string): boolean {
  if (/^[=+\-@'#]/.test(text)) return true;
  return !/^\p{L}(?!\p{L})/u.test(text) && (text.match(/\p{L}+/gu) ?? []).every((word) => VALUE_WORD.test(word));
}

export function formatCsvRow(cells: readonly string[]): string {
  const marked = cells.map((cell) => (needsTextMark(cell) ? `'${cell}` : cell));
  return `${marked.map((cell) => (/[\s",;]/.test(cell) ? `"${cell.replaceAll('"', '""')}"` : cell)).join(',')}\n`;
}
