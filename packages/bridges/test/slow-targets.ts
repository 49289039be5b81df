// Simulated targets with a finite capacity. The webhook and Kafka sinks are the real ones. The database is a model,
// because its client library uses real timers.

import { Duplex } from 'node:stream';
import type { Clock, Timer } from '@robustmq/stdx/clock';
import { pause, waitAtMost } from '@robustmq/stdx/pause';
import { BridgeError, type Sink } from '../src/index.js';
import { KafkaSink } from '../src/kafka/kafka-sink.js';
import type { HttpResponse } from '../src/webhook/http-post.js';
import { type WebhookOptions, WebhookSink } from '../src/webhook/webhook-sink.js';
import type { MemoryKafka } from './memory-kafka.js';
import { idsIn } from './payload-ids.js';

/** An uplink whose transfers share its rate equally. */
export class Uplink {
  readonly #clock: Clock;
  readonly #transfers = new Set<{ left: number; readonly done: () => void }>();
  #bytesPerSecond: number;
  #updatedMs = 0;
  #timer: Timer | undefined;

  constructor(clock: Clock, bytesPerSecond: number) {
    this.#clock = clock;
    this.#bytesPerSecond = bytesPerSecond;
  }

  setRate(bytesPerSecond: number): void {
    this.#update(() => {
      this.#bytesPerSecond = bytesPerSecond;
    });
  }

  /** Never resolves if the signal aborts first. */
  carry(bytes: number, signal: AbortSignal): Promise<void> {
    return new Promise((resolve) => {
      const cancel = () => this.#update(() => this.#transfers.delete(transfer));
      const done = () => resolve(signal.removeEventListener('abort', cancel));
      const transfer = { left: bytes, done };
      signal.addEventListener('abort', cancel);
      this.#update(() => this.#transfers.add(transfer));
    });
  }

  #update(change?: () => void): void {
    const bytesPerMs = () => this.#bytesPerSecond / 1000 / this.#transfers.size;
    const carried = (this.#clock.now() - this.#updatedMs) * bytesPerMs();
    this.#updatedMs = this.#clock.now();
    for (const transfer of this.#transfers) {
      transfer.left -= carried;
      if (transfer.left <= 0 && this.#transfers.delete(transfer)) transfer.done();
    }
    change?.();
    this.#timer?.cancel();
    if (this.#transfers.size === 0) return;
    const least = Math.min(...Array.from(this.#transfers, ({ left }) => left));
    this.#timer = this.#clock.setTimer(Math.ceil(least / bytesPerMs()), () => this.#update());
  }
}

/** Handles a request, which has no ids if it is a HEAD request. The default status is 200. */
export type Service = (request: {
  readonly ids: readonly string[];
  readonly bytes: number;
  readonly signal: AbortSignal;
}) => Promise<Partial<HttpResponse>>;

export const behind =
  (link: Uplink): Service =>
  ({ bytes, signal }) =>
    link.carry(bytes, signal).then(() => ({}));

/** Runs one request at a time, including those that the client has abandoned. */
export function oneWorker(clock: Clock, requestMs: () => number): Service {
  let freeAtMs = 0;
  return async ({ ids }) => {
    if (ids.length === 0) return {};
    freeAtMs = Math.max(freeAtMs, clock.now()) + requestMs();
    await pause(clock, freeAtMs - clock.now());
    return {};
  };
}

/** A token bucket that counts requests of any method. */
export function rateLimit(clock: Clock, perSecond: () => number, burst: number): Service {
  let tokens = burst;
  let filledMs = clock.now();
  return async () => {
    tokens = Math.min(burst, tokens + ((clock.now() - filledMs) / 1000) * perSecond());
    filledMs = clock.now();
    if (tokens < 1) return { status: 429 };
    tokens--;
    return {};
  };
}

export interface Target {
  readonly createSink: () => Sink;
  /** The ids that the target has stored, including duplicates. */
  readonly stored: () => readonly string[];
}

export function webhookTarget(clock: Clock, service: Service, options: Partial<WebhookOptions> = {}): Target {
  const stored: string[] = [];
  const request = (body: string, signal: AbortSignal) =>
    new Promise<HttpResponse>((resolve, reject) => {
      signal.addEventListener('abort', () => reject(signal.reason));
      const ids = idsIn(body);
      service({ ids, bytes: body.length, signal }).then(({ status = 200, retryAfter }) => {
        if (status === 200) stored.push(...ids);
        resolve({ status, retryAfter, text: '' });
      }, reject);
    });
  const createSink = () =>
    new WebhookSink({ url: 'http://target', batch: 1, concurrency: 16, headers: {}, ...options }, clock, {
      head: (_, signal) => request('', signal),
      send: ({ body }, signal) => request([...body()].join(''), signal),
      close: () => {},
    });
  return { createSink, stored: () => stored };
}

/** Has the topic `all`. */
export function kafkaTarget(clock: Clock, link: Uplink, kafka: MemoryKafka, dialKafka = kafka.dial): Target {
  kafka.topics.set('all', 3);
  const dial = async () => {
    const far = await dialKafka();
    const closed = new AbortController();
    const near = new Duplex({
      read: () => {},
      write: (frame: Buffer, _, done) =>
        void link.carry(frame.length, closed.signal).then(() => far.write(frame, done)),
    });
    far.on('data', (bytes) => near.push(bytes));
    return near.on('close', () => closed.abort());
  };
  const options = { addresses: [{ host: 'kafka', port: 9092 }], tls: undefined, user: undefined, topics: ['all'] };
  return { createSink: () => new KafkaSink(options, { clock, dial }), stored: () => [...kafka.logs.values()].flat() };
}

/** A transaction of small rows has 60 seconds, and its timeout ends the session. */
export function databaseTarget(clock: Clock, link: Uplink): Target {
  const stored: string[] = [];
  const write: Sink['write'] = async (batch) => {
    const rows = batch.map(({ payload }) => payload).join('');
    const closed = new AbortController();
    const outcome = await waitAtMost(clock, 60_000, link.carry(rows.length, closed.signal));
    closed.abort();
    if (outcome === 'late') throw new BridgeError('UNREACHED', 'Query read timeout');
    stored.push(...idsIn(rows));
  };
  return { createSink: () => ({ batchMax: 1000, write, close: async () => {} }), stored: () => stored };
}
