import { maskUrl, maskWebhookUrl } from '@robustmq/stdx/url-secrets';
import { formatAddress } from './address.js';
import { EARLIER_LISTS } from './earlier-lists.js';
import type { LoadedConfig } from './load-config.js';
import { type Setting, settingsIn } from './schema-key-tree.js';
import { originOf } from './schema-validation.js';
import { parseTomlValue, type SettingForm } from './setting-assignment.js';
import { existsInForm, expandList } from './setting-forms.js';
import { publicName, publicValue } from './units.js';

const MASK = '********';
/** Defaults that are computed at each startup. Written to a file, they would wrongly apply to other machines too. */
const COMPUTED_DEFAULTS = new Set([
  'advertise_host',
  'grpc.tls.from_secret',
  'journal.replication_factor',
  'mqtt.limits.max_connections',
  'storage.s3.region',
  'journal.tier.region',
  'backup.s3.region',
]);

/**
 * Returns the effective settings as loadable TOML, each with its origin. Secrets are masked and commented out. To
 * generate a configuration file, pass `defaults: 'comments'`. The file then does not pin defaults that a later version
 * may improve.
 */
export function printConfig(loaded: LoadedConfig, defaults: 'settings' | 'comments' = 'settings'): string {
  const lines = (loaded.warnings ?? []).map((warning) => `# warning: ${warning.replace(/\p{Cc}/gu, ' ')}`);
  let table = '';
  for (const setting of shownSettings(loaded)) {
    const tableKey = tomlKey(setting.path.slice(0, -1));
    if (tableKey !== table) lines.push('', `[${tableKey}]`);
    table = tableKey;
    lines.push(printSetting(setting, loaded, defaults));
  }
  return `${lines.join('\n')}\n`;
}

const shownSettings = ({ config, form = 'earlier' }: LoadedConfig): Setting[] =>
  settingsIn(config).filter((setting) => existsInForm(setting, form));

const shownName = (name: string, form: SettingForm | undefined): string =>
  form === 'current' ? publicName(name) : name;

export const tomlKey = (path: readonly string[]): string =>
  path.map((part) => (/^[\w-]+$/.test(part) ? part : printToml(part))).join('.');

/**
 * Translates a setting that was printed in either form (setting-forms.ts), with its value as TOML, to the current form.
 * A list of the earlier form becomes several settings.
 */
export function inCurrentForm(key: string, toml: string): (readonly [key: string, toml: string])[] {
  const value = parseTomlValue(toml);
  if (!EARLIER_LISTS.has(key))
    return [[publicName(key), typeof value === 'number' ? printToml(publicValue(key, value)) : toml]];
  const ignore = (): void => {}; // the list was valid when it was printed
  const tables = expandList({ path: key.split('.'), value, origin: '' }, { warn: ignore, refuse: ignore });
  return tables.map((one) => [tomlKey(one.path), printToml(one.value)]);
}

function printSetting(setting: Setting, loaded: LoadedConfig, defaults: 'settings' | 'comments'): string {
  const name = shownName(setting.path.at(-1) ?? '', loaded.form);
  const { value, origin = 'default' } = printable(setting, loaded);
  if (value === undefined) return `# ${name} is not set`;
  const line = `${name} = ${value}  # ${origin}`;
  const isCommentedOut =
    origin === 'default' && (defaults === 'comments' || COMPUTED_DEFAULTS.has(setting.path.join('.')));
  return isCommentedOut || setting.secret || value.includes(MASK) ? `# ${line}` : line;
}

export interface GivenSetting {
  /** The dotted key, such as `mqtt.acl.default`. */
  readonly key: string;
  /** The value as TOML; secrets are masked. */
  readonly value: string;
  readonly origin: string;
}

/** Returns the settings that were set explicitly. */
export function givenSettings(loaded: LoadedConfig): GivenSetting[] {
  return settingsWithValue(loaded).filter(({ origin }) => origin !== 'default');
}

