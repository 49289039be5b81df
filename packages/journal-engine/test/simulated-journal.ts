// A journal on a simulated disk and a manual clock, for tests that control the timing.

import { createMemoryMeta, type MemoryMeta } from '@robustmq/meta-raft/testing';
import { ManualClock } from '@robustmq/stdx/clock';
import { createPrng } from '@robustmq/stdx/prng';
import type { AppendRecord, Offset, ShardId } from '@robustmq/storage-adapter';
import { SimDisk } from '@robustmq/wal/testing';
import type { JournalOptions } from '../src/model/options.js';
import { type RunningJournal, startJournal } from '../src/start-journal.js';
import { type MemoryConnection, MemoryObjectStore } from '../src/testing/memory-object-store.js';

export class SimulatedJournal {
  readonly disk = new SimDisk(createPrng('simulated journal'));
  readonly clock = new ManualClock();
  readonly meta: MemoryMeta = createMemoryMeta({ clock: this.clock });
  readonly options: JournalOptions;
  /** Used by start() when a test turns it on. */
  readonly objects = new MemoryObjectStore(createPrng('objects'));
  hasObjects = false;
  #connection: MemoryConnection | undefined;
  #running: RunningJournal | undefined;
  #kills = 0;

  constructor(options: Partial<JournalOptions> = {}) {
    this.options = { directory: '/data', diskReserveBytes: 0, walFileBytes: 64 * 1024, ...options };
  }

  async start(options: Partial<JournalOptions> = {}): Promise<RunningJournal> {
    const { clock, meta } = this;
    const disk = this.diskUntilKill();
    this.#connection = this.hasObjects ? this.objects.connect(clock) : undefined;
    const stored = this.#connection ? { objects: this.#connection } : {};
    const deps = { disk, clock, meta: meta.connect(), ...stored };
    this.#running = await startJournal({ ...this.options, ...options }, deps);
    return this.#running;
  }

  /** Returns the disk as one process sees it. A killed journal still has timers, but must not reach the files by name. */
  diskUntilKill(): SimDisk {
    const kills = this.#kills;
    return new Proxy(this.disk, {
      get: (disk, name) => {
        const member = Reflect.get(disk, name);
        if (typeof member !== 'function') return member;
        return this.#kills === kills ? member.bind(disk) : () => new Promise(() => {});
      },
    });
  }

  kill(): void {
    this.#kills++;
    this.#connection?.cut();
    this.disk.kill();
  }

  /** Restarts without closing anything, as after a kill. */
  async killAndStart(): Promise<RunningJournal> {
    this.kill();
    return await this.start();
  }

  /** Lists the files of one kind in the segments directory. */
  async files(ending: 'log' | 'idx' | 'lbl'): Promise<string[]> {
    return (await this.disk.list('/data/segments')).filter((name) => name.endsWith(`.${ending}`));
  }
}

export function texts(...values: string[]): AppendRecord[] {
  return values.map((value) => ({ payload: Buffer.from(value) }));
}

/** Returns `offset:payload` for each record from `start`, read in small pages. */
export async function readAll(journal: RunningJournal, shard: ShardId, start?: number): Promise<string[]> {
  const found: string[] = [];
  let next = start ?? (await journal.storage.describeShard(shard)).logStart;
  for (;;) {
    const page = await journal.storage.read(shard, { from: next as Offset, maxRecords: 7, maxBytes: 1 << 16 });
    for (const { payload, offset } of page.records) found.push(`${offset}:${payload.toString()}`);
    next = page.next;
    if (page.next === page.end) return found;
  }
}
