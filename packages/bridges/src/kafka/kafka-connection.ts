// A connection to one Kafka broker, with one request in flight at a time.

import type { Duplex } from 'node:stream';
import { FrameSplitter } from '@robustmq/kafka-wire';
import type { Clock } from '@robustmq/stdx/clock';
import { errorMessage } from '@robustmq/stdx/coded-error';
import { SerialQueue } from '@robustmq/stdx/serial-queue';
import { BridgeError } from '../errors.js';
import type { KafkaRequest } from './requests.js';

/**
 * The response size limit. It also detects a server that is not Kafka, because the first bytes from such a server
 * decode to a larger length.
 */
const RESPONSE_BYTES_MAX = 64 * 1024 * 1024;

/** The broker closed the connection, which is how Kafka rejects a request that it cannot parse. */
export class ClosedByServer extends BridgeError {}

export class TimedOut extends BridgeError {}

export class KafkaConnection {
  readonly #stream: Duplex;
  readonly #clock: Clock;
  readonly #frames = new FrameSplitter();
  #hasResponded = false;
  #pending: { readonly resolve: (response: Buffer) => void; readonly reject: (error: Error) => void } | undefined;
  #closedBecause: BridgeError | undefined;
  readonly #requests = new SerialQueue();

  constructor(stream: Duplex, clock: Clock) {
    this.#stream = stream;
    this.#clock = clock;
    stream.on('data', (chunk: Buffer) => this.#onBytes(chunk));
    stream.on('error', (error) => this.#end(new ClosedByServer('UNREACHED', errorMessage(error))));
    stream.on('close', () =>
      this.#end(
        new ClosedByServer('UNREACHED', this.#hasResponded ? 'the Kafka broker closed the connection' : NOT_KAFKA),
      ),
    );
  }

  get isOpen(): boolean {
    return this.#closedBecause === undefined;
  }

  get hasTimedOut(): boolean {
    return this.#closedBecause instanceof TimedOut;
  }

  /** Errors: UNREACHED. */
  request<Answer>(request: KafkaRequest<Answer>): Promise<Answer> {
    return this.#requests.run(() => this.#send(request));
  }

  async #send<Answer>({ frame, read, timeoutMs }: KafkaRequest<Answer>): Promise<Answer> {
    if (this.#closedBecause !== undefined) throw this.#closedBecause;
    const response = new Promise<Buffer>((resolve, reject) => {
      this.#pending = { resolve, reject };
    });
    this.#stream.write(frame);
    const timer = this.#clock.setTimer(timeoutMs, () => {
      this.#end(new TimedOut('UNREACHED', `the Kafka broker did not respond within ${timeoutMs / 1000} s`));
    });
    try {
      return read(await response);
    } catch (cause) {
      throw cause instanceof BridgeError ? cause : new BridgeError('UNREACHED', NOT_KAFKA, { cause });
    } finally {
      timer.cancel();
    }
  }

  close(why: string): void {
    this.#end(new BridgeError('UNREACHED', why));
  }

  #end(why: BridgeError): void {
    if (this.#closedBecause !== undefined) return;
    this.#closedBecause = why;
    this.#stream.destroy();
    this.#pending?.reject(this.#closedBecause);
  }

  #onBytes(chunk: Buffer): void {
    this.#frames.push(chunk);
    try {
      const response = this.#frames.next(RESPONSE_BYTES_MAX);
      if (response === undefined) return;
      this.#hasResponded = true;
      this.#pending?.resolve(response);
    } catch {
      this.close(NOT_KAFKA);
    }
  }
}

const NOT_KAFKA =
  'the server did not send a Kafka response: it may require TLS (a kafkas:// URL) or authentication, or be a proxy whose broker is down';
