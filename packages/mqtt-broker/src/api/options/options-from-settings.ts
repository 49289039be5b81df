// Converts configuration file settings to broker options, using the mapping in limits/option-tables.ts.

import { assert } from '@robustmq/stdx/assert';
import {
  CHECK_OPTIONS,
  CONNECTION_OPTIONS,
  FLAPPING_OPTIONS,
  type OptionsOf,
  type OptionTable,
  SESSION_OPTIONS,
} from '../../limits/option-tables.js';
import type { BrokerOptions } from './options.js';

type Tables = typeof CONNECTION_OPTIONS & typeof FLAPPING_OPTIONS & typeof CHECK_OPTIONS & typeof SESSION_OPTIONS;
type At<Path, Value> = Path extends `${infer Table}.${infer Rest}`
  ? { readonly [Name in Table]: At<Rest, Value> }
  : { readonly [Name in Path & string]: Value };
type SettingOf<Name extends keyof Tables> = Tables[Name] extends { readonly setting: infer Path }
  ? At<Path, Required<OptionsOf<Tables>>[Name]>
  : never;
type EachSetting = { [Name in keyof Tables]: SettingOf<Name> }[keyof Tables];
type AllOf<Union> = (Union extends unknown ? (one: Union) => void : never) extends (all: infer All) => void
  ? All
  : never;

/** @internal A configuration with every setting in the option tables, so that the compiler reports a missing one. */
export type BrokerSettings = AllOf<EachSetting>;

/** Settings whose defaults adapt to the node's memory (limits/payload-limits.ts, limits/memory-shares.ts). */
const ADAPTIVE_SETTINGS: readonly string[] = [
  CONNECTION_OPTIONS.packetNodeBytesMax.setting,
  SESSION_OPTIONS.queuedNodeBytesMax.setting,
  SESSION_OPTIONS.queuedBytesMax.setting,
  SESSION_OPTIONS.queuedMessagesMax.setting,
  SESSION_OPTIONS.sessionsMax.setting,
  SESSION_OPTIONS.subscriptionsNodeMax.setting,
  SESSION_OPTIONS.retainedBytesMax.setting,
];

/**
 * Returns the options of the option tables, read from a configuration that is structured like the file. `given` has the
 * keys that the user has set, so that the broker can adapt the other limits to its memory. Default: all keys.
 */
export function optionsFromSettings(
  settings: BrokerSettings,
  given?: { has(setting: string): boolean },
): Required<Pick<BrokerOptions, 'limits' | 'flapping' | 'checks' | 'engine'>> {
  const omitted = ADAPTIVE_SETTINGS.filter((setting) => given?.has(setting) === false);
  return {
    limits: optionsOf(CONNECTION_OPTIONS, settings, omitted),
    flapping: optionsOf(FLAPPING_OPTIONS, settings),
    checks: optionsOf(CHECK_OPTIONS, settings),
    engine: optionsOf(SESSION_OPTIONS, settings, omitted),
  };
}

function optionsOf<Table extends OptionTable>(
  table: Table,
  settings: BrokerSettings,
  omitted: readonly string[] = [],
): OptionsOf<Table> {
  const options: Record<string, unknown> = {};
  for (const [option, { setting }] of Object.entries(table)) {
    if (setting === undefined || omitted.includes(setting)) continue;
    options[option] = setting.split('.').reduce((at: unknown, name) => Object(at)[name], settings);
    assert(options[option] !== undefined, 'the configuration must have a value for each setting', setting);
  }
  return options as OptionsOf<Table>; // BrokerSettings guarantees these types
}
