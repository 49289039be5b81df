import { isDeepStrictEqual } from 'node:util';
import type { Config } from './config/load-config.js';
import { settingsIn, valueAt } from './config/schema-key-tree.js';

/** Returns the dotted keys of the settings that differ, in schema order. */
export function changedSettings(before: Config, after: Config): string[] {
  return settingsIn(before, after)
    .filter(({ path }) => !isDeepStrictEqual(valueAt(before, path), valueAt(after, path)))
    .map(({ path }) => path.join('.'));
}
