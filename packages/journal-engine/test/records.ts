// Tracks the records appended to a shard on real nodes, and checks that they are stored.

import fs from 'node:fs/promises';
import path from 'node:path';
import { expect } from '@jest/globals';
import { CodedError } from '@robustmq/stdx/coded-error';
import type { Offset, ShardId, ShardStorage } from '@robustmq/storage-adapter';
import { OFFSETS_OF_SEGMENT_MAX } from '../src/lost-nodes/restored-offset.js';
import { type RealNodes, until } from './real-nodes.js';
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
      const producer = { id: 'test', epoch: 1, sequence: this.#values.size }; // it may be retried
      const append = (storage: ShardStorage) => storage.append(this.#shard, texts(value), { producer });
      const { firstOffset } = await nodes.ask(this.#shard, append);
      expect([this.#next, this.#behindHole]).toContain(firstOffset);
      this.#behindHole = undefined;
      this.#values.set(firstOffset, value);
      this.#next = firstOffset + 1;
    }
  }

  /** Waits until the node has every record. An append resolves on a quorum, so any one replica may lag behind. */
  async untilStoredOn(nodes: RealNodes, node: number): Promise<void> {
    const directory = path.join(nodes.directoryOf(node), 'segments');
    await until(async () => {
      await nodes.journalOf(node).checkpoint();
      const names = (await fs.readdir(directory, { recursive: true })).filter((name) => name.endsWith('.log'));
      // A repair may replace a file in the meantime.
      const read = (name: string) => fs.readFile(path.join(directory, name), 'latin1').catch(() => '');
      const stored = (await Promise.all(names.map(read))).join();
      return [...this.#values.values()].every((value) => stored.includes(value));
    });
  }

  /** Allows a gap where nodes that were declared lost may have had more records. */
  allowHole(): void {
    this.#behindHole = this.#next + OFFSETS_OF_SEGMENT_MAX;
  }

  /** Reads each record from the writer, and returns the errors by offset. Fails on a wrong record. */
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
