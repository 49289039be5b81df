// Converts each configuration source (file, environment, flags, application) to a list of assignments.

import { errorMessage } from '@robustmq/stdx/coded-error';
import { readTextFileSync, TextError } from '@robustmq/stdx/text-file';
import { parse as parseToml, TomlError } from 'smol-toml';
import { RuntimeError } from '../errors.js';
import { settingOfVariable } from './environment.js';
import { isPathSetting } from './path-expansion.js';
import { isTable, quantityAt, settingAt } from './schema-key-tree.js';
import { type Assignment, parseSettingText, parseText, parseTomlValue, type Warn } from './setting-assignment.js';
import { findTomlLines, lineOf } from './toml-line-numbers.js';

/** Settings that are part of storage keys. Stripping a trailing newline from them would select different data. */
const KEY_PREFIX_SETTINGS = new Set(['prefix', 'namespace']);

/** Far above the deepest setting. */
const DEPTH_MAX = 16;

const SYNTAX_HINT =
  'Write each key once, as key = value, with plain spaces, and text, durations and sizes in straight quotes';

/** The error omits the parser's excerpt, also as its cause, because that may show a secret. Throws CONFIG_UNREADABLE. */
function parseTables(file: string, text: string): Record<string, unknown> {
  try {
    return parseToml(text);
  } catch (error) {
    if (!(error instanceof TomlError)) throw error;
    const [reason] = error.message.split('\n');
    throw new RuntimeError('CONFIG_UNREADABLE', `${file}:${error.line}:${error.column}: ${reason}. ${SYNTAX_HINT}`);
  }
}

export function isToml(text: string): boolean {
  try {
    parseToml(text);
    return true;
  } catch {
    return false;
  }
}

/** Throws CONFIG_UNREADABLE. */
export const readFileContents = (file: string, warn: Warn): Assignment[] =>
  parseFileContents(file, readConfigFile(file, '--config or ROBUSTMQ_CONFIG'), warn);

/** `file` is the name in messages. Throws CONFIG_UNREADABLE. */
export function parseFileContents(file: string, text: string, warn: Warn): Assignment[] {
  const tables = parseTables(file, text);
  assertShallow(file, tables);
  const lines = findTomlLines(text);
  const lineTexts = text.split('\n');
  return [...leaves(tables, [])].map(({ path, value }) => {
    const line = lineOf(lines, path);
    const origin = line === undefined ? file : `${file}:${line}`;
    // A user may mean ten thousand by 10.000, but TOML parses it as a float, which validates as the integer 10.
    if (Number.isInteger(value) && value !== 0 && hasThousandsSeparator(lineTexts[(line ?? 0) - 1], path, value))
      warn(
        `${origin}: ${path.join('.')} = ${value}.000 means ${value}. Write ${value}000 or ${value}_000 for thousands`,
      );
    return { path, value, origin };
  });
}

/** Throws CONFIG_UNREADABLE. */
function assertShallow(origin: string, value: unknown, depth = 0): void {
  if (typeof value !== 'object' || value === null) return;
  if (depth >= DEPTH_MAX)
    throw new RuntimeError(
      'CONFIG_UNREADABLE',
      `${origin}: a key or a value has more than ${DEPTH_MAX} levels, which no setting has. Quote a name that contains dots`,
    );
  for (const inner of Object.values(value)) assertShallow(origin, inner, depth + 1);
}

