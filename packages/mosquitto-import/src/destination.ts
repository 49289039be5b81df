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
import type { FileHandle } from 'node:fs/promises';
import { dirname, join, resolve } from 'node:path';
import { loadConfig, RuntimeError, readEnvironment } from '@robustmq/node-runtime';
import { type Account, removeRequest, serviceAccountOf } from '@robustmq/roles';
import { errorMessage } from '@robustmq/stdx/coded-error';
import { nodeDisk, writePrivateFileDurably } from '@robustmq/wal';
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

  /**
   * Writes the files and calls `fill` for the data directory. The settings file appears last, or not at all. Startup
   * stays blocked until then, because a node without the access rules would serve the messages to any local client.
   */
  async write(settings: Settings, toml: string, fill: (() => Promise<void>) | undefined): Promise<void> {
    let filling: Promise<void> | undefined;
    try {
      if (settings.files.size > 0) await this.#writeFiles(settings.files);
      if (this.backup !== undefined)
        await writePrivateFileDurably(this.backup, (file) => this.#writeShared(file, readFileSync(this.file)));
      await writePrivateFileDurably(this.file, async (file) => {
        await this.#writeShared(file, toml);
        filling = fill?.();
        await filling;
      });
    } catch (cause) {
      for (const path of [this.directory, this.backup]) if (path) rmSync(path, { recursive: true, force: true });
      await filling; // its error keeps its own code
      const message = filling
        ? `${this.file} cannot be replaced: ${errorMessage(cause)}. Empty ${this.#dataPath} and import again`
        : `the settings cannot be written next to ${this.file}: ${errorMessage(cause)}`;
      throw new RuntimeError('USAGE', message, { cause });
    }
    if (fill !== undefined) await removeRequest(nodeDisk(), this.#dataPath);
  }

  async #writeFiles(files: ReadonlyMap<string, Buffer>): Promise<void> {
    mkdirSync(this.directory, { mode: 0o700 });
    if (this.#service !== undefined) {
      chownSync(this.directory, 0, this.#service.gid);
      chmodSync(this.directory, 0o750);
    }
    for (const [name, content] of files)
      await writePrivateFileDurably(join(this.directory, name), (file) => this.#writeShared(file, content));
  }

  /** The files contain secrets, so only their owner and the service can read them. */
  async #writeShared(file: FileHandle, content: Buffer | string): Promise<void> {
    if (this.#service !== undefined) {
      await file.chown(0, this.#service.gid);
      await file.chmod(0o640);
    }
    await file.writeFile(content);
  }
}

function unusedPath(path: string): string {
  for (let count = 1; ; count++) {
    const candidate = count === 1 ? path : `${path}-${count}`;
    if (!existsSync(candidate)) return candidate;
  }
}
