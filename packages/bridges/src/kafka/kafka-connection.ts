// A connection to one Kafka broker, with one request in flight at a time.

import type { Duplex } from 'node:stream';
import { ByteReader } from '@robustmq/stdx/byte-reader';
import { ByteWriter } from '@robustmq/stdx/byte-writer';
import type { Clock } from '@robustmq/stdx/clock';
import { errorMessage } from '@robustmq/stdx/coded-error';
import { BridgeError } from '../errors.js';
import { type KafkaRequest, writeText } from './requests.js';

/** The request timeout. */
const ANSWER_MS_MAX = 30_000;
/** Also detects a server that is not Kafka, whose first bytes decode to a larger length. */
const ANSWER_BYTES_MAX = 64 * 1024 * 1024;
const CLIENT_ID = 'robustmq';

/** The broker closed the connection, which is how Kafka rejects a request that it cannot parse. */
export class ClosedByServer extends BridgeError {}

export class KafkaServer {
  readonly #stream: Duplex;
  readonly #clock: Clock;
  #came: Buffer[] = [];
  #bytes = 0;
  #hasAnswered = false;
  #waiting: { readonly resolve: (answer: Buffer) => void; readonly reject: (error: Error) => void } | undefined;
  #closedBecause: BridgeError | undefined;
  #before: Promise<unknown> = Promise.resolve();

  constructor(stream: Duplex, clock: Clock) {
    this.#stream = stream;
    this.#clock = clock;
    stream.on('data', (chunk: Buffer) => this.#onBytes(chunk));
    stream.on('error', (error) => this.#end(new ClosedByServer('UNREACHED', errorMessage(error))));
    stream.on('close', () =>
      this.#end(
        new ClosedByServer('UNREACHED', this.#hasAnswered ? 'a server of Kafka has closed the connection' : NO_KAFKA),
      ),
    );
  }

  get isOpen(): boolean {
    return this.#closedBecause === undefined;
  }

  /** Errors: UNREACHED. */
  ask<Answer>(request: KafkaRequest<Answer>): Promise<Answer> {
    const answer = this.#before.then(() => this.#ask(request));
    this.#before = answer.catch(() => {}); // the caller receives the error
    return answer;
  }

  async #ask<Answer>({ api, version, body, read }: KafkaRequest<Answer>): Promise<Answer> {
    if (this.#closedBecause !== undefined) throw this.#closedBecause;
    const answer = new Promise<Buffer>((resolve, reject) => {
      this.#waiting = { resolve, reject };
    });
    const head = writeText(new ByteWriter(32).u32(0).u16(api).u16(version).u32(0), CLIENT_ID).finish();
    head.writeUInt32BE(head.length - 4 + body.length);
    this.#stream.cork();
    this.#stream.write(head);
    this.#stream.write(body);
    this.#stream.uncork();
    const late = `a server of Kafka has not answered within ${ANSWER_MS_MAX / 1000} s`;
    const timer = this.#clock.setTimer(ANSWER_MS_MAX, () => this.close(late));
    try {
      const bytes = await answer;
      return read(new ByteReader(bytes, 8)); // skip the length and the correlation id
    } catch (cause) {
      throw cause instanceof BridgeError ? cause : new BridgeError('UNREACHED', NO_KAFKA, { cause });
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
    this.#waiting?.reject(this.#closedBecause);
  }

  #onBytes(chunk: Buffer): void {
    this.#came.push(chunk);
    this.#bytes += chunk.length;
    if (this.#bytes < 4) return;
    if ((this.#came[0]?.length ?? 0) < 4) this.#came = [Buffer.concat(this.#came)];
    const wanted = 4 + (this.#came[0]?.readUInt32BE() ?? 0);
    if (wanted > ANSWER_BYTES_MAX) this.close(NO_KAFKA);
    if (this.#bytes < wanted) return;
    const answer = Buffer.concat(this.#came);
    this.#came = [];
    this.#bytes = 0;
    this.#hasAnswered = true;
    this.#waiting?.resolve(answer);
  }
}

const NO_KAFKA =
  'the server does not answer as Kafka does: it may want TLS, with an address that begins with kafkas, or a login';
