// Runs a seeded workload on the whole engine with a simulated disk, then crashes, reopens and checks it.
//
// Invariants:
//   - An acknowledged record keeps its offset and bytes, unless it is trimmed or compacted.
//   - The value at an observed offset never changes, even across restarts.
//   - Without compaction there are no gaps between logStart and the log end.
//   - A reader never sees the log end fall below an acknowledged offset.
//   - A retried producer batch has one offset, whether its first attempt was acknowledged or interrupted.
//   - logStart never decreases and never passes the log end.
//   - A relaxed shard loses only its newest records, and none that a checkpoint or graceful shutdown flushed.
//   - A compacted shard has the newest acknowledged record of every key.

import type { MetaClient } from '@robustmq/meta-raft/client';
import type { MemoryMeta } from '@robustmq/meta-raft/testing';
import { createMemoryMeta } from '@robustmq/meta-raft/testing';
import { AssertionFailure, assert } from '@robustmq/stdx/assert';
import { ManualClock } from '@robustmq/stdx/clock';
import { labelledPayload } from '@robustmq/stdx/internal/payloads';
import { createPrng, type Prng } from '@robustmq/stdx/prng';
import type { AppendRecord, AppendResult, Offset, Producer, ShardConfig, ShardId } from '@robustmq/storage-adapter';
import { SimDisk } from '@robustmq/wal/testing';
import { type RunningJournal, startJournal } from '../src/start-journal.js';
import { type MemoryConnection, MemoryObjectStore } from '../src/testing/memory-object-store.js';
import { SimMounts } from '../src/testing/simulation/sim-mounts.js';

const SHARDS: Readonly<Record<string, ShardConfig>> = {
  kept: { cleanup: 'keep' },
  compacted: { cleanup: 'compact' },
  bounded: { cleanup: 'delete', retentionBytes: 3000 },
  relaxed: { cleanup: 'keep', durability: { kind: 'relaxed', ms: 100, bytes: 600 } },
};

const RESERVE_BYTES = 1000;
const ROOM_BYTES = 1_000_000;

interface ShardModel {
  /** Acknowledged or observed values by offset. They never change. */
  readonly values: Map<number, string>;
  acknowledgedEnd: number;
  /** The offset below which even a relaxed shard must survive a crash. */
  flushedEnd: number;
  logStart: number;
  readonly newestByKey: Map<string, { offset: number; value: string }>;
  /** Producer batches whose outcome is unknown after a crash. They are retried. */
  undecided: { records: AppendRecord[]; producer: Producer }[];
  sequence: number;
}

export interface CrashWorkloadOptions {
  readonly tiering?: 'on' | 'off';
  /** Two directories share one power supply; only the journal treats them as two disks. */
  readonly directories?: 'one' | 'two';
}

const PLACES = ['/data', '/more'] as const;

export class CrashWorkload {
  readonly disk: SimDisk;
  readonly #mounts: SimMounts;
  readonly #directories: 'one' | 'two';
  /** The object store, which survives crashes. Only tiering workloads use it. */
  readonly objects: MemoryObjectStore;
  readonly #tiering: 'on' | 'off';
  #connection: MemoryConnection | undefined;
  readonly #meta: MemoryMeta;
  readonly #prng: Prng;
  readonly #models = new Map<string, ShardModel>();
  #journal: RunningJournal | undefined;
  #client: MetaClient | undefined;
  #clock = new ManualClock();
  #values = 0;
  #lives = 0;
  /** The ranges that the relaxed shard has skipped, from start to end. */
  readonly #gaps = new Map<number, number>();
  /** The number of records that the relaxed shard lost in crashes. */
  lost = 0;
  /** How often a full disk's shards moved to the other disk. */
  moved = 0;

  constructor(seed: number | string, { tiering = 'off', directories = 'one' }: CrashWorkloadOptions = {}) {
    const prng = createPrng(seed);
    this.#tiering = tiering;
    this.objects = new MemoryObjectStore(prng.fork('objects'));
    this.disk = new SimDisk(prng.fork('disk'));
    this.#mounts = new SimMounts(Object.fromEntries(PLACES.map((place) => [place, this.disk])));
    this.#directories = directories;
    this.#prng = prng.fork('workload');
    this.#meta = createMemoryMeta({ clock: new ManualClock(), seed });
    this.objects.whenCut = () => this.disk.haltAfter(0);
  }

