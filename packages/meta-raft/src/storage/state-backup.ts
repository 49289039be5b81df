// Maintains `state.copy`, a backup of a group's state in the snapshot file format.
//
// The copy is written before each log compaction, so a damaged database can be rebuilt from the copy and the log
// (repair/repair-metadata.ts). Nothing else reads it, so a missing or damaged copy is harmless.

import { MiB } from '@robustmq/stdx/byte-size';
import { errorMessage } from '@robustmq/stdx/coded-error';
import type { Logger } from '@robustmq/stdx/logger';
import type { Disk } from '@robustmq/wal';
import type { GroupName } from '../driver/group-id.js';
import { GROUP_IDS } from '../driver/group-id.js';
import type { StateSnapshot } from '../driver/state-machine-interface.js';
import { stateDirectoryIn } from './directory-layout.js';
import { encodeSnapshotFile } from './snapshot-file.js';

/** Larger states are not copied, because the copy is rewritten every few thousand changes. */
const COPIED_BYTES_MAX = 8 * MiB;

export interface StateBackupDeps {
  readonly disk: Disk;
  readonly logger: Logger;
}

export function stateCopyPath(directory: string, name: GroupName): string {
  return `${stateDirectoryIn(directory, name)}.copy`;
}

export class StateBackup {
  readonly #directory: string;
  readonly #name: GroupName;
  readonly #deps: StateBackupDeps;

  constructor(directory: string, name: GroupName, deps: StateBackupDeps) {
    this.#directory = directory;
    this.#name = name;
    this.#deps = deps;
  }

  /** Returns whether a state of this size should have a copy, and has none. */
  async isMissing(stateBytes: number): Promise<boolean> {
    return stateBytes <= COPIED_BYTES_MAX && !(await this.#exists());
  }

  #exists(): Promise<boolean> {
    return this.#deps.disk.exists(stateCopyPath(this.#directory, this.#name));
  }

  /** Replaces the copy. `stateBytes` is a lower bound, which saves reading a state that is too large. Never rejects. */
  async write(stateBytes: number, take: () => Promise<StateSnapshot>): Promise<void> {
    const { disk, logger } = this.#deps;
    const path = stateCopyPath(this.#directory, this.#name);
    try {
      const chunks = stateBytes <= COPIED_BYTES_MAX ? await readIfSmall(await take()) : undefined;
      if (chunks === undefined) {
        if (await this.#exists()) await disk.remove(path);
        return;
      }
      await this.#write(`${path}.tmp`, {
        group: GROUP_IDS[this.#name],
        bytes: chunks.reduce((bytes, chunk) => bytes + chunk.length, 0),
        async *chunks() {
          yield* chunks;
        },
      });
      await disk.rename(`${path}.tmp`, path);
      await disk.syncDirectory(this.#directory);
    } catch (error) {
      logger.warn({ path }, `no copy of the metadata's state was written: ${errorMessage(error)}`);
    }
  }

  async #write(path: string, stream: Parameters<typeof encodeSnapshotFile>[0][number]): Promise<void> {
    const file = await this.#deps.disk.open(path, 'read-write');
    try {
      await file.truncate(0);
      let at = 0;
      for await (const chunk of encodeSnapshotFile([stream])) {
        await file.write([chunk], at);
        at += chunk.length;
      }
      await file.datasync();
    } finally {
      await file.close();
    }
  }
}

/** Releases the snapshot. Resolves with undefined if it is too large for a copy. */
async function readIfSmall(snapshot: StateSnapshot): Promise<Buffer[] | undefined> {
  const chunks: Buffer[] = [];
  let bytes = 0;
  try {
    for await (const chunk of snapshot.chunks()) {
      bytes += chunk.length;
      if (bytes > COPIED_BYTES_MAX) return undefined;
      chunks.push(chunk);
    }
    return chunks;
  } finally {
    await snapshot.release();
  }
}
