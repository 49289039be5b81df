// Runs work() for one queue in every broker process. Some jobs fail each time, and one may kill its process.
//
// Invariants:
//   - The attempt of a job never decreases, unless a process was killed or fenced.
//   - A healthy job never becomes a dead letter, even if it runs beside the one that crashes (ledger.ts).

import type { WorkContext } from '@robustmq/mqtt-broker';
import type { RunningBroker } from '@robustmq/mqtt-broker/internal';
import { CodedError } from '@robustmq/stdx/coded-error';
import { pause } from '@robustmq/stdx/pause';
import { RESTART_MS } from '../brokers/sim-node.js';
import { takeLabel } from '../brokers/take-label.js';
import type { Entry } from './account.js';
import type { Process } from './deployment.js';
import type { QueueClients } from './queue-clients.js';

interface Job {
  readonly outcome: 'succeeds' | 'fails' | 'crashes';
  /** Its latest run. */
  readonly attempt: number;
  readonly startedMs: number;
  readonly process: Process;
}

/** The retries take long enough to span a restart. */
export const WORKER_QUEUE = { deliveriesMax: 5, retryDelayMs: 400 } as const;
const CONCURRENCY = 4;
/** Longer than the last retry delay and a failover. */
const IDLE_MS = 12_000;

export class EmbeddedWorkers {
  readonly #queue: QueueClients;
  readonly #jobs = new Map<Entry, Job>();
  #mayCrash: boolean;
  #lastRunMs = 0;

  constructor(queue: QueueClients) {
    const { deployment, features } = queue.deps;
    this.#queue = queue;
    queue.account.hasWorkers = true;
    this.#mayCrash = features.has('crashing jobs') && deployment.onServing.size === 0; // one such job in a run
    deployment.onServing.add((process, broker) => this.#join(process, broker));
    for (const process of deployment.serving) if (process.broker) this.#join(process, process.broker);
  }

  /** Resolves when no job runs any more, which requires that the crashing one has become a dead letter. */
  async idle(): Promise<void> {
    const { deps } = this.#queue;
    this.#mayCrash = false;
    const sinceMs = deps.world.nowMs;
    while (deps.world.nowMs < Math.max(sinceMs, this.#lastRunMs) + IDLE_MS) await deps.pause(1_000);
  }

  #join(process: Process, broker: RunningBroker): void {
    const { account, filter, deps } = this.#queue;
    const options = { ...WORKER_QUEUE, concurrency: CONCURRENCY };
    const work = () =>
      broker
        .work(
          account.name,
          filter,
          ({ payload }, context) => this.#handle(this.#queue.receive(takeLabel(payload)), context, process),
          options,
        )
        .catch((error: unknown) =>
          error instanceof CodedError ? process.clock.setTimer(RESTART_MS, work) : deps.violate(error),
        );
    process.clock.setImmediate(work);
  }

  async #handle(entry: Entry, { attempt, signal }: WorkContext, process: Process): Promise<void> {
    const { world, prng, deployment, ledger, say, count, violate } = this.#queue.deps;
    const [last, startedMs] = [this.#jobs.get(entry), world.nowMs];
    const outcome = last?.outcome ?? this.#drawOutcome();
    say(process.name, `runs ${entry.id}, attempt ${attempt}: ${outcome}`);
    if (last !== undefined && outcome !== 'succeeds' && !ledger.hasKillSince(last.startedMs)) {
      const what = `the attempt of ${entry.id} fell from ${last.attempt} to ${attempt}`;
      if (attempt < last.attempt && (last.process === process || !deployment.isImpaired)) violate(what);
      else if (attempt < last.attempt) ledger.violateUnlessFenced(what, [last.process.name, process.name], startedMs);
      if (last.process.hasEnded) count('retries after a restart');
    }
    this.#jobs.set(entry, { outcome, attempt, startedMs, process });
    this.#lastRunMs = startedMs;
    entry.hasFailed ||= outcome !== 'succeeds';
    await pause(process.clock, outcome === 'crashes' ? 20 : prng.between(30, 100), signal); // a crash interrupts others
    if (signal.aborted) return;
    if (outcome === 'fails') throw new Error('the job fails');
    if (outcome === 'crashes') {
      count('crashes by a job');
      process.node.end('process', RESTART_MS);
      await new Promise(() => {});
    }
    entry.deliveredMs = startedMs;
    entry.mayRepeat = true; // a handler does not learn whether its result has arrived
  }

  #drawOutcome(): Job['outcome'] {
    const { prng } = this.#queue.deps;
    if (!this.#mayCrash || prng.chance(0.7)) return prng.chance(0.25) ? 'fails' : 'succeeds';
    this.#mayCrash = false;
    return 'crashes';
  }
}