function hasThousandsSeparator(line: string | undefined, path: readonly string[], value: unknown): boolean {
  if (!line?.includes('.000')) return false;
  const numbers = line.matchAll(/(?<![\w-])([\w-]+)["']?\s*=\s*\+?(\d+)\.000(?!\d)/g);
  return [...numbers].some(([, key, digits]) => key === path.at(-1) && digits === String(value));
}

/** `namedBy` says how the user gave the path. Throws CONFIG_UNREADABLE. @internal */
export function readConfigFile(file: string, namedBy: string): string {
  try {
    return readTextFileSync(file);
  } catch (error) {
    if (error instanceof TextError) throw new RuntimeError('CONFIG_UNREADABLE', error.message, { cause: error });
    throw new RuntimeError(
      'CONFIG_UNREADABLE',
      `cannot read the configuration file ${file}: ${errorMessage(error)}. Check the path given with ${namedBy}, and the file's permissions`,
      { cause: error },
    );
  }
}

/** Flattens tables to settings. Unknown keys are yielded too, and reported later. */
function* leaves(table: Record<string, unknown>, above: readonly string[]): Iterable<Omit<Assignment, 'origin'>> {
  // An empty queue or stream must reach validation, or it would be ignored.
  const filter = [...above, 'filter'];
  if (Object.keys(table).length === 0 && settingAt(filter)) yield { path: filter, value: undefined };
  for (const [key, value] of Object.entries(table)) {
    const path = [...above, key];
    if (isTomlTable(value) && !settingAt(path)) yield* leaves(value, path);
    else yield { path, value };
  }
}

export function isTomlTable(value: unknown): value is Record<string, unknown> {
  return typeof value === 'object' && value !== null && !Array.isArray(value) && !(value instanceof Date);
}

/**
 * Strips a trailing newline from each variable. It can come from an env file with CRLF line endings, or from a secret
 * written by `echo`.
 */
export function environmentAssignments(variables: Readonly<Record<string, string>>, warn: Warn): readonly Assignment[] {
  return Object.entries(variables).flatMap(([name, text]) => {
    const path = settingOfVariable(name);
    const origin = `${FROM_VARIABLE}${name}`;
    const line = text.replace(/[\r\n]+$/, '');
    if (line === text) return textAssignments(path, text, origin);
    if (KEY_PREFIX_SETTINGS.has(path.at(-1) ?? '')) {
      warn(
        `${origin} ends with a newline, which is part of every storage key. Removing it would select different keys`,
      );
      return textAssignments(path, text, origin);
    }
    // expandPaths() handles the trailing newline of a path.
    return textAssignments(path, line, origin).map((assignment) =>
      isPathSetting(path) && assignment.value === line ? { ...assignment, value: text } : assignment,
    );
  });
}

/** Throws USAGE if a `--set` argument is not `key.path=value`. */
export function flagAssignments(set: readonly string[], dataPath: string | undefined): readonly Assignment[] {
  const assignments = set.flatMap((flag) => {
    const equals = flag.indexOf('=');
    if (equals < 1) {
      throw new RuntimeError(
        'USAGE',
        `--set ${flag.replace(/([^\w.-]).*/s, '$1…')}: must be key.path=value, such as --set grpc.bind=127.0.0.1:1228`,
      );
    }
    const key = flag.slice(0, equals).trim();
    return textAssignments(splitKey(key), flag.slice(equals + 1).trim(), `${FROM_FLAG}--set ${key}`);
  });
  if (dataPath !== undefined) assignments.push(...textAssignments(['data_path'], dataPath, `${FROM_FLAG}--data-path`));
  return assignments;
}

/** The origin of the settings that the application supplies. */
export const PROGRAM_ORIGIN = 'this program';

export function programAssignments(fixed: Readonly<Record<string, unknown>>): readonly Assignment[] {
  return Object.entries(fixed).map(([key, value]) => ({ path: key.split('.'), value, origin: PROGRAM_ORIGIN }));
}

/** As in TOML, a quoted part may contain dots: `mqtt.auth.users."ann@example.com"`. */
function splitKey(key: string): readonly string[] {
  return Array.from(`${key}.`.matchAll(/(?:"([^"]*)"|([^.]*))\./g), ([, quoted, plain]) => quoted ?? plain ?? '');
}

/** An inline table assigns each of its keys, as it does in the file. */
function textAssignments(path: readonly string[], text: string, origin: string): readonly Assignment[] {
  const setting = settingAt(path);
  if (setting) return [{ path, value: parseSettingText(text, setting, path), origin }];
  if (quantityAt(path)) return [{ path, value: parseText(text), origin }];
  const table = isTable(path) ? parseTomlValue(text) : undefined;
  if (!isTomlTable(table)) return [{ path, value: text, origin }];
  assertShallow(origin, table);
  return Array.from(leaves(table, path), (leaf) => ({ ...leaf, origin }));
}

export const FROM_VARIABLE = 'environment ';
const FROM_FLAG = 'flag ';

/** Classifies an origin, which LoadedConfig has only as text. */
export const originKind = (origin: string): 'variable' | 'flag' | 'file' =>
  origin.startsWith(FROM_VARIABLE) ? 'variable' : origin.startsWith(FROM_FLAG) ? 'flag' : 'file';
