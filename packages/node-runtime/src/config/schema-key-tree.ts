// A tree view of the schema: which keys exist and what type each has. It is built from zod's JSON Schema output, which
// is documented, to avoid depending on zod internals.

import { assert } from '@robustmq/stdx/assert';
import * as z from 'zod';
import { configSchema } from './schema.js';
import { declaredNames, type Unit, unitOf } from './units.js';

/** The subset of JSON Schema that is read. */
export interface JsonSchema {
  readonly type?: string;
  readonly description?: string;
  readonly default?: unknown;
  readonly enum?: readonly string[];
  readonly const?: string;
  /** Two alternatives: a number and a keyword such as `auto`, or text and a list. */
  readonly anyOf?: readonly JsonSchema[];
  readonly minimum?: number;
  readonly maximum?: number;
  readonly items?: JsonSchema;
  readonly properties?: Readonly<Record<string, JsonSchema>>;
  readonly additionalProperties?: JsonSchema | false;
  readonly required?: readonly string[];
  // Custom metadata from setting(), which zod passes through.
  readonly secret?: boolean;
  readonly defaultText?: string;
  /** A list whose schema accepts any single string. */
  readonly acceptsOne?: boolean;
}

export type SettingKind = 'text' | 'number' | 'boolean' | 'list' | 'map';

export interface Setting {
  readonly path: readonly string[];
  readonly kind: SettingKind;
  readonly description: string;
  readonly default: unknown;
  /** Describes the default in words, if it is not a fixed value. */
  readonly defaultText: string | undefined;
  readonly choices: readonly string[] | undefined;
  /** A keyword that is accepted instead of a number, such as `auto`. */
  readonly word: string | undefined;
  /** For a list, or for text that may also be a list: the type of an item. */
  readonly item: 'text' | 'number' | undefined;
  /** Whether the schema itself accepts a single item in place of the list. */
  readonly acceptsOne: boolean;
  readonly isFractional: boolean;
  readonly minimum: number | undefined;
  readonly maximum: number | undefined;
  readonly secret: boolean;
  /** The names that ANY_NAME does not match, because they are built-in tables with settings of their own. */
  readonly reserved?: readonly string[];
}

/** The path placeholder for an operator-chosen name, as in `bridges.NAME.url`. */
const ANY_NAME = 'NAME';

const TOP_LEVEL = new Map<string, z.ZodType>(Object.entries(configSchema.shape));
/** The cache of settingsOfKey(). */
const converted = new Map<string, readonly Setting[]>();

/** Returns the settings of a top-level key. Converting the whole schema would take a tenth of a command's time. */
function settingsOfKey(key: string): readonly Setting[] {
  const known = converted.get(key);
  const schema = TOP_LEVEL.get(key);
  if (known !== undefined || schema === undefined) return known ?? [];
  const json = z.toJSONSchema(schema, { io: 'input' }) as JsonSchema; // only fields we set are read
  const settings = [...settingsBelow(json, [key])];
  converted.set(key, settings);
  return settings;
}

/** Returns all settings, in schema order. */
export function allSettings(): readonly Setting[] {
  return [...TOP_LEVEL.keys()].flatMap(settingsOfKey);
}

/** Returns the setting at a path. For a key of a map, returns the map setting. */
export function settingAt(path: readonly string[]): Setting | undefined {
  return settingsOfKey(path[0] ?? '').find(({ path: declaredPath, kind, reserved }) => {
    const covers = declaredPath.every((part, depth) => segmentMatches(part, path[depth], reserved));
    return (
      covers && (path.length === declaredPath.length || (kind === 'map' && path.length === declaredPath.length + 1))
    );
  });
}

/** Finds a duration or size by the path that users write. The result has its declared path. */
export function quantityAt(written: readonly string[]): { setting: Setting; path: string[]; unit: Unit } | undefined {
  for (const name of declaredNames(written.at(-1) ?? '')) {
    const path = [...written.slice(0, -1), name];
    const setting = settingAt(path);
    const unit = unitOf(name);
    if (setting?.kind === 'number' && unit) return { setting, path, unit };
  }
  return undefined;
}

/** Whether the path names a table, such as `mqtt.listeners`. */
export function isTable(path: readonly string[]): boolean {
  return allSettings().some(({ path: declaredPath, reserved }) => {
    // A key such as `mqtt.listeners.port` is more likely a misplaced setting than the name of a listener.
    if (reserved !== undefined && declaredPath[path.length - 1] === ANY_NAME) return false;
    return (
      declaredPath.length > path.length &&
      path.every((part, depth) => segmentMatches(declaredPath[depth], part, reserved))
    );
  });
}

/**
 * Like isTable(), but also true for `mqtt.listeners.NAME` with any name, which isTable() takes for a misplaced setting.
 */
