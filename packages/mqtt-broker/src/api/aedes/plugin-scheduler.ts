// Runs the publish, subscribe and unsubscribe calls of plug-ins, so that a loop of such calls cannot freeze the node.
//
//   - Calls start in order. They wait for the next event-loop iteration if this one has used its budget, or if they
//     are made during another call, such as from a listener.
//   - A fast chain of messages, each published in reaction to the previous one, is cut.
//   - Unfinished calls are bounded. Beyond the bound, all calls fail until the others have finished, which ends a loop
//     that multiplies its messages. A call that waits for a client is not counted, because that client could then keep
//     all calls failing.

import { isUint8Array } from 'node:util/types';
import { BoundedQueue } from '@robustmq/stdx/bounded-queue';
import { MiB } from '@robustmq/stdx/byte-size';
import type { Clock } from '@robustmq/stdx/clock';
import type { RateLimitedLog } from '@robustmq/stdx/rate-limited-log';
import { naming } from '../../access/refusal-reasons.js';
import { copyIn } from '../../protocol/boundary-copies.js';
import { MqttError } from '../../protocol/errors.js';
import type { Done } from './default-handlers.js';
import { currentChain, currentPlugin, inChain, type MessageChain, runAsBroker } from './plugin-context.js';

const CALLS_PER_ITERATION = 200;
const UNFINISHED_MAX = 200_000;
const UNFINISHED_BYTES_MAX = 256 * MiB;
/** The bound for calls that may belong to a loop: those of a long chain, or of a chain of unknown length. */
const SUSPECTS_MAX = 10_000;
/** A long chain is cut if it has this many messages within CHAIN_MS. A chain that waits for timers is slower. */
const CHAIN_MESSAGES_MAX = 10_000;
const CHAIN_MS = 10_000;
const SHORT_CHAIN_LENGTH = 5;
/** A loop that embeds each message in the next one grows exponentially, so it is cut by size. */
const CHAINED_BYTES_MAX = 4 * MiB;
/** Further refusals of one overload get no callback, because a loop that ignores errors would live on them. */
const REFUSALS_MAX = 1000;
/** The properties contain the user properties, which contain arrays of strings. */
const PROPERTY_LEVELS = 3;

const REFUSALS = {
  loop: 'a publish loop was stopped. A handler or listener that publishes must ignore its own messages',
  overload: 'calls are refused, because too many are unfinished. Check for a publish loop, or await the callbacks',
};
type Refusal = keyof typeof REFUSALS;

/** Starts a call. It must call `done` exactly once, and `stopCounting` before it waits for a client. */
export type Operation<Input> = (input: Input, done: Done, stopCounting?: () => void) => void;

interface CountedCall {
  readonly finish: Done;
  readonly stopCounting: () => void;
}

/** What a call adds to the bounded totals. */
interface Weight {
  readonly bytes: number;
  readonly suspects: number;
}

export class PluginScheduler {
  readonly #clock: Clock;
  readonly #failures: RateLimitedLog;
  readonly #queue = new BoundedQueue<() => void>(UNFINISHED_MAX + REFUSALS_MAX);
  #started = 0;
  #isScheduled = false;
  #isRunning = false;
  #unfinished = 0;
  #unfinishedBytes = 0;
  #suspects = 0;
  /** The number of calls that the current overload has refused. */
  #refused = 0;
  #onIdle: (() => void) | undefined;

  constructor(clock: Clock, failures: RateLimitedLog) {
    this.#clock = clock;
    this.#failures = failures;
  }

  run<Input>(given: Input, operation: Operation<Input>, done: Done): void {
    const plugin = currentPlugin();
    const cause = currentChain();
    const chain = this.#extended(cause);
    const suspects = Number(chain.length > SHORT_CHAIN_LENGTH || (cause !== undefined && cause.total === undefined));
    const { payload } = Object(given);
    const bytes = typeof payload === 'string' || payload instanceof Uint8Array ? payload.length : 0;
    runAsBroker(() => {
      const refusal = this.#refusalOf(chain, { bytes, suspects });
      if (refusal !== undefined) return this.#refuse(refusal, naming(plugin, REFUSALS[refusal]), done);
      const { finish, stopCounting } = this.#begin({ bytes, suspects }, done);
      const mustWait = this.#isRunning || this.#queue.length > 0 || this.#started >= CALLS_PER_ITERATION;
      const input = mustWait ? snapshotOf(given) : given;
      const start = () => inChain(chain, () => operation(input, finish, stopCounting));
      if (mustWait) this.#queue.push(start);
      else this.#start(start);
    });
  }

