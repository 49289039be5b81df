// Logs the steps of a node's clock and stores them, so that they do not count as age after a restart either. The last
// reading is stored with them, so that the next start can tell what the clock has done in between.
//
//   clock-steps/<node>     a JSON array of ClockStep, oldest first, and then {"run": ClockRun}
//
// A gap is stored as {"gap": ClockStep}. Release 0.15.0 skips both kinds of entry, because they have no `atMs`.

import type { Clock, Timer } from '@robustmq/stdx/clock';
import {
  type ClockRun,
  type ClockStep,
  isSameStep,
  originOf,
  type RetentionGrace,
  RUN_SAVE_INTERVAL_MS,
} from '@robustmq/stdx/clock-steps';
import { errorMessage } from '@robustmq/stdx/coded-error';
import type { Logger } from '@robustmq/stdx/logger';
import { waitAtMost } from '@robustmq/stdx/pause';
import { retry } from '@robustmq/stdx/retry';
import { SerialQueue } from '@robustmq/stdx/serial-queue';
import type { MetaClient } from './meta-client-interface.js';

/** @internal */
export const CLOCK_STEP_KEYS = 'clock-steps/';
const RETRY_MS = 1_000;
const CLOSE_MS_MAX = 1_000;

export interface ClockStepDeps {
  readonly meta: MetaClient;
  readonly clock: Clock;
  readonly node: number;
}

interface StoredClock {
  readonly steps: readonly ClockStep[];
  readonly run: ClockRun | undefined;
}

/**
 * Adds the stored steps to the clock's history, and returns those of this node. Errors: MetaError.
 *
 * @internal
 */
export async function loadClockSteps({ meta, clock, node }: ClockStepDeps): Promise<readonly ClockStep[]> {
  if (clock.steps === undefined) return [];
  const { kvs } = await meta.range({ prefix: CLOCK_STEP_KEYS });
  const own = kvs.find(({ key }) => key === CLOCK_STEP_KEYS + node);
  const { steps = [], run } = own ? decode(own.value) : {};
  const ofPeers = kvs.flatMap((one) => (one === own ? [] : decode(one.value).steps));
  clock.steps.restore(steps, ofPeers, run);
  return steps;
}

/**
 * Loads the stored steps, and then logs and stores each new one until it is closed. `recordEnd` is retried until it has
 * stored that a full disk has ended a grace. Errors: MetaError.
 *
 * @internal
 */
export async function persistClockSteps(
  deps: ClockStepDeps & { readonly recordEnd: (grace: RetentionGrace, atMs: number) => Promise<void> },
  logger: Logger,
): Promise<{ close(): Promise<void> }> {
  const { meta, clock, node, recordEnd } = deps;
  const { steps } = clock;
  if (steps === undefined) return { close: async () => {} };
  const stored = await loadClockSteps(deps);
  const closed = new AbortController();
  const writes = new SerialQueue();
  const enqueue = (write: () => Promise<unknown>) => {
    const options = { clock, delays: RETRY_MS, isRetryable: () => true, signal: closed.signal };
    writes
      .run(() => retry(write, options))
      .catch((error: unknown) => logger.debug({ error: errorMessage(error) }, 'the state of the clock was not stored'));
  };
  let isQueued = false;
  const store = () => {
    if (isQueued) return;
    isQueued = true;
    enqueue(() => {
      isQueued = false;
      return meta.put(CLOCK_STEP_KEYS + node, encode(steps.snapshot()));
    });
  };
  let timer: Timer | undefined;
  const storeEvery = (intervalMs: number) => {
    store();
    const next = () => storeEvery(Math.min(2 * intervalMs, RUN_SAVE_INTERVAL_MS.max));
    timer = clock.setTimer(intervalMs, next, 'deferrable');
  };
  const log = (step: ClockStep) => logStep(step, logger);
  for (const step of steps.snapshot().steps)
    if (step.kind !== 'foreign' && !stored.some((other) => isSameStep(step, other))) log(step);
  storeEvery(RUN_SAVE_INTERVAL_MS.min);
  const subscriptions = [
    steps.onStep(log),
    steps.onChange(store),
    steps.onGraceEnded((grace) => {
      logger.warn({ gapSeconds: Math.round(grace.gapMs / 1000) }, GRACE_ENDED);
      const atMs = clock.wallTime();
      enqueue(() => recordEnd(grace, atMs));
      store();
    }),
  ];
  return {
    close: async () => {
      if (closed.signal.aborted) return;
      steps.check();
      timer?.cancel();
      for (const unsubscribe of subscriptions) unsubscribe();
      store();
      await waitAtMost(clock, CLOSE_MS_MAX, writes.settled());
      closed.abort();
    },
  };
}

const GRACE_ENDED = 'a disk is nearly full, so the time between the last runs counts toward retention from now on';

function logStep(step: ClockStep, logger: Logger): void {
  const { atMs, byMs, kind } = step;
  const [from, to] = [originOf(step), atMs].map((ms) => new Date(ms).toISOString());
  const fields = { from, to, seconds: Math.round(byMs / 1000) };
  if (kind === 'gap')
    logger.info(
      fields,
      'this node was down for over an hour, or its clock is ahead: that time counts toward retention only after a day of uptime',
    );
  else
    logger.warn(
      fields,
      `the system clock was set ${byMs > 0 ? 'forward' : 'back'}${kind === 'start' ? ' since the last run' : ''}: the step does not count toward retention, expiry or delays`,
    );
}

function encode({ steps, run }: StoredClock): Buffer {
  return Buffer.from(JSON.stringify([...steps.map((step) => (step.kind === 'gap' ? { gap: step } : step)), { run }]));
}

/** An unreadable history is ignored, because the node can run without it. */
function decode(value: Buffer): StoredClock {
  try {
    const entries: (ClockStep & { readonly gap?: ClockStep; readonly run?: ClockRun })[] = JSON.parse(value.toString());
    const areWhole = (...numbers: number[]) => numbers.every(Number.isSafeInteger);
    const run = entries.at(-1)?.run;
    return {
      steps: entries.map((entry) => entry.gap ?? entry).filter(({ atMs, byMs }) => areWhole(atMs, byMs)),
      run: run && areWhole(run.lastMs, run.lowestMs, run.downtimeMs, run.graceLeftMs) ? run : undefined,
    };
  } catch {
    return { steps: [], run: undefined };
  }
}
