// Remembers the records appended to a shard of real nodes, and checks that they are there.

import { expect } from '@jest/globals';
import { CodedError } from '@robustmq/stdx/coded-error';
import type { Offset, ShardId, ShardStorage } from '@robustmq/storage-adapter';
import { OFFSETS_OF_SEGMENT_MAX } from '../src/lost-nodes/node-loss-plan.js';
import type { RealNodes } from './real-nodes.js';
import { texts } from './simulated-journal.js';

export class Records {
  /** By offset. */
  readonly #values = new Map<number, string>();
  #next = 0;
  #behindHole: number | undefined;
  readonly #shard: ShardId;

  constructor(shard: ShardId) {
    this.#shard = shard;
  }

  async append(nodes: RealNodes, count: number): Promise<void> {
    for (let i = 0; i < count; i++) {
      const value = `record ${this.#values.size} ${'x'.repeat(100)}`;
      const producer = { id: 'test', epoch: 1, sequence: this.#values.size }; // it may be asked for again
      const append = (storage: ShardStorage) => storage.append(this.#shard, texts(value), { producer });
      const { firstOffset } = await nodes.ask(this.#shard, append);
      expect([this.#next, this.#behindHole]).toContain(firstOffset);
      this.#behindHole = undefined;
      this.#values.set(firstOffset, value);
      this.#next = firstOffset + 1;
    }
  }

  /** Nodes were given up: where they may have had more there is a hole. */
  allowHole(): void {
    this.#behindHole = this.#next + OFFSETS_OF_SEGMENT_MAX;
  }

  /**
   * Each by itself, from whoever writes the shard; those that are refused, with what they are refused with. Never a
   * wrong one.
   */
  async refused(nodes: RealNodes): Promise<Map<number, unknown>> {
    const refused = new Map<number, unknown>();
    for (const [from, value] of this.#values) {
      try {
        const options = { from: from as Offset, maxRecords: 1, maxBytes: 1 }; // one was stored there
        const { records } = await nodes.ask(this.#shard, (storage) => storage.read(this.#shard, options));
        expect(records.map(({ offset, payload }) => [offset, payload.toString()])).toEqual([[from, value]]);
      } catch (error) {
        if (!(error instanceof CodedError)) throw error;
        refused.set(from, error);
      }
    }
    return refused;
  }
}
