// A self-checking MQTT.js workload that runs while servers stop and start.
//
// Publishers at QoS 1 and 2 keep a window of messages in flight, and persistent subscribers at QoS 1 and 2 receive all
// of them. Every client fails over to the next server when its connection closes. The final checks are:
//
//   - Every acknowledged message reached every persistent subscriber.
//   - Every QoS 2 message reached the QoS 2 subscriber exactly once.
//   - The messages of each publisher and topic arrived in order, ignoring QoS 1 duplicates.
//   - Every byte of every message was the one that was published.
//   - Every session was present after every reconnect.

import { labelOf, variedPayload } from '@robustmq/stdx/internal/payloads';
import { createPrng, type Prng } from '@robustmq/stdx/prng';
import type { MqttClient } from 'mqtt';
import { connectToAny } from './clients.js';
import { until } from './eventually.js';

export interface LoadReport {
  readonly acknowledged: number;
  readonly delivered: number;
  /** Duplicate deliveries to a QoS 1 subscriber. */
  readonly repeatedAtQoS1: number;
  /** Messages that the server rejected, which need not be delivered. */
  readonly refused: number;
  /** Violations of the rules above. */
  readonly faults: readonly string[];
}

export interface LoadOptions {
  /**
   * The interval at which a publisher refills its window. Default: after each acknowledgement. The messages of an
   * interval are sent together, because a replicated append costs about as much for one message as for a window.
   */
  readonly pauseMs?: number;
  /**
   * Slow acknowledgements lengthen the interval up to this limit, so that the load yields to servers that are short of
   * CPU time, and still has messages in flight for a fifth of the time. Default: `pauseMs`.
   */
  readonly maxPauseMs?: number;
  /** Messages in flight per publisher. Default: 24. */
  readonly window?: number;
  /** In seconds. A client fails over after 1.5 times this interval without traffic. */
  readonly keepalive?: number;
}

/** Leaves the CPU to the servers while they start, elect leaders and replicate. Wait for it with `allGoOn()`. */
export const LIGHT: LoadOptions = { pauseMs: 500, maxPauseMs: 2_000, window: 6 };

const TOPICS_PER_PUBLISHER = 3;
const PAUSE_PER_LATENCY = 4;
/** The publisher and the number of a message. */
const LABEL = /^p\dq\d:\d+$/;

interface PublisherPlan {
  readonly id: string;
  readonly qos: 1 | 2;
  /** Without the last level. */
  readonly topic: string;
  readonly pauseMs: number;
  readonly maxPauseMs: number;
  readonly window: number;
}

class Publisher {
  readonly acknowledged: string[] = [];
  refused = 0;
  readonly #client: MqttClient;
  readonly #plan: PublisherPlan;
  #sequence = 0;
  #state: 'running' | 'stopping' = 'running';
  #interval: Promise<unknown> | undefined;
  readonly #workers: Promise<void>[];

  constructor(client: MqttClient, plan: PublisherPlan) {
    this.#client = client;
    this.#plan = plan;
    this.#workers = Array.from({ length: plan.window }, () => this.#work());
    Promise.all(this.#workers).catch(() => {}); // stop() rejects with it, but a failed test never calls stop()
  }

  get id(): string {
    return this.#plan.id;
  }

  /** The number of the next message. */
  get next(): number {
    return this.#sequence;
  }

  /** Resolves when all messages in flight are acknowledged. */
  async stop(): Promise<void> {
    this.#state = 'stopping';
    await Promise.all(this.#workers);
  }

  async #work(): Promise<void> {
    const { id, qos, topic, pauseMs } = this.#plan;
    while (this.#state === 'running') {
      const sequence = this.#sequence++;
      const payload = `${id}:${sequence}`;
      const sentMs = performance.now();
      const outcome = await this.#client
        .publishAsync(`${topic}/${sequence % TOPICS_PER_PUBLISHER}`, variedPayload(payload), { qos })
        .then(() => 'acknowledged', outcomeOf);
      if (outcome === 'acknowledged') this.acknowledged.push(payload);
      else if (outcome === 'refused') this.refused++;
      if (pauseMs > 0) await this.#nextInterval(performance.now() - sentMs);
    }
  }

  #nextInterval(latencyMs: number): Promise<unknown> {
    const { pauseMs, maxPauseMs } = this.#plan;
    this.#interval ??= pause(Math.min(Math.max(pauseMs, PAUSE_PER_LATENCY * latencyMs), maxPauseMs)).then(() => {
      this.#interval = undefined;
    });
    return this.#interval;
  }
}

