// The one check of every cell that an import stores. Exports and spreadsheets leave marks in place of missing or
// converted values. Stored as a claim, such a mark joins customers; as a password, it admits anyone. Errors never quote
// a password or a salt. Pure.

import { oddCharacterIn } from '@robustmq/stdx/lookalike-characters';
import type { CsvRow } from './csv.js';

export type CellKind = 'name' | 'claim' | 'salt' | 'password';
export type Cell = { readonly value: string } | { readonly mistake: string };

const ROUNDED_NUMBER = /^\d[.,]?\d*E\+\d+$/i;
/** What Excel makes of `MAR1` or `3-1`. The order `Mar-01` is also a common name, and passes. */
const DATE = /^\d{1,2}-(Jan|Feb|Mar|Apr|May|Jun|Jul|Aug|Sep|Oct|Nov|Dec)$/;
/** The error of a formula in any language, such as `#N/A`, `#NAME?`, `#¡VALOR!` or LibreOffice's `Err:502`. */
const SPREADSHEET_ERROR =
  /^(#[\u00a1\u00bf]?[\p{Lu}/0_ ]+[!?]|#\p{Lu}[/.]\p{Lu}\.?|#(NV|NB|YOK|SAKNAS|PUUTTUU|GETTING_DATA)|Err:\d{3})$/u;
const FORMULA = /^=([A-Z][A-Z.]+\(.*\)|\$?[A-Z]{1,2}\$?\d+)$/;
/** One sign, or a row of it, as in `-`, `?` or `#####`. */
const FILLER = /^([^\p{L}\p{N}])\1*$/u;
/** `NA`, `0`, `none` and `Nan` can be real, so a bare word counts only as databases and languages spell it. */
const MISSING = /^([Nn]ull|NULL|\\N|NaN|nan|NaT|None|nil|undefined|N\/A|n\/a|\[object Object\])$/;
const MISSING_IN_BRACKETS = /^[([<](null|nil|none|nan?|n\/a|undefined|empty|blank|missing|not set)[)\]>]$/i;
/** How PostgreSQL and Python print bytes. */
const BYTES = /^(\\x([\da-f]{2})+|b'.*')$/;

const MASK = /^x{3,}$|[*\u2022\u25cf\u2219\u00b7]{4}/iu;
const PLACEHOLDER_WORD =
  /^[([<]?(null|nil|none|nan|undefined|n\/a|n\.a\.|na|\\N|0|true|false|tb[adc]|todo|unknown|empty|blank|missing|not set|redacted|hidden|masked|encrypted|change[ _-]?me|password|\[object Object\])[)\]>]?$/i;
const TEMPLATE = /^(<[a-z _-]+>|\$\{\w+\}|\{\{ ?[\w.]+ ?\}\}|%[A-Z_]+%)$/i;
/** The modular crypt format, and the forms of this server, Django, LDAP, PostgreSQL and MySQL. */
const HASH =
  /^(\$(\d[a-z]?|g?y|apr1|sha1|argon2(id?|d)|scrypt|pbkdf2[\w-]*)\$.*\$.|(scrypt|pbkdf2\w*|bcrypt\w*|argon2|SCRAM-SHA-\d+)[$:].*\$.|\{(S?SHA\d*|S?MD5|b?crypt|pbkdf2[\w-]*)\}.|(md5|sha-?(1|256|512)):?[\da-f]{32,}$|\*[\da-f]{40}$)/i;

const AS_TEXT = 'format its column as text, and enter it again';

/** The first match decides. In `why`, CELL stands for the cell. A mark with `only` can be a real value of other kinds. */
const MARKS: readonly { readonly forms: readonly RegExp[]; readonly why: string; readonly only?: CellKind }[] = [
  { forms: [ROUNDED_NUMBER], why: `a spreadsheet has rounded CELL: ${AS_TEXT}` },
  { forms: [DATE], why: `a spreadsheet has turned CELL into a date: ${AS_TEXT}` },
  { forms: [SPREADSHEET_ERROR], why: `CELL is a spreadsheet's error: correct the formula, or ${AS_TEXT}` },
  { forms: [FORMULA], why: 'CELL is a formula: export its value' },
  { forms: [FILLER, MASK], why: 'CELL is masked: export the real one', only: 'password' },
  { forms: [PLACEHOLDER_WORD], why: 'CELL is a placeholder: enter the real one, or remove the row', only: 'password' },
  { forms: [TEMPLATE], why: 'CELL is a placeholder: enter the real one, or remove the row', only: 'password' },
  {
    forms: [HASH],
    why: "CELL is a hash: export the real one. Mosquitto's hashes work in mqtt.auth.password_file",
    only: 'password',
  },
  {
    forms: [MISSING, MISSING_IN_BRACKETS, FILLER],
    why: 'CELL is the mark of a missing value: enter the real one, or remove the row',
  },
  { forms: [BYTES], why: 'CELL is exported as bytes: export it as text' },
];

/** Returns why the value must not be stored, if it must not. */
export function mistakeInCell(value: string, kind: CellKind): string | undefined {
  const cell = kind === 'name' || kind === 'claim' ? `the ${kind} "${value}"` : `the ${kind}`;
  const mark = MARKS.find(({ forms, only = kind }) => only === kind && forms.some((form) => form.test(value.trim())));
  if (mark !== undefined) return mark.why.replace('CELL', () => cell);
  // Nobody types a salt, so any character in it is meant.
  const odd = kind === 'salt' ? undefined : oddCharacterIn(value);
  if (odd === undefined) return undefined;
  return kind === 'password'
    ? 'the password contains an invisible or typographic character: enter it again'
    : `the ${kind} contains ${odd}`;
}

/**
 * Returns a function that reads column `at` of a row as it is written. Outside quotes, a space at one end or a leading
 * apostrophe may or may not be part of the value, so it is refused. Only a claim is trimmed.
 */
export function cellReader(header: CsvRow, at: number, kind: CellKind): (row: CsvRow) => Cell {
  // What the header does is the style of the file, and no part of a value.
  const isSpaced = at > 0 && /^ \S/.test(header.exact[at]?.text ?? '');
  return ({ exact }) => {
    const { text: written = '', isQuoted = false } = exact[at] ?? {};
    const plain = kind === 'claim' ? written.trim() : isSpaced ? written.replace(/^ /, '') : written;
    const text = isQuoted ? written : plain;
    if (!isQuoted && /^[\s']|\s$/.test(text))
      return {
        mistake: `the ${kind} has a space at one end or a leading apostrophe: remove it, or put the ${kind} in double quotes`,
      };
    // Exports write `="007"` to keep leading zeros.
    const value = text.replace(/^="([^"]*)"$/, '$1');
    const mistake = mistakeInCell(value, kind);
    return mistake === undefined ? { value } : { mistake };
  };
}
