import { afterEach, beforeEach } from '@jest/globals';
import { createMemoryMeta, type MemoryMeta } from '@robustmq/meta-raft/testing';
import { ManualClock } from '@robustmq/stdx/clock';
import { MemoryShardStorage } from '@robustmq/storage-adapter';
import type { SessionEngine } from '../../src/engine/contract/engine-contract.js';
import { type EngineOptions, resolveEngineOptions } from '../../src/engine/contract/engine-options.js';
import { KillableMeta, KillableStorage } from '../../src/testing/crash-simulating-stores.js';
import { createTestEngine } from './create-test-engine.js';
import { BESIDE_PEERS, engineBesidePeers, whileTimePasses } from './peers/idle-peers.js';
import { type ClientOptions, ScriptedClient } from './scripted-client.js';

export const ENGINE_OPTIONS: EngineOptions = { messageShards: 4 };

export const durable = (clientId: string, more: Partial<ClientOptions> = {}): ClientOptions => ({
  clientId,
  cleanStart: false,
  expirySeconds: 3600,
  ...more,
});

/** Builds a will for the topic `wills`. */
export const will = (payload: string, properties = {}) => ({
  topicName: 'wills',
  payload: Buffer.from(payload),
  qos: 1 as const,
  retain: false,
  properties,
});

/** Lets storage, metadata and pending flushes run everything that is due now. */
export async function settle(): Promise<void> {
  for (let i = 0; i < 24; i++) await new Promise((resolve) => setImmediate(resolve));
}

/** One engine per test, on storage and metadata that outlive it. */
export class EngineFixture {
  clock = new ManualClock();
  disk = new MemoryShardStorage({ clock: this.clock });
  meta: MemoryMeta = createMemoryMeta({ clock: this.clock });
  /** The running engine's handles to them. */
  storage = new KillableStorage(this.disk);
  metaClient = new KillableMeta(this.meta);
  engine!: SessionEngine; // set by start(), before every test

  async open(): Promise<void> {
    this.clock = new ManualClock();
    this.disk = new MemoryShardStorage({ clock: this.clock });
    this.meta = createMemoryMeta({ clock: this.clock });
    await this.start(ENGINE_OPTIONS);
  }

  async close(): Promise<void> {
    await (BESIDE_PEERS ? whileTimePasses(this.clock, this.engine.close()) : this.engine.close());
    await this.meta.close();
    await this.disk.close();
  }

  async start(options: EngineOptions): Promise<void> {
    this.storage = new KillableStorage(this.disk);
    this.metaClient = new KillableMeta(this.meta);
    const deps = { storage: this.storage, meta: this.metaClient, clock: this.clock };
    this.engine = await (BESIDE_PEERS
      ? engineBesidePeers(options, deps)
      : createTestEngine(resolveEngineOptions(options), deps));
    await settle();
  }

  /** Simulates a killed process, which commits and records nothing more, and restarts the engine. */
  async killAndRestart(options: EngineOptions = ENGINE_OPTIONS): Promise<void> {
    this.storage.kill();
    this.metaClient.kill();
    await this.start(options);
  }

  async connect(options: ClientOptions): Promise<ScriptedClient> {
    const client = await new ScriptedClient(this.clock, options).connect(this.engine);
    await settle();
    return client;
  }

  /** Publishes to `t` at QoS 1 from a temporary client. */
  async publish(...payloads: string[]): Promise<void> {
    const publisher = await this.connect({ clientId: 'p' });
    for (const payload of payloads) publisher.publish('t', payload);
    await settle();
    await publisher.disconnect();
  }
}

export function useEngine(): EngineFixture {
  const fixture = new EngineFixture();
  beforeEach(() => fixture.open());
  afterEach(() => fixture.close());
  return fixture;
}
