// What a target other than a broker does: a database, a web server, a log of another kind. A bridge reads messages of
// its broker, hands them to the sink in batches, and acknowledges them to the broker when the sink has written them.

import type { Properties } from '@robustmq/mqtt-broker/client';
import type { ReadStream } from './read-stream.js';

export interface SinkMessage {
  /** A repetition has the id of the message that it repeats, and no other message has it. */
  readonly id: string;
  /** The filter whose subscription brought it. */
  readonly filter: string;
  /** The topic that the route makes of it. */
  readonly topic: string;
  /** The topic here. */
  readonly source: string;
  /** What the wildcards of the route's filter stand for, from the left; undefined for a `#` that stands for nothing. */
  readonly wildcards: readonly (string | undefined)[];
  readonly payload: Buffer;
  readonly retain: boolean;
  /** Content type, user properties and the like, as the publisher gave them. */
  readonly properties: Properties;
  /** Milliseconds since 1970 at which the broker took the message. */
  readonly publishedAtMs: number;
  /** The number of the message in its stream; undefined where no stream keeps the topic. */
  readonly offset: number | undefined;
  /** The shard that `offset` counts in: each stream has its own. */
  readonly shard?: number | undefined;
  /** When the stream got it, if that is not `publishedAtMs`: a dead letter is being resent. */
  readonly storedAtMs?: number | undefined;
  /** Whether the target may have been sent this message before. */
  readonly isRepeated?: boolean;
}

export interface SinkWork {
  readonly signal: AbortSignal;
  /**
   * Keeps as dead letters what the other side refuses, by index and with the reasons. A target that keeps places calls
   * it before they are committed. What it throws ends the batch: then nothing of it counts as refused.
   */
  readonly keepRefused: (refused: ReadonlyMap<number, string>) => Promise<void>;
}

/** Why the target has neither accepted nor refused a message. */
export interface Deferral {
  readonly why: string;
  /** The least time until the next attempt, in milliseconds. */
  readonly afterMs?: number | undefined;
  /** The message itself may be the cause. It is refused if it keeps failing while a later one of its topic succeeds. */
  readonly isSuspect?: boolean;
}

/** By index in the batch. */
export type Deferrals = ReadonlyMap<number, Deferral>;

export interface Sink {
  /** The largest batch that it takes. */
  readonly batchMax: number;
  /**
   * How many batches may be in flight; no two of them have messages of the same topic. With it, a deferred message
   * delays only its own topic. Without it, the target gets all messages in one order, one batch at a time.
   */
  readonly concurrency?: number | undefined;
  /** How many messages the bridge holds unacknowledged. When all of them are deferred, nothing else is sent. */
  readonly window?: number;
  /** Connects without writing, and says what it finds there. A target without it is first reached by write(). */
  check?(): Promise<string[]>;
  /** Called instead of check() when a session begins, where that would fail for a fault of some messages only. */
  connect?(): Promise<void>;
  /**
   * Resolves when each message is stored, refused or deferred. Deferred messages come again, as the same objects. A
   * sink that defers a message also defers those of the batch that must follow it. An exception ends the session: the
   * whole batch comes again in the next one, and not before `afterMs` of a BridgeError have passed.
   */
  // biome-ignore lint/suspicious/noConfusingVoidType: a sink that never defers need not return anything
  write(batch: readonly SinkMessage[], work: SinkWork): Promise<Deferrals | void>;
  /**
   * Of a target that keeps its place in streams together with what it writes: the number of the first message that it
   * does not have yet. The bridge reads the stream of `filter` from there, and each message counts once. `since`
   * is that of QueuedFilter.
   */
  place?(filter: string, read?: ReadStream, since?: number): Promise<number | undefined>;
  /** Called now and then while there is nothing to write. An exception ends the session. */
  probe?(signal: AbortSignal): Promise<void>;
  close(): Promise<void>;
}