/** Returns the settings that have a value, in both forms. The origin of those that were not set is `default`. */
export function allSettings(loaded: LoadedConfig): GivenSetting[] {
  const all = (['earlier', 'current'] as const).flatMap((form) => settingsWithValue({ ...loaded, form }));
  return [...new Map(all.map((setting) => [setting.key, setting])).values()];
}

function settingsWithValue(loaded: LoadedConfig): GivenSetting[] {
  return shownSettings(loaded).flatMap((setting) => {
    const { value, origin = 'default' } = printable(setting, loaded);
    return value === undefined ? [] : [{ key: shownName(tomlKey(setting.path), loaded.form), value, origin }];
  });
}

/** Returns the value in the current form as TOML, with its secrets masked. */
export const printedValue = (setting: Setting, loaded: LoadedConfig): string | undefined =>
  printable(setting, { ...loaded, form: 'current' }).value;

/** Returns the printable value and its origin. The origin is undefined for a default. */
function printable(
  setting: Setting,
  loaded: LoadedConfig,
): { readonly value: string | undefined; readonly origin: string | undefined } {
  const effective = effectiveValue(setting, loaded);
  const value = loaded.form === 'current' ? publicValue(setting.path.join('.'), effective) : effective;
  return {
    value: value === undefined ? undefined : printToml(setting.secret ? masked(value) : withMaskedUrls(setting, value)),
    origin: originOf(loaded.origins, setting.path) ?? originBelow(setting, loaded),
  };
}

function withMaskedUrls({ path }: Setting, value: unknown): unknown {
  if (!/(?:url|endpoint)s?$/.test(path.at(-1) ?? '')) return value;
  const mask = path[0] === 'bridges' ? maskWebhookUrl : maskUrl;
  return Array.isArray(value) ? value.map((url) => mask(String(url))) : mask(String(value));
}

function masked(value: unknown): unknown {
  if (typeof value !== 'object' || value === null) return MASK;
  return Object.fromEntries(Object.keys(value).map((key) => [key, MASK]));
}

function effectiveValue({ path, default: byDefault }: Setting, { config, given }: LoadedConfig): unknown {
  switch (path.join('.')) {
    case 'roles':
      return config.roles;
    case 'node_id':
      return config.node_id;
    case 'join':
      return config.join?.map(formatAddress);
    case 'grpc.tls.from_secret':
      return config.grpc.tls.from_secret;
    case 'grpc.bind':
      return config.join ? formatAddress(config.grpc.bind) : (given.get('grpc.bind') ?? byDefault);
    case 'advertise_host':
      return config.advertise_host;
    case 'journal.replication_factor':
      return config.journal.replication_factor;
    case 'data_path':
      return config.data_path;
    case 'grpc.secret':
      return config.grpc.secret;
    case 'meta.peers':
      return Object.fromEntries([...config.meta.peers].map(([id, address]) => [id, formatAddress(address)]));
    default:
      return given.get(path.join('.')) ?? byDefault;
  }
}

/** Returns the origins of a map whose keys were set individually. */
function originBelow({ path, kind }: Setting, { origins }: LoadedConfig): string | undefined {
  if (kind !== 'map') return undefined;
  const below = [...origins].filter(([key]) => key.startsWith(`${path.join('.')}.`)).map(([, origin]) => origin);
  return below.length > 0 ? [...new Set(below)].join(', ') : undefined;
}

export function printToml(value: unknown): string {
  if (Array.isArray(value)) return `[${value.map(printToml).join(', ')}]`;
  if (typeof value === 'object' && value !== null) {
    const pairs = Object.entries(value).map(([key, inner]) => `${JSON.stringify(key)} = ${printToml(inner)}`);
    return pairs.length === 0 ? '{}' : `{ ${pairs.join(', ')} }`;
  }
  // A JSON string is a valid TOML basic string, except that TOML requires DEL to be escaped.
  return JSON.stringify(value).replaceAll('\x7f', '\\u007f');
}
