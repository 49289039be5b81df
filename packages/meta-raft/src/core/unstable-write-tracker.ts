// Tracks writes from submission until they are durable, together with the messages that wait for them.

import { assert } from '@robustmq/stdx/assert';
import type { RaftState } from './raft-state.js';
import type { StorageWrite } from './ready.js';
import type { HardState, Message, NodeId, Term } from './types.js';

interface WriteInFlight {
  readonly write: StorageWrite;
  readonly promises: Message[];
}

export class UnstableWriteTracker {
  readonly #state: RaftState;
  /** The term and vote of the last submitted write. */
  #term: Term;
  #vote: NodeId | undefined;
  readonly #inFlight: WriteInFlight[] = [];

  constructor(state: RaftState, { term, votedFor }: HardState) {
    this.#state = state;
    this.#term = term;
    this.#vote = votedFor;
  }

  /** Returns the next write, or undefined if nothing has changed. */
  take(): StorageWrite | undefined {
    const { term, votedFor, log, promises } = this.#state;
    this.#state.promises = [];
    const hardStateChanged = term !== this.#term || votedFor !== this.#vote;
    if (!hardStateChanged && !log.hasUnwritten) {
      this.#releaseOrWait(promises);
      return undefined;
    }
    const snapshot = log.takeSnapshot();
    const entries = log.takeUnwritten();
    // The commit index is piggybacked on writes that are needed anyway.
    const hardState = { term, votedFor, commitIndex: log.commitIndex };
    const write: StorageWrite = { term, last: log.last, snapshot, entries, hardState };
    this.#term = term;
    this.#vote = votedFor;
    this.#inFlight.push({ write, promises });
    return write;
  }

  /** Records that the oldest write is durable, and releases the messages that waited for it. */
  written(write: StorageWrite): void {
    const head = this.#inFlight.shift();
    assert(head?.write === write, 'writes become durable in submission order');
    this.#state.messages.push(...head.promises);
  }

  /** Releases messages that need no new write. They still wait for any write in flight. */
  #releaseOrWait(promises: readonly Message[]): void {
    const newest = this.#inFlight.at(-1);
    if (newest) newest.promises.push(...promises);
    else this.#state.messages.push(...promises);
  }
}
