// Configuration: defaults < TOML file < environment < flags < what the program itself fixes.
//
// Everything wrong is found in one pass and told in one error, each with the place it was written. No file but
// the configuration is opened, and nothing is created.

import { hostname } from 'node:os';
import { resolve } from 'node:path';
import { nearestKey } from '@robustmq/stdx/nearest-key';
import { maskUrlsIn } from '@robustmq/stdx/url-secrets';
import { RuntimeError } from '../errors.js';
import { isLoopback, isWildcard } from './address.js';
import type { Assignment } from './assignment.js';
import { type Environment, readEnvironment, settingOfVariable } from './environment.js';
import { explainIssue } from './explain-issue.js';
import { literalValueWarning } from './literal-values.js';
import { withIntendedPaths } from './paths.js';
import { configSchema, ROLES, type Settings } from './schema.js';
import { allSettings, isTable, namedAs, settingAt, settingsIn, valueAt } from './setting-tree.js';
import { environmentAssignments, fileAssignments, flagAssignments, programAssignments } from './sources.js';
import { oneBrokerBecause } from './storage-settings.js';

/** The settings of a node, checked, with what depends on the machine filled in. Keys as in the file. */
export interface Config extends Settings {
  readonly advertise_host: string;
  /** Absolute. */
  readonly data_path: string;
  readonly journal: Settings['journal'] & { readonly replication_factor: number };
}

export interface ConfigSources {
  /** The path of a TOML file; without it there is none. */
  readonly file?: string | undefined;
  /** The environment; that of the process when absent. */
  readonly environment?: Environment;
  /** Settings as `key.path=value`; of two for one key the later counts. */
  readonly set?: readonly string[] | undefined;
  /** The flag `--data-path`. */
  readonly dataPath?: string | undefined;
  /** Settings that the program sets whatever its configuration says: `{ roles: ['meta'] }` for meta-only. */
  readonly program?: Readonly<Record<string, unknown>>;
  /** The name of this machine; asked of the system when absent. */
  readonly hostName?: string;
}

export interface LoadedConfig {
  readonly config: Config;
  /** The place where each setting was given, by its dotted key; a key that is missing has its default. */
  readonly origins: ReadonlyMap<string, string>;
  /** The settings as given, by their dotted key. */
  readonly given: ReadonlyMap<string, unknown>;
  /** The absolute path of the TOML file; undefined without one. */
  readonly file?: string | undefined;
  /** Why one broker at a time serves a cluster where mqtt.cluster.brokers is not given; undefined when several do. */
  readonly oneBrokerBecause?: string | undefined;
  /** The name of this machine, where other machines are to reach this node by it for want of a setting. */
  readonly assumedHost?: string | undefined;
  /** A sentence for each value or variable that does not stop a start, and is probably a mistake. */
  readonly warnings?: readonly string[];
}

/** Throws CONFIG_UNREADABLE, CONFIG_INVALID or USAGE. */
export function loadConfig(sources: ConfigSources): LoadedConfig {
  const { settings: variables, ignored = [] } = sources.environment ?? readEnvironment();
  const warnings = [
    ...unknownKeys(
      ignored.map((name) => ({ path: settingOfVariable(name), origin: `environment ${name} is ignored` })),
    ),
  ];
  const warn = (warning: string): void => void warnings.push(warning);
  const assignments = [
    ...(sources.file === undefined ? [] : fileAssignments(sources.file, warn)),
    ...environmentAssignments(variables, warn),
    ...flagAssignments(sources.set ?? [], sources.dataPath),
    ...programAssignments(sources.program ?? {}),
  ].map((assignment) => withIntendedPaths(assignment, warn));
  refuse(unknownKeys(assignments));
  warnings.push(...assignments.flatMap((assignment) => literalValueWarning(assignment) ?? []));

  const { tree, given, origins } = merge(assignments);
  const checked = configSchema.safeParse(withDefaultRoles(tree), { reportInput: true, jitless: true }); // it checks once
  if (!checked.success) {
    refuse(checked.error.issues.map((issue) => explainIssue(issue, (path) => originOf(origins, path))));
  }
  const settings = checked.data as Settings; // success: refuse() threw otherwise
  const configuredHost = settings.advertise_host ?? ownHost(settings);
  const hostName = sources.hostName ?? hostname();
  const config: Config = {
    ...settings,
    advertise_host: configuredHost ?? hostName,
    data_path: resolve(settings.data_path),
    journal: {
      ...settings.journal,
      replication_factor: settings.journal.replication_factor ?? usualReplication(settings),
    },
  };
  const file = sources.file === undefined ? undefined : resolve(sources.file);
  const assumedHost = configuredHost === undefined && hasOtherMachines(settings) ? hostName : undefined;
  return { config, given, origins, file, oneBrokerBecause: oneBrokerBecause(config), assumedHost, warnings };
}