/**
 * Classifies an error that MQTT.js reports:
 *   - PUBCOMP with 0x92 is the response to a resent PUBREL whose original arrived before the kill. It "is not an error
 *     during recovery" (MQTT5 §3.7.2.1): PUBREC acknowledged the message, so it must reach every persistent subscriber.
 *   - A message that is queued after resends is discarded unsent if that connection closes.
 *   - 0x83 rejects a message that could not be stored.
 */
export function outcomeOf(error: unknown): 'acknowledged' | 'given up' | 'refused' {
  if (error instanceof Error && 'code' in error && error.code === 0x92) return 'acknowledged';
  if (error instanceof Error && 'code' in error && error.code === 0x83) return 'refused';
  if (error instanceof Error && error.message === 'Connection closed') return 'given up';
  throw error;
}

interface Subscriber {
  readonly qos: 1 | 2;
  readonly got: { readonly topic: string; readonly payload: string }[];
  /** The number of the last message of each publisher. */
  readonly last: Map<string, number>;
}

export class CheckedLoad implements AsyncDisposable {
  /** Also part of client ids and topics, so that several workloads on one cluster are independent. */
  readonly #seed: number;
  readonly #options: LoadOptions;
  readonly #prng: Prng;
  readonly #addresses: readonly string[];
  readonly #clients: MqttClient[] = [];
  readonly #publishers: Publisher[] = [];
  readonly #subscribers: Subscriber[] = [];
  readonly #faults: string[] = [];
  readonly #reconnects = new Map<string, number>();

  private constructor(addresses: readonly string[], seed: number, options: LoadOptions) {
    this.#addresses = addresses;
    this.#seed = seed;
    this.#options = options;
    this.#prng = createPrng(seed);
  }

  /** `addresses` has the host:port of each server. Every server gets some of the initial connections. */
  static async start(addresses: readonly string[], seed: number, options: LoadOptions = {}): Promise<CheckedLoad> {
    const load = new CheckedLoad(addresses, seed, options);
    const { pauseMs = 0, maxPauseMs = pauseMs, window = 24 } = options;
    try {
      for (const qos of [1, 2] as const)
        load.#subscribers.push(await subscribe(await load.#connect(`sub-${qos}`), `load/${seed}/#`, qos));
      for (const [i, qos] of ([1, 2, 1, 2] as const).entries()) {
        const id = `p${i}q${qos}`;
        const plan = { id, qos, topic: `load/${seed}/${id}`, pauseMs, maxPauseMs, window };
        load.#publishers.push(new Publisher(await load.#connect(`pub${i}-q${qos}`), plan));
      }
    } catch (error) {
      await load[Symbol.asyncDispose]();
      throw error;
    }
    return load;
  }

  get acknowledged(): number {
    return this.#publishers.reduce((sum, { acknowledged }) => sum + acknowledged.length, 0);
  }

  /** Returns the acknowledged messages that are not among these payloads. */
  missingFrom(payloads: readonly string[]): string[] {
    const found = new Set(payloads.map(labelOf));
    return this.#publishers.flatMap(({ acknowledged }) => acknowledged.filter((payload) => !found.has(payload)));
  }

