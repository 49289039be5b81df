// The metadata service as a simulated broker sees it.

import { type CallOptions, type MetaClient, MetaError, type WatchBatch } from '@robustmq/meta-raft/client';
import { createMemoryMeta, type MemoryMeta, type SimHost } from '@robustmq/meta-raft/testing';
import { type Failure, FarService, type FarServiceDeps, type Losses } from './far-service.js';
import { META } from './sim-network.js';

export class SharedMeta {
  readonly #deps: FarServiceDeps;
  readonly memory: MemoryMeta;
  readonly losses: Losses = { chance: 0 };
  #disksAnswer: Promise<unknown> | undefined;

  constructor(deps: FarServiceDeps, origin: SimHost, seed: number) {
    this.#deps = deps;
    this.memory = createMemoryMeta({ clock: deps.world.clock(origin), seed });
  }

  /**
   * Stalls the metadata disks. Writes are applied afterwards, in order, even if their callers have timed out. Reads and
   * leases continue.
   */
  hang(forMs: number): void {
    this.#disksAnswer = Promise.all([this.#disksAnswer, this.#deps.world.passed(forMs, { source: 'wire' })]);
  }

  /** Returns a client for the current instance of a host. */
  connect(host: SimHost): MetaClient {
    const client = this.memory.connect();
    const service = new FarService(this.#deps, host, { place: META, losses: this.losses, errorOf, order: 'free' });
    /** `options` is the last argument of every call. */
    const far =
      <A extends unknown[], R>(act: (...args: A) => Promise<R>, optionsAt: number) =>
      (...args: A): Promise<R> => {
        const { signal, ...options } = (args[optionsAt] ?? {}) as CallOptions;
        const unaborted: unknown[] = [...args]; // a request may still take effect after an abort
        unaborted[optionsAt] = options;
        // The signal is removed, as it is from the type A.
        return unlessAborted(signal, () => service.call(() => act(...(unaborted as A))));
      };
    const farWrite = <A extends unknown[], R>(write: (...args: A) => Promise<R>, optionsAt: number) =>
      far(async (...args: A): Promise<R> => {
        if (this.#disksAnswer !== undefined) await this.#disksAnswer;
        return await write(...args);
      }, optionsAt);
    const transact: MetaClient['transact'] = async (transaction, options) => {
      const result = await client.transact(transaction, options);
      if (result.succeeded) this.#deps.owners.committed(transaction);
      return result;
    };
    return {
      get: far((key, options) => client.get(key, options), 1),
      range: far((selector, options) => client.range(selector, options), 1),
      put: farWrite((key, value, options) => client.put(key, value, options), 2),
      delete: farWrite((selector, options) => client.delete(selector, options), 1),
      transact: farWrite(transact, 1),
      grantLease: farWrite((ttlMs, options) => client.grantLease(ttlMs, options), 1),
      keepLeaseAlive: far((id, options) => client.keepLeaseAlive(id, options), 1),
      revokeLease: farWrite((id, options) => client.revokeLease(id, options), 1),
      watch: (selector, options) => watched(client.watch(selector, options), service),
      close: () => client.close(),
    };
  }
}

const errorOf = (failure: Failure): MetaError =>
  failure === 'unsent'
    ? new MetaError('UNAVAILABLE', 'the metadata cannot be reached')
    : new MetaError('DEADLINE', 'the metadata have not answered');

async function* watched(batches: AsyncIterable<WatchBatch>, service: FarService): AsyncGenerator<WatchBatch> {
  for await (const batch of batches) {
    await service.told();
    yield batch;
  }
}

function unlessAborted<T>(signal: AbortSignal | undefined, call: () => Promise<T>): Promise<T> {
  if (!signal) return call();
  if (signal.aborted) return Promise.reject(signal.reason);
  return new Promise((resolve, reject) => {
    const onAbort = () => reject(signal.reason);
    signal.addEventListener('abort', onAbort, { once: true });
    call()
      .then(resolve, reject)
      .finally(() => signal.removeEventListener('abort', onAbort));
  });
}
