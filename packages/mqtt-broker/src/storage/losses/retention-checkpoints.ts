// Where the oldest queues of each broker begin. If retention deletes messages while a broker is down, its successor
// learns from this whose they were. Cursors cannot tell, because those of idle sessions also lie below the log start.
//
//   mqtt/<tenant>/retention/<broker epoch>    [{"shard":"<id>","queue":"billing","cause":"retention","from":12,"to":90}, …]
//   mqtt/<tenant>/restore-gaps                {"<shard id>":{"from":90,"to":1798761600000000}, …}    written by a restore
//
// An entry without `to` stands for all other queues of its shard, and for messages after the checkpoint. A gap lists
// those of previous restores as `earlier`.

import type { MetaClient } from '@robustmq/meta-raft/client';
import { unchanged } from '@robustmq/meta-raft/internal';

interface Gap {
  readonly from: number;
  readonly to: number;
}

export interface QueuedSpan {
  readonly shard: string;
  readonly queue: string;
  readonly cause: 'retention' | 'deadLetterDeleted';
  readonly from: number;
  readonly to?: number;
  /** Whether the messages after `to` count for this queue too. A stream usually has no entry that stands for them. */
  readonly isGrowing?: boolean;
  /** Whether it stands for deleted messages that only the broker's memory holds. */
  readonly isHeld?: boolean;
  /** The offsets after `from` that a restore has skipped. They cannot be located once retention has passed them. */
  readonly gaps?: readonly Gap[];
}

/** All methods reject with MetaError. */
export class RetentionCheckpoints {
  readonly #meta: MetaClient;
  readonly #prefix: string;
  readonly #gapsKey: string;
  readonly #epoch: number;
  #written: string | undefined = '[]';

  constructor(meta: MetaClient, tenant: string, epoch: number) {
    this.#epoch = epoch;
    this.#meta = meta;
    this.#prefix = `mqtt/${tenant}/retention/`;
    this.#gapsKey = `mqtt/${tenant}/restore-gaps`;
  }

  /** Returns the offsets that restores have skipped, by shard id. */
  async restoreGaps(): Promise<ReadonlyMap<string, readonly Gap[]>> {
    const text = (await this.#meta.get(this.#gapsKey))?.value.toString() ?? '{}';
    const stored: Record<string, Gap & { readonly earlier?: readonly Gap[] }> = JSON.parse(text);
    return new Map(Object.entries(stored).map(([id, { earlier = [], ...gap }]) => [id, [...earlier, gap]]));
  }

  /** Writes only a change. */
  async write(spans: readonly QueuedSpan[]): Promise<void> {
    const text = JSON.stringify(spans);
    if (text === this.#written) return;
    this.#written = undefined;
    await this.#meta.put(this.#prefix + this.#epoch, Buffer.from(text));
    this.#written = text;
  }

  /** Passes each checkpoint of a stopped broker to `evaluate`, which returns the loss, and then deletes it. */
  async takeOver(
    isStopped: (epoch: number) => boolean,
    evaluate: (spans: readonly QueuedSpan[]) => Promise<number>,
  ): Promise<void> {
    const { kvs } = await this.#meta.range({ prefix: this.#prefix });
    const stopped = kvs.filter(({ key }) => isStopped(Number(key.slice(this.#prefix.length))));
    for (const entry of stopped) {
      const text = entry.value.toString();
      const lost = await evaluate(JSON.parse(text));
      // A standalone broker keeps its own, so that a restart needs no write.
      if (lost === 0 && entry.key === this.#prefix + this.#epoch) this.#written = text;
      else await this.#meta.transact({ when: [unchanged(entry.key, entry)], then: [{ delete: { key: entry.key } }] });
    }
  }
}
