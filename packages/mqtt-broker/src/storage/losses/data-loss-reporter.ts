// Logs each data loss once, and exposes it to health checks and metrics until an operator confirms it.
//
// Readers may hit a damaged range repeatedly and in pieces. Adjacent ranges found within one second are merged into one
// loss. A known loss is not reported again, even after a restart.

import type { MetaClient } from '@robustmq/meta-raft/client';
import { assert } from '@robustmq/stdx/assert';
import type { Clock, Timer } from '@robustmq/stdx/clock';
import { errorMessage } from '@robustmq/stdx/coded-error';
import type { Logger } from '@robustmq/stdx/logger';
import { PrefixWatcher } from '../metadata/prefix-watcher.js';
import { decodeLoss, encodeMessagesLoss, isConfirmed, type Loss, lossesPrefix, lossKey } from './data-loss-record.js';

export interface DataLossReporterDeps {
  readonly meta: MetaClient;
  readonly tenant: string;
  readonly clock: Clock;
  readonly logger: Logger;
  /** See StartBrokerDeps. */
  readonly onProgress?: ((text: string) => void) | undefined;
}

interface Range {
  readonly shard: string;
  readonly from: number;
  readonly to: number;
}

const GATHER_MS = 1000;
/** The retry delay for writing a loss to the metadata. */
const RETRY_MS = 10_000;

export class DataLossReporter {
  readonly #deps: DataLossReporterDeps;
  #known: readonly Loss[] = [];
  #unreported: Range[] = [];
  readonly #logged = new WeakSet<Range>();
  #timer: Timer | undefined;
  #isClosed = false;
  #watched: PrefixWatcher | undefined;

  private constructor(deps: DataLossReporterDeps) {
    this.#deps = deps;
  }

  /** Errors: MetaError. */
  static async open(deps: DataLossReporterDeps): Promise<DataLossReporter> {
    const report = new DataLossReporter(deps);
    const entries = new Map<string, Buffer>();
    const onChange = (changes: ReadonlyMap<string, Buffer | undefined>) => {
      for (const [key, value] of changes)
        if (value === undefined) entries.delete(key);
        else entries.set(key, value);
      report.#known = [...entries].flatMap(([key, value]) => decodeLoss(key, value) ?? []);
    };
    const { meta, tenant, clock, logger, onProgress } = deps;
    report.#watched = await PrefixWatcher.open(lossesPrefix(tenant), { meta, clock, logger, onChange, onProgress });
    return report;
  }

  /** The number of damaged ranges and sessions that no operator has confirmed. */
  get unconfirmed(): number {
    return this.#known.filter((loss) => !isConfirmed(loss)).length + this.#unreported.length;
  }

  /** Records a range that has no intact replica. The reader resumes after the range. */
  messagesLost(range: Range): void {
    assert(range.from < range.to, 'a loss must have records');
    const covers = (known: Range) => known.shard === range.shard && known.from <= range.from && range.to <= known.to;
    if (this.#unreported.some(covers) || this.#known.some((loss) => loss.kind === 'messages' && covers(loss))) return;
    const before = this.#unreported.find(({ shard, to }) => shard === range.shard && to === range.from);
    this.#unreported = this.#unreported.filter((met) => met !== before);
    this.#unreported.push({ ...range, from: before?.from ?? range.from });
    this.#scheduleReport(GATHER_MS);
  }

  close(): void {
    this.#isClosed = true;
    this.#timer?.cancel();
    this.#watched?.close();
  }

  #scheduleReport(delayMs: number): void {
    if (!this.#isClosed) this.#timer ??= this.#deps.clock.setTimer(delayMs, () => this.#report());
  }

  #report(): void {
    this.#timer = undefined;
    assert(this.#unreported.length > 0, 'a report requires an unreported loss');
    const { clock, logger, meta, tenant } = this.#deps;
    const atMs = clock.wallTime();
    for (const range of this.#unreported) {
      const { shard, from, to } = range;
      if (!this.#logged.has(range))
        logger.error(
          { shard, from, to: to - 1, records: to - from },
          'messages are lost: no disk has them intact. Everything behind them is delivered. To confirm that you have seen it: robust-server losses confirm',
        );
      this.#logged.add(range);
      const loss = { kind: 'messages', shard, from, to, atMs } as const;
      meta.put(lossesPrefix(tenant) + lossKey(loss), encodeMessagesLoss(loss)).then(
        () => {
          this.#known = [...this.#known.filter((known) => lossKey(known) !== lossKey(loss)), loss];
          this.#unreported = this.#unreported.filter((met) => met !== range);
        },
        (error: unknown) => {
          logger.warn({ shard, error: errorMessage(error) }, 'a loss could not be recorded in the metadata; retrying');
          this.#scheduleReport(RETRY_MS);
        },
      );
    }
  }
}
