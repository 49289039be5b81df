// The one owner of a process's settings. Only a reload changes it (config-reload.ts).

import { type Config, type LoadedConfig, overriddenSettings } from '@robustmq/node-runtime';
import type { SharedSource } from './stored-settings.js';

/** The settings of a process. They outlast a restart of its node or broker. */
export interface NodeSettings {
  /** The settings in effect. */
  effective: LoadedConfig;
  /** As last read, including those that await a restart. Only for comparisons and reports. */
  requested: LoadedConfig;
  /** The settings of the node's own sources. */
  own: LoadedConfig;
  /** The shared file that `requested` has its cluster settings from. */
  source?: SharedSource | undefined;
  /** The shared file that the next reload uses. It differs from `source` until it has been adopted. */
  wanted?: SharedSource | undefined;
  /** Set once the node has been given shared settings, from any source but inheritance. */
  hasSharedSettings?: true;
  /** The edits of `own` that the stored file overrides, until a reload has reported them. */
  ignoredEdits?: readonly string[];
}

export const RULE_KEYS: readonly string[] = ['mqtt.acl.rules', 'mqtt.acl.default'];

/** The configured rules that the broker evaluates. */
export const enforcedRules = ({ interimRules, mqtt: { acl } }: Config): NonNullable<Config['interimRules']> =>
  interimRules ?? { rules: acl.rules, default: acl.default, bounds: [] };

export const OVERRIDE_ADVICE =
  'To use such a value, add it to the file from `config export`, and run `config apply FILE`';

/** `stored` has the cluster settings of the stored file. */
export function overrideWarning(own: LoadedConfig, stored: Config): string | undefined {
  const keys = overriddenSettings(own, stored);
  if (keys.length === 0) return undefined;
  return `the stored configuration overrides this node's own ${keys.join(', ')}. ${OVERRIDE_ADVICE}`;
}