  /** Resolves when no call is unfinished. */
  idle(): Promise<void> {
    return new Promise((resolve) => {
      this.#onIdle = resolve;
      if (this.#unfinished === 0) resolve();
    });
  }

  #extended(chain: MessageChain | undefined): MessageChain {
    const nowMs = this.#clock.now();
    const length = (chain?.length ?? 0) + 1;
    const total = chain?.total ?? { count: 0, startMs: nowMs };
    if (nowMs - total.startMs > CHAIN_MS) return { length: 1, total: { count: 0, startMs: nowMs } };
    if (length > SHORT_CHAIN_LENGTH) total.count++;
    return { length, total };
  }

  #refusalOf({ length, total }: MessageChain, { bytes, suspects }: Weight): Refusal | undefined {
    const isEndless = (total?.count ?? 0) > CHAIN_MESSAGES_MAX || bytes > CHAINED_BYTES_MAX;
    const isFull = this.#unfinished >= UNFINISHED_MAX || this.#unfinishedBytes >= UNFINISHED_BYTES_MAX;
    if (isFull || this.#refused > 0) return 'overload';
    if (length > SHORT_CHAIN_LENGTH && isEndless) return 'loop';
    return this.#suspects + suspects > SUSPECTS_MAX ? 'overload' : undefined;
  }

  #refuse(refusal: Refusal, message: string, done: Done): void {
    if (this.#refused === 0) this.#failures.log({}, message);
    if (refusal === 'overload' && ++this.#refused > REFUSALS_MAX) return;
    const { finish } = this.#begin({ bytes: 0, suspects: 0 }, done);
    this.#queue.push(() => finish(new MqttError('QUOTA_EXCEEDED', message)));
  }

  /** Counts a call as unfinished. */
  #begin({ bytes, suspects }: Weight, done: Done): CountedCall {
    this.#unfinished++;
    this.#unfinishedBytes += bytes;
    this.#suspects += suspects;
    this.#schedule();
    let isCounted = true;
    const end = (callBack?: () => void): void => {
      const wasCounted = isCounted;
      isCounted = false;
      if (wasCounted) {
        this.#unfinishedBytes -= bytes;
        this.#suspects -= suspects;
      }
      if (callBack !== undefined) inChain(undefined, callBack); // a series of callbacks is no loop of messages
      if (!wasCounted || --this.#unfinished > 0) return;
      this.#refused = 0;
      this.#onIdle?.();
    };
    return { finish: (...error) => end(() => done(...error)), stopCounting: () => end() };
  }

  #start(start: () => void): void {
    this.#started++;
    this.#isRunning = true;
    try {
      start();
    } finally {
      this.#isRunning = false;
    }
  }

  #schedule(): void {
    if (this.#isScheduled) return;
    this.#isScheduled = true;
    this.#clock.setImmediate(() => this.#nextIteration());
  }

  #nextIteration(): void {
    this.#isScheduled = false;
    this.#started = 0;
    // The budget grows with the queue, to keep up with a plug-in that publishes for each message of a busy node.
    const budget = CALLS_PER_ITERATION + Math.max(0, this.#queue.length - this.#suspects) / 16;
    while (this.#started < budget) {
      const start = this.#queue.shift();
      if (start === undefined) break;
      this.#start(start);
    }
    if (this.#started > 0) this.#schedule();
  }
}

/** Copies a message that is not validated yet, because the caller may reuse it. */
function snapshotOf<Input>(given: Input): Input {
  const { topic, payload, properties } = Object(given);
  if ((topic ?? payload) === undefined) return given;
  return {
    ...given,
    ...(payload && { payload: copyOf(payload, 0) }),
    ...(properties && { properties: copyOf(properties, PROPERTY_LEVELS) }),
  };
}

/** Copies bytes, and the arrays and objects that contain them down to `levels`. */
function copyOf(value: unknown, levels: number): unknown {
  if (Buffer.isBuffer(value)) return copyIn.bytes(value);
  if (isUint8Array(value)) return Buffer.from(value);
  if (typeof value !== 'object' || value === null || levels === 0) return value;
  if (Array.isArray(value)) return value.map((one) => copyOf(one, levels - 1));
  return Object.fromEntries(Object.entries(value).map(([name, one]) => [name, copyOf(one, levels - 1)]));
}
