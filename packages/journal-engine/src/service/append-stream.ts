// The server side of an Append stream.
//
// Invariants:
//   - Appends are passed to storage in arrival order, so a shard's outcomes are in that order too.
//   - In-flight bytes stay within the window announced in the welcome message. A client that exceeds it is
//     disconnected.
//   - The outcomes of one event-loop iteration are sent as one message.
//   - While appends are arriving or being replicated, the client gets reports of their progress.

import { type ServerDuplexStream, status } from '@grpc/grpc-js';
import { assert } from '@robustmq/stdx/assert';
import type { Clock, Timer } from '@robustmq/stdx/clock';
import { errorMessage } from '@robustmq/stdx/coded-error';
import { parseOffset, parseShardId, type ShardStorage, StorageError } from '@robustmq/storage-adapter';
import { type Outcome, OutcomeWriter, type ReceivedAppend, readAppends } from '../transport/append-frame.js';
import { takesProgress } from '../transport/call-metadata.js';
import { FrameAssembler, freeFrame, UNSLICED_BYTES_MAX } from '../transport/sliced-frames.js';
import { MESSAGE_HEADER_BYTES, sealMessage } from '../transport/zero-copy-protobuf-codec.js';
import type { AppendCombiner } from './append-combiner.js';
import { closedToUnavailable } from './shutdown-error.js';
import type { StoredAppend } from './tail-stream.js';

const REPORT_INTERVAL_MS = 500;

/** Both directions carry raw frames; see grpc-service-definitions.ts. */
export type AppendCall = ServerDuplexStream<Buffer, Buffer>;

export interface AppendStreamDeps {
  readonly storage: ShardStorage;
  readonly clock: Clock;
  readonly combiner: AppendCombiner;
  readonly windowBytes: number;
  /** Returns when the shard's replication last made progress. */
  readonly progressOf: (shard: string) => number | undefined;
  /** Called for a committed append with a producer, before its outcome is sent. */
  readonly onStored: (append: StoredAppend) => void;
}

export class AppendStream {
  readonly #call: AppendCall;
  readonly #deps: AppendStreamDeps;
  readonly #assembler = new FrameAssembler();
  #inFlightBytes = 0;
  /** The number of in-flight appends, by shard. */
  readonly #shards = new Map<string, number>();
  #lastOrdinal = 0;
  /** Whether a slice has arrived since the last report. */
  #isArriving = false;
  readonly #reportsProgress: boolean;
  #reportTimer: Timer | undefined;
  #outcomes: OutcomeWriter | undefined;
  #state: 'open' | 'ending' | 'over' = 'open';

  constructor(call: AppendCall, deps: AppendStreamDeps) {
    this.#call = call;
    this.#deps = deps;
    this.#reportsProgress = takesProgress(call.metadata);
  }