  /** Starts the journal. Resolves with false if the disk halts meanwhile. */
  async open(): Promise<boolean> {
    this.#lives++;
    this.#client = this.#meta.connect();
    this.#clock = new ManualClock({ wallTimeMs: Date.UTC(2026, 0, 1) + this.#lives * 60_000 });
    this.#connection = this.#tiering === 'on' ? this.objects.connect(this.#clock) : undefined;
    const stored = this.#connection ? { objects: this.#connection } : {};
    if (this.#directories === 'two')
      for (const place of PLACES) this.#mounts.freeBytesOverrides.set(place, this.#prng.pick([1, 3, 9]) * ROOM_BYTES);
    try {
      this.#journal = await startJournal(
        {
          directory: this.#directories === 'two' ? PLACES : '/data',
          clusterName: 'simulated',
          nodeId: 1,
          segmentBytes: this.#prng.pick([1024, 2048, 8192]),
          compactSegmentBytes: 1024,
          batchBytes: 512,
          indexIntervalBytes: 128,
          tailCacheBytes: this.#prng.pick([0, 512, 100_000]),
          flushBytes: this.#prng.pick([1, 1000, 100_000]),
          checkpointBytes: this.#prng.pick([2000, 100_000]),
          walFileBytes: 8192,
          diskReserveBytes: this.#directories === 'two' ? RESERVE_BYTES : 0,
          openFilesMax: 6,
          tierAfterMs: 0,
          tierKeepLocalBytes: 0,
          tierKeepShardBytes: 0,
          isTierExclusive: true,
          tierPartBytes: 600,
          tierCacheBytes: 0,
        },
        { disk: this.#mounts, clock: this.#clock, meta: this.#client, prng: createPrng(this.#lives), ...stored },
      );
      for (const [name, config] of Object.entries(SHARDS)) await this.#journal.storage.createShard(name, config);
      await this.#noteLost();
      return true;
    } catch (error) {
      if (this.disk.halted) return false;
      throw error;
    }
  }

  /** Notes the offsets that the relaxed shard skipped after a crash. They must follow its surviving records. */
  async #noteLost(): Promise<void> {
    const model = this.#model('relaxed');
    const { records, end } = await this.#running.storage.read('relaxed', { maxRecords: Infinity, maxBytes: Infinity });
    const { logStart } = await this.#running.storage.describeShard('relaxed');
    const from = Math.max(model.flushedEnd, logStart, (records.at(-1)?.offset ?? -1) + 1);
    this.#gaps.set(from, end);
    this.lost += Math.max(0, model.acknowledgedEnd - from);
    assert(end >= model.acknowledgedEnd, 'an acknowledged offset is not reused');
    model.acknowledgedEnd = end;
    model.flushedEnd = end;
  }

  /** Runs random operations until they are done or the disk halts. */
  async run(operations: number): Promise<void> {
    for (let i = 0; i < operations && !this.disk.halted; i++) {
      try {
        await this.#operate();
      } catch (error) {
        if (!this.disk.halted || error instanceof AssertionFailure) throw error;
      }
    }
  }

  /** Fills segments and offloads them, until the process stops. */
  async runTiering(): Promise<void> {
    try {
      for (let i = 0; i < 4; i++) await this.#appendSome();
      await this.#running.checkpoint();
      await this.#running.runMaintenance();
    } catch (error) {
      if (!this.disk.halted || error instanceof AssertionFailure) throw error;
    }
  }

