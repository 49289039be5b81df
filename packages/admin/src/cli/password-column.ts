// Reads the passwords of a user list. If a hash were stored as a password, anyone who has the hash could log in, and the
// real device could not. Errors never quote a password. Pure.

import { type CsvRow, keyOf } from './csv.js';
import { type Cell, cellReader } from './stored-cell.js';

const PASSWORD_BYTES_MAX = 4096;

/** The keys of a column of hashes. */
const HASH_HEADER = /hash|digest|md5|sha\d|pbkdf|(?<!de|unen)crypt(?!o)/;
/** The keys of other columns that a table of hashes has. EMQX's tables may have only `is_superuser`. */
const HASH_TABLE_HEADER =
  /salt(hex|b(ase)?64|value)?$|^(pass(word)?|pwd?)?((is)?hashed|hash(type|method|function)|(hash)?algo(rithm)?|iterations)$|^issuperuser$/;
/** At least 128 bits in hexadecimal, or the Base64 of MD5, SHA-1, SHA-256, SHA-384 or SHA-512. */
const DIGEST = /^([\da-f]{32,}|([\w+/-]{22}|[\w+/-]{86})==|([\w+/-]{27}|[\w+/-]{43})=|[\w+/-]{64})$/i;

export const HASH_ADVICE =
  'to keep the hashes, give their column the header password_hash and that of the names user_id, and use --hash';

/** Returns the header that says that column `at` may have hashes, if there is one. */
export const hashHeaderOf = ({ cells }: CsvRow, at: number): string | undefined =>
  cells.find((cell, i) => (i === at ? HASH_HEADER : HASH_TABLE_HEADER).test(keyOf(cell)));

/** Returns a function that reads the password in column `at` of one of these rows. */
export function passwordReader(header: CsvRow, rows: readonly CsvRow[], at: number): (row: CsvRow) => Cell {
  // What every row does is the style of the file, and no part of a password.
  const isLonger = ({ exact }: CsvRow): boolean => exact.length > header.exact.length;
  const hasFinalDelimiter = rows.length > 1 && rows.every(isLonger);
  const hashHeader = hashHeaderOf(header, at);
  const saltAt = header.cells.findIndex((cell, i) => i !== at && keyOf(cell).endsWith('salt'));
  const read = cellReader(header, at, 'password');
  return (row) => {
    const text = row.cells[at];
    if (!text) return { mistake: 'the password is empty' };
    if (!row.exact[at]?.isQuoted && isLonger(row) && !hasFinalDelimiter)
      return {
        mistake:
          'the line has more delimiters than the header: remove the last one, or put the password in double quotes',
      };
    if (hashHeader !== undefined && DIGEST.test(text))
      return {
        mistake: `the header "${hashHeader}" says that the password is a hash: ${HASH_ADVICE}. If it is none, rename that header`,
      };
    // EMQX's algorithm `plain` stores the password and the salt as one text.
    const salt = row.cells[saltAt];
    if (salt && (text.startsWith(salt) || text.endsWith(salt)))
      return { mistake: 'the password includes the salt of its line: remove the salt from it, and empty that cell' };
    const cell = read(row);
    const isTooLong = 'value' in cell && Buffer.byteLength(cell.value) > PASSWORD_BYTES_MAX;
    return isTooLong ? { mistake: `the password is longer than ${PASSWORD_BYTES_MAX} bytes` } : cell;
  };
}
