// Translates between the forms in which settings are written and the one in which the schema declares them.
//
//              current                         earlier                             declared
//   quantity   retention = "30d"               retention_ms = 2592000000           as earlier
//   table      streams.logs.filter = "a/#"     mqtt.topics.streams = ["logs a/#"]  as current

import { EARLIER_LISTS, earlierListOf } from './earlier-lists.js';
import { quantityAt, type Setting, settingAt } from './schema-key-tree.js';
import type { Assignment, SettingForm, Warn } from './setting-assignment.js';
import { parseQuantity, publicName, publicValue, QUANTITIES, type Unit, unitOf } from './units.js';
import { noLimitAdvice, quoteInput } from './validation-messages.js';

interface Translation {
  readonly assignments: readonly Assignment[];
  readonly problems: readonly string[];
  /** The quantities that were replaced by their defaults. */
  readonly refused: readonly Assignment[];
}

interface Reporter {
  readonly warn: Warn;
  readonly refuse: (problem: string) => void;
}

const keyOf = ({ path }: Pick<Assignment, 'path'>): string => path.join('.');

/** Whether the path names a setting in either form. The new tables have no names with a unit. */
export function isSetting(path: readonly string[]): boolean {
  const key = path.join('.');
  if (settingAt(path) === undefined) return quantityAt(path) !== undefined;
  return earlierListOf(key) === undefined || unitOf(key) === undefined;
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
  const last = new Map(sources.flat().map((one) => [keyOf(one), one]));
  let merged: Assignment[] = [];
  for (const source of sources) {
    const written = source.map((one) => ({ ...one, form: formOf(one) }));
    const entries = source.flatMap((one) => (last.get(keyOf(one)) === one ? expandList(one, reporter) : []));
    problems.push(...repetitions([...written, ...entries]));
    const replaced = new Set(entries.map(subjectOf)); // an entry defines its whole table
    merged = [...merged.filter((one) => !replaced.has(subjectOf(one))), ...written, ...entries];
  }
  const refused: Assignment[] = [];
  const effective = new Map(merged.map((one) => [publicName(keyOf(one)), one]));
  const assignments = merged.flatMap((one) => {
    const quantity = quantityAt(one.path);
    if (quantity === undefined) return one;
    const { setting, path, unit } = quantity;
    if (effective.get(keyOf(one)) !== one) return [];
    if (one.value === setting.word) return { ...one, path };
    const value = readQuantity(one.value, setting, unit);
    if (typeof value === 'number') return { ...one, path, value };
    problems.push(`${one.origin}: ${keyOf(one)} ${value}`);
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
 * Returns the key of a duration or size, or of a whole named table. One source must not write such a unit in both
 * forms.
 */
function subjectOf({ path }: Assignment): string {
  const key = path.join('.');
  return earlierListOf(key) === undefined ? publicName(key) : path.slice(0, -1).join('.');
}

function repetitions(source: readonly Assignment[]): string[] {
  const inForm = (form: SettingForm) =>
    new Map(source.filter((one) => one.form === form).map((one) => [subjectOf(one), one]));
  const earlier = inForm('earlier');
  return [...inForm('current')].flatMap(([subject, { origin }]) => {
    const other = earlier.get(subject);
    if (other === undefined) return [];
    return `${origin}: ${subject} is also set by ${settingKey(keyOf(other), 'earlier')} (${other.origin}): remove it there`;
  });
}

/** Returns the tables for an earlier list, as users would write them. The schema reports values of other types. */
export function expandList({ path, value, origin }: Assignment, { warn, refuse }: Reporter): Assignment[] {
  const list = EARLIER_LISTS.get(path.join('.'));
  if (list === undefined || !Array.isArray(value)) return [];
  const names = new Set<string>();
  const assignments: Assignment[] = [];
  for (const line of value.filter((one) => typeof one === 'string')) {
    const table = list.parse(line, warn);
    if (typeof table === 'string') {
      refuse(`${origin}: ${table}`);
      continue;
    }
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
function readQuantity(value: unknown, setting: Setting, unit: Unit): number | string {
  const { minimum = 0, maximum = Number.MAX_SAFE_INTEGER, word } = setting;
  const rest = `${word === undefined ? '' : `, or "${word}"`}${quoteInput(value, setting.path)}`;
  const amount = parseQuantity(value, unit);
  if (amount === undefined) {
    const { symbols, zero, ambiguity } = QUANTITIES[unit.quantity];
    const ofZero = String(value) === '0' && minimum === 0 ? `write "${zero}"` : undefined;
    const advice = ofZero ?? noLimitAdvice(value, setting) ?? ambiguity(String(value));
    const units = Object.keys(symbols).reverse().join(', ');
    return `must be a ${unit.quantity} with a unit (${units})${rest}${advice === undefined ? '' : `: ${advice}`}`;
  }
  if (amount < minimum) return `must be at least ${publicValue(unit.suffix, minimum)}${rest}`;
  if (amount > maximum) return `must be at most ${publicValue(unit.suffix, maximum)}${rest}`;
  return Number.isInteger(amount) ? amount : `must be a multiple of ${publicValue(unit.suffix, 1)}${rest}`;
}
