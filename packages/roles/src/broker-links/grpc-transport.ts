// A transport over the gRPC stream between two brokers. One batch is written at a time, and whatever is queued
// meanwhile becomes the next. So a busy link needs few writes, and its backlog stays here, where it is counted.

import type { ClientTransport, PeerAddress, TransportReceiver } from '@robustmq/mqtt-broker';
import {
  type BrokerStream,
  decodeFrames,
  encodeFrames,
  STREAM_CHUNK_BYTES_MAX,
} from '@robustmq/node-runtime/internal/broker-stream';
import { errorMessage } from '@robustmq/stdx/coded-error';

const CLOSED = 'the gRPC stream is closed';

export class GrpcTransport implements ClientTransport {
  readonly kind: 'tcp' | 'tls';
  readonly peer: PeerAddress;
  /** Resolves with the cause. */
  readonly closed: Promise<string>;
  readonly #stream: BrokerStream;
  #onClosed: (cause: string) => void = () => {};
  #receiver: TransportReceiver | undefined;
  #queue: Buffer[] = [];
  #writingBytes = 0;
  #state: 'open' | 'ending' | 'closed' = 'open';
  pendingBytes = 0;

  constructor(stream: BrokerStream, kind: 'tcp' | 'tls') {
    this.#stream = stream;
    this.kind = kind;
    this.peer = { ...stream.peer, scope: 'remote' };
    this.closed = new Promise((resolve) => {
      this.#onClosed = resolve;
    });
    stream.call.on('error', (error) => this.#close(errorMessage(error))).on('close', () => this.#close(CLOSED));
  }

  get unsentBytes(): number {
    return this.pendingBytes;
  }

  open(receiver: TransportReceiver): void {
    const { call } = this.#stream;
    this.#receiver = receiver;
    void this.closed.then((cause) => receiver.onClose(cause));
    if (call.destroyed || call.readableEnded) this.#close(CLOSED);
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
      let rest = chunk;
      for (; rest.length > STREAM_CHUNK_BYTES_MAX; rest = rest.subarray(STREAM_CHUNK_BYTES_MAX))
        this.#queue.push(rest.subarray(0, STREAM_CHUNK_BYTES_MAX));
      if (rest.length > 0) this.#queue.push(rest);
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
    this.#close(CLOSED);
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
    let count = 0;
    for (const { length } of this.#queue) {
      if (this.#writingBytes + length > STREAM_CHUNK_BYTES_MAX) break;
      this.#writingBytes += length;
      count++;
    }
    this.#stream.call.write(encodeFrames(this.#queue.splice(0, count)), this.#onWritten);
  }

  readonly #onWritten = (error?: Error | null): void => {
    if (error) this.#close(errorMessage(error));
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
