// Translates between the forms in which settings are written and the one in which the schema declares them.
//
// Users can write some settings in two forms: the current one, which publicName() and publicValue() produce, and that
// of earlier releases. The schema declares only one of them. A quantity is a duration or a size.
//
//              current form                    earlier form                        the schema declares
//   quantity   retention = "30d"               retention_ms = 2592000000           the earlier form
//   table      streams.logs.filter = "a/#"     mqtt.topics.streams = ["logs a/#"]  the current form

import { EARLIER_LISTS, earlierListOf } from './earlier-lists.js';
import { quantityAt, type Setting, settingAt } from './schema-key-tree.js';
import type { Assignment, SettingForm, Warn } from './setting-assignment.js';
import { parseQuantity, publicName, publicValue, QUANTITIES, type Unit, unitOf } from './units.js';
import { noLimitAdvice, quoteInput } from './validation-messages.js';

interface Translation {
  readonly assignments: readonly Assignment[];
  readonly problems: readonly string[];
  /** The quantities with invalid values, which were replaced by their defaults. */
  readonly refused: readonly Assignment[];
}

interface Reporter {
  readonly warn: Warn;
  readonly refuse: (problem: string) => void;
}

const keyOf = ({ path }: Pick<Assignment, 'path'>): string => path.join('.');

/** Whether the path names a setting in either form. */
export function isSetting(path: readonly string[]): boolean {
  const key = path.join('.');
  if (settingAt(path) === undefined) return quantityAt(path) !== undefined;
  // The tables that replace lists exist only in the current form, so `streams.logs.retention_ms` cannot be written.
  const isUnitNameInTable = earlierListOf(key) !== undefined && unitOf(key) !== undefined;
  return !isUnitNameInTable;
}

/** Returns the dotted key under which a declared setting or table is written in this form. */
export function settingKey(key: string, form: SettingForm): string {
  return form === 'earlier' ? (earlierListOf(key) ?? key) : (EARLIER_LISTS.get(key)?.tables ?? publicName(key));
}

/** Lists exist only in the earlier form, and the tables that replace them only in the current one. */
export function existsInForm(setting: Setting, form: SettingForm): boolean {
  return form === 'earlier' ? earlierListOf(keyOf(setting)) === undefined : !EARLIER_LISTS.has(keyOf(setting));
}

/** Takes the assignments of each source, in ascending precedence. An overridden value need not be valid. */
export function toDeclaredForm(sources: readonly (readonly Assignment[])[], warn: Warn): Translation {
  const problems: string[] = [];
  const reporter = { warn, refuse: (problem: string) => void problems.push(problem) };
  const lastByWrittenKey = new Map(sources.flat().map((one) => [keyOf(one), one]));
  let merged: Assignment[] = [];
  for (const source of sources) {
    const written = source.map((one) => ({ ...one, form: formOf(one) }));
    const entries = source.flatMap((one) =>
      lastByWrittenKey.get(keyOf(one)) === one ? expandList(one, reporter) : [],
    );
    problems.push(...bothFormsProblems([...written, ...entries]));
    const replaced = new Set(entries.map(quantityOrTableKey)); // an entry defines its whole table
    merged = [...merged.filter((one) => !replaced.has(quantityOrTableKey(one))), ...written, ...entries];
  }
  const refused: Assignment[] = [];
  // Both forms of a quantity have the same key here, so that one can override the other.
  const lastByCurrentKey = new Map(merged.map((one) => [publicName(keyOf(one)), one]));
  const assignments = merged.flatMap((one) => {
    const quantity = quantityAt(one.path);
    if (quantity === undefined) return one;
    const { setting, path, unit } = quantity;
    if (lastByCurrentKey.get(keyOf(one)) !== one) return [];
    const isKeyword = one.value === setting.word; // such as "off", in place of a number
    if (isKeyword) return { ...one, path };
    const result = readQuantity(one.value, setting, unit);
    if ('amount' in result) return { ...one, path, value: result.amount };
    problems.push(`${one.origin}: ${keyOf(one)} ${result.problem}`);
    refused.push(one);
    return { ...one, path, value: setting.default ?? setting.word }; // the other settings are still validated
  });
  return { assignments, problems, refused };
}

