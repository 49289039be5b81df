// The Append stream to one journal node, shared by the queues of all shards that the node writes.
//
// Invariants:
//   - In-flight bytes stay within the window from the node's welcome message. An append larger than the window is sent
//     alone.
//   - While appends are in flight, a message smaller than frameBytes waits for up to lingerMs. Otherwise it is sent at
//     the end of the event-loop iteration.
//   - When the stream breaks, each queue with pending appends is notified once.
//   - An append that cannot be encoded is rejected. The rest of the message is still sent.
//   - An append that its queue has withdrawn is not sent.

import type { Client } from '@grpc/grpc-js';
import { assert } from '@robustmq/stdx/assert';
import type { Backoff } from '@robustmq/stdx/backoff';
import { KiB } from '@robustmq/stdx/byte-size';
import type { Clock, Timer } from '@robustmq/stdx/clock';
import { errorMessage } from '@robustmq/stdx/coded-error';
import { StorageError } from '@robustmq/storage-adapter';
import { type Outcome, readOutcomes, writeAppend } from '../transport/append-frame.js';
import { type CallIdentity, callMetadata, takesIfEnd } from '../transport/call-metadata.js';
import { JOURNAL_SERVICE } from '../transport/journal-rpc.js';
import { MESSAGE_HEADER_BYTES, sealMessage } from '../transport/raw-message.js';
import { storageError } from '../transport/rpc-failure.js';
import type { AppendGroup } from './append-group.js';
import { LongCall } from './reconnecting-stream.js';

/** Maximum message size, unless a single append is larger. Limits head-of-line blocking. */
const MESSAGE_BYTES_MAX = 512 * KiB;

export type GroupOutcome =
  | { readonly kind: 'done'; readonly firstOffset: number }
  | { readonly kind: 'refused'; readonly error: StorageError };

/** The callbacks through which a connection drives an append queue. */
export interface ConnectedQueue {
  pump(): void;
  settled(group: AppendGroup, attempt: number, outcome: GroupOutcome): void;
  lost(error: StorageError): void;
}

interface Travelling {
  readonly queue: ConnectedQueue;
  readonly group: AppendGroup;
  readonly attempt: number;
  readonly bytes: number;
}

export interface AppendConnectionInit {
  readonly client: Client;
  readonly identity: CallIdentity;
  readonly node: number;
  readonly where: () => string;
  readonly clock: Clock;
  readonly backoff: Backoff;
  readonly connectTimeoutMs: number;
  readonly frameBytes: number;
  readonly lingerMs: number;
}

export class AppendConnection {
  readonly #init: AppendConnectionInit;
  readonly #call: LongCall<Buffer, Buffer>;
  readonly #wanted = new Set<ConnectedQueue>();
  /** Groups waiting to be written, in order. */
  readonly #outgoing = new Map<AppendGroup, Travelling>();
  #outgoingBytes = 0;
  readonly #unanswered = new Map<number, Travelling>();
  #unansweredBytes = 0;
  #windowBytes = 0;
  #takesIfEnd = false;
  #ordinal = 0;
  #flush: 'idle' | 'scheduled' = 'idle';
  /** Whether close() was called. Queues without pending appends are not notified, so they check this flag. */
  isClosed = false;
  #linger: Timer | undefined;

