// Reads the user names of a list: one per line, or one column of a table as a spreadsheet exports it. Pure.

import { RuntimeError } from '@robustmq/node-runtime';
import { NOTHING_CHANGED } from '@robustmq/roles';
import { type CsvRow, keyOf, parseCsv } from './csv.js';
import { HASH_ADVICE, hashHeaderOf, passwordReader } from './password-column.js';
import { type Cell, type CellKind, cellReader, mistakeInCell } from './stored-cell.js';

export interface UserList {
  /** The line of each name, in the order of the file. */
  readonly lines: ReadonlyMap<string, number>;
  /** By name. Empty without a password column. */
  readonly passwords: ReadonlyMap<string, string>;
  /** Says how the file was understood, unless that is obvious. */
  readonly remark: string | undefined;
  hasColumn(header: string): boolean;
  /** Returns the cells of a column by name. Cells that will be stored as they are need their `kind`. Errors: USAGE. */
  column(header: string, kind?: CellKind): ReadonlyMap<string, string>;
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
const EMQX_NAMES = 'user_id';
const USER_HEADER = /^(user(name)?|login)s?$/;
const DEVICE_HEADER = /^((device|client)(id|name)?|name|id|serial(number|no)?|imei|mac(address)?)s?$/;
const PASSWORD_HEADER = /passw|passphrase|secret|^(pass|pwd?)$/;
const NAME_COLUMN = 'give the column of the names the header username, or name its header with --column';

interface ListColumns {
  /** The header of the names. */
  readonly column?: string | undefined;
  readonly passwordColumn?: string | undefined;
  /** Whether the list has password hashes, and so comes from a database. */
  readonly hasHashes?: boolean;
}

/** Errors: USAGE, with the first line that cannot be understood. */
export function parseUserList(text: string, file: string, options: ListColumns = {}): UserList {
  const { passwordColumn, hasHashes = false, column = hasHashes ? EMQX_NAMES : undefined } = options;
  const refuse: Refuse = (line, why) => {
    throw new RuntimeError('USAGE', `${file}:${line}: ${why}; ${NOTHING_CHANGED}`);
  };
  if (/^\s*(\[\s*)?\{\s*"/.test(text))
    refuse(1, 'this is JSON, but the list must be CSV: convert it, for EMQX to the columns user_id,password_hash,salt');
  if (column === undefined && /^"?user_id"?[\t;,] ?"?password_hash\b/.test(text))
    refuse(1, "this is EMQX's import format: to keep the passwords, name their algorithm with --hash");
  const table = findTable(text, column, refuse);
  const { header } = table;
  const readName = nameReader(table, hasHashes);
  const rows = new Map<string, CsvRow>();
  for (const row of table.rows) {
    const misread = mistakeInRow(row, table);
    if (misread !== undefined) refuse(row.line, misread);
    const cell = readName(row);
    if ('mistake' in cell) refuse(row.line, cell.mistake);
    const name = cell.value;
    const mistake = mistakeInName(name);
    if (mistake !== undefined) refuse(row.line, mistake);
    if (name.includes(' ') && header === undefined)
      refuse(
        row.line,
        `"${name}" contains a space: if it is a name, add the header username; if it is a header, name it with --column`,
      );
    if (rows.has(name)) refuse(row.line, `"${name}" is also on line ${rows.get(name)?.line}: remove one of them`);
    rows.set(name, row);
  }
  if (rows.size === 0) refuse(1, 'the list has no names');
  const find = (wanted: string): [header: CsvRow, at: number] => {
    const [at, other] = header ? nameColumnsOf(header, wanted) : [];
    if (header === undefined || at === undefined || other !== undefined)
      refuse(header?.line ?? 1, `the header needs one column "${wanted}"`);
    return [header, at];
  };
  const passwordsOf = (wanted: string): Map<string, string> => {
    const [found, at] = find(wanted);
    if (at === table.column) refuse(found.line, `the header needs one column "${wanted}" beside that of the names`);
    return readColumn(rows, passwordReader(found, table.rows, at), refuse);
  };
  const remarks = [remarkOn(table), passwordColumn === undefined && header && warningOfPasswords(header)];
  return {
    lines: new Map(Array.from(rows, ([name, { line }]) => [name, line])),
    passwords: passwordColumn === undefined ? new Map() : passwordsOf(passwordColumn),
    remark: remarks.filter(Boolean).join('; ') || undefined,
    hasColumn: (wanted) => header !== undefined && nameColumnsOf(header, wanted).length > 0,
    column: (wanted, kind) => {
      const [found, at] = find(wanted);
      const read = kind ? cellReader(found, at, kind) : ({ cells }: CsvRow) => ({ value: cells[at] ?? '' });
      return readColumn(rows, read, refuse);
    },
  };
}

/** A database has no spreadsheet's conventions, so its names keep their spaces and apostrophes. */
function nameReader({ header, column }: Table, hasHashes: boolean): (row: CsvRow) => Cell {
  if (header !== undefined && (hasHashes || header.cells[column] === EMQX_NAMES))
    return cellReader(header, column, 'name');
  return ({ cells }) => {
    const value = cells[column] ?? '';
    const mistake = mistakeInCell(value, 'name');
    return mistake === undefined ? { value } : { mistake };
  };
}

/** Returns the values by name. */
function readColumn(
  rows: ReadonlyMap<string, CsvRow>,
  read: (row: CsvRow) => Cell,
  refuse: Refuse,
): Map<string, string> {
  const values = new Map<string, string>();
  const refused: { line: number; mistake: string }[] = [];
  for (const [name, row] of rows) {
    const cell = read(row);
    if ('value' in cell) values.set(name, cell.value);
    else refused.push({ line: row.line, mistake: cell.mistake });
  }
  const [first, ...others] = refused;
  if (first === undefined) return values;
  const lines = others.slice(0, LISTED_LINES_MAX).map(({ line }) => line);
  if (others.length === 0) refuse(first.line, first.mistake);
  const more = others.length > lines.length ? ` and ${others.length - lines.length} more` : '';
  return refuse(first.line, `${first.mistake} (also refused: line ${lines.join(', ')}${more})`);
}

function warningOfPasswords(header: CsvRow): string | undefined {
  const at = header.cells.findIndex((cell) => PASSWORD_HEADER.test(keyOf(cell)));
  if (at < 0) return undefined;
  const advice = hashHeaderOf(header, at) ? HASH_ADVICE : 'to use it, replace --output with --password-column';
  return `warning: the column "${header.cells[at]}" is ignored, and passwords are generated; ${advice}`;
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
  if (/^(total:?( \d.*)?|\(\d+ rows?\))$/i.test(name)) return `"${name}" is a result of a spreadsheet, not a name`;
  if (name.startsWith('#')) return `"${name}" starts with #: a comment needs a space after it`;
  return /[\p{L}\p{N}]/u.test(name) ? undefined : 'the name has no letter or digit';
}

function remarkOn({ header, column, rows: [first, second] }: Table): string | undefined {
  if (header !== undefined) return `using the column "${header.cells[column]}" below line ${header.line}`;
  const mayBeHeader = !/\d/.test(first?.cells[0] ?? '') && /\d/.test(second?.cells[0] ?? '');
  return mayBeHeader ? `warning: "${first?.cells[0]}" is taken as a user; --column names a header` : undefined;
}
