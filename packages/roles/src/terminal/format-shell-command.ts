// Formats a command of this program so that it can be pasted from the screen or the log into a shell on this machine.

import { existsSync, realpathSync } from 'node:fs';
import { delimiter, dirname, isAbsolute, join, relative, sep } from 'node:path';
import { type LoadedConfig, publicName, publicValue, readEnvironment } from '@robustmq/node-runtime';
import { settingAt } from '@robustmq/node-runtime/internal';
import { shellQuoted } from '@robustmq/stdx/shell-quoting';

/**
 * Settings that a command needs to connect to the metadata. On metadata nodes, the address comes from the data
 * directory.
 */
const NEEDED = /^(grpc\.(secret|tls\.)|meta\.(backend|etcd\.))/;
/** Settings that must be consistent with the NEEDED settings. */
const RELATED = /^(cluster_name$|node_id$|roles$|grpc\.|meta\.)/;

const IS_WINDOWS = process.platform === 'win32';

interface ThisProgram {
  readonly app: { readonly name: string };
  readonly loaded: LoadedConfig;
}

/** Returns the command with the flags that locate this server. Secrets are omitted. */
export function suggestedCommand(
  { app, loaded }: ThisProgram,
  command: string,
  bundle = process.argv[1] ?? '',
): string {
  return [programAt(app.name, bundle), command, ...flagsOf(loaded)].join(' ');
}

/** Returns a command for a stopped server, with the data directory and the settings that identify its node. */
export function suggestedOfflineCommand(
  { app, loaded }: ThisProgram,
  command: string,
  bundle = process.argv[1] ?? '',
): string {
  const flags = [
    `--data-path ${shellQuoted(loaded.config.data_path)}`,
    ...settingFlags(loaded, /^journal\.data_dirs$/),
  ];
  return [programAt(app.name, bundle), command, ...flags].join(' ');
}

/** Replaces `robust-server` at the start of an output line with the name of the running program. */
export function commandOf(program: string, line: string): string {
  return line.replace(/^( *)robust-server (?=[a-z])/, `$1${program} `);
}

/** The single executable presents its bundles as if it were a directory. */
const isInExecutable = (bundle: string): boolean => dirname(bundle) === process.execPath;

/**
 * Returns the launcher of a bundle. It is in a `bin` directory. That directory is in a clone of the repository, next to
 * the bundle, or next to the bundle's directory.
 */
function launcherOf(name: string, bundle: string): string | undefined {
  const directory = dirname(bundle);
  const launcherInClone = directory.endsWith(join('apps', name, 'dist')) ? [join(directory, '../../../bin', name)] : [];
  const places = [...launcherInClone, join(directory, 'bin', name), join(directory, '..', 'bin', name)];
  return places.find((path) => existsSync(path));
}

/** Returns the absolute path that starts this program, or undefined if it has neither a launcher nor an executable. */
export function programPath(name: string, bundle = process.argv[1] ?? ''): string | undefined {
  if (!isInExecutable(bundle)) return launcherOf(name, bundle);
  if (name === 'robust-server') return process.execPath;
  // The name of a link selects the other programs, so the link is not resolved.
  const link = process.argv0.includes(sep) ? process.argv0 : programOnPath(name);
  return link === undefined ? undefined : join(realpathSync(dirname(link)), name);
}

/** Returns the command that invokes the launcher: its name if it is on the PATH, otherwise its path. */
function programAt(name: string, bundle: string): string {
  if (isInExecutable(bundle)) return shellQuoted(process.argv0); // as the user typed it, so it may be a link
  const launcher = launcherOf(name, bundle);
  if (launcher === undefined) return name; // running from source
  const found = programOnPath(name);
  // A package manager links the launcher beside the bundle, or on Windows wraps it in a batch file.
  const own = [realpathSync(launcher), join(dirname(bundle), `${name}.launcher.mjs`)];
  return found !== undefined && (IS_WINDOWS || own.includes(realpathSync(found)))
    ? name
    : shellQuoted(relativeToCwd(launcher));
}

/** Returns a relative path if possible. It must contain a slash, or the shell would search the PATH. */
function relativeToCwd(path: string): string {
  const short = relative('', path);
  if (short.startsWith('..') || isAbsolute(short)) return path;
  return short.includes(sep) ? short : `.${sep}${short}`;
}

/** Searches the PATH for a program. */
function programOnPath(name: string): string | undefined {
  const { path = '' } = readEnvironment();
  return path
    .split(delimiter)
    .flatMap((directory) => (IS_WINDOWS ? ['.exe', '.cmd'] : ['']).map((suffix) => join(directory, name + suffix)))
    .find((path) => existsSync(path));
}

const originOf = (origins: LoadedConfig['origins'], key: string): string =>
  origins.get(key) ?? [...origins].find(([at]) => at.startsWith(`${key}.`))?.[1] ?? '';

/** Returns the flags with which a command finds the running server. */
function flagsOf({ config, given, origins, file }: LoadedConfig): string[] {
  const givenByUser = [...given.keys()].filter((key) => originOf(origins, key) !== 'this program');
  if (config.roles.includes('meta') && !givenByUser.some((key) => NEEDED.test(key)))
    return given.has('grpc.bind') ? [`--data-path ${shellQuoted(config.data_path)}`] : [];
  return settingFlags({ given, origins, file });
}

/**
 * Returns the flags that name the configuration file, and flags for related settings that were given outside the file.
 * `more` selects additional settings.
 */
function settingFlags(
  { given, origins, file }: Pick<LoadedConfig, 'given' | 'origins' | 'file'>,
  more = /^$/,
): string[] {
  const isRelevant = (key: string) => RELATED.test(key) || more.test(key);
  const notInFile = [...given.keys()].filter(
    (key) => isRelevant(key) && /^(flag|environment) /.test(originOf(origins, key)),
  );
  return [
    ...(file === undefined ? [] : [`--config ${shellQuoted(file)}`]),
    ...notInFile.flatMap((key) => assignmentsOf(key, given.get(key))).map((one) => `--set ${shellQuoted(one)}`),
  ];
}

function assignmentsOf(key: string, value: unknown): string[] {
  // Every user of the machine can read a process's arguments. The command takes a secret from its variable instead.
  if (settingAt(key.split('.'))?.secret) return [];
  if (Array.isArray(value)) return [`${key}=${value.join(',')}`];
  if (typeof value !== 'object' || value === null) return [`${publicName(key)}=${publicValue(key, value)}`];
  return Object.entries(value).map(([name, one]) => `${key}.${name}=${one}`);
}
