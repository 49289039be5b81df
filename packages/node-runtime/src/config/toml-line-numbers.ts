// Finds the line number of each key in a TOML file. Error messages need it, and the parser does not record positions.
// This is a minimal line scanner for text that the parser has already accepted. A key in an inline table is attributed
// to the line on which that table starts.

/** 1-based line numbers by key path. Path segments are joined with NUL, which no setting name contains. */
export type TomlLines = ReadonlyMap<string, number>;

const KEY = String.raw`(?:[A-Za-z0-9_-]+|"(?:[^"\\]|\\.)*"|'[^']*')`;
const DOTTED = String.raw`${KEY}(?:\s*\.\s*${KEY})*`;
const TABLE_LINE = new RegExp(String.raw`^\s*\[{1,2}\s*(${DOTTED})\s*\]{1,2}`);
const KEY_LINE = new RegExp(String.raw`^\s*(${DOTTED})\s*=\s*(.*)$`);

export function findTomlLines(text: string): TomlLines {
  const lines = new Map<string, number>();
  let table: readonly string[] = [];
  let closing: string | undefined; // the delimiter of the current multi-line string
  for (const [zeroBased, line] of text.split(/\r?\n/).entries()) {
    if (closing !== undefined) {
      if (line.includes(closing)) closing = undefined;
      continue;
    }
    const header = TABLE_LINE.exec(line);
    const assignment = header ? null : KEY_LINE.exec(line);
    const path = header ? keyParts(header[1] ?? '') : [...table, ...keyParts(assignment?.[1] ?? '')];
    if (header) table = path;
    if (header || assignment) lines.set(path.join('\0'), zeroBased + 1);
    closing = opensMultiLine(assignment?.[2] ?? '');
  }
  return lines;
}

/** Returns the line of the key, or of its nearest enclosing table that appears in the file. */
export function lineOf(lines: TomlLines, path: readonly string[]): number | undefined {
  for (let depth = path.length; depth > 0; depth--) {
    const line = lines.get(path.slice(0, depth).join('\0'));
    if (line !== undefined) return line;
  }
  return undefined;
}

function keyParts(dotted: string): readonly string[] {
  return (dotted.match(new RegExp(KEY, 'g')) ?? []).map((part) => part.replace(/^(["'])(.*)\1$/, '$2'));
}

function opensMultiLine(value: string): string | undefined {
  for (const delimiter of ['"""', "'''"]) {
    if (value.startsWith(delimiter) && !value.slice(3).includes(delimiter)) return delimiter;
  }
  return undefined;
}
