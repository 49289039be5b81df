import { assert } from '@robustmq/stdx/assert';
import { SerialQueue } from '@robustmq/stdx/serial-queue';
import { type Checkpoint, type NewestFile, storeCheckpoint } from './checkpoint-file.js';
import type { Disk, DiskFile } from './disk/disk.js';
import { datasyncOnce, syncDirectoryOnce } from './disk/sync-failure.js';
import type { ResolvedWalOptions } from './options.js';

/** A file that holds frames. */
export interface LiveFile {
  readonly number: number;
  /** The sequence of its first frame, even if that is not written yet. */
  readonly firstSequence: number;
}

/** The file being written. */
interface TailFile extends LiveFile {
  readonly file: DiskFile;
  /** The position beyond which no frame may extend. */
  capacity: number;
  /** The file size, including zero fill and stale frames. */
  allocated: number;
  /** The position of the next frame. */
  position: number;
}

const FILE_NAME = /^(\d{10})\.wal$/;

export function logFileName(number: number): string {
  return `${String(number).padStart(10, '0')}.wal`;
}

/** Returns the numbers of the log files among the sorted names, in ascending order. */
export function logFileNumbers(names: readonly string[]): number[] {
  return names.flatMap((name) => {
    const number = FILE_NAME.exec(name)?.[1];
    return number === undefined ? [] : [Number(number)];
  });
}

/** Returns the minimum size of a file whose frames end at `end`. Files grow in whole steps. */
export function minimumFileSize(end: number, { growBytes, fileBytes }: Omit<NewestFile, 'number'>): number {
  return Math.min(Math.ceil(end / growBytes) * growBytes, Math.max(fileBytes, end));
}

/**
 * The files of a log: the live files, of which the last is being written, and the free files kept for reuse. Live files
 * have consecutive numbers. A file's number is the generation of its frames, and no two files with frames ever have the
 * same number.
 */
export class LogFiles {
  readonly #disk: Disk;
  readonly #options: ResolvedWalOptions;
  readonly #zeros: Buffer;
  #live: LiveFile[];
  #free: number[];
  #tail: TailFile | undefined;
  #lastNumber: number;
  #checkpoint: Checkpoint;
  /** Serializes checkpoint writes, which share one temporary file. */
  readonly #checkpointWrites = new SerialQueue();

  constructor(
    disk: Disk,
    options: ResolvedWalOptions,
    found: { live: LiveFile[]; free: number[]; lastNumber: number; checkpoint: Checkpoint },
  ) {
    this.#disk = disk;
    this.#options = options;
    this.#zeros = Buffer.alloc(options.growBytes);
    this.#live = found.live;
    this.#free = found.free;
    this.#lastNumber = found.lastNumber;
    this.#checkpoint = found.checkpoint;
    const newest = found.live.at(-1);
    assert(!newest || newest.number === found.lastNumber, 'the newest live file has the last number');
  }

  get live(): readonly LiveFile[] {
    return this.#live;
  }

  get freeCount(): number {
    return this.#free.length;
  }

  /** The bytes that still fit into the tail file, or 0 if there is none. */
  get room(): number {
    return this.#tail ? this.#tail.capacity - this.#tail.position : 0;
  }

  /** The size of the tail file, or 0 if there is none. */
  get tailBytes(): number {
    return this.#tail?.allocated ?? 0;
  }

  /** The location of the next frame. Valid only if there is a tail file. */
  get place(): { generation: number; position: number } {
    const { number, position } = this.#openTail();
    return { generation: number, position };
  }

  path(number: number): string {
    return `${this.#options.directory}/${logFileName(number)}`;
  }

  /** Reopens the last live file for writing at `position`, where replay ended. */
  async resume(position: number): Promise<void> {
    const last = this.#live.at(-1);
    if (!last) return;
    const file = await this.#disk.open(this.path(last.number), 'read-write');
    const allocated = await file.size();
    assert(position <= allocated, 'the replayed frames are within the file');
    this.#tail = { ...last, file, position, allocated, capacity: Math.max(this.#options.fileBytes, position) };
  }

