// A command of this program as it is typed on this machine, to be copied from the screen or the log.

import { existsSync, realpathSync } from 'node:fs';
import { delimiter, dirname, isAbsolute, join, relative } from 'node:path';
import { type LoadedConfig, readEnvironment } from '@robustmq/node-runtime';

/**
 * Settings without which a command cannot speak to the metadata. Its address is found by the data directory, on nodes
 * that have it.
 */
const NEEDED = /^(grpc\.(secret|tls\.)|meta\.(backend|etcd\.))/;
/** Settings that must fit the needed ones. */
const RELATED = /^(cluster_name$|node_id$|roles$|grpc\.|meta\.)/;

interface ThisProgram {
  readonly app: { readonly name: string };
  readonly loaded: LoadedConfig;
}

/**
 * The command with the flags by which it finds the server of this configuration. The reader fills in a secret: only its
 * name is there.
 */
export function typedCommand({ app, loaded }: ThisProgram, command: string, bundle = process.argv[1] ?? ''): string {
  return [programAt(app.name, bundle), command, ...flagsOf(loaded)].join(' ');
}

/** A command that opens the directory of a stopped server, with the settings that say whose directory that is. */
export function typedForStopped({ app, loaded }: ThisProgram, command: string, bundle = process.argv[1] ?? ''): string {
  const flags = [`--data-path ${quoted(loaded.config.data_path)}`, ...settingsOf(loaded, /^journal\.data_dirs$/)];
  return [programAt(app.name, bundle), command, ...flags].join(' ');
}

/** Returns a line of an answer for the terminal: its commands name the program that prints them, not robust-server. */
export function commandOf(program: string, line: string): string {
  return line.replace(/^( *)robust-server (?=[a-z])/, `$1${program} `);
}

/**
 * The launcher lies in a clone's `bin`, beside the bundle that runs, or beside its folder. Its name is enough when the
 * shell finds it by that, and the path from here where it lies below.
 */
function programAt(name: string, bundle: string): string {
  const folder = dirname(bundle);
  const ofClone = folder.endsWith(join('apps', name, 'dist')) ? [join(folder, '../../../bin', name)] : [];
  const places = [...ofClone, join(folder, 'bin', name), join(folder, '..', 'bin', name)];
  const launcher = places.find((path) => existsSync(path));
  if (launcher === undefined) return name; // whoever runs from the sources knows how
  const found = programOnPath(name);
  return found !== undefined && realpathSync(found) === realpathSync(launcher) ? name : quoted(fromHere(launcher));
}

/** The shell takes a word for a path when a slash is in it. */
function fromHere(path: string): string {
  const short = relative('', path);
  if (short.startsWith('..') || isAbsolute(short)) return path;
  return short.includes('/') ? short : `./${short}`;
}

/** Where the shell finds a program. */
export function programOnPath(name: string): string | undefined {
  const { path = '' } = readEnvironment();
  return path
    .split(delimiter)
    .map((folder) => join(folder, name))
    .find((path) => existsSync(path));
}

function flagsOf({ config, given, origins, file }: LoadedConfig): string[] {
  const originOf = (key: string) => [...origins].find(([at]) => at === key || at.startsWith(`${key}.`))?.[1] ?? '';
  const typed = [...given.keys()].filter((key) => originOf(key) !== 'this program');
  if (config.roles.includes('meta') && !typed.some((key) => NEEDED.test(key)))
    return given.has('grpc.bind') ? [`--data-path ${quoted(config.data_path)}`] : [];
  return settingsOf({ given, origins, file });
}

/** The file of the configuration, and the related settings that were given beside it; `more` are others to name. */
function settingsOf({ given, origins, file }: Pick<LoadedConfig, 'given' | 'origins' | 'file'>, more = /^$/): string[] {
  const originOf = (key: string) => [...origins].find(([at]) => at === key || at.startsWith(`${key}.`))?.[1] ?? '';
  const isMeant = (key: string) => RELATED.test(key) || more.test(key);
  const notInFile = [...given.keys()].filter((key) => isMeant(key) && /^(flag|environment) /.test(originOf(key)));
  return [
    ...(file === undefined ? [] : [`--config ${quoted(file)}`]),
    ...notInFile.flatMap((key) => assignmentsOf(key, given.get(key))).map((one) => `--set ${quoted(one)}`),
  ];
}

function assignmentsOf(key: string, value: unknown): string[] {
  if (/secret|password/.test(key)) return [`${key}=SECRET`];
  if (Array.isArray(value)) return [`${key}=${value.join(',')}`];
  if (typeof value !== 'object' || value === null) return [`${key}=${value}`];
  return Object.entries(value).map(([name, one]) => `${key}.${name}=${one}`);
}

const quoted = (text: string): string => (/^[\w./:=,@+-]+$/.test(text) ? text : `'${text.replaceAll("'", "'\\''")}'`);
