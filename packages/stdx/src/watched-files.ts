// Keeps a value, such as a certificate or a list of users, current with the files that it is parsed from.
//
//   - The value is replaced atomically. If the files fail to load, it stays in effect, and `failure` has the cause.
//   - Files that load, but have a problem, are used at startup, because there are no others. Later ones are refused if
//     they add a problem.
//   - Files are polled and compared by content. Renewal tools replace files, directories or symlinks in different ways,
//     and file system events miss some of them.

import { assert } from './assert.js';
import type { Clock, Timer } from './clock.js';
import { errorMessage } from './coded-error.js';
import { crc32 } from './crc32.js';
import type { Logger } from './logger.js';
import { SerialQueue } from './serial-queue.js';

/** The content of each file, by path. */
export type FileContents = ReadonlyMap<string, Buffer>;

/** A reason why files that can be loaded do not work. */
export interface FileProblem {
  /** The same for the same problem in another version of the files. */
  readonly kind: string;
  readonly message: string;
  /** The files withdraw credentials, so they apply despite this problem. */
  readonly isWithdrawal?: boolean;
}

export interface WatchedFilesOptions<Value> {
  /** Names the files in messages, such as `the password file`. */
  readonly what: string;
  readonly read: () => Promise<FileContents>;
  /** Throws if the contents are invalid. */
  readonly parse: (contents: FileContents) => Value;
  /** Called at each poll, because time adds and removes problems. Must not reject. */
  readonly problemsOf?: (value: Value) => Promise<readonly FileProblem[]>;
  /** Returns why a value must not replace the one in use, although a start would accept it. @internal */
  readonly refusalOf?: (value: Value, inUse: Value) => string | undefined;
  /** Returns a message if the value has expired or expires soon. */
  readonly expiryOf?: (value: Value) => string | undefined;
  readonly clock: Clock;
  readonly logger: Logger;
}

export type ReloadOutcome = 'replaced' | 'same' | 'refused';

/** The state of watched files, for reports. */
export interface FileStatus {
  /** Why the last reload failed. Undefined while the value matches the files. */
  readonly failure: string | undefined;
  /** Why the files in use make connections fail. */
  readonly problem?: string | undefined;
  /** Set if a certificate, CA or revocation list in use has expired or expires soon. */
  readonly expiry?: string | undefined;
  /** Returns the files that were reloaded since the previous call, also by polling. */
  takeReloaded(): string[];
  /** Returns a checksum of the content in use, if the path is one of these files. @internal */
  digestOf?(path: string): string | undefined;
}

export class WatchedFiles<Value> implements FileStatus {
  /** Short enough that a failure reaches monitoring within 30 seconds. @internal */
  static readonly POLL_INTERVAL_MS = 10_000;
  readonly #options: WatchedFilesOptions<Value>;
  readonly #reloaded = new Set<string>();
  readonly #digests = new Map<string, string>();
  #contents: FileContents;
  readonly #reloads = new SerialQueue();
  #timer: Timer | undefined;
  #isClosed = false;
  value: Value;
  failure: string | undefined;
  problem: string | undefined;
  /** Called after each reload, with the value that was in effect before it. Must not throw. */
  onReload: ((outcome: ReloadOutcome, before: Value) => void) | undefined;

  private constructor(options: WatchedFilesOptions<Value>, contents: FileContents) {
    this.#options = options;
    this.#contents = contents;
    this.value = options.parse(contents);
  }

  /** Rejects with the error of `read` or `parse`. */
  static async load<Value>(options: WatchedFilesOptions<Value>): Promise<WatchedFiles<Value>> {
    const files = new WatchedFiles(options, await options.read());
    files.problem = await files.#problemInUse();
    return files;
  }

  /** The contents in use. @internal */
  get contents(): FileContents {
    return this.#contents;
  }

  get expiry(): string | undefined {
    return this.#options.expiryOf?.(this.value);
  }

  /** Logs the problem of the files, if any, and starts polling. */
  watch(): void {
    assert(this.#timer === undefined, 'files must be watched only once');
    if (this.problem !== undefined) this.#options.logger.error(this.problem);
    const poll = (): void => {
      if (!this.#isClosed)
        this.#timer = this.#options.clock.setTimer(WatchedFiles.POLL_INTERVAL_MS, () => void this.reload().then(poll));
    };
    poll();
  }

  close(): void {
    this.#isClosed = true;
    this.#timer?.cancel();
  }

  /** Reloads the files. Never rejects. Reloads are serialized, so that older content cannot replace newer content. */
  reload(): Promise<ReloadOutcome> {
    return this.#reloads.run(async () => {
      const before = this.value;
      const outcome = await this.#replace();
      this.onReload?.(outcome, before);
      const problem = await this.#problemInUse();
      if (problem !== undefined && problem !== this.problem) this.#options.logger.error(problem);
      this.problem = problem;
      return outcome;
    });
  }

  takeReloaded(): string[] {
    const files = [...this.#reloaded];
    this.#reloaded.clear();
    return files;
  }

  digestOf(path: string): string | undefined {
    const content = this.#contents.get(path);
    if (content !== undefined && !this.#digests.has(path)) this.#digests.set(path, String(crc32(content)));
    return this.#digests.get(path);
  }

  async #problemInUse(): Promise<string | undefined> {
    return describe((await this.#options.problemsOf?.(this.value)) ?? []);
  }

  /** Returns the problems that a value has, and the one in use has not. */
  async #addedProblems(value: Value): Promise<readonly FileProblem[]> {
    const { problemsOf = async () => [] } = this.#options;
    const known = new Set((await problemsOf(this.value)).map(({ kind }) => kind));
    return (await problemsOf(value)).filter(({ kind, isWithdrawal }) => !known.has(kind) && !isWithdrawal);
  }

  async #replace(): Promise<ReloadOutcome> {
    const { read, parse, refusalOf } = this.#options;
    try {
      const contents = await read();
      const changed = [...contents].filter(([file, bytes]) => this.#contents.get(file)?.equals(bytes) !== true);
      if (changed.length > 0) {
        const value = parse(contents);
        const problem = describe(await this.#addedProblems(value)) ?? refusalOf?.(value, this.value);
        if (problem !== undefined) return this.#refuse(problem);
        this.value = value;
      }
      this.#contents = contents;
      if (changed.length > 0) this.#digests.clear();
      this.failure = undefined;
      for (const [file] of changed) this.#reloaded.add(file);
      return changed.length > 0 ? 'replaced' : 'same';
    } catch (cause) {
      return this.#refuse(errorMessage(cause));
    }
  }

  #refuse(error: string): 'refused' {
    const message = `${this.#options.what} cannot be loaded, so the previous version remains in use`;
    const failure = `${message}: ${error}`;
    if (failure !== this.failure) this.#options.logger.error({ error }, message);
    this.failure = failure;
    return 'refused';
  }
}

const describe = (problems: readonly FileProblem[]): string | undefined =>
  [...new Set(problems.map(({ message }) => message))].join('; ') || undefined;
