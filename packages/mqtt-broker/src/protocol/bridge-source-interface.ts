// The interface through which an in-process bridge selects what it forwards.

import type { RetainedState } from './bridge-session-interface.js';

/** A filter within the stream of a message shard. */
export interface BridgeStreamPart {
  readonly filter: string;
  readonly shard: number;
}

export interface BridgeSources {
  /** Returns the filter's part in each stream, unless the change in progress takes topics of it out of that stream. */
  partsOf(filter: string): BridgeStreamPart[];
  /**
   * Makes the session's plain subscriptions leave to these replays the messages that those have yet to deliver, and
   * take back new messages from all other replays. Returns the latter, each with the offset below which it must still
   * deliver. Errors: StorageError, MetaError, SESSION_FENCED.
   */
  leaveToReplays(
    clientId: string,
    replays: readonly BridgeStreamPart[],
  ): Promise<readonly (BridgeStreamPart & { readonly until: number })[]>;
  /** Returns the offset below which the plain subscriptions have left messages to the replay, if they have. */
  leftUntil(clientId: string, replay: BridgeStreamPart): number | undefined;
  /** Returns the retained message of a topic, or its recent removal. */
  retainedAt(topicName: string): RetainedState | undefined;
}