/** The place where the setting, or the nearest one above it, was given. */
export function originOf(origins: ReadonlyMap<string, string>, path: readonly string[]): string | undefined {
  for (let depth = path.length; depth > 0; depth--) {
    const origin = origins.get(path.slice(0, depth).join('.'));
    if (origin !== undefined) return origin;
  }
  return undefined;
}

function unknownKeys(assignments: readonly Omit<Assignment, 'value'>[]): readonly string[] {
  return assignments.flatMap(({ path, origin }) => {
    if (settingAt(path)) return [];
    const key = path.join('.');
    if (isTable(path)) return [`${origin}: ${key} is a table of settings and takes no value itself`];
    const keys = allSettings().map(({ path: own }) => namedAs(own, path).join('.'));
    const meant = meantKeys(path, keys);
    const hint = meant.length > 0 ? `did you mean ${meant.join(', or ')}?` : '`config print` lists all settings';
    return [`${origin}: unknown setting ${key}; ${hint}`];
  });
}

/** Settings that are named when the written key may mean each of them. */
const MEANT_MAX = 3;
/** Names that other programs use for the address on which they listen. */
const CALLED_BIND = new Set(['port', 'host', 'address', 'listen', 'listener']);

/**
 * Settings that have all names of what was written, in their order: `tcp.bind` is `mqtt.listeners.tcp.bind`, and no
 * other `bind`. Without one, the setting that is spelled most like it.
 */
function meantKeys(path: readonly string[], keys: readonly string[]): readonly string[] {
  const last = path.at(-1) ?? '';
  const names = CALLED_BIND.has(last) ? [...path.slice(0, -1), 'bind'] : path;
  const found = keys.filter((key) => hasInOrder(key.split('.'), names));
  if (found.length > 0) return found.slice(0, MEANT_MAX);
  const nearest = nearestKey(path.join('.'), keys);
  return nearest === undefined ? [] : [nearest];
}

function hasInOrder(all: readonly string[], names: readonly string[]): boolean {
  let at = 0;
  for (const one of all) if (one === names[at]) at++;
  return at === names.length && all.at(-1) === names.at(-1);
}

function refuse(problems: readonly string[]): void {
  if (problems.length === 0) return;
  const [only] = problems;
  const text =
    problems.length === 1
      ? `${only}`
      : `${problems.length} settings are wrong:\n${problems.map((p) => `  ${p}`).join('\n')}`;
  throw new RuntimeError('CONFIG_INVALID', maskUrlsIn(text));
}

interface MergedSettings {
  readonly tree: Record<string, unknown>;
  readonly given: ReadonlyMap<string, unknown>;
  readonly origins: ReadonlyMap<string, string>;
}

/** Merges assignments: later ones win. One to a whole map replaces it; one to a key of it changes that key only. */
function merge(assignments: readonly Assignment[]): MergedSettings {
  const tree: Record<string, unknown> = {};
  const given = new Map<string, unknown>();
  const origins = new Map<string, string>();
  for (const { path, value, origin } of assignments) {
    let table = tree;
    for (const part of path.slice(0, -1)) {
      const below = table[part];
      const next = isPlainTable(below) ? below : {};
      table[part] = next;
      table = next;
    }
    table[path[path.length - 1] ?? ''] = value;
    origins.set(path.join('.'), origin);
  }
  for (const { path } of settingsIn(tree)) {
    const value = valueAt(tree, path);
    if (value !== undefined) given.set(path.join('.'), value);
  }
  return { tree, given, origins };
}

/** Gives a node without named roles all roles but meta, where another service keeps the metadata. */
function withDefaultRoles(tree: Record<string, unknown>): Record<string, unknown> {
  const { meta } = tree;
  if (tree['roles'] !== undefined || !isPlainTable(meta) || meta['backend'] !== 'etcd') return tree;
  return { ...tree, roles: ROLES.filter((role) => role !== 'meta') };
}

function isPlainTable(value: unknown): value is Record<string, unknown> {
  return typeof value === 'object' && value !== null && !Array.isArray(value) && !(value instanceof Date);
}

/**
 * The usual number of copies. From three nodes on a cluster is expected to outlive the loss of any one of them, records
 * included.
 */
function usualReplication({ meta }: Settings): number {
  return meta.peers.size >= 3 ? 3 : 1;
}

/** The host at which others reach this node, as far as other settings than advertise_host say so. */
function ownHost({ grpc, meta, node_id }: Settings): string | undefined {
  const { host } = grpc.bind;
  return isWildcard(host) ? meta.peers.get(node_id)?.host : host;
}

function hasOtherMachines({ meta }: Settings): boolean {
  return meta.backend === 'etcd' || [...meta.peers.values()].some(({ host }) => !isLoopback(host));
}
