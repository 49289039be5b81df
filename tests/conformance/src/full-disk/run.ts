// What the workloads of full-disk.test.ts share. A workload fills the disk, empties it, and fills half of it again. It
// kills its own process a few times, and continues from a ledger on another file system.

import { createCipheriv } from 'node:crypto';
import { appendFileSync, readFileSync } from 'node:fs';
import { eventually } from '@robustmq/e2e/eventually';
import { MiB } from '@robustmq/stdx/byte-size';
import { CodedError } from '@robustmq/stdx/coded-error';
import { createPrng, type Prng } from '@robustmq/stdx/prng';

export interface RunOptions {
  readonly storage: 'level' | 'journal';
  readonly seed: number;
  readonly directory: string;
  readonly ledgerFile: string;
}

const RESUME_MS_MAX = 60_000;
/** Incompressible, and the same in every run. */
const NOISE = createCipheriv('aes-128-ctr', Buffer.alloc(16), Buffer.alloc(16)).update(Buffer.alloc(16 * MiB));

export class Run {
  readonly options: RunOptions;
  /** Makes the choices that all processes of a seed share. */
  readonly plan: Prng;
  readonly prng: Prng;
  /** The latest value of each name. */
  readonly ledger = new Map<string, number>();
  readonly #killsAt = new Map<string, number>();

  constructor(options: RunOptions) {
    this.options = options;
    appendFileSync(options.ledgerFile, '');
    for (const line of readFileSync(options.ledgerFile, 'utf8').split('\n')) {
      const [name = '', value] = line.split(' ');
      if (name !== '') this.ledger.set(name, Number(value));
    }
    this.note('starts', this.get('starts') + 1);
    this.plan = createPrng(options.seed);
    this.prng = createPrng(`${options.seed}/${this.get('starts')}`);
    for (const phase of ['fill', 'full', 'drain', 'refill'])
      if (this.plan.chance(0.4)) this.#killsAt.set(phase, this.plan.next());
  }

  get(name: string): number {
    return this.ledger.get(name) ?? 0;
  }

  note(name: string, value = 1): void {
    this.ledger.set(name, value);
    appendFileSync(this.options.ledgerFile, `${name} ${value}\n`);
  }

  payload(bytes: number): Buffer {
    const from = this.prng.between(0, NOISE.length - bytes);
    return NOISE.subarray(from, from + bytes);
  }

  /** Kills the process once, if the seed has a kill at this progress of the phase, which goes from 0 to 1. */
  reached(phase: 'fill' | 'full' | 'drain' | 'refill', progress: number): void {
    if (progress < (this.#killsAt.get(phase) ?? Number.POSITIVE_INFINITY) || this.get(`killed/${phase}`)) return;
    this.note(`killed/${phase}`);
    process.kill(process.pid, 'SIGKILL');
  }

  /** Repeats a burst, which resolves with the bytes that it has stored, until several in a row store nothing. */
  async fill(burst: () => Promise<number>): Promise<void> {
    if (this.get('full')) return;
    for (let refusals = 0; refusals < 5; ) {
      const bytes = await burst();
      refusals = bytes === 0 ? refusals + 1 : 0;
      this.note('filled', this.get('filled') + bytes);
      this.reached('fill', this.get('filled') / (64 * MiB));
    }
    this.note('full');
    this.reached('full', 1);
  }

  /** Shows that the space has returned. */
  async refill(append: (payload: Buffer) => Promise<unknown>, bytes: number): Promise<void> {
    this.note('drained');
    while (this.get('refilled') < bytes) {
      await eventually(() => append(this.payload(MiB / 2)), { timeoutMs: RESUME_MS_MAX });
      this.note('refilled', this.get('refilled') + MiB / 2);
      this.reached('refill', this.get('refilled') / bytes);
    }
  }
}

/** Resolves with false if the write was refused for lack of space or memory. */
export const isStored = (write: Promise<unknown>): Promise<boolean> =>
  write.then(
    () => true,
    (error: unknown) => {
      if (error instanceof CodedError && ['DISK_FULL', 'OVERLOADED'].includes(error.code)) return false;
      throw error;
    },
  );