/** Returns undefined for a setting that has only one form. */
function formOf({ path }: Assignment): SettingForm | undefined {
  const key = path.join('.');
  if (earlierListOf(key) !== undefined || quantityAt(path) !== undefined) return 'current';
  return EARLIER_LISTS.has(key) || (unitOf(key) && settingAt(path)?.kind === 'number') ? 'earlier' : undefined;
}

/**
 * Returns the key of the duration, size or whole named table that an assignment belongs to. It is the same for both
 * forms.
 */
function quantityOrTableKey({ path }: Assignment): string {
  const key = path.join('.');
  return earlierListOf(key) === undefined ? publicName(key) : path.slice(0, -1).join('.');
}

/** Returns an error message for each quantity or table that one source writes in both forms. */
function bothFormsProblems(source: readonly Assignment[]): string[] {
  const inForm = (form: SettingForm) =>
    new Map(source.filter((one) => one.form === form).map((one) => [quantityOrTableKey(one), one]));
  const earlier = inForm('earlier');
  return [...inForm('current')].flatMap(([key, { origin }]) => {
    const other = earlier.get(key);
    if (other === undefined) return [];
    return `${origin}: ${key} is also set by ${settingKey(keyOf(other), 'earlier')} (${other.origin}): remove it there`;
  });
}

/**
 * Converts a list of the earlier form to assignments in the current form. It skips a value that is not a list, and
 * items that are not strings, because schema validation reports those.
 */
export function expandList({ path, value, origin }: Assignment, { warn, refuse }: Reporter): Assignment[] {
  const list = EARLIER_LISTS.get(path.join('.'));
  if (list === undefined || !Array.isArray(value)) return [];
  const names = new Set<string>();
  const assignments: Assignment[] = [];
  for (const line of value.filter((one) => typeof one === 'string')) {
    const tableOrProblem = list.parse(line, warn);
    if (typeof tableOrProblem === 'string') {
      refuse(`${origin}: ${tableOrProblem}`);
      continue;
    }
    const table = tableOrProblem;
    if (names.has(table.name)) refuse(`${origin}: ${path.join('.')} lists ${table.name} twice`);
    names.add(table.name);
    for (const [name, one] of Object.entries(table.values)) {
      const at = [...list.tables.split('.'), table.name, publicName(name)];
      if (one !== undefined) assignments.push({ path: at, value: publicValue(name, one), origin, form: 'earlier' });
    }
  }
  return assignments;
}

/** Returns the number of units, or what is wrong with the value. */
function readQuantity(value: unknown, setting: Setting, unit: Unit): { amount: number } | { problem: string } {
  const { minimum = 0, maximum = Number.MAX_SAFE_INTEGER, word: keyword } = setting;
  const messageEnd = `${keyword === undefined ? '' : `, or "${keyword}"`}${quoteInput(value, setting.path)}`;
  const amount = parseQuantity(value, unit);
  if (amount === undefined) {
    const { symbols, zero, ambiguity } = QUANTITIES[unit.quantity];
    const zeroAdvice = String(value) === '0' && minimum === 0 ? `write "${zero}"` : undefined;
    const advice = zeroAdvice ?? noLimitAdvice(value, setting) ?? ambiguity(String(value));
    const units = Object.keys(symbols).reverse().join(', ');
    const adviceText = advice === undefined ? '' : `: ${advice}`;
    return { problem: `must be a ${unit.quantity} with a unit (${units})${messageEnd}${adviceText}` };
  }
  // publicValue() reads only the unit at the end of a name, so the suffix can stand for the name.
  const withUnit = (count: number) => publicValue(unit.suffix, count);
  if (amount < minimum) return { problem: `must be at least ${withUnit(minimum)}${messageEnd}` };
  if (amount > maximum) return { problem: `must be at most ${withUnit(maximum)}${messageEnd}` };
  return Number.isInteger(amount) ? { amount } : { problem: `must be a multiple of ${withUnit(1)}${messageEnd}` };
}