export const hasSettings = (path: readonly string[]): boolean =>
  settingsOfKey(path[0] ?? '').some(
    ({ path: declaredPath }) =>
      declaredPath.length > path.length && path.every((part, depth) => segmentMatches(declaredPath[depth], part)),
  );

function segmentMatches(
  declared: string | undefined,
  written: string | undefined,
  reserved: readonly string[] = [],
): boolean {
  return declared === written || (declared === ANY_NAME && written !== undefined && !reserved.includes(written));
}

/** Returns the path with each ANY_NAME replaced by the corresponding segment of `written`. */
export function namedAs(declaredPath: readonly string[], written: readonly string[]): readonly string[] {
  return declaredPath.map((part, depth) => (part === ANY_NAME ? (written[depth] ?? part) : part));
}

/** Returns all settings, with ANY_NAME expanded to each name that occurs in the configurations. */
export function settingsIn(...configurations: readonly object[]): readonly Setting[] {
  return withNames(allSettings(), configurations);
}

/** Like settingsIn(), but only for the top-level keys that the configuration has. */
export function settingsOfKeysIn(configuration: object): readonly Setting[] {
  const keys = [...TOP_LEVEL.keys()].filter((key) => key in configuration);
  return withNames(keys.flatMap(settingsOfKey), [configuration]);
}

function withNames(settings: readonly Setting[], configurations: readonly object[]): readonly Setting[] {
  const named = new Map<string, readonly Setting[]>();
  return settings.flatMap((setting) => {
    const depth = setting.path.indexOf(ANY_NAME);
    if (depth < 0) return setting;
    const above = setting.path.slice(0, depth);
    const table = above.join('.');
    const known = named.get(table);
    if (known !== undefined) return []; // this table has already been expanded
    const below = settings.filter(({ path }) => path[depth] === ANY_NAME && isBelow(path, above));
    const names = new Set(configurations.flatMap((one) => Object.keys(valueAt(one, above) ?? {})));
    for (const name of setting.reserved ?? []) names.delete(name);
    const all = [...names].flatMap((name) =>
      below.map((one) => ({ ...one, path: namedAs(one.path, [...above, name]) })),
    );
    named.set(table, all);
    return all;
  });
}

const isBelow = (path: readonly string[], above: readonly string[]) => above.every((part, at) => path[at] === part);

/** Returns the value at a path of nested tables, or undefined if a table on the path is missing. */
export function valueAt(configuration: object, path: readonly string[]): unknown {
  const inside = (at: unknown, part: string) => (Object(at) as Record<string, unknown>)[part]; // tables are objects
  return path.reduce<unknown>(inside, configuration);
}

function* settingsBelow(schema: JsonSchema, path: readonly string[]): Iterable<Setting> {
  const { properties, additionalProperties: named } = schema;
  for (const [key, child] of Object.entries(properties ?? {})) yield* settingsBelow(child, [...path, key]);
  if (named && 'properties' in named) {
    const reserved = properties && { reserved: Object.keys(properties) };
    for (const one of settingsBelow(named, [...path, ANY_NAME])) yield { ...one, ...reserved };
    return;
  }
  if (properties) return;
  assert(schema.description, 'a setting is described', path);
  const [mainType, alternative] = schema.anyOf ?? [];
  if (mainType !== undefined) {
    const { description, default: defaultValue } = schema;
    for (const one of settingsBelow({ ...mainType, description, default: defaultValue }, path))
      yield {
        ...one,
        word: alternative?.const,
        defaultText: schema.defaultText,
        ...(alternative?.items && { item: itemOf(alternative), acceptsOne: true }),
      };
    return;
  }
  yield {
    path,
    kind: kindOf(schema, path),
    description: schema.description,
    default: schema.default,
    defaultText: schema.defaultText,
    choices: schema.enum ?? schema.items?.enum,
    word: undefined,
    item: itemOf(schema),
    acceptsOne: schema.acceptsOne === true,
    isFractional: schema.type === 'number',
    minimum: schema.minimum,
    // zod bounds every integer by MAX_SAFE_INTEGER, which is not worth documenting.
    maximum: schema.maximum === Number.MAX_SAFE_INTEGER ? undefined : schema.maximum,
    secret: schema.secret === true,
  };
}

const itemOf = ({ items }: JsonSchema): Setting['item'] =>
  items && ((items.anyOf?.[0] ?? items).type === 'integer' ? 'number' : 'text');

function kindOf(schema: JsonSchema, path: readonly string[]): SettingKind {
  switch (schema.type) {
    case 'string':
      return 'text';
    case 'integer':
    case 'number':
      return 'number';
    case 'boolean':
      return 'boolean';
    case 'array':
      return 'list';
    case 'object':
      return 'map';
    default:
      assert(false, 'a setting has a type that can be parsed from text', path);
  }
}
