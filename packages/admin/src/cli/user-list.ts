// Reads the user names of a list: one per line, or one column of a table as a spreadsheet exports it. Pure.

import { RuntimeError } from '@robustmq/node-runtime';
import { NOTHING_CHANGED } from '@robustmq/roles';
import { oddCharacterIn } from '@robustmq/stdx/lookalike-characters';
import { type CsvRow, parseCsv, ROUNDED_NUMBER, SPREADSHEET_ERROR } from './csv.js';
import { passwordReader } from './password-column.js';

export interface UserList {
  /** The line of each name, in the order of the file. */
  readonly lines: ReadonlyMap<string, number>;
  /** By name. Empty without a password column. */
  readonly passwords: ReadonlyMap<string, string>;
  /** Says how the file was understood, unless that is obvious. */
  readonly remark: string | undefined;
  hasColumn(header: string): boolean;
  /** Returns the cells of a column by name, as they are written, except for spaces around them. Errors: USAGE. */
  column(header: string): ReadonlyMap<string, string>;
}

interface Table {
  readonly header?: CsvRow;
  readonly column: number;
  readonly rows: readonly CsvRow[];
}

type Refuse = (line: number, why: string) => never;

/** A full batch of such names fits in one request. */
const NAME_BYTES_MAX = 512;
const LISTED_LINES_MAX = 10;
const TITLE_ROWS_MAX = 10;
const DELIMITERS = ['\t', ';', ','];
const USER_HEADER = /^(user(name)?|login)s?$/;
const DEVICE_HEADER = /^((device|client)(id|name)?|name|id|serial(number|no)?|imei|mac(address)?)s?$/;
const PASSWORD_HEADER = /passw|passphrase|secret|^(pass|pwd?)$/;
const NAME_COLUMN = 'give the column of the names the header username, or name its header with --column';

const keyOf = (header: string): string =>
  header
    .normalize()
    .toLowerCase()
    .replace(/[\s_.:-]/g, '');

