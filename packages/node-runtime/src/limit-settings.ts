// Reads and replaces the settings that SETTING_TABLE marks as a `limit`. This file has no side effects.

import { parseByteSize } from '@robustmq/stdx/byte-size';
import { parseDuration } from '@robustmq/stdx/duration';
import type { Config, LoadedConfig } from './config/load-config.js';
import { settingsIn, valueAt } from './config/schema-key-tree.js';
import { rowOf } from './config/setting-owners.js';
import { takeSettings } from './config/shared-file.js';
import { publicName, publicValue } from './config/units.js';

/** Values as the schema declares them, by the dotted key that users write. Null stands for an unset limit. */
export type Limits = Readonly<Record<string, number | string | null>>;

export interface Limit {
  /** The dotted key that users write. */
  readonly key: string;
  readonly path: readonly string[];
  readonly kind: 'time' | 'size';
  readonly value: Limits[string];
  /** The entry of the setting `confirm` for this value, such as `journal.retention=3d`. */
  readonly entry: string;
}

export function limitsIn(config: Config): Limit[] {
  return settingsIn(config).flatMap(({ path }) => {
    const kind = rowOf(path)?.limit;
    if (kind === undefined) return [];
    const declared = path.join('.');
    const key = publicName(declared);
    const value = (valueAt(config, path) ?? null) as Limits[string]; // a number, or a duration as text
    return { key, path, kind, value, entry: `${key}=${publicValue(declared, value)}` };
  });
}

/** Returns the settings with these values. A limit of a stream or a bridge that they lack is skipped. */
export function withLimits(loaded: LoadedConfig, limits: Limits): LoadedConfig {
  return limitsIn(loaded.config).reduce((result, { key, path, value: current }) => {
    const value = limits[key];
    if (value === undefined || value === current) return result;
    const declared = path.join('.');
    const config = Object(path.reduceRight<unknown>((inner, name) => ({ [name]: inner }), value ?? undefined));
    const given = new Map(value === null ? [] : [[declared, value]]);
    const origins = new Map(value === null ? [] : [[declared, 'the last confirmed value']]);
    return takeSettings(result, { config, given, origins }, [declared]);
  }, loaded);
}

/** Whether the setting `confirm` has this value of the limit, in any unit. */
export function isConfirmedIn({ confirm }: Config, { key, kind, entry }: Limit): boolean {
  const parse = kind === 'time' ? parseDuration : parseByteSize;
  const amountIn = (text: string): number | undefined => {
    const [name = '', value = ''] = text.split('=');
    return name.trim() === key ? parse(value.trim()) : undefined;
  };
  const amount = amountIn(entry);
  return amount !== undefined && confirm.some((one) => amountIn(one) === amount);
}
