// Coalesces the changes of retained topics that nobody waits for, and writes the latest of each topic every few seconds.

import { MiB } from '@robustmq/stdx/byte-size';
import type { Clock, Timer } from '@robustmq/stdx/clock';

const DELAY_MS = 5_000;
/** Half of this starts a write at once. */
const BYTES_MAX = 16 * MiB;
const ENTRY_BYTES = 256;

interface TopicChange {
  readonly topicName: string;
  readonly retained: Buffer | undefined;
}

export class DeferredChanges<Change extends TopicChange> {
  readonly #clock: Clock;
  readonly #write: (change: Change) => Promise<void>;
  /** The latest change of each topic, until it is stored. */
  readonly #changes = new Map<string, Change>();
  #bytes = 0;
  #timer: Timer | undefined;
  #isWriting = false;

  /** A change whose `write` rejects is written again. */
  constructor(clock: Clock, write: (change: Change) => Promise<void>) {
    this.#clock = clock;
    this.#write = write;
  }

  get isFull(): boolean {
    return this.#bytes >= BYTES_MAX;
  }

  has(topicName: string): boolean {
    return this.#changes.has(topicName);
  }

  add(change: Change): void {
    const wasBelowHalf = this.#bytes < BYTES_MAX / 2;
    const replaced = this.#changes.get(change.topicName);
    this.#changes.set(change.topicName, change);
    this.#bytes += sizeOf(change) - (replaced ? sizeOf(replaced) : 0);
    if (this.#isWriting) return;
    if (wasBelowHalf && this.#bytes >= BYTES_MAX / 2) void this.#writeAll();
    else this.#schedule();
  }

  /** Removes and returns the change of a topic. */
  take(topicName: string): Change | undefined {
    const change = this.#changes.get(topicName);
    if (change === undefined) return undefined;
    this.#changes.delete(topicName);
    this.#bytes -= sizeOf(change);
    return change;
  }

  takeAll(): Change[] {
    this.#cancelTimer();
    return [...this.#changes.keys()].flatMap((topicName) => this.take(topicName) ?? []);
  }

  #schedule(): void {
    this.#timer ??= this.#clock.setTimer(DELAY_MS, () => void this.#writeAll());
  }

  #cancelTimer(): void {
    this.#timer?.cancel();
    this.#timer = undefined;
  }

  async #writeAll(): Promise<void> {
    this.#cancelTimer();
    this.#isWriting = true;
    await Promise.allSettled(
      [...this.#changes.values()].map(async (change) => {
        await this.#write(change);
        if (this.#changes.get(change.topicName) === change) this.take(change.topicName);
      }),
    );
    this.#isWriting = false;
    if (this.#changes.size > 0) this.#schedule();
  }
}

function sizeOf({ topicName, retained }: TopicChange): number {
  return ENTRY_BYTES + topicName.length + (retained?.length ?? 0);
}
