// A simulated Level database with LevelDB's failure modes.
//
// LevelDB appends batches to a log file, and rotates it when the memtable is full. The old file is needed until it is
// flushed to a table. A synced batch makes only its own file durable, not the old one. After a power loss, any
// non-durable batch may be missing, even between others, because recovery skips damaged blocks. Batches acknowledged
// after an out-of-space error follow a torn record, and are lost at the next open.

import type { Prng } from '@robustmq/stdx/prng';
import { SimDiskFault } from '@robustmq/wal/testing';
import type { LevelDatabase } from '../../storage/level-database.js';
import type { SimHost, SimWorld } from './sim-event-loop.js';

type Operation =
  | { readonly type: 'put'; readonly key: string; readonly value: Buffer }
  | { readonly type: 'del'; readonly key: string };

interface Bounds {
  readonly gt?: string;
  readonly gte?: string;
  readonly lt?: string;
  readonly snapshot?: { readonly rows: ReadonlyMap<string, Buffer> };
}

type Row = [string, Buffer];

/** A log file. */
interface LogFile {
  batches: (readonly Operation[])[];
  /** The number of durable batches. */
  synced: number;
  /** The number of batches at which the file is rotated. */
  readonly batchesMax: number;
}

const BATCHES_OF_A_LOG_MAX = 30;
/** The maximum time to flush a log file to a table. */
const TABLE_MS = 500;

export class SimLevel {
  readonly #world: SimWorld;
  readonly #host: SimHost;
  readonly #prng: Prng;
  /** The visible rows, from tables and log. */
  #rows = new Map<string, Buffer>();
  /** The rows in tables, which are always durable. */
  #tables = new Map<string, Buffer>();
  /** The previous log file, until it is flushed. */
  #formerLog: LogFile | undefined;
  #log: LogFile;
  /** After a torn batch, the rows that the next open recovers. */
  #beforeTorn: Map<string, Buffer> | undefined;
  /** Set when a flush ran out of space. Writes fail until the next open. */
  #hasFailed = false;
  /** Whether the next batch fails for lack of space. */
  isFull = false;

  constructor(world: SimWorld, host: SimHost, prng: Prng) {
    this.#world = world;
    this.#host = host;
    this.#prng = prng;
    this.#log = this.#newLog();
  }

