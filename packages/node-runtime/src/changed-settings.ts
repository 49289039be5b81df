import { isDeepStrictEqual } from 'node:util';
import type { Config } from './config/load-config.js';
import { settingsIn, valueAt } from './config/schema-key-tree.js';
import type { SettingForm } from './config/setting-assignment.js';
import { existsInForm, settingKey } from './config/setting-forms.js';

/** Returns the dotted keys of the settings that differ, in schema order. */
export function changedSettings(before: Config, after: Config, form: SettingForm = 'earlier'): string[] {
  const keys = settingsIn(before, after)
    .filter((setting) => existsInForm(setting, 'current')) // the tables include the entries of the lists
    .filter(({ path }) => !isDeepStrictEqual(valueAt(before, path), valueAt(after, path)))
    .map(({ path }) => settingKey(path.join('.'), form));
  return [...new Set(keys)];
}
