// The sending side of the Push stream to one disk.
//
// Invariants:
//   - Messages are sent in order, and are queued until the stream is established.
//   - The receiver is notified of the end once, asynchronously, and gets no calls afterwards.
//   - Nothing is sent before the peer's welcome message, because the peer may reject this node. Messages are not
//     encoded before then either, because copying large batches would use up part of the connect timeout.
//   - Messages behind a large one are encoded when it has left, so that a follower's backlog is not copied.

import type { ServiceError } from '@grpc/grpc-js';
import { assert } from '@robustmq/stdx/assert';
import type { Clock, Timer } from '@robustmq/stdx/clock';
import { JournalError } from '../model/errors.js';
import type { PushFrame, PushReceiver, PushStream } from '../model/replica-transport.js';
import type { DuplexCall } from './journal-channel.js';
import { MessageSizer, UNSLICED_BYTES_MIN } from './message-sizer.js';
import { decodeAnswers, encodePush, isProgress, pushFrameBytes, pushParts } from './push-frame.js';
import { type WriteMessage, writeSliced } from './sliced-frames.js';

/** Timeout for connecting and receiving the peer's welcome message. */
const CONNECT_TIMEOUT_MS = 3_000;

export interface OpenCall {
  readonly call: DuplexCall<Buffer, Buffer>;
  close(): void;
}

/** A message that is not encoded yet. */
interface PushMessage {
  readonly frames: readonly PushFrame[];
  readonly bytes: number;
  readonly sentMs: number;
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
  readonly #sizer: MessageSizer;
  /** When the message that is leaving was accepted. Among small messages, it is the last one that has left. */
  #leavingSinceMs = 0;
  #timer: Timer | undefined;

  constructor(init: GrpcPushStreamInit) {
    this.#init = init;
    this.#sizer = new MessageSizer(init.clock);
  }

  get bufferedBytes(): number {
    return this.#bufferedBytes;
  }

  get delayMs(): number {
    return this.#bufferedBytes > 0 ? this.#init.clock.now() - this.#leavingSinceMs : 0;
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
    const message = { frames, bytes, sentMs: this.#init.clock.now() };
    if (this.#bufferedBytes === 0) this.#leavingSinceMs = message.sentMs;
    this.#bufferedBytes += bytes;
    if (this.#phase.kind === 'connected' && !this.#isWritingLarge) this.#write(message);
    else this.#waiting.push(message);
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
    open.call.on('data', (frame: Buffer) => this.#onData(frame));
    open.call.on('error', (failure: ServiceError) => this.#end(failure));
    open.call.on('end', () => this.#end(new JournalError('UNAVAILABLE', 'the peer ended the stream')));
  }

  #onData(frame: Buffer): void {
    if (this.#phase.kind === 'over') return;
    if (this.#phase.kind === 'greeting') {
      this.#timer?.cancel();
      this.#phase = { kind: 'connected', open: this.#phase.open };
      this.#writeWaiting();
    }
    if (frame.length === 0) return; // the welcome message
    try {
      if (isProgress(frame)) this.#init.receiver.progressed?.();
      else this.#init.receiver.answered(decodeAnswers(frame));
    } catch (error) {
      this.#end(error);
    }
  }

  #writeWaiting(): void {
    for (const message of this.#waiting.splice(0))
      if (this.#isWritingLarge) this.#waiting.push(message);
      else this.#write(message);
  }

  #write({ frames, bytes, sentMs }: PushMessage): void {
    const isLarge = bytes > UNSLICED_BYTES_MIN;
    if (isLarge) this.#leavingSinceMs = sentMs;
    this.#isWritingLarge = isLarge;
    const onWritten = (): void => {
      if (this.#phase.kind === 'over') return; // the counter has been reset
      this.#bufferedBytes -= bytes;
      assert(this.#bufferedBytes >= 0, 'the buffered byte count is not negative');
      this.#leavingSinceMs = sentMs;
      if (!isLarge) return;
      this.#isWritingLarge = false;
      this.#writeWaiting();
    };
    if (this.#sizer.needsSlices(bytes))
      writeSliced(this.#writeMessage, pushParts(frames), onWritten, this.#sizer.sliceBytes);
    else this.#writeMessage(encodePush(frames, bytes), onWritten);
  }

  readonly #writeMessage: WriteMessage = (message, onWritten) => {
    if (this.#phase.kind !== 'connected') return;
    const { length } = message;
    this.#phase.open.call.write(message, () => {
      this.#sizer.onWritten(length);
      onWritten();
    });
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