  /** Starts the next file, whose first frame has `sequence` and takes `firstBytes`. */
  async roll(sequence: number, firstBytes: number): Promise<void> {
    const { directory, fileBytes } = this.#options;
    const number = this.#lastNumber + 1;
    const last = this.#live.at(-1);
    assert(!last || last.number === number - 1, 'the live files have consecutive numbers');
    assert(!last || last.firstSequence <= sequence, 'a later file starts with a later frame');
    // If this attempt fails, the next file may exist, so even a frame that would fit here must go there.
    if (this.#tail) this.#tail.capacity = this.#tail.position;
    const path = this.path(number);
    const recycled = firstBytes <= fileBytes ? this.#free.shift() : undefined;
    assert(recycled === undefined || recycled < number, 'a recycled file gets a higher number');
    if (recycled !== undefined) await this.#disk.rename(this.path(recycled), path);
    const file = await this.#disk.open(path, 'read-write');
    try {
      // Sync the name before the first frame. Otherwise a crash could lose a file with acknowledged frames.
      await syncDirectoryOnce(this.#disk, directory);
      // Record the file in the checkpoint too, so that its loss would be detected. All frames before `sequence` are
      // durable.
      await this.#store({ newest: { number, growBytes: this.#options.growBytes, fileBytes }, durable: sequence });
    } catch (error) {
      await file.close();
      throw error;
    }
    const allocated = await file.size();
    const previous = this.#tail;
    this.#lastNumber = number;
    this.#live.push({ number, firstSequence: sequence });
    const capacity = Math.max(fileBytes, firstBytes);
    this.#tail = { number, firstSequence: sequence, file, capacity, allocated, position: 0 };
    await previous?.file.close();
  }

  /** Durably appends to the tail file. If the file must grow, the zero fill is part of the same write. */
  async writeDurably(parts: Uint8Array[], bytes: number): Promise<void> {
    const tail = this.#openTail();
    const end = tail.position + bytes;
    assert(end <= tail.capacity, 'a group is within one file');
    if (end <= tail.allocated && tail.file.writeThrough) {
      await tail.file.writeThrough(parts, tail.position);
      tail.position = end;
      return;
    }
    if (end > tail.allocated) {
      const grown = minimumFileSize(end, this.#options);
      await tail.file.write([...parts, this.#zeros.subarray(0, grown - end)], tail.position);
      tail.allocated = grown;
    } else {
      await tail.file.write(parts, tail.position);
    }
    tail.position = end;
    await datasyncOnce(tail.file);
  }

  /** Durably removes whatever a failed write left in the file. */
  async cut(): Promise<void> {
    const tail = this.#tail;
    if (!tail) return;
    assert(tail.position <= tail.allocated, 'the durable data is within the file');
    await tail.file.truncate(tail.position);
    await tail.file.truncate(minimumFileSize(tail.position, this.#options)); // sparse, so it needs no space
    await datasyncOnce(tail.file);
    tail.allocated = tail.position;
  }

  /**
   * Durably records that frames below `firstNeeded` are no longer needed. Returns the number of the first needed file.
   */
  async storeCheckpoint(firstNeeded: number, durable: number): Promise<number> {
    const oldest = this.#live.findLast((file) => file.firstSequence <= firstNeeded);
    const { number: firstFile, firstSequence } = oldest ?? { number: this.#lastNumber + 1, firstSequence: durable };
    await this.#store({ firstFile, firstFileSequence: firstSequence, firstNeeded, durable });
    return firstFile;
  }

  #store(change: Partial<Checkpoint>): Promise<void> {
    return this.#checkpointWrites.run(async () => {
      const checkpoint = { ...this.#checkpoint, ...change };
      await storeCheckpoint(this.#disk, this.#options.directory, checkpoint);
      this.#checkpoint = checkpoint;
    });
  }

  /**
   * Recycles or deletes the files before `number`, after a durable checkpoint has released them. A file that cannot be
   * opened or deleted stays live until the next release.
   */
  async release(number: number): Promise<void> {
    assert(!this.#tail || number <= this.#tail.number, 'the tail file is not released');
    for (let [oldest] = this.#live; oldest && oldest.number < number; [oldest] = this.#live)
      await this.#recycleOrRemove(oldest);
  }

  /** Deletes the files that are kept for reuse. */
  async removeFree(): Promise<void> {
    for (let number = this.#free.shift(); number !== undefined; number = this.#free.shift())
      await this.#disk.remove(this.path(number));
  }

  async close(): Promise<void> {
    const tail = this.#tail;
    this.#tail = undefined;
    await tail?.file.close();
  }

  async #recycleOrRemove(oldest: LiveFile): Promise<void> {
    const { number } = oldest;
    const isKept = this.#free.length < this.#options.recycledFilesMax && (await this.#isRecyclable(number));
    if (!isKept) await this.#disk.remove(this.path(number));
    assert(this.#live[0] === oldest, 'the oldest file is released first');
    this.#live.shift();
    if (isKept) this.#free.push(number);
  }

  /**
   * Returns whether the file can be recycled. A file that was enlarged for one large frame is not recycled, because it
   * would keep its size forever.
   */
  async #isRecyclable(number: number): Promise<boolean> {
    const file = await this.#disk.open(this.path(number), 'read');
    try {
      return (await file.size()) <= this.#options.fileBytes;
    } finally {
      await file.close();
    }
  }

  #openTail(): TailFile {
    assert(this.#tail, 'the caller rolls before it writes');
    return this.#tail;
  }
}
