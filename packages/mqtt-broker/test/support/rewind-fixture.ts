// One broker or three, with the stream `orders` and a client `billing` to rewind.

import { afterEach, beforeEach, jest } from '@jest/globals';
import type { EngineOptions, QoS, RewindOptions, RewindResult } from '../../src/index.js';
import type { PublishPacket } from '../../src/protocol/packets.js';
import { Cluster, type Life } from './cluster-fixture.js';
import { durable } from './engine-fixture.js';
import { type ClientOptions, ScriptedClient } from './scripted-client.js';

export const OPTIONS: EngineOptions = { streams: ['orders orders/#', 'audit audit/#'], indexCheckpointBytes: 1 };

export const numbered = (from: number, to: number): string[] =>
  Array.from({ length: to - from }, (_, n) => `${from + n}`);

export class RewindFixture {
  cluster = new Cluster();
  brokers: Life[] = [];
  /** The QoS 2 packet ids that `billing` remembers across connections. */
  heldIds = new Set<number>();

  async open(count: number): Promise<void> {
    this.cluster = new Cluster(OPTIONS, count === 1 ? 'one' : 'many');
    this.brokers = [];
    this.heldIds = new Set();
    for (let node = 1; node <= count; node++) this.brokers.push(await this.cluster.start(node));
  }

  /** The broker to which `billing` connects. */
  get home(): Life {
    return this.brokers[0] as Life; // there is always one
  }

  /** Makes `billing` connect to the next broker. */
  move(): void {
    this.brokers.push(...this.brokers.splice(0, 1));
  }

  /** Kills the broker of `billing`. A standalone broker restarts; in a cluster, the peers take over. */
  async kill(): Promise<void> {
    this.cluster.kill(this.home);
    this.brokers.shift();
    if (this.brokers.length === 0) this.brokers.push(await this.cluster.start(1));
  }

  async connect(more: Partial<ClientOptions> = {}): Promise<ScriptedClient> {
    const client = new ScriptedClient(this.cluster.clock, durable('billing', more), this.heldIds);
    await this.cluster.during(client.connect(this.home.engine));
    await this.drain(client);
    return client;
  }

  async drain({ received }: ScriptedClient): Promise<void> {
    for (let before = -1; before < received.length; await this.cluster.pass(20)) before = received.length;
  }

  async subscribe(
    filters: readonly string[],
    qos: QoS = 1,
    more: Partial<ClientOptions> = {},
  ): Promise<ScriptedClient> {
    const client = await this.connect(more);
    for (const filter of filters) client.subscribe(filter, { qos });
    await this.cluster.pass(50);
    return client;
  }

  /** In a cluster, publishes on another broker. */
  async publish(payloads: readonly string[], { topicName = 'orders/1', ...more }: Partial<PublishPacket> = {}) {
    const publisher = await this.cluster.connect(this.brokers.at(-1) ?? this.home, { clientId: 'shop' });
    for (const payload of payloads) publisher.publish(topicName, payload, { qos: 2, ...more });
    await this.cluster.pass(50);
    await this.cluster.pass(50);
  }

  now(): string {
    return new Date(this.cluster.clock.wallTime()).toISOString();
  }

  rewind(options: Partial<RewindOptions> = {}, clientId = 'billing'): Promise<RewindResult> {
    return this.cluster.during(this.home.engine.admin.rewindClient(clientId, { from: 'earliest', ...options }), 1);
  }
}

export function useRewind(brokers: number): RewindFixture {
  const fixture = new RewindFixture();
  beforeEach(() => fixture.open(brokers));
  afterEach(async () => {
    jest.restoreAllMocks();
    await fixture.cluster.close();
  });
  return fixture;
}
