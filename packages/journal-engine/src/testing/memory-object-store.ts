// An in-memory object store for tests. It outlives its client processes, and can simulate outages, lost responses and
// bit rot.

import type { Clock } from '@robustmq/stdx/clock';
import type { Prng } from '@robustmq/stdx/prng';
import { StorageError } from '@robustmq/storage-adapter';
import type { ObjectStore, StoredObject } from '../segment/object-store.js';

export interface MemoryConnection extends ObjectStore {
  /** Simulates the death of the client process. */
  cut(): void;
}

export class MemoryObjectStore {
  readonly objects = new Map<string, { bytes: Buffer; readonly modifiedMs: number }>();
  readonly #prng: Prng;
  /** `silent`: accepts requests but never responds. */
  state: 'answers' | 'away' | 'silent' = 'answers';
  /** The percentage of requests whose response is lost. Half of them are executed. */
  lostPercent = 0;
  requests = 0;
  /** The number of further requests after which every connection is cut. */
  requestsLeft = Number.POSITIVE_INFINITY;
  whenCut: () => void = () => {};

  constructor(prng: Prng) {
    this.#prng = prng;
  }

  get keys(): string[] {
    return [...this.objects.keys()].sort();
  }

  flipBit(key: string, at: number): void {
    const { bytes = Buffer.alloc(0) } = this.objects.get(key) ?? {};
    bytes[at] = (bytes[at] ?? 0) ^ 1;
  }

  connect(clock: Clock): MemoryConnection {
    let isCut = false;
    const request = async <T>(kind: 'read' | 'write', act: () => T): Promise<T> => {
      await new Promise<void>((resolve) => clock.setImmediate(resolve));
      if (--this.requestsLeft < 0) isCut = true;
      if (isCut) this.whenCut();
      this.requests++;
      if (this.state === 'silent') return await new Promise<never>(() => {});
      if (isCut || this.state === 'away') throw new StorageError('UNAVAILABLE', 'the object store is unavailable');
      const isLost = this.#prng.between(0, 99) < this.lostPercent;
      if (isLost && this.#prng.chance(0.5)) throw lost(kind);
      const result = act();
      if (isLost) throw lost(kind);
      return result;
    };
    return {
      cut: () => {
        isCut = true;
      },
      put: (key, bytes) =>
        request('write', () => {
          if (!this.objects.has(key))
            this.objects.set(key, { bytes: Buffer.from(bytes), modifiedMs: clock.wallTime() });
        }),
      read: (key, range) =>
        request('read', () => {
          const found = this.objects.get(key)?.bytes;
          return found && Buffer.from(range ? found.subarray(range.from, range.from + range.bytes) : found);
        }),
      list: (prefix, { after = '', max }) =>
        request('read', (): StoredObject[] =>
          this.keys
            .filter((key) => key.startsWith(prefix) && key > after)
            .slice(0, max)
            .map((key) => ({ key, modifiedMs: this.objects.get(key)?.modifiedMs ?? 0 })),
        ),
      delete: (keys) =>
        request('read', () => {
          for (const key of keys) this.objects.delete(key);
        }),
    };
  }
}

function lost(kind: 'read' | 'write'): StorageError {
  return new StorageError(
    kind === 'read' ? 'UNAVAILABLE' : 'UNKNOWN_OUTCOME',
    'the response of the object store was lost',
  );
}
