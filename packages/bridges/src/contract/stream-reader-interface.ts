import type { Properties } from '@robustmq/mqtt-broker/client';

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
