// The sending side of the Push stream to one disk.
//
// Invariants:
//   - Messages are sent in order, and are queued until the stream is established.
//   - The receiver is notified of the end once, asynchronously, and gets no calls afterwards.
//   - Nothing is sent before the peer's welcome message, because the peer may reject this node. Messages are not
//     encoded before then either, because copying large batches would use up part of the connect timeout.
//   - Messages behind a large one are encoded when it has left, so that a follower's backlog is not copied.

import type { ClientDuplexStream, ServiceError } from '@grpc/grpc-js';
import { assert } from '@robustmq/stdx/assert';
import type { Clock, Timer } from '@robustmq/stdx/clock';
import { JournalError } from '../model/errors.js';
import type { PushFrame, PushReceiver, PushStream } from '../model/replica-transport.js';
import { takesSlices } from './call-metadata.js';
import { decodeAnswers, encodePush, pushFrameBytes, pushParts } from './push-frame.js';
import { UNSLICED_BYTES_MAX, type WriteMessage, writeSliced } from './sliced-frames.js';

/** Timeout for connecting and receiving the peer's welcome message. */
const CONNECT_TIMEOUT_MS = 3_000;

interface OpenCall {
  readonly call: ClientDuplexStream<Buffer, Buffer>;
  close(): void;
}

/** A message that is not encoded yet. */
interface PushMessage {
  readonly frames: readonly PushFrame[];
  readonly bytes: number;
}

export interface GrpcPushStreamInit {
  readonly clock: Clock;
  readonly receiver: PushReceiver;
  readonly open: () => Promise<OpenCall>;
  readonly gone: (stream: GrpcPushStream) => void;
}

type Phase =
  | { readonly kind: 'opening' }
  | { readonly kind: 'greeting'; readonly open: OpenCall }
  | { readonly kind: 'connected'; readonly open: OpenCall }
  | { readonly kind: 'over' };

export class GrpcPushStream implements PushStream {
  readonly #init: GrpcPushStreamInit;
  #phase: Phase = { kind: 'opening' };
  #waiting: PushMessage[] = [];
  #bufferedBytes = 0;
  #isWritingLarge = false;
  #supportsSlices = false;
  #timer: Timer | undefined;

  constructor(init: GrpcPushStreamInit) {
    this.#init = init;
  }

  get bufferedBytes(): number {
    return this.#bufferedBytes;
  }

  start(): void {
    assert(this.#phase.kind === 'opening' && this.#timer === undefined, 'a stream is opened once');
    const { clock, open } = this.#init;
    const late = () =>
      this.#end(new JournalError('UNAVAILABLE', `the stream was not established within ${CONNECT_TIMEOUT_MS} ms`));
    this.#timer = clock.setTimer(CONNECT_TIMEOUT_MS, late);
    open().then(
      (opened) => this.#opened(opened),
      (error: unknown) => this.#end(error),
    );
  }

  send(frames: readonly PushFrame[]): void {
    if (this.#phase.kind === 'over') return;
    let bytes = 0;
    for (const frame of frames) bytes += pushFrameBytes(frame);
    this.#bufferedBytes += bytes;
    if (this.#phase.kind === 'connected' && !this.#isWritingLarge) this.#write(this.#phase.open, { frames, bytes });
    else this.#waiting.push({ frames, bytes });
  }

  close(): void {
    this.#shutDown();
  }

  #opened(open: OpenCall): void {
    if (this.#phase.kind === 'over') {
      open.call.on('error', () => {}); // expected from cancel() below
      open.call.cancel();
      open.close();
      return;
    }
    assert(this.#phase.kind === 'opening', 'a stream has one call');
    this.#phase = { kind: 'greeting', open };
    open.call.on('metadata', (capabilities) => {
      this.#supportsSlices = takesSlices(capabilities);
    });
    open.call.on('data', (frame: Buffer) => this.#onData(open, frame));
    open.call.on('error', (failure: ServiceError) => this.#end(failure));
    open.call.on('end', () => this.#end(new JournalError('UNAVAILABLE', 'the peer ended the stream')));
  }

  #onData(open: OpenCall, frame: Buffer): void {
    if (this.#phase.kind === 'over') return;
    if (this.#phase.kind === 'greeting') {
      this.#timer?.cancel();
      this.#phase = { kind: 'connected', open };
      this.#writeWaiting(open);
    }
    if (frame.length === 0) return; // the welcome message
    try {
      this.#init.receiver.answered(decodeAnswers(frame));
    } catch (error) {
      this.#end(error);
    }
  }

  #writeWaiting(open: OpenCall): void {
    for (const message of this.#waiting.splice(0))
      if (this.#isWritingLarge) this.#waiting.push(message);
      else this.#write(open, message);
  }

  #write(open: OpenCall, { frames, bytes }: PushMessage): void {
    const isLarge = bytes > UNSLICED_BYTES_MAX;
    this.#isWritingLarge = isLarge;
    const onWritten = (): void => {
      if (this.#phase.kind === 'over') return; // the counter has been reset
      this.#bufferedBytes -= bytes;
      assert(this.#bufferedBytes >= 0, 'the buffered byte count is not negative');
      if (!isLarge) return;
      this.#isWritingLarge = false;
      this.#writeWaiting(open);
    };
    if (isLarge && this.#supportsSlices) writeSliced(this.#writeSlice, pushParts(frames), onWritten);
    else open.call.write(encodePush(frames, bytes), onWritten);
  }

  readonly #writeSlice: WriteMessage = (slice, onWritten) => {
    if (this.#phase.kind === 'connected') this.#phase.open.call.write(slice, onWritten);
  };

  #end(reason: unknown): void {
    // always asynchronous, both for gRPC events and for a failed open()
    if (this.#shutDown()) this.#init.receiver.ended(reason);
  }

  /** Ends the stream. Returns false if it had already ended. */
  #shutDown(): boolean {
    const before = this.#phase;
    if (before.kind === 'over') return false;
    this.#phase = { kind: 'over' };
    this.#timer?.cancel();
    this.#waiting = [];
    this.#bufferedBytes = 0;
    if (before.kind !== 'opening') {
      before.open.call.cancel();
      before.open.close();
    }
    this.#init.gone(this);
    return true;
  }
}