  /** Simulates a power loss. Any subset of the non-durable batches survives. */
  crash(): void {
    const keptShare = this.#prng.next();
    for (const { batches, synced } of this.#logs()) {
      const kept = batches.filter((_, i) => i < synced || this.#prng.chance(keptShare));
      for (const batch of kept) applyTo(this.#tables, batch);
    }
    this.#rows = new Map(this.#tables);
    this.#beforeTorn = undefined;
    this.#recover();
  }

  /** Copies the rows at this instant. */
  image(): ReadonlyMap<string, Buffer> {
    return new Map(this.#rows);
  }

  /** Durably replaces all rows. Call it only after crash(). */
  restore(rows: ReadonlyMap<string, Buffer>): void {
    this.#rows = new Map(rows);
    this.#tables = new Map(rows);
  }

  /** Flips one bit of a value, both on disk and in memory. Returns false if there is no value. */
  flipBit(prng: Prng): boolean {
    const keys = [...this.#rows.keys()].filter((key) => (this.#rows.get(key)?.length ?? 0) > 0);
    if (keys.length === 0) return false;
    const key = prng.pick(keys);
    const sound = this.#rows.get(key);
    const value = Buffer.from(sound ?? []);
    const at = prng.between(0, value.length - 1);
    value[at] = (value[at] ?? 0) ^ (1 << prng.between(0, 7));
    this.#rows.set(key, value);
    if (this.#tables.get(key) === sound) this.#tables.set(key, value);
    const damaged = (operation: Operation) =>
      operation.type === 'put' && operation.value === sound ? { ...operation, value } : operation;
    for (const log of this.#logs()) log.batches = log.batches.map((batch) => batch.map(damaged));
    return true;
  }

  /**
   * Opens the database for the host's current instance. Operations still pending when that instance ends have no
   * effect.
   */
  open(): LevelDatabase {
    if (this.#beforeTorn) {
      this.#rows = this.#beforeTorn;
      this.#beforeTorn = undefined;
    }
    this.#recover();
    const database = {
      get: async (key: string) => {
        await this.#answer();
        return this.#rows.get(key);
      },
      batch: async (operations: Operation[], options?: { readonly sync?: boolean }) => {
        await this.#answer();
        this.#write(operations, { sync: options?.sync === true });
      },
      clear: async (bounds: Bounds) => {
        await this.#answer();
        const doomed = select(this.#rows, bounds).map(([key]): Operation => ({ type: 'del', key }));
        if (doomed.length > 0) this.#write(doomed, { sync: false });
      },
      snapshot: () => ({ rows: new Map(this.#rows), close: async () => {} }),
      iterator: (bounds: Bounds) => {
        const rows = select(bounds.snapshot?.rows ?? this.#rows, bounds);
        return {
          nextv: async (size: number) => {
            await this.#answer();
            return rows.splice(0, size);
          },
          close: async () => {},
        };
      },
      compactRange: async () => {
        // The range is ignored, because LevelDB always flushes its log first.
        const log = this.#beginLog();
        await this.#answer();
        if (this.isFull)
          this.#hasFailed = true; // reported by the next write, not by this call
        else this.#writeTable(log);
      },
      close: async () => {},
    };
    return database as unknown as LevelDatabase; // only the methods that the state store uses
  }

  #answer(): Promise<void> {
    const delayMs = this.#prng.next() * 2;
    return this.#world.passed(delayMs, { host: this.#host, source: 'disk' });
  }

  #write(operations: readonly Operation[], { sync }: { readonly sync: boolean }): void {
    if ((this.isFull || this.#hasFailed) && !this.#beforeTorn) {
      this.#beforeTorn = new Map(this.#rows);
      throw new SimDiskFault('ENOSPC', { kind: 'write', path: 'level' });
    }
    applyTo(this.#rows, operations);
    // Writes after a torn record are acknowledged but not durable.
    if (this.#beforeTorn) return;
    if (this.#log.batches.length >= this.#log.batchesMax) {
      const former = this.#beginLog();
      const fire = () => this.#writeTable(former);
      this.#world.schedule(this.#prng.next() * TABLE_MS, { host: this.#host, source: 'disk', fire });
    }
    this.#log.batches.push(operations);
    if (sync) this.#log.synced = this.#log.batches.length;
  }

  #logs(): LogFile[] {
    return this.#formerLog ? [this.#formerLog, this.#log] : [this.#log];
  }

  #newLog(): LogFile {
    return { batches: [], synced: 0, batchesMax: this.#prng.between(1, BATCHES_OF_A_LOG_MAX) };
  }

  /** Rotates the log, and returns the old file. */
  #beginLog(): LogFile {
    // There is at most one old file, because LevelDB waits for its flush. The wait takes no simulated time.
    if (this.#formerLog) this.#writeTable(this.#formerLog);
    const former = this.#log;
    this.#formerLog = former;
    this.#log = this.#newLog();
    return former;
  }

  #writeTable(log: LogFile): void {
    if (this.#formerLog !== log) return; // already flushed
    for (const batch of log.batches) applyTo(this.#tables, batch);
    this.#formerLog = undefined;
  }

  /** Opening flushes the log to tables. */
  #recover(): void {
    this.#tables = new Map(this.#rows);
    this.#hasFailed = false;
    this.#formerLog = undefined;
    this.#log = this.#newLog();
  }
}

function applyTo(rows: Map<string, Buffer>, operations: readonly Operation[]): void {
  for (const operation of operations) {
    if (operation.type === 'put') rows.set(operation.key, operation.value);
    else rows.delete(operation.key);
  }
}

function select(rows: ReadonlyMap<string, Buffer>, { gt, gte, lt }: Bounds): Row[] {
  const chosen = [...rows].filter(
    ([key]) => (gt === undefined || key > gt) && (gte === undefined || key >= gte) && (lt === undefined || key < lt),
  );
  return chosen.sort(([a], [b]) => (a < b ? -1 : 1));
}
