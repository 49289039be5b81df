// CSV (RFC 4180) as spreadsheets read and write it. A leading apostrophe marks a cell as text, and is not part of it.

export interface CsvRow {
  readonly line: number;
  /** Trimmed, and without the empty cells at the end. */
  readonly cells: readonly string[];
  /** The exact text of each cell. Undefined if it is unclear whether a space or an apostrophe belongs to it. */
  readonly exact: readonly (string | undefined)[];
  readonly isMalformed: boolean;
}

/** Skips empty rows, and comments that start with `# `. */
export function parseCsv(text: string, delimiter: string): CsvRow[] {
  const field = new RegExp(`(?: *"([^"]*(?:""[^"]*)*)"[ \\r]*|([^${delimiter}\\n]*))([${delimiter}\\n]|$)`, 'gy');
  const rows: CsvRow[] = [];
  let line = 1;
  let row = { line, cells: [] as string[], exact: [] as (string | undefined)[], isMalformed: false };
  for (const [whole, quoted, plain = '', end] of text.matchAll(field)) {
    row.cells.push(textOf(quoted?.replaceAll('""', '"') ?? plain));
    row.exact.push(exactTextOf(quoted, plain));
    row.isMalformed ||= plain.trimStart().startsWith('"');
    line += whole.split('\n').length - 1;
    if (end === delimiter) continue;
    while (row.cells.at(-1) === '') row.cells.pop();
    if (row.cells.length > 0 && !row.cells[0]?.startsWith('# ')) rows.push(row);
    row = { line, cells: [], exact: [], isMalformed: false };
  }
  return rows;
}

/** Exports also write `="007"` to keep leading zeros. */
const textOf = (cell: string): string => cell.trim().replace(/^'|^="([^"]*)"$/, '$1');

function exactTextOf(quoted: string | undefined, plain: string): string | undefined {
  const text = quoted?.replaceAll('""', '"') ?? plain.replace(/\r$/, '');
  return quoted === undefined && /^[\s']|\s$/.test(text) ? undefined : text.replace(/^="([^"]*)"$/, '$1');
}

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