/** The columns are given by their headers. Errors: USAGE, with the first line that cannot be understood. */
export function parseUserList(text: string, file: string, column?: string, passwordColumn?: string): UserList {
  const refuse: Refuse = (line, why) => {
    throw new RuntimeError('USAGE', `${file}:${line}: ${why}; ${NOTHING_CHANGED}`);
  };
  if (column === undefined && /^"?user_id"?[\t;,] ?"?password_hash\b/.test(text))
    refuse(1, "this is EMQX's import format: to keep the passwords, name their algorithm with --hash");
  const table = findTable(text, column, refuse);
  const lines = new Map<string, number>();
  for (const row of table.rows) {
    const name = row.cells[table.column] ?? '';
    const mistake = mistakeInRow(row, table) ?? mistakeInName(name);
    if (mistake !== undefined) refuse(row.line, mistake);
    if (name.includes(' ') && table.header === undefined)
      refuse(
        row.line,
        `"${name}" contains a space: if it is a name, add the header username; if it is a header, name it with --column`,
      );
    if (lines.has(name)) refuse(row.line, `"${name}" is also on line ${lines.get(name)}: remove one of them`);
    lines.set(name, row.line);
  }
  if (lines.size === 0) refuse(1, 'the list has no names');
  const remark = remarkOn(table);
  const columns = {
    hasColumn: (wanted: string) => table.header !== undefined && nameColumnsOf(table.header, wanted).length > 0,
    column: (wanted: string) => cellsOf(table, wanted, refuse),
  };
  if (passwordColumn !== undefined)
    return { lines, passwords: passwordsOf(table, passwordColumn, refuse), remark, ...columns };
  const ignored = table.header?.cells.find((cell) => PASSWORD_HEADER.test(keyOf(cell)));
  const warning = `warning: the column "${ignored}" is ignored, and passwords are generated; to use it, replace --output with --password-column`;
  return { lines, passwords: new Map(), remark: ignored === undefined ? remark : `${remark}; ${warning}`, ...columns };
}

function cellsOf({ header, column, rows }: Table, wanted: string, refuse: Refuse): Map<string, string> {
  const [at, other] = header ? nameColumnsOf(header, wanted) : [];
  if (at === undefined || other !== undefined) refuse(header?.line ?? 1, `the header needs one column "${wanted}"`);
  return new Map(
    rows.map(({ cells, exact }) => {
      const { text = '', isQuoted = false } = exact[at] ?? {};
      return [cells[column] ?? '', isQuoted ? text : text.trim()];
    }),
  );
}

function passwordsOf({ header, column, rows }: Table, wanted: string, refuse: Refuse): Map<string, string> {
  const [at, other] = header ? nameColumnsOf(header, wanted) : [];
  if (header === undefined || at === undefined || other !== undefined || at === column)
    refuse(header?.line ?? 1, `the header needs one column "${wanted}" beside that of the names`);
  const read = passwordReader(header, rows, at);
  const passwords = new Map<string, string>();
  const refused: { line: number; mistake: string }[] = [];
  for (const row of rows) {
    const cell = read(row);
    if ('password' in cell) passwords.set(row.cells[column] ?? '', cell.password);
    else refused.push({ line: row.line, mistake: cell.mistake });
  }
  const [first, ...others] = refused;
  if (first === undefined) return passwords;
  const lines = others.slice(0, LISTED_LINES_MAX).map(({ line }) => line);
  if (others.length === 0) refuse(first.line, first.mistake);
  const more = others.length > lines.length ? ` and ${others.length - lines.length} more` : '';
  return refuse(first.line, `${first.mistake} (also refused: line ${lines.join(', ')}${more})`);
}

function findTable(text: string, wanted: string | undefined, refuse: Refuse): Table {
  const declared = /^"?sep=([\t;,|])"?[\t;,]*\r?$/im.exec(text);
  const body = declared ? text.replace(declared[0], '') : text;
  const delimiters = declared?.[1] ? [declared[1]] : DELIMITERS.filter((one) => body.includes(one));
  const readings = (delimiters.length > 0 ? delimiters : [',']).map((delimiter) => parseCsv(body, delimiter));
  for (const rows of readings) {
    const at = rows.slice(0, TITLE_ROWS_MAX).findIndex((row) => nameColumnsOf(row, wanted).length > 0);
    const header = rows[at];
    if (header === undefined) continue;
    const [column = 0, other] = nameColumnsOf(header, wanted);
    if (other !== undefined) refuse(header.line, `several columns may have the names: ${NAME_COLUMN}`);
    // A name such as "device" must not turn the names above it into a title.
    const isData = ({ cells }: CsvRow): boolean =>
      cells.length === header.cells.length && /^\S+$/.test(cells[column] ?? '');
    const above = rows.slice(0, at).find(isData);
    if (above) refuse(above.line, `line ${header.line} looks like a header: put the header on the first line`);
    return { header, column, rows: rows.slice(at + 1) };
  }
  if (wanted !== undefined) refuse(1, `no header has the column "${wanted}"`);
  return { column: 0, rows: readings[0] ?? [] };
}

function nameColumnsOf({ cells }: CsvRow, wanted: string | undefined): number[] {
  const where = (test: (key: string) => boolean): number[] => cells.flatMap((cell, i) => (test(keyOf(cell)) ? i : []));
  if (wanted !== undefined) return where((key) => key === keyOf(wanted));
  const ofUsers = where((key) => USER_HEADER.test(key));
  return ofUsers.length > 0 ? ofUsers : where((key) => DEVICE_HEADER.test(key));
}

function mistakeInRow({ cells, isMalformed }: CsvRow, { header, column }: Table): string | undefined {
  if (isMalformed) return 'a quoted cell does not end with a quote';
  const name = cells[column] ?? '';
  if (header === undefined)
    return cells.length > 1 || /[;,|]/.test(name) ? `the line has several columns: ${NAME_COLUMN}` : undefined;
  if (cells.length > header.cells.length) return 'the line has more columns than the header';
  if (cells.length === 1 && header.cells.length > 1 && /[;,]/.test(name))
    return 'the line has another delimiter than the header';
  return name === header.cells[column] ? 'the header is repeated: remove this line' : undefined;
}

function mistakeInName(name: string): string | undefined {
  if (name === '') return 'the name is empty';
  if (Buffer.byteLength(name) > NAME_BYTES_MAX) return `the name is longer than ${NAME_BYTES_MAX} bytes`;
  if (ROUNDED_NUMBER.test(name))
    return `a spreadsheet has rounded the name to ${name}: format its column as text, and enter the names again`;
  if (SPREADSHEET_ERROR.test(name) || /^(#[A-Z/0]+[!?]|#N\/A|total:?( \d.*)?|\(\d+ rows?\))$/i.test(name))
    return `"${name}" is a result of a spreadsheet, not a name`;
  if (name.startsWith('#')) return `"${name}" starts with #: a comment needs a space after it`;
  if (!/[\p{L}\p{N}]/u.test(name)) return 'the name has no letter or digit';
  const odd = oddCharacterIn(name);
  return odd && `the name contains ${odd}`;
}

function remarkOn({ header, column, rows: [first, second] }: Table): string | undefined {
  if (header !== undefined) return `using the column "${header.cells[column]}" below line ${header.line}`;
  const mayBeHeader = !/\d/.test(first?.cells[0] ?? '') && /\d/.test(second?.cells[0] ?? '');
  return mayBeHeader ? `warning: "${first?.cells[0]}" is taken as a user; --column names a header` : undefined;
}
