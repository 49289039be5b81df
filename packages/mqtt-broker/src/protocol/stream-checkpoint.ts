// A checkpoint identifies the last message of a stream that a reader has processed. An offset alone is not enough, for
// two reasons. Offsets restart when a stream is renamed, and they are reused after storage has lost its newest records.

import { MqttError } from './errors.js';

/** @internal */
export interface StreamCheckpoint {
  /** The offset after the last committed message. */
  readonly next: number;
  /** Undefined if the checkpoint was written by a version that stored only the offset. */
  readonly last?: { readonly shard: number; readonly publishedAtMs: number } | undefined;
}

/** Storage indexes records by its own clock, which may lag the broker's clock. */
const CLOCK_SKEW_MS = 10_000;

/** A start at the message of a checkpoint. If that was erased, the reader yields an empty message in its place. */
export interface CheckpointStart extends Pick<StreamCheckpoint, 'last'> {
  readonly position: number;
}

/** Whether a stand-in with this shard and append time has replaced the message. It keeps nothing else of it. */
export const standsInFor = (
  last: NonNullable<StreamCheckpoint['last']>,
  standIn: { readonly shard: number; readonly timestampMs: number },
): boolean => standIn.shard === last.shard && Math.abs(standIn.timestampMs - last.publishedAtMs) <= CLOCK_SKEW_MS;

interface StreamEntry {
  readonly position: number;
  readonly publishedAtMs: number;
}

/** Reads the messages that match a filter, up to the current log end. */
type ReadStream = (filter: string, from: Date | CheckpointStart) => AsyncIterable<StreamEntry>;

/**
 * @internal Returns the offset at which the reader resumes in the filter's current stream. If the checkpoint belongs to
 * another stream and the current stream has no newer message, returns undefined.
 */
export async function resumeOffset(
  { next, last }: StreamCheckpoint,
  { filter, read }: { readonly filter: string; readonly read: ReadStream },
): Promise<number | undefined> {
  if (next === 0) return next;
  const found = await first(read(filter, { position: next - 1, last }), () => true).catch((error: unknown) => {
    if (error instanceof MqttError && error.code === 'POSITION_OUT_OF_RANGE') return undefined;
    throw error;
  });
  if (last === undefined) return found && next;
  if (found?.position === next - 1 && found.publishedAtMs === last.publishedAtMs) return next;
  const recent = read(filter, new Date(Math.max(0, last.publishedAtMs - CLOCK_SKEW_MS)));
  const newer = await first(recent, ({ publishedAtMs }) => publishedAtMs >= last.publishedAtMs);
  const mayHaveExpired = found !== undefined && found.position >= next;
  return mayHaveExpired ? Math.min(next, newer?.position ?? next) : newer?.position;
}

async function first(
  entries: AsyncIterable<StreamEntry>,
  matches: (entry: StreamEntry) => boolean,
): Promise<StreamEntry | undefined> {
  for await (const entry of entries) if (matches(entry)) return entry;
  return undefined;
}
