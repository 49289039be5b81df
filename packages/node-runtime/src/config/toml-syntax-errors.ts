// Explains TOML syntax errors and suggests a correction. The parser supplies the position, and the intended value is
// guessed from the offending line. Each explanation is a single line, because it is also logged.

import { oddCharacterIn } from '@robustmq/stdx/lookalike-characters';
import { quantityAt, settingAt } from './schema-key-tree.js';
import { findTomlLines, pathAtLine, type TomlLines } from './toml-line-numbers.js';
import { quantityAdvice, unitOf } from './units.js';

export interface TomlMistake {
  /** The 1-based line number. */
  readonly line: number;
  readonly column: number;
  /** The parser's error message. */
  readonly reason: string;
}

/** Matches a secret under a misspelled key, in an inline table, or in a URL. */
const MAY_HOLD_SECRET = /(?:pas+(?!s?word_file)|pwd?|secret|token|authorization)\w*"?\s*=|:[^=]*@/i;

export function explainTomlMistake(text: string, mistake: TomlMistake): string {
  const lines = text.split(/\r?\n/);
  const written = lines[mistake.line - 1] ?? '';
  const before = findTomlLines(lines.slice(0, mistake.line - 1).join('\n'));
  const path = pathAtLine(text, mistake.line);
  if (/redefine/.test(mistake.reason)) return explainDuplicate(path, before) ?? mistake.reason;
  const [, key = '', value] = /^\s*([^=]*?)\s*=\s*(.*?)\s*$/.exec(written) ?? [];
  const oddCharacter = IN_CURLY_QUOTES.test(value ?? '')
    ? undefined
    : oddCharacterIn(written.replace(/"[^"]*"|'[^']*'|#.*|\t/g, ''));
  const isSecret = settingAt(path)?.secret === true || MAY_HOLD_SECRET.test(written);
  if (oddCharacter !== undefined) return `the line contains ${oddCharacter}: retype it`;
  if (value === undefined) return explainLineWithoutAssignment(written) ?? mistake.reason;
  const suggest = (better: string) => `write ${key} = ${isSecret ? '…' : better}`;
  const unit = quantityAt(path)?.unit ?? unitOf(key);
  const advice = unit && !isSecret && quantityAdvice(key, value.replace(/\s+#.*$/, ''), unit);
  if (advice) return `a value with a unit needs quotes: ${advice}`;
  return valueMistake(value, suggest) ?? `${mistake.reason}${isSecret ? '' : ` in ${written.trim()}`}`;
}

/** Explains a table or key that is defined twice. */
function explainDuplicate(path: readonly string[], before: TomlLines): string | undefined {
  const own = path.join('\0');
  const isRelated = (known: string) => known.startsWith(`${own}\0`) || own.startsWith(`${known}\0`);
  const written = [...before];
  const first = written.find(([known]) => known === own) ?? written.find(([known]) => isRelated(known));
  if (first === undefined) return undefined;
  const [known, line] = first;
  const there = known.replaceAll('\0', '.');
  return `${there} is already defined in line ${line}: put all its settings there, and set each only once`;
}

function explainLineWithoutAssignment(written: string): string | undefined {
  const line = written.trim();
  if (line.startsWith('```')) return 'this is a Markdown code fence: remove the line';
  if (line.startsWith('[')) return `a table header must be [name] on its own line, not ${line.replace(/=.*/, '= …')}`;
  const [, key, colon, value] = /^([\w.-]+)\s*(:?)\s*(.*)$/.exec(line) ?? [];
  if (key === undefined) return undefined;
  if (colon === ':') return `write ${key} = …, with = instead of the colon`;
  if (value === '') return `${key} has no value: write ${key} = …`;
  return `a setting must be key = value, but ${key} is followed by a space. For a mosquitto.conf see docs/mosquitto.md`;
}

/** Formats the suggested line with a corrected value. Omits the value if it is a secret. */
type Suggest = (better: string) => string;

const EMPTY_VALUE = /^(#.*)?$/;
/** Matches a value in typographic quotes, as inserted by word processors. */
const IN_CURLY_QUOTES = /^[\u2018-\u201e\u00ab\u00bb]\s*(.*?)\s*[\u2018-\u201e\u00ab\u00bb]?$/;

function valueMistake(value: string, suggest: Suggest): string | undefined {
  if (EMPTY_VALUE.test(value)) return 'there is no value after =';
  const curly = IN_CURLY_QUOTES.exec(value)?.[1];
  if (curly !== undefined) return `text needs straight quotes: ${suggest(quoted(curly))}`;
  if (/^["']/.test(value)) return textMistake(value, suggest);
  if (/^[[{]/.test(value)) return undefined;
  const plain = value.replace(/\s+#.*$/, '');
  if (/^\d{1,3}(,\d{3})+$/.test(plain)) return `a number cannot contain a comma: ${suggest(plain.replaceAll(',', ''))}`;
  if (/^\d+,\d+$/.test(plain)) return `the decimal separator is a point: ${suggest(plain.replace(',', '.'))}`;
  if (/^(true|yes|on)$/i.test(plain)) return suggest('true');
  if (/^(false|no|off)$/i.test(plain)) return plain === 'off' ? suggest('"off"') : suggest('false');
  return /^[+-]?\d[\d_.]*$/.test(plain) ? undefined : `text needs quotes: ${suggest(quoted(plain))}`;
}

function textMistake(value: string, suggest: Suggest): string {
  const quote = value.charAt(0);
  const end = value.indexOf(quote, 1);
  if (end === -1) return `the closing quote is missing: ${suggest(`${quote}…${quote}`)}`;
  const inside = value.slice(1, end);
  if (quote === '"' && inside.includes('\\'))
    return `a backslash in double quotes starts an escape sequence: ${suggest(`'${inside}'`)}`;
  return 'unexpected text after the closing quote: start a comment with #, or enclose text that contains quotes in the other kind of quotes';
}

/** Quotes the text, avoiding escapes where possible. */
const quoted = (text: string): string => (/["\\]/.test(text) ? `'${text}'` : `"${text}"`);