  start(): void {
    const call = this.#call;
    call.on('data', (frame: Buffer) => this.#receive(frame));
    call.on('error', () => this.#markClosed()); // the client reconnects and resends its pending appends
    call.on('cancelled', () => this.#markClosed());
    call.on('end', () => {
      if (this.#state === 'open') this.#state = 'ending';
      this.#endIfIdle();
    });
    this.#respond({ kind: 'welcome', windowBytes: this.#deps.windowBytes });
  }

  get inFlightBytes(): number {
    return this.#inFlightBytes;
  }

  /** Ends the stream for a shutdown. The client retries on another node, or here after the restart. */
  stop(): void {
    this.#fail(status.UNAVAILABLE, 'the node is stopping');
  }

  #receive(message: Buffer): void {
    try {
      const frame = this.#assembler.add(message);
      this.#scheduleReport();
      this.#isArriving ||= frame === undefined;
      if (frame === undefined) return;
      const isLarge = frame !== message && frame.length > UNSLICED_BYTES_MAX;
      for (const append of readAppends(frame)) {
        if (this.#state !== 'open') return;
        this.#admit(append, isLarge && append.bytes === frame.length ? frame : undefined);
      }
    } catch (error) {
      this.#fail(status.DATA_LOSS, `an append cannot be read: ${errorMessage(error)}`);
    }
  }

  #admit(append: ReceivedAppend, assembled: Buffer | undefined): void {
    const { ordinal, shard, bytes, delayMs } = append;
    const { combiner, windowBytes } = this.#deps;
    // If nothing is in flight, any size is accepted. Otherwise an append larger than the window could never be sent.
    if (this.#inFlightBytes > 0 && this.#inFlightBytes + bytes > windowBytes) {
      this.#fail(status.RESOURCE_EXHAUSTED, `more than ${windowBytes} bytes are in flight`);
      return;
    }
    this.#inFlightBytes += bytes;
    this.#lastOrdinal = ordinal;
    this.#count(shard, 1);
    combiner.add(delayMs, () => this.#append(append, assembled));
  }

  /** `assembled` is the memory of a sliced append, which nothing else uses. */
  #append(append: ReceivedAppend, assembled: Buffer | undefined): void {
    if (this.#state === 'over') return; // the client resends it
    const { ordinal, bytes, shard, producer, hints } = append;
    const { storage, onStored } = this.#deps;
    const settled = (outcome: Outcome) => {
      this.#inFlightBytes -= bytes;
      this.#count(shard, -1);
      assert(this.#inFlightBytes >= 0, 'the in-flight byte count is not negative');
      this.#respond(outcome);
      this.#endIfIdle();
    };
    appendTo(storage, append).then(
      ({ firstOffset, lastOffset }) => {
        if (assembled) freeFrame(assembled);
        if (producer) onStored({ shard, producer: producer.id, from: firstOffset, to: lastOffset + 1, hints, bytes });
        settled({ kind: 'done', ordinal, firstOffset });
      },
      (error: unknown) => settled(refusal(ordinal, closedToUnavailable(error))),
    );
  }

  #count(shard: string, change: number): void {
    const count = (this.#shards.get(shard) ?? 0) + change;
    if (count === 0) this.#shards.delete(shard);
    else this.#shards.set(shard, count);
  }

  #scheduleReport(): void {
    if (this.#reportTimer || !this.#reportsProgress || this.#state === 'over') return;
    const { clock, progressOf } = this.#deps;
    const sinceMs = clock.now();
    this.#reportTimer = clock.setTimer(REPORT_INTERVAL_MS, () => {
      this.#reportTimer = undefined;
      if (this.#isArriving) this.#respond({ kind: 'arriving', ordinal: this.#lastOrdinal });
      this.#isArriving = false;
      for (const shard of this.#shards.keys())
        if ((progressOf(shard) ?? sinceMs) > sinceMs) this.#respond({ kind: 'replicating', shard });
      if (this.#shards.size > 0) this.#scheduleReport();
    });
  }

  #respond(outcome: Outcome): void {
    if (this.#state === 'over') return;
    if (!this.#outcomes) {
      this.#outcomes = new OutcomeWriter(MESSAGE_HEADER_BYTES);
      this.#deps.clock.setImmediate(() => this.#flush()); // batches the outcomes of this iteration
    }
    this.#outcomes.add(outcome);
  }

  #flush(): void {
    const outcomes = this.#outcomes;
    this.#outcomes = undefined;
    // No backpressure is needed, because the window bounds the number of outcomes.
    if (!outcomes || this.#state === 'over') return;
    assert(outcomes.count > 0, 'a message contains at least one outcome');
    this.#call.write(sealMessage(outcomes.finish()));
  }

  #endIfIdle(): void {
    if (this.#state !== 'ending' || this.#inFlightBytes > 0) return;
    this.#flush();
    this.#markClosed();
    this.#call.end();
  }

  #fail(code: status, details: string): void {
    if (this.#state === 'over') return;
    this.#markClosed();
    this.#call.emit('error', { code, details });
  }

  #markClosed(): void {
    this.#state = 'over';
    this.#reportTimer?.cancel();
  }
}

function appendTo(storage: ShardStorage, { shard, producer, ifEnd, priority, records }: ReceivedAppend) {
  try {
    return storage.append(parseShardId(shard), records, {
      ...(producer === undefined ? {} : { producer }),
      ...(ifEnd === undefined ? {} : { ifEnd: parseOffset(ifEnd) }),
      ...(priority === undefined ? {} : { priority }),
    });
  } catch (error) {
    return Promise.reject(error);
  }
}

function refusal(ordinal: number, error: unknown): Outcome {
  const code = error instanceof StorageError ? error.code : 'FAILED';
  return { kind: 'refused', ordinal, code, message: errorMessage(error) };
}
