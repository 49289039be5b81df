import { GiB, KiB, MiB } from '@robustmq/stdx/byte-size';
import { type OptionRange, resolveRanges } from '@robustmq/stdx/option-ranges';
import { WalError } from './errors.js';

export interface WalOptions {
  /** The directory that holds this log and no other. Created if missing. */
  readonly directory: string;
  /** A metric name prefix that distinguishes logs in one process: `journal` gives `journal_wal_…`. */
  readonly name?: string;
  /** The size of one file, in bytes. */
  readonly fileBytes?: number;
  /** The step by which a new file grows, in bytes. */
  readonly growBytes?: number;
  /** Maximum bytes per write and sync, unless a single frame is larger. */
  readonly groupBytesMax?: number;
  /** Maximum bytes of frames that are not yet durable. An idle log accepts any single frame. */
  readonly pendingBytesMax?: number;
  /** The maximum payload size of a frame, in bytes. */
  readonly payloadBytesMax?: number;
  /** Maximum files kept for reuse after a checkpoint. The rest are deleted. */
  readonly recycledFilesMax?: number;
}

export type ResolvedWalOptions = Required<WalOptions>;

const RANGES = {
  /** Large enough that rolling (two directory syncs) is rare, and small enough that a checkpoint frees space soon. */
  fileBytes: { standard: 64 * MiB, low: 4 * KiB, high: GiB },
  /** A sync that grows a file costs a file system journal commit. 256 KiB takes 2 ms on a slow disk. */
  growBytes: { standard: 256 * KiB, low: 512, high: 64 * MiB },
  /** About 30 ms on a slow disk, which bounds the latency of frames queued behind a full group. */
  groupBytesMax: { standard: 4 * MiB, low: 512, high: GiB },
  /** Half a second on a slow disk. A longer queue only adds latency. */
  pendingBytesMax: { standard: 64 * MiB, low: 4 * KiB, high: 4 * GiB },
  /** Twice the largest record that storage accepts (64 MiB), which leaves ample space for framing. */
  payloadBytesMax: { standard: 128 * MiB, low: 512, high: GiB },
  /** Two files cover the log between two checkpoints in steady state. */
  recycledFilesMax: { standard: 2, low: 0, high: 1024 },
} satisfies Record<string, OptionRange>;

export function resolveWalOptions(options: WalOptions): ResolvedWalOptions {
  const { directory, name = '' } = options;
  if (directory === '') throw new WalError('INVALID_ARGUMENT', 'a log needs a directory');
  if (!/^[a-z_]*$/.test(name))
    throw new WalError('INVALID_ARGUMENT', `"${name}" is not a valid metric name prefix: use only a-z and _`);
  return {
    directory,
    name,
    ...resolveRanges(RANGES, options, refuse),
  };
}

const refuse = (problem: string): WalError => new WalError('INVALID_ARGUMENT', problem);