  /** The number of reconnects of each client. */
  get reconnects(): ReadonlyMap<string, number> {
    return new Map(this.#reconnects);
  }

  /** Resolves when both subscribers have received a message that each publisher sent after this call. */
  async allGoOn(): Promise<void> {
    const next = this.#publishers.map((publisher) => [publisher.id, publisher.next] as const);
    const goesOn = ({ last }: Subscriber) => next.every(([id, sequence]) => (last.get(id) ?? -1) >= sequence);
    await until(() => this.#subscribers.every(goesOn), { intervalMs: 5 });
  }

  /** Waits for a few hundred more acknowledgements, and then for a random delay. */
  async goesOn(): Promise<void> {
    const goal = this.acknowledged + this.#prng.between(100, 800);
    await until(() => this.acknowledged >= goal, { intervalMs: 5 });
    await pause(this.#prng.between(0, 60));
  }

  /** Stops publishing, and resolves when all messages have arrived or delivery has stalled. */
  async end(): Promise<LoadReport> {
    const [publishers, subscribers] = [this.#publishers, this.#subscribers];
    await Promise.all(publishers.map((publisher) => publisher.stop()));
    await drained(subscribers, publishers);
    const repeated = (subscriber: Subscriber) => subscriber.got.length - new Set(subscriber.got.map(keyOf)).size;
    return {
      acknowledged: this.acknowledged,
      delivered: subscribers.reduce((sum, { got }) => sum + got.length, 0),
      repeatedAtQoS1: subscribers.filter(({ qos }) => qos === 1).reduce((sum, each) => sum + repeated(each), 0),
      refused: publishers.reduce((sum, { refused }) => sum + refused, 0),
      faults: [...this.#faults, ...subscribers.flatMap((subscriber) => faultsOf(subscriber, publishers))],
    };
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await Promise.all(this.#clients.map((client) => client.endAsync(true).catch(() => {})));
  }

  async #connect(name: string): Promise<MqttClient> {
    const { keepalive = 60 } = this.#options;
    const clientId = `${name} of ${this.#seed}`;
    const addresses = this.#addressesFor(this.#clients.length);
    const client = await connectToAny(addresses, {
      clientId,
      keepalive,
      clean: false,
      protocolVersion: this.#clients.length % 4 < 2 ? 5 : 4, // two publishers use MQTT 3.1.1
      properties: { sessionExpiryInterval: 86_400 },
      connectTimeout: 10_000,
      resubscribe: false, // the session and its state must survive
    });
    this.#clients.push(client);
    this.#reconnects.set(clientId, 0);
    client.on('connect', ({ sessionPresent }) => {
      this.#reconnects.set(clientId, (this.#reconnects.get(clientId) ?? 0) + 1);
      if (!sessionPresent) this.#faults.push(`${clientId} came back to a session that was gone`);
    });
    return client;
  }

  /** Clients start at consecutive servers. Half of them fail over in reverse order, so that they spread out. */
  #addressesFor(client: number): string[] {
    const first = client % this.#addresses.length;
    const [begin = '', ...others] = [...this.#addresses.slice(first), ...this.#addresses.slice(0, first)];
    return [begin, ...(client % 2 === 0 ? others : others.reverse())];
  }
}

async function subscribe(client: MqttClient, filter: string, qos: 1 | 2): Promise<Subscriber> {
  const subscriber: Subscriber = { qos, got: [], last: new Map() };
  client.on('message', (topic, content) => {
    const payload = labelOf(content);
    subscriber.got.push({ topic, payload });
    const [id = '', sequence] = payload.split(':');
    subscriber.last.set(id, Number(sequence));
  });
  await client.subscribeAsync(filter, { qos });
  return subscriber;
}

const keyOf = ({ payload }: { readonly payload: string }) => payload;

const pause = (ms: number) => new Promise((resolve) => setTimeout(resolve, ms));

/** Resolves when every subscriber has all acknowledged messages, or nothing has arrived for ten seconds. */
async function drained(subscribers: readonly Subscriber[], publishers: readonly Publisher[]): Promise<void> {
  const isMissing = ({ got }: Subscriber) => {
    const payloads = new Set(got.map(keyOf));
    return publishers.some(({ acknowledged }) => acknowledged.some((payload) => !payloads.has(payload)));
  };
  const arrived = () => subscribers.reduce((sum, { got }) => sum + got.length, 0);
  for (let still = 0, before = arrived(); still < 100 && subscribers.some(isMissing); still++) {
    await pause(100);
    if (arrived() !== before) still = 0;
    before = arrived();
  }
  await pause(500); // wait for late duplicates
}

function faultsOf({ qos, got }: Subscriber, publishers: readonly Publisher[]): string[] {
  const faults: string[] = [];
  const payloads = new Set(got.map(keyOf));
  for (const { acknowledged } of publishers)
    for (const payload of acknowledged)
      if (!payloads.has(payload))
        faults.push(`${payload} was acknowledged and never reached the subscriber at QoS ${qos}`);
  const newest = new Map<string, number>();
  const seen = new Set<string>();
  for (const { topic, payload } of got) {
    if (!LABEL.test(payload)) faults.push(`the subscriber at QoS ${qos} got ${payload} on ${topic}`);
    const isExact = qos === 2 && /q2:/.test(payload);
    if (seen.has(payload)) {
      if (isExact) faults.push(`${payload}, published at QoS 2, came twice to the subscriber at QoS 2`);
      continue;
    }
    seen.add(payload);
    const sequence = Number(payload.split(':')[1]);
    const last = newest.get(topic) ?? -1;
    if (sequence < last) faults.push(`${payload} on ${topic} came after ${last} at QoS ${qos}`);
    newest.set(topic, Math.max(last, sequence));
  }
  return faults;
}
