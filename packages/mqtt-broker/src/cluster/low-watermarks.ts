// Coordinates log trimming between brokers. Each broker publishes a low watermark ("floor") per message shard:
//
//   mqtt/<tenant>/floors/<epoch>    [offset, …] by message shard; the broker needs no message below these offsets
//
// Invariants:
//   - A broker's watermark is at or below the cursors of its sessions. The broker lowers the watermark before it takes
//     over a session, and raises it at the next trim.
//   - The oldest broker trims to the minimum of all watermarks. It does not trim while a listed broker has no
//     watermark, or while a stopped broker may have sessions left to adopt.
//   - A list of offsets that predates a shard has no entry for it. The missing entry counts as 0.

import type { MetaClient } from '@robustmq/meta-raft/client';
import { condition } from '@robustmq/meta-raft/internal';
import { assert } from '@robustmq/stdx/assert';
import { SerialQueue } from '@robustmq/stdx/serial-queue';
import type { CommonLog } from '../sessions/state/cursor-committer.js';
import { list, wholeNumber } from '../sessions/state/json-field-validators.js';
import type { ClusterFacade } from './cluster-facade.js';

export interface LowWatermarksDeps {
  readonly meta: MetaClient;
  readonly tenant: string;
  readonly cluster: Pick<ClusterFacade, 'fencedMeta' | 'epoch' | 'listed' | 'isSettled'>;
}

export class LowWatermarks implements CommonLog {
  readonly #cluster: LowWatermarksDeps['cluster'];
  readonly #meta: MetaClient;
  readonly #prefix: string;
  /** Upper bound of the watermark stored in this broker's key. */
  #published: readonly number[] = [];
  /** The key's last modification revision; undefined while the outcome of a write is unknown. */
  #revision: number | undefined = 0;
  /**
   * The lowest cursors of the sessions that have arrived since the last trim started. `#loweredBefore` holds the same
   * for the previous interval between trims.
   */
  #lowered: readonly number[] = [];
  #loweredBefore: readonly number[] = [];
  readonly #writes = new SerialQueue();
  /** The write in flight that lowers the watermark. */
  #lowering: Promise<void> | undefined;

  constructor({ meta, tenant, cluster }: LowWatermarksDeps) {
    this.#cluster = cluster;
    this.#meta = cluster.fencedMeta(meta);
    this.#prefix = `mqtt/${tenant}/floors/`;
  }

  /** Errors: MetaError. */
  async publish(lowWatermark: readonly number[]): Promise<void> {
    await this.#writes.run(() => this.#write(lowWatermark));
  }

  /**
   * Writes the watermark. An earlier write with an unknown outcome may still be applied, but cannot overwrite a later
   * write.
   */
  async #write(lowWatermark: readonly number[]): Promise<void> {
    this.#published = highest(this.#published, lowWatermark);
    const key = this.#prefix + this.#cluster.epoch;
    const last = this.#revision ?? (await this.#meta.get(key))?.modRevision ?? 0;
    this.#revision = undefined;
    const { succeeded, revision } = await this.#meta.transact({
      when: [condition(key, 'modRevision', '==', last)],
      then: [{ put: { key, value: Buffer.from(JSON.stringify(lowWatermark)) } }],
    });
    if (!succeeded) {
      await this.#write(lowWatermark); // an earlier write was just applied
      return;
    }
    this.#revision = revision;
    this.#published = lowWatermark;
  }

  /** Lowers the watermark to the cursors of an arriving session. Errors: MetaError. */
  async lowerTo(positions: readonly number[]): Promise<void> {
    this.#lowered = lowest(this.#lowered, positions);
    await this.#writes.settled();
    while (positions.length > 0 && this.#published.some((floor, shard) => (positions[shard] ?? 0) < floor)) {
      this.#lowered = lowest(this.#lowered, positions); // a trim may have started meanwhile
      this.#lowering ??= this.#lower().finally(() => {
        this.#lowering = undefined;
      });
      await this.#lowering;
    }
    const isKept = positions.every((offset, shard) => (this.#published[shard] ?? 0) <= offset);
    assert(isKept, 'the low watermark must not exceed any session cursor');
  }

  /** Lowers the watermark for all waiting sessions in one write, because many clients may connect at once. */
  async #lower(): Promise<void> {
    await this.publish(lowest(this.#published, lowest(this.#loweredBefore, this.#lowered)));
  }

  /**
   * Called before this broker computes its watermark. The computation misses sessions that are still arriving. The
   * cursors of recent arrivals therefore also limit the watermark in this trim.
   */
  beginTrim(): void {
    this.#loweredBefore = this.#lowered;
    this.#lowered = [];
  }

  /**
   * Publishes `needed` as this broker's watermark, and returns the offsets up to which the log may be trimmed.
   * `knowsAll` returns whether this broker has loaded all sessions that it is responsible for. Errors: MetaError.
   */
  async agree(needed: readonly number[], knowsAll: () => boolean): Promise<readonly number[]> {
    await this.publish(lowest(needed, lowest(this.#loweredBefore, this.#lowered)));
    const { epoch, listed, isSettled } = this.#cluster;
    const epochs = listed.map((broker) => broker.epoch);
    const isComplete = isSettled && knowsAll() && listed.every(({ state }) => state !== 'joining');
    if (!isComplete || epoch !== Math.min(...epochs)) return [];
    // Read all watermarks at one revision. A session may be migrating, but at any single revision some watermark covers
    // it.
    const { kvs } = await this.#meta.range({ prefix: this.#prefix });
    const lowWatermarks = kvs.map(({ value }) => decodeLowWatermark(value));
    const known = new Set(kvs.map(({ key }) => key));
    if (epochs.some((one) => !known.has(this.#prefix + one))) return [];
    return lowWatermarks.reduce(lowest, needed);
  }

  /**
   * Returns the watermark of a running or stopped broker, or an empty array if it is unknown. No session of that broker
   * needs a message below it. Errors: MetaError.
   */
  async of(epoch: number): Promise<readonly number[]> {
    const found = await this.#meta.get(this.#prefix + epoch);
    return found === undefined ? [] : decodeLowWatermark(found.value);
  }

  /** Deletes the watermark of a stopped broker whose state is no longer needed. Errors: MetaError. */
  async forget(epoch: number): Promise<void> {
    await this.#meta.delete({ key: this.#prefix + epoch });
  }
}

/** Errors: TypeError and SyntaxError. */
function decodeLowWatermark(bytes: Buffer): number[] {
  return list(JSON.parse(bytes.toString('utf8')), 'floor').map((offset) => wholeNumber(offset, 'floor'));
}

/** An empty list sets no limit. */
function lowest(one: readonly number[], other: readonly number[]): readonly number[] {
  if (one.length === 0 || other.length === 0) return one.length === 0 ? other : one;
  return one.slice(0, other.length).map((offset, shard) => Math.min(offset, other[shard] ?? 0));
}

function highest(one: readonly number[], other: readonly number[]): readonly number[] {
  return (one.length > other.length ? one : other).map((_, shard) => Math.max(one[shard] ?? 0, other[shard] ?? 0));
}
