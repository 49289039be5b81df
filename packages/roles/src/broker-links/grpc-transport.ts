// A transport over the gRPC stream between two brokers. One batch is written at a time, and whatever is queued
// meanwhile becomes the next. So a busy link needs few writes, and its backlog stays here, where it is counted.

import type { ClientTransport, PeerAddress, TransportReceiver } from '@robustmq/mqtt-broker';
import {
  type BrokerStream,
  decodeFrames,
  encodeFrames,
  hasWriteDeadlock,
  STREAM_CHUNK_BYTES_MAX,
} from '@robustmq/node-runtime/internal/broker-stream';
import { KiB } from '@robustmq/stdx/byte-size';
import type { Clock } from '@robustmq/stdx/clock';
import { errorMessage } from '@robustmq/stdx/coded-error';
import { ReadPause } from '@robustmq/stdx/internal/read-pause';

const CLOSED_MESSAGE = 'the gRPC stream is closed';
/**
 * The size limit of a write starts here, and grows while writes are fast. A write that takes long would hide the peer's
 * progress, and may delay reads.
 */
const WRITE_BYTES_MIN = 32 * KiB;
/** A write that takes this long resets the size limit. */
const SLOW_WRITE_MS = 250;

export class GrpcTransport implements ClientTransport {
  readonly kind: 'tcp' | 'tls';
  readonly peer: PeerAddress;
  readonly writesDelayReads: boolean = hasWriteDeadlock(process.version.slice(1));
  /** Resolves with the cause when the transport has closed. */
  readonly closed: Promise<string>;
  readonly #stream: BrokerStream;
  readonly #clock: Clock;
  readonly #readPause: ReadPause;
  #onClosed: (cause: string) => void = () => {};
  #receiver: TransportReceiver | undefined;
  #queue: Buffer[] = [];
  /** The size of the write in progress; 0 if there is none. */
  #writingBytes = 0;
  #writeStartedMs = 0;
  #writeBytesMax = WRITE_BYTES_MIN;
  #state: 'open' | 'ending' | 'closed' = 'open';
  /** The bytes that are queued or being written. */
  pendingBytes = 0;

  constructor(stream: BrokerStream, kind: 'tcp' | 'tls', clock: Clock) {
    this.#clock = clock;
    this.#readPause = new ReadPause(clock);
    this.#stream = stream;
    this.kind = kind;
    this.peer = { ...stream.peer, scope: 'remote' };
    this.closed = new Promise((resolve) => {
      this.#onClosed = resolve;
    });
    stream.call.on('error', (error) => this.#close(errorMessage(error))).on('close', () => this.#close(CLOSED_MESSAGE));
  }

  get unsentBytes(): number {
    return this.pendingBytes;
  }

  open(receiver: TransportReceiver): void {
    const { call } = this.#stream;
    this.#receiver = receiver;
    void this.closed.then((cause) => receiver.onClose(cause));
    if (call.destroyed || call.readableEnded) this.#close(CLOSED_MESSAGE);
    call.on('data', (data: Buffer) => this.#onData(data, receiver));
    call.on('end', () => this.#state === 'closed' || receiver.onEnd());
    call.resume();
  }

  write(bytes: Buffer): void {
    this.writeAll([bytes]);
  }

  writeAll(chunks: readonly Buffer[]): void {
    if (this.#state !== 'open') return;
    for (const chunk of chunks) {
      this.pendingBytes += chunk.length;
      if (chunk.length > 0) this.#queue.push(chunk);
    }
    if (this.#writingBytes === 0 && this.pendingBytes > 0) this.#writeNext();
  }

  pause(): void {
    this.#stream.call.pause();
  }

  resume(): void {
    this.#stream.call.resume();
  }

  end(): void {
    if (this.#state !== 'open') return;
    this.#state = 'ending';
    if (this.pendingBytes === 0) this.#stream.call.end();
  }

  destroy(): void {
    this.#close(CLOSED_MESSAGE);
  }

  #onData(data: Buffer, receiver: TransportReceiver): void {
    if (this.#state === 'closed') return;
    const { splitter } = this.#stream;
    try {
      for (const message of splitter.split(data)) {
        const bytes = decodeFrames(message);
        if (bytes.length > 0) receiver.onBytes(bytes);
      }
      // On a slow network, one message can take longer than the idle timeout.
      if (splitter.gatheredBytes > 0) receiver.onGathering?.(splitter.gatheredBytes);
    } catch (error) {
      this.#close(errorMessage(error));
    }
  }

  #writeNext(): void {
    // Take chunks from the queue up to the size limit, and split the chunk that crosses it.
    let count = 0;
    for (const chunk of this.#queue) {
      const room = this.#writeBytesMax - this.#writingBytes;
      if (chunk.length > room) this.#queue.splice(count, 1, chunk.subarray(0, room), chunk.subarray(room));
      this.#writingBytes += Math.min(chunk.length, room);
      count++;
      if (chunk.length >= room) break;
    }
    this.#writeStartedMs = this.#clock.now();
    this.#stream.call.write(encodeFrames(this.#queue.splice(0, count)), this.#onWritten);
  }

  readonly #onWritten = (error?: Error | null): void => {
    if (error) this.#close(errorMessage(error));
    if (this.#state === 'closed') return;
    const tookMs = this.#clock.now() - this.#writeStartedMs;
    if (tookMs >= SLOW_WRITE_MS) this.#writeBytesMax = WRITE_BYTES_MIN;
    else if (this.#writingBytes === this.#writeBytesMax)
      this.#writeBytesMax = Math.min(this.#writeBytesMax + WRITE_BYTES_MIN, STREAM_CHUNK_BYTES_MAX);
    this.#readPause.afterWrite(tookMs, this.#endWrite);
  };

  readonly #endWrite = (): void => {
    if (this.#state === 'closed') return;
    this.pendingBytes -= this.#writingBytes;
    this.#writingBytes = 0;
    if (this.pendingBytes > 0) this.#writeNext();
    else if (this.#state === 'ending') this.#stream.call.end();
    else this.#receiver?.onDrain();
  };

  #close(cause: string): void {
    if (this.#state === 'closed') return;
    this.#state = 'closed';
    this.#queue = [];
    this.pendingBytes = 0;
    this.#stream.abort();
    this.#onClosed(cause);
  }
}
