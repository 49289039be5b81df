// Simulates two concurrent named writers on a shard. Each runs as a series of instances: a new instance claims the
// writer's name, while the old one keeps writing until it is fenced. Half of the appends are conditional (`ifEnd`).
//
// Each record contains its writer, epoch and condition, so the final read can check that:
//   - the epochs of a writer never decrease in offset order;
//   - a conditional record is stored at its expected offset.

import type { SimWorld } from '@robustmq/meta-raft/testing';
import { assert } from '@robustmq/stdx/assert';
import type { Prng } from '@robustmq/stdx/prng';
import type {
  AppendOptions,
  AppendResult,
  Offset,
  ShardId,
  StorageError,
  WriterClaim,
} from '@robustmq/storage-adapter';
import { JournalShardStorage } from '../../journal-shard-storage.js';
import type { HistoryRecorder, SendEvent } from '../history-anomaly-checker.js';
import type { WholeShard } from './shard-history-checker.js';
import type { JournalInstance, SimJournalNode } from './sim-journal-node.js';
import { textOf } from './sim-reader.js';
import { callNode, type SimAnswer, writerOf } from './sim-rpc-call.js';

export interface SimWritersDeps {
  readonly world: SimWorld;
  readonly prng: Prng;
  readonly nodes: readonly SimJournalNode[];
  readonly shard: ShardId;
  readonly seen: HistoryRecorder;
  readonly violated: (error: unknown) => void;
}

interface WrittenRecord {
  readonly writer: string;
  readonly epoch: number;
  readonly ifEnd: number | undefined;
}

const PAUSE_MS = 30;
/** The average number of steps before the next instance starts. */
const LIFE_STEPS = 15;
const WRITTEN = /^writer ([ab]) of epoch (\d+)(?: at (\d+))?, /;

export class SimWriters {
  readonly #deps: SimWritersDeps;
  readonly calls = { claims: 0, fenced: 0, written: 0, moved: 0 };
  readonly #living: Promise<void>[] = [];
  #epoch = 0;
  #values = 0;
  #stopped = false;

  constructor(deps: SimWritersDeps) {
    this.#deps = deps;
  }

  start(): void {
    for (const writer of ['a', 'b']) this.#begin(writer);
  }

  /** Resolves when no call is in flight. */
  async stop(): Promise<void> {
    this.#stopped = true;
    while (this.#living.length > 0) await this.#living.pop();
  }

  /** Checks the writers' records in the final read. */
  verify(whole: ReadonlyMap<ShardId, WholeShard>): void {
    const found = whole.get(this.#deps.shard)?.found ?? [];
    const epochs = new Map<string, number>();
    for (const [offset, { value }] of [...found].sort(([a], [b]) => a - b)) {
      const written = writtenBy(value);
      if (!written) continue;
      const { writer, epoch, ifEnd } = written;
      const before = epochs.get(writer) ?? 0;
      assert(epoch >= before, `writer ${writer} of epoch ${epoch} wrote ${offset} after epoch ${before}`);
      epochs.set(writer, epoch);
      assert(ifEnd === undefined || ifEnd === offset, `${offset} was to be written at ${ifEnd} or not at all`);
    }
  }

  #begin(writer: string): void {
    const claim = { writer, epoch: ++this.#epoch };
    this.#living.push(this.#live(claim).catch((error: unknown) => this.#deps.violated(error)));
  }

  async #live(claim: WriterClaim): Promise<void> {
    const { prng: all, shard, seen } = this.#deps;
    const prng = all.fork(`${claim.epoch}`);
    if (!(await this.#claim(claim, prng))) return;
    let hasSuccessor = false;
    while (!this.#stopped) {
      await this.#pause(prng);
      if (!hasSuccessor && prng.chance(1 / LIFE_STEPS)) {
        hasSuccessor = true;
        this.#begin(claim.writer);
      }
      const options: AppendOptions = prng.chance(0.5) ? { ifEnd: await this.#readEnd(prng) } : {};
      const place = options.ifEnd === undefined ? '' : ` at ${options.ifEnd}`;
      const text = `writer ${claim.writer} of epoch ${claim.epoch}${place}, ${this.#values++}|`;
      const began = seen.begin();
      const answer = await this.#ask(prng, ({ engine }) =>
        new JournalShardStorage(engine, claim).append(shard, [{ payload: Buffer.from(text) }], options),
      );
      const client = `${claim.writer}${claim.epoch}`;
      seen.end({ kind: 'send', client, shard, value: textOf(Buffer.from(text)), outcome: outcomeOf(answer), began });
      if (answer.kind === 'answer') this.calls.written++;
      if (isRefused(answer, 'END_MOVED')) this.calls.moved++;
      if (!isRefused(answer, 'CLAIM_FENCED')) continue;
      assert(hasSuccessor, `${claim.writer} of epoch ${claim.epoch} was fenced without a successor`);
      this.calls.fenced++;
      return;
    }
  }

  /**
   * Claims like the real client: first in the metadata, then on the shard's writer. Returns false if the claim is
   * fenced or the run has stopped.
   */
  async #claim(claim: WriterClaim, prng: Prng): Promise<boolean> {
    const { shard } = this.#deps;
    for (const part of [undefined, shard]) {
      for (;;) {
        if (this.#stopped) return false;
        const answer = await this.#ask(prng, ({ engine }) => engine.claim(claim, part));
        if (answer.kind === 'answer') break;
        if (isRefused(answer, 'CLAIM_FENCED')) return false;
        await this.#pause(prng);
      }
    }
    this.calls.claims++;
    return true;
  }

  /** Returns the log end according to some node. */
  async #readEnd(prng: Prng): Promise<Offset> {
    const answer = await this.#ask(prng, ({ storage }) => storage.describeShard(this.#deps.shard));
    return answer.kind === 'answer' ? answer.value.end : (0 as Offset); // the first offset of any shard
  }

  #ask<T>(prng: Prng, act: (life: JournalInstance) => Promise<T>): Promise<SimAnswer<T>> {
    const { nodes, shard } = this.#deps;
    const node = (prng.chance(0.9) && writerOf(shard, nodes)) || prng.pick(nodes);
    return callNode(node, act, { ...this.#deps, prng });
  }

  #pause(prng: Prng): Promise<void> {
    return this.#deps.world.passed(-Math.log(1 - prng.next()) * PAUSE_MS, { source: 'script' });
  }
}

function isRefused(answer: SimAnswer<unknown>, code: StorageError['code']): boolean {
  return answer.kind === 'error' && answer.error.code === code;
}

function outcomeOf(answer: SimAnswer<AppendResult>): SendEvent['outcome'] {
  if (answer.kind === 'answer') return { kind: 'acknowledged', offset: answer.value.firstOffset };
  return { kind: answer.kind === 'error' && answer.error.next !== 'unknown' ? 'refused' : 'unknown' };
}

function writtenBy(value: string): WrittenRecord | undefined {
  const [, writer, epoch, ifEnd] = WRITTEN.exec(value) ?? [];
  if (writer === undefined) return undefined;
  return { writer, epoch: Number(epoch), ifEnd: ifEnd === undefined ? undefined : Number(ifEnd) };
}
