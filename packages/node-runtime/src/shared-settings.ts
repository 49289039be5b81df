import { isDeepStrictEqual } from 'node:util';
import type { Config } from './config/load-config.js';
import { settingsIn, valueAt } from './config/schema-key-tree.js';
import { existsInForm, settingKey } from './config/setting-forms.js';
import { isSecret, isSharedSetting } from './config/setting-owners.js';

/** The access rules, the logins, also those of a listener, and the limits. Brokers of 0.7.0 compare the same keys. */
const PROBED = /^(mqtt\.(acl|auth|limits|listeners\.[^.]+\.auth)\.|journal\.(retention|compaction_interval))/;

/** Returns the settings that brokers compare through their probes, by dotted key. Defaults are omitted. @internal */
export const sharedSettings = (config: Config): Map<string, unknown> =>
  changedFromDefaults(config, (key) => PROBED.test(key));

/**
 * Returns the cluster settings and the plug-ins, by dotted key. Defaults and secrets are omitted, and a path is `true`,
 * because it may differ. @internal
 */
export function recordedSettings(config: Config): Map<string, unknown> {
  const settings = changedFromDefaults(config, isSharedSetting);
  for (const [key, value] of settings)
    if (/^bridges\..*\.(ca|cert|key)$|_file$/.test(key)) settings.set(key, true);
    else if (isSecret({ path: key.split('.'), value }))
      if (key.startsWith('bridges.')) settings.delete(key);
      else settings.set(key, true);
  return settings;
}

function changedFromDefaults(config: Config, isIncluded: (key: string) => boolean): Map<string, unknown> {
  const changed = new Map<string, unknown>();
  for (const setting of settingsIn(config)) {
    const [key, value] = [setting.path.join('.'), valueAt(config, setting.path)];
    if (!isIncluded(key) || !existsInForm(setting, 'current')) continue;
    if (value !== undefined && !isDeepStrictEqual(value, setting.default))
      changed.set(settingKey(key, 'current'), value);
  }
  return changed;
}