  /** Kills the process. None of its pending operations reaches the disk or the metadata. */
  async crash(kind: 'power' | 'process'): Promise<void> {
    this.disk.haltAfter(0);
    this.#connection?.cut();
    await this.#client?.close();
    this.#journal = undefined;
    // Let the pending operations of the dead process fail now, not after the restart.
    for (let turn = 0; turn < 20; turn++) await new Promise((resolve) => this.#clock.setImmediate(() => resolve(0)));
    if (kind === 'power') this.disk.crash();
    else this.disk.kill();
  }

  async closeCleanly(): Promise<void> {
    await this.#journal?.close();
    const relaxed = this.#model('relaxed');
    if (!this.disk.halted) relaxed.flushedEnd = relaxed.acknowledgedEnd;
    await this.#client?.close();
    this.#journal = undefined;
  }

  /** Checks all invariants against the stored data, then retries batches with an unknown outcome. */
  async check(): Promise<void> {
    try {
      for (const name of Object.keys(SHARDS)) await this.#checkShard(name);
      for (const name of Object.keys(SHARDS)) await this.#repeatUndecided(name);
      for (const name of Object.keys(SHARDS)) await this.#checkShard(name);
    } catch (error) {
      if (!this.disk.halted || error instanceof AssertionFailure) throw error;
    }
  }

  async #operate(): Promise<void> {
    const journal = this.#running;
    const dice = this.#prng.between(0, 99);
    this.#clock.advance(this.#prng.between(0, 50));
    if (this.#directories === 'two' && this.#prng.chance(0.1)) await this.#crowdOut();
    else if (dice < 70) await this.#appendSome();
    else if (dice < 78) await this.#checkpoint();
    else if (dice < 84) await this.#runMaintenance(journal);
    else if (dice < 88) await this.#trim();
    else if (dice < 97) await this.#checkShard(this.#prng.pick(Object.keys(SHARDS)));
    else await this.#reopen();
  }

  /** Fills one disk temporarily, so that its shards move to the other. */
  async #crowdOut(): Promise<void> {
    const place = this.#prng.pick(PLACES);
    const freeBytes = this.#mounts.freeBytesOverrides.get(place) ?? ROOM_BYTES;
    this.#mounts.freeBytesOverrides.set(place, 0);
    await this.#clock.advanceAndSettle(3000);
    const left = this.#running.disks.find(({ directory }) => directory === place)?.shards ?? 0;
    assert(this.disk.halted || left <= 1, `${left} shards stay on a full disk; only a relaxed one may`);
    this.moved++;
    this.#mounts.freeBytesOverrides.set(place, freeBytes);
    await this.#clock.advanceAndSettle(1000);
  }

