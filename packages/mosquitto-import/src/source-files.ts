// Finds and reads Mosquitto's files. If Mosquitto ran in a container, its paths do not exist on this machine,
// or belong to another Mosquitto.

import { readdirSync, readFileSync, realpathSync, statSync } from 'node:fs';
import { basename, dirname, isAbsolute, join, resolve } from 'node:path';
import { RuntimeError } from '@robustmq/node-runtime';
import { MiB } from '@robustmq/stdx/byte-size';
import { errorMessage } from '@robustmq/stdx/coded-error';
import { plural } from '@robustmq/stdx/internal/wording';
import { decodeWithoutComments } from '@robustmq/stdx/text-file';
import type { MosquittoFile, MosquittoLine } from './bridges/convert-mosquitto-bridges.js';
import { mosquittoLines } from './bridges/convert-mosquitto-bridges.js';
import type { Report } from './report.js';

const FILE_BYTES_MAX = 256 * MiB;
/** The paths at which Mosquitto's configuration directory is usually mounted inside a container. */
const CONFIG_DIRECTORY = /^\/(?:(?:mosquitto|mqtt)\/config|etc\/mosquitto)(?:\/|$)/;
const CONTAINER_ROOT = /^\/(?:mosquitto|mqtt)\//;
/** The directories that both a container and a Mosquitto on this machine may have. */
const STANDARD_DIRECTORY = /^\/(?:mosquitto|mqtt|etc\/mosquitto|var\/lib\/mosquitto)(?=\/|$)/;

export class SourceFiles {
  readonly #conf: string;
  readonly #report: Report;
  readonly #mappings: readonly (readonly [from: string, to: string])[];

  /** `mappings` are the values of `--map`. Errors: USAGE. */
  constructor(conf: string, mappings: readonly string[], report: Report) {
    this.#conf = resolve(conf);
    this.#report = report;
    this.#mappings = mappings.map(parseMapping).sort(([a], [b]) => b.length - a.length);
  }

  /** Reads mosquitto.conf, with the lines of included files at the position of their `include_dir`. Errors: USAGE. */
  async readConf(): Promise<{ readonly files: MosquittoFile[]; readonly lines: MosquittoLine[] }> {
    const files: MosquittoFile[] = [];
    const read = (name: string): MosquittoLine[] => {
      const file = { name, text: readText(name) };
      files.push(file);
      return mosquittoLines(file);
    };
    try {
      // Mosquitto ignores include_dir in an included file.
      const lines = read(this.#conf).flatMap((line) =>
        line.option === 'include_dir' ? this.#included(line).flatMap(read) : [line],
      );
      return { files, lines };
    } catch (error) {
      throw new RuntimeError('USAGE', `${this.#conf} cannot be imported: ${errorMessage(error)}`, { cause: error });
    }
  }

