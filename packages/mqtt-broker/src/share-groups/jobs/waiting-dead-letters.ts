// Holds the messages of one share group whose dead letters cannot be stored yet, for example on a full disk. They stay
// in the log and take no memory for their payloads, so the group continues, which is what frees the disk.

import { MiB } from '@robustmq/stdx/byte-size';
import type { Clock } from '@robustmq/stdx/clock';
import { pause } from '@robustmq/stdx/pause';
import type { Failure } from './delivery-failures.js';
import type { GroupMessage } from './group-message.js';

export interface PendingLetter {
  readonly item: GroupMessage;
  readonly failure: Failure;
  /** Whether the queue has the dead letter, and only the stream lacks its copy. */
  readonly progress: { isAdded: boolean };
  /** The size of the message. */
  readonly bytes: number;
}

interface WaitingDeadLettersDeps {
  readonly clock: Clock;
  /**
   * Rereads the message and stores its dead letter. `ended`: it needs no further attempt. `refused`: the dead letter
   * could not be stored. `unreadable`: the message could not be read. Never rejects.
   */
  readonly attempt: (letter: PendingLetter) => Promise<'ended' | 'refused' | 'unreadable'>;
  /** Counts the messages that wait without their payloads in all groups. */
  readonly node: { scheduled: number };
}

const RETRY_MS = 500;
const BATCH_MAX = { letters: 256, bytes: MiB };
/** A round ends after this many refused batches in a row. One may be refused only for its size. */
const REFUSALS_MAX = 3;

export class WaitingDeadLetters {
  readonly #deps: WaitingDeadLettersDeps;
  /** Oldest first. */
  readonly #letters = new Set<PendingLetter>();
  /** Those that replace a stored dead letter. They may use the disk reserve, and so do not wait behind the others. */
  readonly #replacing = new Set<PendingLetter>();
  /** The letters that are being stored. */
  #batch: readonly PendingLetter[] = [];
  #isRunning = false;

  constructor(deps: WaitingDeadLettersDeps) {
    this.#deps = deps;
  }

  get size(): number {
    return this.#letters.size;
  }

  *items(): Generator<GroupMessage> {
    for (const { item } of this.#letters) yield item;
  }

  add(letter: PendingLetter): void {
    this.#letters.add(letter);
    if (letter.item.letter !== undefined) this.#replacing.add(letter);
    this.#deps.node.scheduled++;
    if (!this.#isRunning) void this.#run();
  }

  /** Removes and returns the matching messages, except those that are being stored. The caller must end them. */
  remove(matches: (item: GroupMessage) => boolean): GroupMessage[] {
    const removed = [...this.#letters].filter((letter) => matches(letter.item) && !this.#batch.includes(letter));
    for (const letter of removed) this.#delete(letter);
    return removed.map(({ item }) => item);
  }

  /** Removes and returns all. */
  close(): PendingLetter[] {
    const letters = [...this.#letters];
    for (const letter of letters) this.#delete(letter);
    return letters;
  }

  #delete(letter: PendingLetter): void {
    this.#replacing.delete(letter);
    if (this.#letters.delete(letter)) this.#deps.node.scheduled--;
  }

  async #run(): Promise<void> {
    this.#isRunning = true;
    while (this.size > 0) {
      await pause(this.#deps.clock, RETRY_MS);
      await this.#round(this.#replacing.values());
      await this.#round(this.#letters.values());
    }
    this.#isRunning = false;
  }

  /** Each batch doubles after a success, so a round that finds no space reads only a few messages. */
  async #round(letters: Iterator<PendingLetter>): Promise<void> {
    let lettersMax = 1;
    for (let refusals = 0; refusals < REFUSALS_MAX; ) {
      const batch = takeBatch(letters, lettersMax);
      if (batch.length === 0) return;
      this.#batch = batch;
      const outcomes = await Promise.all(batch.map((letter) => this.#attempt(letter)));
      this.#batch = [];
      const hasProgress = outcomes.includes('ended');
      if (hasProgress) refusals = 0;
      else if (outcomes.includes('refused')) refusals++;
      lettersMax = hasProgress ? Math.min(2 * lettersMax, BATCH_MAX.letters) : 1;
    }
  }

  async #attempt(letter: PendingLetter): ReturnType<WaitingDeadLettersDeps['attempt']> {
    const outcome = await this.#deps.attempt(letter);
    if (outcome === 'ended') this.#delete(letter);
    return outcome;
  }
}

function takeBatch(letters: Iterator<PendingLetter>, lettersMax: number): PendingLetter[] {
  const batch: PendingLetter[] = [];
  for (let bytes = 0; batch.length < lettersMax && bytes < BATCH_MAX.bytes; ) {
    const next = letters.next();
    if (next.done) break;
    batch.push(next.value);
    bytes += next.value.bytes;
  }
  return batch;
}
