// Passes messages of this broker to a target that is no broker: a database, a web server.
//
//   - A batch is written while the next one gathers. Its messages are acknowledged here when the target keeps them, and
//     those that it refuses when this broker keeps them as dead letters.
//   - An error is no refusal: the session ends, and its messages are sent again in the next one.
//   - A target that refuses one message after the other shows a wrong configuration: then nothing counts as refused.

import { hash } from 'node:crypto';
import type { Properties, PublishPacket } from '@robustmq/mqtt-broker/client';
import type { Clock } from '@robustmq/stdx/clock';
import { errorMessage } from '@robustmq/stdx/coded-error';
import type { BridgeNumbers } from '../contract/bridge-numbers.js';
import type { Routed, Routes } from '../contract/routes.js';
import type { Sink, SinkMessage } from '../contract/sink.js';
import { BridgeError } from '../errors.js';
import type { Queue } from '../link/bridge-queue.js';
import type { OwnBroker } from '../link/own-session.js';
import { type DeadLetter, DeadLetters } from './dead-letters.js';
import { type SourceMessage, StreamSource } from './stream-source.js';

export interface SinkSessionOptions {
  readonly name: string;
  readonly queue: Queue;
  readonly out: Routes;
  readonly clusterId: string;
  readonly maxAgeMs: number | undefined;
}

export interface SinkSessionDeps {
  readonly clock: Clock;
  readonly numbers: BridgeNumbers;
  /** Called with each message that is refused. */
  readonly onRefused: (topicName: string, why: string) => void;
  readonly broker: OwnBroker;
  readonly sink: Sink;
}

/** What waits beside the batch that is written. Messages of QoS 0 know no other bound. */
const WAITING_MAX = { messages: 4000, bytes: 16 * 1024 * 1024 } as const;
/** A batch with more bytes has one message. */
const BATCH_BYTES_MAX = 8 * 1024 * 1024;
/** Messages under way for a target that takes them one by one. */
const WINDOW_MIN = 64;
/** So many refusals without a message between that is kept show a wrong configuration. */
const REFUSED_MAX = 20;
/** How long the batch that is written may take when the bridge ends, in milliseconds. */
const LAST_BATCH_MS = 5_000;

/** A message on its way, with the packet that brought it. */
interface Passing {
  readonly packet: PublishPacket;
  readonly source: SourceMessage;
  readonly message: SinkMessage;
}

export class SinkSession {
  /** Resolves with the reason when the session has ended. */
  readonly ended: Promise<BridgeError>;
  isWaiting = false;
  readonly #options: SinkSessionOptions;
  readonly #deps: SinkSessionDeps;
  readonly #stop = new AbortController();
  #source: StreamSource | undefined;
  #letters: DeadLetters | undefined;
  /** What comes before the subscriptions are there. */
  #early: PublishPacket[] = [];
  readonly #waiting: Passing[] = [];
  #waitingBytes = 0;
  #refusedInARow = 0;
  #closedBecause: BridgeError | undefined;
  /** Called when a message has come, or the session is to end. */
  #wake: () => void = () => {};
  #onEnd: (why: BridgeError) => void = () => {};

  private constructor(options: SinkSessionOptions, deps: SinkSessionDeps) {
    this.#options = options;
    this.#deps = deps;
    this.ended = new Promise((resolve) => {
      this.#onEnd = resolve;
    });
  }

  /** Messages pass when it resolves. Errors: UNREACHED, REFUSED. */
  static async open(options: SinkSessionOptions, deps: SinkSessionDeps, signal: AbortSignal): Promise<SinkSession> {
    const session = new SinkSession(options, deps);
    try {
      await session.#open();
    } catch (error) {
      await deps.sink.close();
      throw error;
    }
    if (signal.aborted) session.close('the bridge ends');
    void session.#run();
    return session;
  }

  /** What the target has by now is acknowledged first, for a few seconds. */
  close(why: string): void {
    if (this.#closedBecause !== undefined) return;
    this.#closedBecause = new BridgeError('UNREACHED', why);
    this.#deps.clock.setTimer(LAST_BATCH_MS, () => this.#stop.abort());
    this.#wake();
  }

  async #open(): Promise<void> {
    const { name, queue } = this.#options;
    const { sink } = this.#deps;
    const window = Math.max(2 * sink.batchMax, WINDOW_MIN);
    const source = await StreamSource.open(
      { queue, window },
      {
        ...this.#deps,
        events: {
          onPublish: (packet) => this.#take(packet),
          onPuback: (packetId, reasonCode) => this.#letters?.onAnswer(packetId, reasonCode),
          onClosed: (why) => this.#onLinkClosed(why),
        },
      },
    );
    this.#source = source;
    this.#letters = new DeadLetters(name, source.connection);
    for (const packet of this.#early) this.#take(packet);
    this.#early = [];
  }

  #onLinkClosed(why: BridgeError): void {
    this.#closedBecause ??= why;
    this.#letters?.end(why);
    this.#stop.abort();
    this.#wake();
  }

