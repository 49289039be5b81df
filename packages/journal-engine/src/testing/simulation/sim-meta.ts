// The simulated metadata service, with network latency, outages and lost responses.

import type { MetaClient, WatchBatch } from '@robustmq/meta-raft/client';
import { createMemoryMeta, type MemoryMeta, type SimHost, type SimWorld } from '@robustmq/meta-raft/testing';
import type { Prng } from '@robustmq/stdx/prng';
import { JournalError } from '../../model/errors.js';

export class SimMeta {
  readonly memory: MemoryMeta;
  readonly #world: SimWorld;
  readonly #prng: Prng;
  readonly #unreachable = new Set<number>();
  /** The probability that the response to an executed call is lost. */
  answerLoss = 0;

  constructor(world: SimWorld, prng: Prng, seed: number) {
    this.#world = world;
    this.#prng = prng;
    const host: SimHost = { id: 0, rate: 1, wallOffsetMs: 0, life: 0, pausedUntilMs: 0 };
    this.memory = createMemoryMeta({ clock: world.clock(host), seed });
  }

  setReachability(node: number, reachability: 'reachable' | 'unreachable'): void {
    if (reachability === 'unreachable') this.#unreachable.add(node);
    else this.#unreachable.delete(node);
  }

  /** Returns a client for the node's current instance. After a crash, its calls never complete. */
  connect(host: SimHost): MetaClient {
    const client = this.memory.connect();
    const { life } = host;
    const hop = () => this.#hop(host, life);
    const far = <A extends unknown[], R>(act: (...args: A) => Promise<R>) => {
      return async (...args: A): Promise<R> => {
        await hop();
        const result = await act(...args);
        await hop();
        if (this.#prng.chance(this.answerLoss)) throw new JournalError('UNAVAILABLE', 'the metadata response was lost');
        return result;
      };
    };
    return {
      get: far((key, options) => client.get(key, options)),
      range: far((selector, options) => client.range(selector, options)),
      put: far((key, value, options) => client.put(key, value, options)),
      delete: far((selector, options) => client.delete(selector, options)),
      transact: far((transaction, options) => client.transact(transaction, options)),
      grantLease: far((ttlMs, options) => client.grantLease(ttlMs, options)),
      keepLeaseAlive: far((id, options) => client.keepLeaseAlive(id, options)),
      revokeLease: far((id, options) => client.revokeLease(id, options)),
      watch: (selector, options) => watched(client.watch(selector, options), hop),
      close: () => client.close(),
    };
  }

  /** Simulates one network hop. Never resolves if the instance has crashed. */
  async #hop(host: SimHost, life: number): Promise<void> {
    await this.#world.passed(0.2 - Math.log(1 - this.#prng.next()) * 0.5, { host, life, source: 'wire' });
    if (!this.#unreachable.has(host.id)) return;
    await this.#world.passed(20, { host, life, source: 'wire' });
    throw new JournalError('UNAVAILABLE', 'the metadata service is unreachable from this node');
  }
}

async function* watched(batches: AsyncIterable<WatchBatch>, hop: () => Promise<void>): AsyncGenerator<WatchBatch> {
  for await (const batch of batches) {
    await hop();
    yield batch;
  }
}
