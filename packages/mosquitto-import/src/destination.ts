// Where an import writes: the settings file, a directory of generated files next to it, and the data directory.

import {
  chmodSync,
  chownSync,
  constants,
  existsSync,
  mkdirSync,
  readFileSync,
  realpathSync,
  rmSync,
  statSync,
} from 'node:fs';
import { dirname, join, resolve } from 'node:path';
import { loadConfig, RuntimeError, readEnvironment } from '@robustmq/node-runtime';
import { type Account, serviceAccountOf, writeRequest } from '@robustmq/roles';
import { errorMessage } from '@robustmq/stdx/coded-error';
import { createPrivateFile } from '@robustmq/stdx/private-files';
import { nodeDisk } from '@robustmq/wal';
import type { Settings } from './settings.js';

/**
 * If the existing settings file has only these settings, the import replaces the file and preserves their values. The
 * file of the Debian package is an example.
 */
const IDENTITY = ['cluster_name', 'node_id', 'data_path'] as const;

/** Returns the settings to preserve. Errors: USAGE if the file exists and has other settings. */
export function identityIn(file: string): ReadonlyMap<string, string | number> {
  if (!existsSync(file)) return new Map();
  const refusal = (what: string): RuntimeError =>
    new RuntimeError(
      'USAGE',
      `${file} ${what}, and is not overwritten: move it away, or name a new file with --config`,
    );
  try {
    const { config, given } = loadConfig({ file, environment: readEnvironment({}) });
    const preserved = IDENTITY.filter((key) => given.has(key));
    if (preserved.length === given.size) return new Map(preserved.map((key) => [key, config[key]]));
  } catch {
    throw refusal('exists');
  }
  throw refusal('already has settings');
}

export class Destination {
  readonly file: string;
  /** A new directory for the generated files. */
  readonly directory: string;
  /** The new name of the file that is replaced, if there is one. */
  readonly backup: string | undefined;
  readonly #dataPath: string;
  /**
   * The account that will run the server, normally the owner of the data directory. Set only if root runs the import
   * for another account.
   */
  readonly #service: Account | undefined;

  constructor(file: string, dataPath: string) {
    this.file = resolve(file);
    this.directory = unusedPath(join(dirname(this.file), 'imported'));
    this.backup = existsSync(this.file) ? unusedPath(`${this.file}.before-import`) : undefined;
    this.#dataPath = dataPath;
    // The data directory may not exist yet, because systemd creates it at startup. In that case, the group of the
    // settings file identifies the service account.
    const { gid = 0 } = (process.getuid?.() === 0 && statSync(this.file, { throwIfNoEntry: false })) || {};
    this.#service = serviceAccountOf(dataPath) ?? (gid === 0 ? undefined : { uid: -1, gid });
  }

  /** Returns whether the server can read a file that this process can read. */
  isReadable(path: string): boolean {
    const service = this.#service;
    if (service === undefined) return true;
    const permits = (one: string, bit: number): boolean => {
      const { uid, gid, mode } = statSync(one);
      const shift = uid === service.uid ? 6 : gid === service.gid ? 3 : 0;
      return ((mode >> shift) & bit) !== 0;
    };
    const isReachable = (one: string): boolean =>
      one === dirname(one) || (permits(dirname(one), constants.X_OK) && isReachable(dirname(one)));
    // The systemd unit makes /home inaccessible to the server.
    return [path, realpathSync(path)].every(
      (one) => !one.startsWith('/home/') && isReachable(one) && permits(one, constants.R_OK),
    );
  }

  /** Writes the files and calls `fill` for the data directory. The settings file appears last, or not at all. */
  async write(settings: Settings, toml: string, fill: (() => Promise<void>) | undefined): Promise<void> {
    const temporary = unusedPath(`${this.file}.tmp`);
    try {
      try {
        if (settings.files.size > 0) await this.#writeFiles(settings.files);
        await this.#writeFile(temporary, toml);
        if (this.backup !== undefined) await this.#writeFile(this.backup, readFileSync(this.file));
      } catch (error) {
        const message = `the settings cannot be written next to ${this.file}: ${errorMessage(error)}`;
        throw new RuntimeError('USAGE', message, { cause: error });
      }
      await fill?.();
      try {
        await nodeDisk().rename(temporary, this.file);
      } catch (error) {
        // Block startup. The messages were imported but the access rules were not, so a node would serve the messages
        // to any local client.
        if (fill !== undefined) await writeRequest(nodeDisk(), this.#dataPath, 'restoring');
        const message = `${this.file} cannot be replaced: ${errorMessage(error)}. Empty ${this.#dataPath} and import again`;
        throw new RuntimeError('USAGE', message, { cause: error });
      }
    } catch (error) {
      for (const path of [temporary, this.directory, this.backup ?? temporary])
        rmSync(path, { recursive: true, force: true });
      throw error;
    }
  }

  async #writeFiles(files: ReadonlyMap<string, Buffer>): Promise<void> {
    mkdirSync(this.directory, { mode: 0o700 });
    this.#share(this.directory, 0o750);
    for (const [name, content] of files) await this.#writeFile(join(this.directory, name), content);
  }

  /** The files contain secrets, so only their owner and the service can read them. */
  async #writeFile(path: string, content: Buffer | string): Promise<void> {
    await using file = await createPrivateFile(path);
    await file.writeFile(content);
    await file.sync();
    this.#share(path, 0o640);
  }

  #share(path: string, mode: number): void {
    if (this.#service === undefined) return;
    chownSync(path, 0, this.#service.gid);
    chmodSync(path, mode);
  }
}

function unusedPath(path: string): string {
  for (let count = 1; ; count++) {
    const candidate = count === 1 ? path : `${path}-${count}`;
    if (!existsSync(candidate)) return candidate;
  }
}
