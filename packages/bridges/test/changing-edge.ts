// An edge broker and its target. The edge can be restarted with different filters, streams and bridge names.

import type { TestClient } from '@robustmq/mqtt-broker/testing';
import { nullLogger } from '@robustmq/stdx/logger';
import { createPrng } from '@robustmq/stdx/prng';
import { type Checkpoint, checkpointAfter, resumeOffset } from '../src/contract/stream-checkpoint.js';
import { BridgeError, prepareQueues, type Sink } from '../src/index.js';
import { TwoBrokers, taken } from './two-brokers.js';

/** A `database` is a sink that commits checkpoints with its rows. A `webhook` keeps its acknowledgements. */
export type Target = 'broker' | 'sink' | 'webhook' | 'database';

export interface EdgeConfig {
  readonly name?: string;
  readonly out: readonly string[];
  readonly streams?: readonly string[];
}

export class ChangingEdge implements AsyncDisposable {
  readonly two: TwoBrokers;
  /** Those of a database, by filter. */
  readonly checkpoints = new Map<string, Checkpoint>();
  readonly #target: Target;
  readonly #engine: { streams: readonly string[] };
  readonly #reader: TestClient;
  readonly #arrived: string[] = [];
  #name: string | undefined;

  private constructor(two: TwoBrokers, target: Target, engine: { streams: readonly string[] }, reader: TestClient) {
    this.two = two;
    this.#target = target;
    this.#engine = engine;
    this.#reader = reader;
  }

  /** The target is offline at first. */
  static async start(target: Target, config: EdgeConfig, { hasNoParts = false } = {}): Promise<ChangingEdge> {
    const engine = { streams: config.streams ?? [], inflightMax: 8 };
    const two = await TwoBrokers.start({ edge: { engine } });
    const reader = await two.cloud.connect({ keepAlive: 0 });
    await reader.subscribe('#', { qos: 0 });
    two.isLineUp = false;
    two.hasNoParts = hasNoParts;
    const edge = new ChangingEdge(two, target, engine, reader);
    await edge.#startBridge(config);
    return edge;
  }

  /** Each message as `topic payload`, in the order of arrival. */
  get arrived(): readonly string[] {
    this.#arrived.push(...taken(this.#reader).map(({ topicName, payload }) => `${topicName} ${payload}`));
    return this.#arrived;
  }

  async publish(topicName: string, payload: string | number, qos: 0 | 1 = 1): Promise<void> {
    await this.two.edge.broker.publish({ topicName, payload: String(payload), qos });
  }

  /** `startMs` passes while the broker starts, before the bridge's queue is prepared. */
  async restartWith(config: EdgeConfig, how: 'restart' | 'kill' = 'restart', startMs = 0): Promise<void> {
    await this.two.bridge.close();
    this.#engine.streams = config.streams ?? [];
    const restarted = this.two.edge[how]();
    for (let ms = 0; ms < startMs; ms += 100) await this.two.advance(100);
    await restarted;
    await this.#startBridge(config);
  }

  setOnline(isOnline: boolean): void {
    this.two.isLineUp = isOnline;
    if (!isOnline) this.two.cut();
  }

  /** Brings the target online, and waits until all messages have arrived. */
  async drain(): Promise<readonly string[]> {
    this.two.isLineUp = true;
    for (let round = 0; round < 8; round++) await this.two.advance(10_000);
    return this.arrived;
  }

  async subscriptionsOf(name = 'cloud'): Promise<string[] | undefined> {
    const all = await this.two.edge.running.admin.bridges.subscriptionsOf(`$bridge/${name}`);
    return all?.map(({ filter, state }) => `${filter} ${state}`);
  }

  async #startBridge({ name = 'cloud', out }: EdgeConfig): Promise<void> {
    const { two } = this;
    const settings = { url: [this.#target === 'broker' ? 'mqtt://cloud' : 'http://erp'], out };
    const removed = this.#name === undefined || this.#name === name ? [] : [this.#name];
    this.#name = name;
    two.records.assigned.delete(name);
    const logger = { ...nullLogger, warn: (_: unknown, message?: string) => void two.logged.push(String(message)) };
    const deps = { ...two.queueDeps, logger, prng: createPrng(name) };
    await prepareQueues({ configured: { [name]: settings }, removed }, deps);
    await two.startBridge({ name, ...settings }, { createSink: () => this.#sink() });
  }

  #sink(): Sink {
    const check = async () => {
      if (!this.two.isLineUp) throw new BridgeError('UNREACHED', 'the target is offline');
      return [];
    };
    const write: Sink['write'] = async (batch) => {
      await check();
      this.#arrived.push(...batch.map(({ topic, payload }) => `${topic} ${payload}`));
      for (const one of batch) if (one.offset !== undefined) this.checkpoints.set(one.filter, checkpointAfter(one));
    };
    const resume: Sink['resumeOffset'] = async (filter, read) => {
      const checkpoint = this.checkpoints.get(filter);
      return checkpoint && read && (await resumeOffset(checkpoint, { filter, read }));
    };
    const sink = {
      batchMax: 3,
      check,
      write,
      close: async () => {},
      keepsAcknowledgements: this.#target === 'webhook',
    };
    return this.#target === 'database' ? { ...sink, resumeOffset: resume } : sink;
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.two[Symbol.asyncDispose]();
  }
}
