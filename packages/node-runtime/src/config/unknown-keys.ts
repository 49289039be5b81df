// Reports keys that are not settings, and suggests what may be meant.

import { nearestKey } from '@robustmq/stdx/spelling-suggestion';
import { allSettings, isTable, namedAs } from './schema-key-tree.js';
import type { Assignment } from './setting-assignment.js';
import { existsInForm, isSetting } from './setting-forms.js';
import { publicName } from './units.js';

/** These have so few settings that a list helps more than a guess. */
const SMALL_TABLES = ['queues', 'streams'];

export function unknownKeys(assignments: readonly Omit<Assignment, 'value'>[]): readonly string[] {
  return assignments.flatMap(({ path, origin }) => {
    if (isSetting(path)) return [];
    const key = path.join('.');
    const table = SMALL_TABLES.find((one) => path.slice(0, 2).includes(one));
    if (table === 'queues' && publicName(path.at(-1) ?? '') === 'retention')
      return [`${origin}: unknown setting ${key}; set journal.retention, which applies to all queues and sessions`];
    if (table !== undefined) {
      const names = allSettings().flatMap(({ path: [own, , name = ''] }) => (own === table ? publicName(name) : []));
      return [`${origin}: unknown setting ${key}; a [${table}.NAME] table takes ${names.join(', ')}`];
    }
    if (isTable(path)) return [`${origin}: ${key} is a table of settings and cannot have a value`];
    const suggestions = suggestKeys(path, candidatesFor(path));
    const hint =
      suggestions.length > 0 ? `did you mean ${suggestions.join(', or ')}?` : '`config print` lists all settings';
    return [`${origin}: unknown setting ${key}; ${hint}`];
  });
}

/** Returns the settings that an unknown key may mean. Those of named listeners and overrides need `listeners` in it. */
function candidatesFor(path: readonly string[]): string[] {
  const isInListener = path[1] === 'listeners' && path.length > 3;
  return allSettings()
    .filter((setting) => existsInForm(setting, 'current'))
    .flatMap(({ path: own, reserved }) => {
      const isSpecific = reserved !== undefined || (own[1] === 'listeners' && own[3] === 'auth');
      if (isSpecific && (!isInListener || reserved?.includes(path[2] ?? ''))) return [];
      return publicName(namedAs(own, path).join('.'));
    });
}

/** The maximum number of suggestions for an unknown key. */
const SUGGESTIONS_MAX = 3;
/** Names that other servers use for their bind address. */
const BIND_SYNONYMS = new Set(['port', 'host', 'address', 'listen', 'listener']);

/**
 * Suggests settings for an unknown key. Prefers settings that contain all segments of the key in order. For example,
 * `tcp.bind` suggests only `mqtt.listeners.tcp.bind`. If there is no such setting, suggests the closest spelling.
 */
function suggestKeys(path: readonly string[], keys: readonly string[]): readonly string[] {
  const last = path.at(-1) ?? '';
  const names = [...path.slice(0, -1), BIND_SYNONYMS.has(last) ? 'bind' : publicName(last)];
  const found = keys.filter((key) => hasInOrder(key.split('.'), names));
  if (found.length > 0) return found.slice(0, SUGGESTIONS_MAX);
  const nearest = nearestKey(publicName(path.join('.')), keys);
  return nearest === undefined ? [] : [nearest];
}

function hasInOrder(all: readonly string[], names: readonly string[]): boolean {
  let at = 0;
  for (const one of all) if (one === names[at]) at++;
  return at === names.length && all.at(-1) === names.at(-1);
}
