// Loads the configuration. Precedence: defaults < TOML file < environment < flags < values fixed by the application.
//
// All problems are collected in one pass and reported in one error, each with its source location. Loading opens no
// file other than the configuration file, its secret file and join.json, and creates nothing.

import { hostname } from 'node:os';
import { resolve } from 'node:path';
import { errorMessage } from '@robustmq/stdx/coded-error';
import { RuntimeError } from '../errors.js';
import { isLoopback, isWildcard } from './address.js';
import { type Environment, readEnvironment, settingOfVariable } from './environment.js';
import { recallJoin, withJoin } from './join-settings.js';
import { withLocalSecret } from './local-secret.js';
import { expandPaths } from './path-expansion.js';
import { limitRoles } from './program-roles.js';
import type { Config, Role, Settings } from './schema.js';
import { settingAt } from './schema-key-tree.js';
import { type ValidSettings, validate } from './schema-validation.js';
import { secretOnlyBridges } from './secret-detection.js';
import { type Assignment, asList, type SettingForm } from './setting-assignment.js';
import { isSetting, toDeclaredForm } from './setting-forms.js';
import { isSharedSetting } from './setting-owners.js';
import { environmentAssignments, flagAssignments, programAssignments, readFileContents } from './sources.js';
import { oneBrokerBecause } from './storage-settings.js';
import { literalValueWarning, warnOfFilters } from './suspicious-value-warnings.js';
import { matchTableNames } from './table-names.js';
import { explainUnknownKey, explainUnknownKeys } from './unknown-keys.js';
import { listProblems } from './validation-messages.js';

export type { Config };

export interface ConfigSources {
  /** The path of the TOML file, if any. */
  readonly file?: string | undefined;
  /** Default: the process environment. */
  readonly environment?: Environment;
  /** Settings as `key.path=value`. If a key is repeated, the last value wins. */
  readonly set?: readonly string[] | undefined;
  /** The flag `--data-path`. */
  readonly dataPath?: string | undefined;
  /** The roles that this program can run, which are also its default `roles`. Default: all. */
  readonly supportedRoles?: readonly Role[] | undefined;
  /** Settings that the application enforces regardless of configuration. */
  readonly program?: Readonly<Record<string, unknown>>;
  /** Default: the host name of this machine. */
  readonly hostName?: string;
  /** Whether the settings only serve to find a running server. Default: false. */
  readonly onlyLocatesServer?: boolean;
}

export interface LoadedConfig {
  readonly config: Config;
  /** The source location of each explicit setting, by dotted key. A missing key has its default value. */
  readonly origins: ReadonlyMap<string, string>;
  /** The explicit values, by dotted key. */
  readonly given: ReadonlyMap<string, unknown>;
  /**
   * `current` if any setting with two forms is written that way, and undefined if none is set. Output for scripts
   * names settings in the earlier form until then.
   */
  readonly form?: SettingForm | undefined;
  /** The absolute path of the TOML file; undefined without one. */
  readonly file?: string | undefined;
  /** The reason why mqtt.cluster.brokers defaults to a single active broker; undefined if it defaults to several. */
  readonly oneBrokerBecause?: string | undefined;
  /**
   * The host name of this machine, if it is advertised to other machines because no setting provides an address.
   * Otherwise undefined.
   */
  readonly assumedHost?: string | undefined;
  /** Warnings about values that are probably mistakes but do not prevent startup. */
  readonly warnings?: readonly string[];
  /** @internal Whether a cluster setting or a plug-in was given, or else an empty file. */
  readonly hasSharedSettings?: boolean;
  /** @internal Whether the file is empty, which asks for the defaults. */
  readonly hasEmptyFile?: boolean;
  /** @internal The assignments of all sources, in the form that the schema declares (setting-forms.ts). */
  readonly assignments?: readonly Assignment[];
  /** @internal The warnings about secrets that only a stored configuration can use. */
  readonly unusedSecrets?: readonly string[];
}

/** Reports all problems that loading has found. */
export class InvalidSettings extends RuntimeError {
  // Private, because errors are logged with their fields, and settings include secrets.
  readonly #problems: readonly string[];
  readonly #remainder: LoadedConfig | undefined;

  constructor(code: 'CONFIG_INVALID' | 'CONFIG_UNREADABLE', problems: readonly string[], remainder?: LoadedConfig) {
    super(code, listProblems(problems));
    this.#problems = problems;
    this.#remainder = remainder;
  }