  constructor(init: AppendConnectionInit) {
    this.#init = init;
    const { clock, backoff, connectTimeoutMs, where } = init;
    this.#call = new LongCall({
      clock,
      backoff,
      connectTimeoutMs,
      where,
      open: () => this.#open(),
      onMessage: (frame) => this.#heard(frame),
      onLost: (error) => this.#lost(error),
      isWanted: () => this.#wanted.size > 0,
    });
  }

  /** Whether the stream is open and has received the welcome message. Required for send(). */
  get isUp(): boolean {
    return this.#windowBytes > 0;
  }

  get node(): number {
    return this.#init.node;
  }

  get unansweredBytes(): number {
    return this.#unansweredBytes;
  }

  /** Opens the stream. Calls the queue's pump() on success and its lost() on failure. */
  want(queue: ConnectedQueue): void {
    this.#wanted.add(queue);
    this.#call.want();
  }

  send(queue: ConnectedQueue, group: AppendGroup): void {
    assert(this.isUp, 'appends are given to a stream that was welcomed');
    assert(group.producer !== undefined, 'what is sent can be sent again, and counts once');
    assert(!this.#outgoing.has(group), 'a group waits once to be written');
    const bytes = group.framedBytes;
    this.#outgoing.set(group, { queue, group, attempt: group.attempt, bytes });
    this.#outgoingBytes += bytes;
    this.#scheduleFlush();
  }

  /**
   * Removes the given groups unless they are already written. The queue then fails them or sends them to another node.
   */
  withdraw(groups: readonly AppendGroup[]): void {
    for (const group of groups) {
      const travelling = this.#outgoing.get(group);
      if (!travelling) continue;
      this.#outgoing.delete(group);
      this.#outgoingBytes -= travelling.bytes;
    }
    assert(this.#outgoingBytes >= 0, 'what waits to be sent is counted');
    if (this.#outgoing.size > 0) this.#scheduleFlush(); // the next group may be small enough for the window
  }

  #scheduleFlush(): void {
    if (this.#flush === 'scheduled') return;
    this.#flush = 'scheduled';
    this.#init.clock.setImmediate(() => {
      this.#flush = 'idle';
      this.#write('gathered');
    });
  }

  close(): void {
    this.isClosed = true;
    this.#call.close();
    this.#lost(new StorageError('UNAVAILABLE', `the connection to ${this.#init.where()} was closed`));
  }

  #open() {
    const { client, identity, node } = this.#init;
    const { path, requestSerialize, responseDeserialize } = JOURNAL_SERVICE.append;
    const call = client.makeBidiStreamRequest(
      path,
      requestSerialize,
      responseDeserialize,
      callMetadata(identity, node),
    );
    this.#takesIfEnd = false;
    call.on('metadata', (abilities) => {
      this.#takesIfEnd = takesIfEnd(abilities);
    });
    return call;
  }

  /** Writes messages until the window is full. A small message lingers while others are in flight. */
  #write(why: 'gathered' | 'lingered'): void {
    while (this.isUp) {
      const [next] = this.#outgoing.values();
      if (!next) return;
      const isFull = this.#unansweredBytes > 0 && this.#unansweredBytes + next.bytes > this.#windowBytes;
      if (isFull) return;
      if (why === 'gathered' && this.#unanswered.size > 0 && this.#outgoingBytes < this.#init.frameBytes) {
        this.#wait();
        return;
      }
      this.#writeMessage();
    }
  }

  #wait(): void {
    this.#linger ??= this.#init.clock.setTimer(this.#init.lingerMs, () => {
      this.#linger = undefined;
      this.#write('lingered');
    });
  }

  #writeMessage(): void {
    const taken = this.#take();
    const bytes = taken.reduce((sum, travelling) => sum + travelling.bytes, 0);
    const message = Buffer.allocUnsafe(MESSAGE_HEADER_BYTES + bytes);
    let at = MESSAGE_HEADER_BYTES;
    const refused: (() => void)[] = [];
    for (const travelling of taken) {
      const { queue, group, attempt } = travelling;
      try {
        if (group.ifEnd !== undefined && !this.#takesIfEnd) throw new StorageError('NOT_SUPPORTED', this.#isOlder());
        const end = writeAppend(message, group, { ordinal: this.#ordinal + 1, at });
        assert(end === at + travelling.bytes, 'an append is as long as it said');
        at = end;
      } catch (cause) {
        const text = `an append to shard ${group.shard} cannot be written: ${errorMessage(cause)}`;
        const code = cause instanceof StorageError ? cause.code : 'INVALID_ARGUMENT';
        const error = new StorageError(code, text, { cause });
        // the other appends are still sent
        refused.push(() => queue.settled(group, attempt, { kind: 'refused', error }));
        continue;
      }
      group.fate = 'written';
      this.#unanswered.set(++this.#ordinal, travelling);
      this.#unansweredBytes += travelling.bytes;
    }
    if (at > MESSAGE_HEADER_BYTES) this.#call.write(sealMessage(message.subarray(0, at)), () => {});
    for (const refuse of refused) refuse();
  }

  #isOlder(): string {
    return `${this.#init.where()} runs an earlier version, which takes no appends that depend on the end: upgrade it`;
  }

  #take(): Travelling[] {
    let bytes = 0;
    const taken: Travelling[] = [];
    for (const travelling of this.#outgoing.values()) {
      const total = bytes + travelling.bytes;
      if (taken.length > 0 && (total > MESSAGE_BYTES_MAX || this.#unansweredBytes + total > this.#windowBytes)) break;
      bytes = total;
      taken.push(travelling);
      this.#outgoing.delete(travelling.group);
    }
    assert(taken.length > 0, 'a message takes an append along, or the writing would never end');
    this.#outgoingBytes -= bytes;
    assert(this.#outgoingBytes >= 0, 'what waits to be sent is counted');
    return taken;
  }

  #heard(frame: Buffer): void {
    for (const outcome of readOutcomes(frame)) {
      if (outcome.kind === 'welcome') this.#welcomed(outcome.windowBytes);
      else this.#answered(outcome);
    }
    this.#write('gathered');
  }

  #welcomed(windowBytes: number): void {
    this.#windowBytes = windowBytes;
    const queues = [...this.#wanted];
    this.#wanted.clear();
    for (const queue of queues) queue.pump();
  }

  #answered(outcome: Exclude<Outcome, { kind: 'welcome' }>): void {
    const travelling = this.#unanswered.get(outcome.ordinal);
    if (!travelling) throw new RangeError(`an outcome for append ${outcome.ordinal}, which nobody waits for`);
    this.#unanswered.delete(outcome.ordinal);
    this.#unansweredBytes -= travelling.bytes;
    assert(this.#unansweredBytes >= 0, 'an append is answered once');
    assert(this.#unanswered.size > 0 || this.#unansweredBytes === 0, 'where nothing is unanswered the window is free');
    const { queue, group, attempt } = travelling;
    if (outcome.kind === 'done') queue.settled(group, attempt, outcome);
    else queue.settled(group, attempt, { kind: 'refused', error: storageError(outcome.code, outcome.message) });
  }

  #lost(error: StorageError): void {
    const queues = new Set(this.#wanted);
    for (const { queue } of this.#unanswered.values()) queues.add(queue);
    for (const { queue } of this.#outgoing.values()) queues.add(queue);
    this.#wanted.clear();
    this.#unanswered.clear();
    this.#outgoing.clear();
    this.#outgoingBytes = 0;
    this.#unansweredBytes = 0;
    this.#windowBytes = 0;
    this.#ordinal = 0;
    this.#linger?.cancel();
    this.#linger = undefined;
    for (const queue of queues) queue.lost(error);
  }
}
