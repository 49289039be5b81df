// Keeps a bridge from evicting dead letters. At its size limit, their stream deletes its oldest messages, whereas the
// bridge's own messages are safe while they stay queued.

import type { Clock } from '@robustmq/stdx/clock';
import { waitAtMost } from '@robustmq/stdx/pause';
import type { DeadLetter } from '../contract/dead-letter-format.js';
import { BridgeError } from '../errors.js';

interface StreamSize {
  readonly name: string;
  readonly state: string;
  /** 0 if unlimited. */
  readonly retentionBytes: number;
  readonly logStart: number;
  readonly logEnd: number;
  readonly messages: number;
  /** An estimate from samples. */
  readonly bytes: number | undefined;
}

export interface DeadLetterSpaceDeps {
  /** Errors: StorageError. */
  readonly streams: (topicFilter: string) => Promise<readonly StreamSize[]>;
  readonly clock: Clock;
}

/** The rest allows for the error of the estimate, and for other writers. */
const USABLE_SHARE = 0.9;
/** What a dead letter adds to its message and reason, and what storage adds to a record. */
const OVERHEAD_BYTES = { letter: 128, record: 32 } as const;
/** Also the longest wait for a measurement. */
const MEASURE_INTERVAL_MS = 1000;

export const deadLetterStreamOf = async (streams: DeadLetterSpaceDeps['streams']): Promise<StreamSize | undefined> =>
  (await streams('$refused/#')).find((one) => one.state === 'active');

export class DeadLetterSpace {
  readonly #deps: DeadLetterSpaceDeps;
  #stream: StreamSize | undefined;
  /** Includes the dead letters admitted since the stream last shrank, which its sample may lack. */
  #usedBytes = 0;
  #measuring: Promise<unknown> = Promise.resolve();
  #nextMeasureMs = Number.NEGATIVE_INFINITY;

  constructor(deps: DeadLetterSpaceDeps) {
    this.#deps = deps;
  }

  /** Resolves if the dead letters may be stored. Errors: UNREACHED. */
  async admit(letters: readonly DeadLetter[]): Promise<void> {
    const { clock } = this.#deps;
    // The list has all streams. While the storage of another one fails, the last measurement applies.
    if (clock.now() >= this.#nextMeasureMs)
      this.#measuring = waitAtMost(
        clock,
        MEASURE_INTERVAL_MS,
        this.#measure().catch(() => {}),
      );
    await this.#measuring;
    const { name, retentionBytes = 0 } = this.#stream ?? {};
    if (retentionBytes === 0) return;
    const usedBytes = letters.reduce((sum, letter) => sum + bytesOf(letter), this.#usedBytes);
    const isFirst = this.#usedBytes === 0 && letters.length === 1;
    if (usedBytes <= USABLE_SHARE * retentionBytes || isFirst) this.#usedBytes = usedBytes;
    else {
      this.#nextMeasureMs = Number.NEGATIVE_INFINITY;
      throw new BridgeError(
        'UNREACHED',
        `a rejected message stays queued, because its dead letter would evict older ones: raise or remove streams.${name}.max_size`,
      );
    }
  }

  async #measure(): Promise<void> {
    const { clock, streams } = this.#deps;
    this.#nextMeasureMs = clock.now() + MEASURE_INTERVAL_MS;
    const stream = await deadLetterStreamOf(streams);
    const { bytes = 0, messages = 0, logStart } = stream ?? {};
    const knownBytes = logStart === this.#stream?.logStart && messages > 0 ? this.#usedBytes : 0;
    this.#usedBytes = Math.max(knownBytes, bytes + messages * OVERHEAD_BYTES.record);
    this.#stream = stream;
  }
}

function bytesOf({ packet: { topicName, payload, properties }, why }: DeadLetter): number {
  const { userProperties = [], correlationData } = properties ?? {};
  const text = [topicName, why, ...userProperties.flat()].join('');
  return (
    Buffer.byteLength(text) +
    payload.length +
    (correlationData?.length ?? 0) +
    OVERHEAD_BYTES.letter +
    OVERHEAD_BYTES.record
  );
}