  /** Returns an error that also has the problems which `check` finds in the valid settings. */
  async withProblemsOf(check: (remainder: LoadedConfig) => Promise<readonly string[]>): Promise<RuntimeError> {
    const more = this.#remainder === undefined ? [] : await check(this.#remainder);
    return new RuntimeError(this.code, listProblems([...this.#problems, ...more]));
  }
}

/** Only a broker reads these lists, so a malformed entry must stop nothing else. */
const WITHOUT_BROKER_LISTS = ['mqtt.topics.share_groups=[]', 'mqtt.topics.streams=[]'];

/** Throws CONFIG_UNREADABLE, CONFIG_INVALID or USAGE. */
export function loadConfig(sources: ConfigSources): LoadedConfig {
  try {
    return loadAll(sources);
  } catch (error) {
    try {
      const loaded = loadAll({ ...sources, set: [...(sources.set ?? []), ...WITHOUT_BROKER_LISTS] });
      const warnings = [...(loaded.warnings ?? []), `a broker would not start: ${errorMessage(error)}`];
      if (sources.onlyLocatesServer || !loaded.config.roles.includes('broker')) return { ...loaded, warnings };
    } catch {
      // Report the first error, which lists all problems.
    }
    throw error;
  }
}

function loadAll(sources: ConfigSources): LoadedConfig {
  const { settings: variables, ignored = [], ignoredValues } = sources.environment ?? readEnvironment();
  const warnings = ignored.map((name) =>
    explainUnknownKey({
      path: settingOfVariable(name),
      value: ignoredValues?.[name],
      origin: `environment ${name} is ignored`,
    }),
  );
  const warn = (warning: string): void => void warnings.push(warning);
  const { assignments: inFile = [], skipped = [] } =
    sources.file === undefined ? {} : readFileContents(sources.file, warn);
  const normalize = (source: readonly Assignment[]): readonly Assignment[] =>
    source
      .filter(({ path }) => isSetting(path))
      .map((one) => {
        const setting = settingAt(one.path);
        return expandPaths(setting ? { ...one, value: asList(one.value, setting) } : one, warn);
      });
  const all = [
    inFile,
    environmentAssignments(variables, warn),
    flagAssignments(sources.set ?? [], sources.dataPath),
    programAssignments(sources.program ?? {}),
  ];
  const unknown = all.flat().filter(({ path }) => !isSetting(path));
  const [file = [], environment = [], flags = [], program = []] = all.map(normalize);
  const specified = [file, matchTableNames(environment, [...file, ...flags], warn), flags, program];
  const { sources: written, record } = recallJoin(specified, warn);
  if (sources.supportedRoles) written.push(limitRoles(written.flat(), sources.supportedRoles, warn));
  const { assignments, problems: ofForms, refused } = toDeclaredForm(written, warn);
  warnings.push(...assignments.flatMap((assignment) => literalValueWarning(assignment) ?? []));
  warnOfFilters(assignments, warn);

  const incomplete = secretOnlyBridges(assignments);
  const unusedSecrets = Array.from(
    incomplete,
    (name) => `bridges.${name} has only secrets, so it is ignored until \`config apply\` stores a bridge of this name`,
  );
  warnings.push(...unusedSecrets);
  const used = assignments.filter(({ path: [table, name = ''] }) => table !== 'bridges' || !incomplete.has(name));
  const shared = used.filter(({ path }) => isSharedSetting(path.join('.')));
  const hasEmptyFile = sources.file !== undefined && inFile.length === 0;

  const { valid, problems: ofValues } = validate(
    used,
    [...skipped, ...unknown, ...refused].map(({ path }) => path),
  );
  const problems = [...skipped.map(({ problem }) => problem), ...explainUnknownKeys(unknown), ...ofForms, ...ofValues];
  const form = (['current', 'earlier'] as const).find((one) => assignments.some((each) => each.form === one));
  const loaded = valid && {
    ...complete(withJoin(valid, record, warn), sources, warnings),
    form,
    hasSharedSettings: hasEmptyFile || shared.length > 0,
    hasEmptyFile,
    assignments,
    unusedSecrets,
  };
  if (loaded !== undefined && problems.length === 0) return withLocalSecret(loaded);
  throw new InvalidSettings(skipped.length > 0 ? 'CONFIG_UNREADABLE' : 'CONFIG_INVALID', problems, loaded);
}

/** Adds the defaults that depend on other settings or on the machine. */
function complete(
  { settings, given, origins }: ValidSettings,
  sources: ConfigSources,
  warnings: readonly string[],
): LoadedConfig {
  const configuredHost = settings.advertise_host ?? settings.grpc.advertise?.host ?? derivedHost(settings);
  const hostName = sources.hostName ?? hostname();
  const config: Config = {
    ...settings,
    advertise_host: configuredHost ?? hostName,
    data_path: resolve(settings.data_path),
    journal: {
      ...settings.journal,
      replication_factor:
        settings.journal.replication_factor ??
        defaultReplicationFactor(settings.join?.length ?? settings.meta.peers.size),
    },
  };
  const file = sources.file === undefined ? undefined : resolve(sources.file);
  const assumedHost = configuredHost === undefined && hasOtherMachines(settings) ? hostName : undefined;
  return {
    config,
    given,
    origins,
    file,
    oneBrokerBecause: oneBrokerBecause(config),
    assumedHost,
    warnings,
  };
}

/** A cluster of three or more voters should survive the loss of any one node. @internal */
export function defaultReplicationFactor(voters: number): number {
  return voters >= 3 ? 3 : 1;
}

/** Derives the advertised host from the other settings, if possible. */
function derivedHost({ grpc, meta, node_id }: Settings): string | undefined {
  const { host } = grpc.bind;
  return isWildcard(host) ? meta.peers.get(node_id)?.host : host;
}

function hasOtherMachines({ meta }: Settings): boolean {
  return meta.backend === 'etcd' || [...meta.peers.values()].some(({ host }) => !isLoopback(host));
}