  #included(line: MosquittoLine): string[] {
    const listed = this.use(line, (directory) => {
      const names = confFilesIn(directory);
      this.#report.add('imported', `${plural(names.length, 'file')} from ${directory}`);
      return names;
    });
    return listed ?? [];
  }

  /** Calls `read` with the local path of the file that a line names. Reports an error if that fails. */
  use<Value>(line: MosquittoLine, read: (path: string) => Value): Value | undefined {
    try {
      const path = this.locate(line, line.value);
      if (path !== undefined) return read(path);
      this.#report.add('errors', `${line.option}: ${notFound(line.value)}`, line);
    } catch (error) {
      this.#report.add('errors', `${line.option}: ${errorMessage(error)}`, line);
    }
    return undefined;
  }

  /**
   * Returns the local path, or undefined if there is none. Throws the system error if access is denied. Errors: USAGE
   * if the path is ambiguous, because the wrong file could have fewer restrictions.
   */
  locate(line: MosquittoLine, written: string): string | undefined {
    const unquoted = written.replace(/^"(.*)"$/, '$1');
    const slashed = unquoted.replaceAll('\\', '/');
    const mapping = this.#mappings.find(([from]) => `${slashed}/`.startsWith(`${from}/`));
    const candidates = mapping ? [join(mapping[1], slashed.slice(mapping[0].length))] : this.#candidates(unquoted);
    const [path, ...others] = written === '' ? [] : candidates.filter(exists);
    if (path === undefined) return undefined;
    const other = others.find((one) => realpathSync(one) !== realpathSync(path));
    const from = STANDARD_DIRECTORY.exec(slashed)?.[0] ?? slashed;
    if (other !== undefined) {
      const choices = [path, other].map((local) => {
        const rest = slashed.slice(from.length).replace(/\/+$/, '');
        const to = resolve(local);
        return to.endsWith(rest) ? `--map ${from}=${to.slice(0, to.length - rest.length)}` : `--map ${slashed}=${to}`;
      });
      throw new RuntimeError('USAGE', `both ${path} and ${other} exist. Choose with ${choices.join(' or ')}`);
    }
    if (mapping === undefined && path === resolve(slashed) && others.length === 0 && this.#mayBeForeign(slashed))
      throw new RuntimeError(
        'USAGE',
        `${path} may belong to another Mosquitto. If it is a path in a container, add --map ${from}=LOCAL_PATH; otherwise add --map ${from}=${from}`,
      );
    if (path !== resolve(written)) this.#report.add('differs', `${written} is read from ${path}`, line);
    return path;
  }

  /** Returns whether the path is that of an installed Mosquitto, although mosquitto.conf is somewhere else. */
  #mayBeForeign(path: string): boolean {
    return STANDARD_DIRECTORY.test(path) && !STANDARD_DIRECTORY.test(this.#conf);
  }

  #candidates(path: string): string[] {
    const slashed = path.replaceAll('\\', '/');
    const directory = dirname(this.#conf);
    const local = [resolve(path)];
    if (!isAbsolute(path)) return [...local, resolve(directory, slashed), resolve(directory, '..', slashed)];
    if (CONFIG_DIRECTORY.test(path)) return [...local, join(directory, path.replace(CONFIG_DIRECTORY, ''))];
    if (!CONTAINER_ROOT.test(path)) return local;
    const rest = path.replace(CONTAINER_ROOT, '');
    const isConfigDirectory = /^conf(?:ig)?$/.test(basename(directory));
    return [...local, ...(isConfigDirectory ? [join(directory, '..', rest)] : []), join(directory, rest)];
  }
}

export const notFound = (path: string): string =>
  `${path} does not exist. If it is a path in a container, add --map CONTAINER_PATH=LOCAL_PATH`;

function parseMapping(mapping: string): readonly [string, string] {
  const [, from, to] = /^([^=]+)=(.+)$/.exec(mapping) ?? [];
  if (from === undefined || to === undefined)
    throw new RuntimeError('USAGE', `--map ${mapping} must have the form /mosquitto/data=/srv/mosquitto/data`);
  return [from.replaceAll('\\', '/').replace(/\/+$/, ''), resolve(to)];
}

function exists(path: string): boolean {
  try {
    return statSync(path, { throwIfNoEntry: false }) !== undefined;
  } catch (error) {
    if (error instanceof Object && 'code' in error && error.code === 'ENOTDIR') return false;
    throw error;
  }
}

/** Mosquitto compares names character by character, ignoring case first: A, a, B, b. */
function confFilesIn(directory: string): string[] {
  const keyOf = (name: string): Buffer => Buffer.from(name.replace(/./g, (one) => one.toUpperCase() + one));
  return readdirSync(directory)
    .filter((name) => /.\.conf$/.test(name))
    .sort((a, b) => keyOf(a).compare(keyOf(b)))
    .map((name) => join(directory, name));
}

export function readBytes(path: string): Buffer {
  const stats = statSync(path);
  if (!stats.isFile()) throw new RuntimeError('CONFIG_INVALID', `${path} is not a file`);
  if (stats.size > FILE_BYTES_MAX)
    throw new RuntimeError('CONFIG_INVALID', `${path} is larger than ${FILE_BYTES_MAX / MiB} MiB`);
  return readFileSync(path);
}

/** Reads a text file. As in Mosquitto, comments may be in any encoding. */
export function readText(path: string): string {
  return decodeWithoutComments(readBytes(path), path);
}
