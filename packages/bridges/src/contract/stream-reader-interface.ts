import type { Properties } from '@robustmq/mqtt-broker/client';
import type { BridgeReplay } from '@robustmq/mqtt-broker/client/internal';

/** The bridge's own position in a stream. It is stored with the stream, and goes back with it. */
export type ReplayPosition = Pick<BridgeReplay, 'shard' | 'cursor' | 'end'>;

export interface StreamEntry {
  readonly topicName: string;
  readonly payload: Buffer;
  readonly properties: Properties | undefined;
  readonly publishedAtMs: number;
  /** The offset in the stream. */
  readonly position: number;
}

/** Reads the messages that match a filter from a local stream, up to the current log end. */
export type ReadStream = (filter: string, from: Date | { readonly position: number }) => AsyncIterable<StreamEntry>;
