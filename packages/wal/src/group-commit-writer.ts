import { isForNow } from './errors.js';
import { GroupCommitEncoder } from './group-commit-encoder.js';
import type { LogFiles } from './log-files.js';
import type { FrameGroup, PendingFrames } from './pending-frames.js';

/** The outcome of writing one group. */
export type GroupOutcome =
  | { readonly kind: 'durable'; readonly group: FrameGroup }
  /** There was no space or no file descriptor. No part of the group remains on disk. */
  | { readonly kind: 'full'; readonly group: FrameGroup | undefined; readonly cause: unknown }
  /** The state on disk is unknown. */
  | { readonly kind: 'failed'; readonly group: FrameGroup | undefined; readonly cause: unknown };

/** Writes the next group of pending frames to disk with one write and one sync. */
export class GroupCommitWriter {
  readonly #files: LogFiles;
  readonly #groupBytesMax: number;
  readonly #encoder = new GroupCommitEncoder();
  /** Makes the next group start a new file. */
  mustRoll = false;

  constructor(files: LogFiles, groupBytesMax: number) {
    this.#files = files;
    this.#groupBytesMax = groupBytesMax;
  }

  /** Writes as many frames as fit into one group. A group stays within one file, so that one sync covers it. */
  async write(pending: PendingFrames): Promise<GroupOutcome> {
    const files = this.#files;
    let group: FrameGroup | undefined;
    try {
      const { first } = pending;
      if (first && (this.mustRoll || first.bytes > files.room)) {
        this.mustRoll = false;
        await files.roll(first.sequence, first.bytes);
      }
      group = pending.takeGroup(Math.min(files.room, this.#groupBytesMax));
      await files.writeDurably(this.#encoder.encode(group.frames, files.place), group.bytes);
      return { kind: 'durable', group };
    } catch (cause) {
      return isForNow(cause) ? await this.#truncate(group, cause) : { kind: 'failed', group, cause };
    }
  }

  /** Truncates the log to its last durable frame. If that succeeds, a full disk is not a permanent failure. */
  async #truncate(group: FrameGroup | undefined, full: unknown): Promise<GroupOutcome> {
    try {
      await this.#files.cut();
      return { kind: 'full', group, cause: full };
    } catch (cause) {
      return { kind: 'failed', group, cause };
    }
  }
}