  #take(packet: PublishPacket): void {
    if (this.#source === undefined) {
      this.#early.push(packet);
      return;
    }
    const { out, clusterId, maxAgeMs } = this.#options;
    const { clock, numbers } = this.#deps;
    const source = this.#source.read(packet);
    const routed = out.find(packet.topicName);
    const isTooOld = source && maxAgeMs !== undefined && clock.wallTime() - source.publishedAtMs > maxAgeMs;
    if (isTooOld) numbers.tooOld++;
    if (source === undefined || routed === undefined || isTooOld) {
      this.#acknowledge(packet);
      return;
    }
    if (packet.dup) numbers.repeated++;
    this.#waiting.push({ packet, source, message: new RoutedMessage(source, routed, clusterId) });
    this.#waitingBytes += packet.payload.length;
    if (this.#waiting.length > WAITING_MAX.messages || this.#waitingBytes > WAITING_MAX.bytes)
      this.#source.connection.pause();
    this.#wake();
  }

  async #run(): Promise<void> {
    try {
      while (this.#closedBecause === undefined) {
        const batch = this.#takeBatch();
        if (batch.length > 0) await this.#write(batch);
        else
          await new Promise<void>((resolve) => {
            this.#wake = resolve;
          });
      }
    } catch (error) {
      this.#closedBecause ??=
        error instanceof BridgeError ? error : new BridgeError('UNREACHED', errorMessage(error), { cause: error });
    }
    this.#source?.connection.close(this.#closedBecause.message);
    this.#stop.abort();
    await this.#deps.sink.close().catch(() => {}); // it ends with its connection
    this.#onEnd(this.#closedBecause);
  }

  #takeBatch(): readonly Passing[] {
    const { batchMax } = this.#deps.sink;
    let count = 0;
    let bytes = 0;
    for (const { packet } of this.#waiting) {
      bytes += packet.payload.length;
      if (count === batchMax || (count > 0 && bytes > BATCH_BYTES_MAX)) break;
      count++;
    }
    const batch = this.#waiting.splice(0, count);
    for (const { packet } of batch) this.#waitingBytes -= packet.payload.length;
    this.#source?.connection.resume();
    return batch;
  }

  async #write(batch: readonly Passing[]): Promise<void> {
    const { clock, numbers, sink } = this.#deps;
    let refused = 0;
    this.isWaiting = true;
    await sink.write(
      batch.map(({ message }) => message),
      {
        signal: this.#stop.signal,
        keepRefused: async (reasons) => {
          refused = reasons.size;
          await this.#keepRefused(batch, reasons);
        },
      },
    );
    this.isWaiting = false;
    if (refused < batch.length) this.#refusedInARow = 0;
    numbers.sent += batch.length - refused;
    numbers.refused += refused;
    numbers.acknowledgedAtMs = clock.now();
    for (const { packet } of batch) this.#acknowledge(packet);
  }

  async #keepRefused(batch: readonly Passing[], reasons: ReadonlyMap<number, string>): Promise<void> {
    if (reasons.size === 0) return;
    const letters = batch.flatMap(({ source }, index): DeadLetter[] => {
      const why = reasons.get(index);
      return why === undefined ? [] : [{ packet: source.message, why }];
    });
    if (letters.length === batch.length) this.#refusedInARow += letters.length;
    if (this.#refusedInARow >= REFUSED_MAX)
      throw new BridgeError('REFUSED', `the other side refuses all it is sent: ${letters.at(-1)?.why}`);
    this.#source?.connection.resume(); // the answers come there
    const lost = await this.#letters?.keep(letters);
    for (const letter of letters) {
      const end = lost?.has(letter) ? '; this broker does not take it as a dead letter either: it is lost' : '';
      this.#deps.onRefused(letter.packet.topicName, `${letter.why}${end}`);
    }
  }

  #acknowledge({ qos, packetId }: PublishPacket): void {
    if (qos > 0) this.#source?.connection.acknowledge(packetId);
  }
}

/** A class, because V8 reads the fields of such an object faster than those of one that is put together of others. */
class RoutedMessage implements SinkMessage {
  readonly filter: string;
  readonly topic: string;
  readonly source: string;
  readonly wildcards: SinkMessage['wildcards'];
  readonly payload: Buffer;
  readonly retain: boolean;
  readonly properties: Properties;
  readonly publishedAtMs: number;
  readonly offset: number | undefined;
  readonly #from: SourceMessage;
  readonly #clusterId: string;

  constructor(from: SourceMessage, { topic, wildcards }: Routed, clusterId: string) {
    const { message, publishedAtMs, filter, offset } = from;
    this.filter = filter;
    this.topic = topic;
    this.source = message.topicName;
    this.wildcards = wildcards;
    this.payload = message.payload;
    this.retain = message.retain;
    this.properties = message.properties ?? {};
    this.publishedAtMs = publishedAtMs;
    this.offset = offset;
    this.#from = from;
    this.#clusterId = clusterId;
  }

  get id(): string {
    return idOf(this.#from, this.#clusterId);
  }
}

/**
 * Made of the place in the log, because the packet id changes with a restart. A message of QoS 0 that no stream keeps
 * has no place, and is sent once.
 */
function idOf({ message, publishedAtMs, place }: SourceMessage, clusterId: string): string {
  if (place !== undefined) return `${clusterId}-${place}-${publishedAtMs.toString(36)}`;
  const where = Buffer.from(`${clusterId} ${publishedAtMs} ${message.topicName}\0`);
  return hash('sha256', Buffer.concat([where, message.payload]), 'hex').slice(0, 32);
}