  /** The object store loses some responses, but the readers of these tests need theirs. */
  async #runMaintenance(journal: RunningJournal): Promise<void> {
    this.objects.lostPercent = this.#prng.pick([0, 0, 15]);
    await journal.runMaintenance();
    this.objects.lostPercent = 0;
  }

  async #checkpoint(): Promise<void> {
    const relaxed = this.#model('relaxed');
    const { acknowledgedEnd } = relaxed;
    await this.#running.checkpoint();
    if (!this.disk.halted) relaxed.flushedEnd = acknowledgedEnd;
  }

  async #reopen(): Promise<void> {
    await this.closeCleanly();
    await this.open();
  }

  async #appendSome(): Promise<void> {
    const appends = Array.from({ length: this.#prng.between(1, 6) }, () => {
      const name = this.#prng.pick(Object.keys(SHARDS));
      return this.#prng.chance(0.3) && name !== 'relaxed' ? this.#appendOnce(name) : this.#append(name);
    });
    const outcomes = await Promise.allSettled(appends);
    const failed = outcomes.find((outcome) => outcome.status === 'rejected');
    if (failed) throw failed.reason;
  }

  async #append(name: string): Promise<void> {
    const records = this.#newRecords(name);
    this.#acknowledge(name, records, await this.#running.storage.append(name as ShardId, records));
  }

  async #appendOnce(name: string): Promise<void> {
    const model = this.#model(name);
    const records = this.#newRecords(name);
    const producer = { id: 'p', epoch: 1, sequence: model.sequence };
    model.sequence += records.length;
    const attempt = { records, producer };
    model.undecided.push(attempt);
    this.#acknowledge(name, records, await this.#running.storage.append(name as ShardId, records, { producer }));
    model.undecided = model.undecided.filter((other) => other !== attempt);
  }

  async #repeatUndecided(name: string): Promise<void> {
    const model = this.#model(name);
    for (const { records, producer } of model.undecided) {
      const first = await this.#running.storage.append(name as ShardId, records, { producer });
      const again = await this.#running.storage.append(name as ShardId, records, { producer });
      assert(first.firstOffset === again.firstOffset, 'a repeated batch has one offset');
      this.#acknowledge(name, records, first);
    }
    model.undecided = [];
  }

  #newRecords(name: string): AppendRecord[] {
    return Array.from({ length: this.#prng.between(1, 3) }, () => {
      const label = `${name}-${this.#values++}`;
      const payload = Buffer.from(labelledPayload(label, label.length + 1 + this.#prng.between(0, 150)));
      return this.#prng.chance(0.8) ? { key: `k${this.#prng.between(0, 9)}`, payload } : { payload, tags: ['t'] };
    });
  }

  #acknowledge(name: string, records: readonly AppendRecord[], { firstOffset, lastOffset }: AppendResult): void {
    const model = this.#model(name);
    assert(lastOffset - firstOffset + 1 === records.length, 'offsets of a batch follow each other');
    records.forEach((record, i) => {
      this.#see(name, firstOffset + i, textOf(record));
    });
    model.acknowledgedEnd = Math.max(model.acknowledgedEnd, lastOffset + 1);
  }

  #see(name: string, offset: number, value: string): void {
    const model = this.#model(name);
    const known = model.values.get(offset);
    assert(known === undefined || known === value, `${name} ${offset} was ${known} and is ${value}`);
    model.values.set(offset, value);
    const key = value.split('|')[0];
    if (!key) return;
    const newest = model.newestByKey.get(key);
    if (!newest || newest.offset < offset) model.newestByKey.set(key, { offset, value });
  }

  async #trim(): Promise<void> {
    const name = this.#prng.pick(['kept', 'relaxed']);
    const model = this.#model(name);
    const before = this.#prng.between(model.logStart, model.acknowledgedEnd);
    await this.#running.storage.trim(name as ShardId, before as Offset);
  }

  async #checkShard(name: string): Promise<void> {
    const model = this.#model(name);
    const { logStart, end } = await this.#running.storage.describeShard(name as ShardId);
    assert(logStart >= model.logStart && logStart <= end, `${name} begins at ${logStart}`);
    assert(end >= model.acknowledgedEnd, `${name} ends at ${end}, ${model.acknowledgedEnd} was acknowledged`);
    model.logStart = logStart;
    const found = new Map<number, string>();
    for (let next: number = logStart; next < end; ) {
      const page = await this.#running.storage.read(name as ShardId, {
        from: next as Offset,
        maxRecords: this.#prng.between(1, 40),
        maxBytes: this.#prng.between(1, 3000),
      });
      for (const record of page.records) {
        assert(record.offset >= next && record.offset < end, 'records lie within the read');
        found.set(record.offset, textOf(record));
        this.#see(name, record.offset, textOf(record));
        next = record.offset + 1;
      }
      assert(page.next >= next, 'a read goes on');
      next = page.next;
    }
    this.#checkComplete(name, found, { logStart, end });
  }

  #checkComplete(name: string, found: ReadonlyMap<number, string>, range: { logStart: number; end: number }): void {
    const model = this.#model(name);
    if (SHARDS[name]?.cleanup === 'compact') {
      for (const [key, { offset, value }] of model.newestByKey)
        assert(found.get(offset) === value, `${name} lost the newest of ${key} at ${offset}`);
    } else {
      for (let offset = range.logStart; offset < range.end; offset++) {
        const gap = name === 'relaxed' && [...this.#gaps].find(([from, to]) => from <= offset && offset < to);
        if (gap) offset = gap[1] - 1;
        else assert(found.has(offset), `${name} has a gap at ${offset}`);
      }
    }
  }

  get #running(): RunningJournal {
    assert(this.#journal, 'the workload is open');
    return this.#journal;
  }

  #model(name: string): ShardModel {
    const known = this.#models.get(name);
    if (known) return known;
    const model: ShardModel = {
      values: new Map(),
      acknowledgedEnd: 0,
      flushedEnd: 0,
      logStart: 0,
      newestByKey: new Map(),
      undecided: [],
      sequence: 0,
    };
    this.#models.set(name, model);
    return model;
  }
}

function textOf({ key, payload }: { readonly key?: string | undefined; readonly payload: Buffer }): string {
  return `${key ?? ''}|${payload.toString()}`;
}
