// The life of a bridge: it connects while this node is its owner, and again when a connection has ended.

import type { Clock } from '@robustmq/stdx/clock';
import { errorMessage } from '@robustmq/stdx/coded-error';
import type { Logger } from '@robustmq/stdx/logger';
import { pause } from '@robustmq/stdx/pause';
import type { Prng } from '@robustmq/stdx/prng';
import { type BridgeNumbers, newBridgeNumbers } from './contract/bridge-numbers.js';
import { BridgeError } from './errors.js';
import type { Resend, ResendCount } from './link/resend.js';

/** An open connection to the other side, whatever that is. */
export interface OpenSession {
  /** Resolves with the reason when it has ended. */
  readonly ended: Promise<BridgeError>;
  /** Whether something was sent that the other side has not answered. */
  readonly isWaiting: boolean;
  /** Why some messages are being retried, and when next. */
  readonly stalled?: { readonly why: string; readonly untilMs: number } | undefined;
  retryNow?(): void;
  close(why: string): void;
}

export interface BridgeDeps {
  readonly clock: Clock;
  readonly prng: Prng;
  readonly logger: Logger;
  /** Whether this node is the one that has the bridge now. */
  readonly isOwner: () => boolean;
  readonly open: (bridge: Bridge, signal: AbortSignal) => Promise<OpenSession>;
  /** Whether the session that was opened last is to be replaced: it has sent a backlog, or another one is due. */
  readonly isOutdated: () => Promise<boolean>;
  readonly resend: Pick<Resend, 'request'>;
}

export type BridgeState =
  | { readonly kind: 'elsewhere' | 'connecting' | 'connected' }
  /** `held`: the configuration is wrong, here or there. */
  | { readonly kind: 'waiting' | 'held'; readonly untilMs: number; readonly why: string };

const LOOK_MS = 1000;
/** An outdated session ends when nothing is in flight, which would be sent again, or after this many polls. */
const BUSY_POLLS_MAX = 10;
const WAIT_MS = { first: 1000, longest: 60_000 } as const;
/** A connection that has lasted so long was a good one: the next wait is short. */
const GOOD_MS = 30_000;
const HELD_MS = 600_000;
/** Another client that takes the client id so often within a minute has it in its configuration. */
const TAKEN_OVER = { times: 3, withinMs: 60_000 } as const;
/** Failures that go on have a line in the log for each reason, so many in this time. */
const SAY_AGAIN_MS = 600_000;
const REASONS_MAX = 3;

export class Bridge {
  readonly name: string;
  readonly numbers: BridgeNumbers = newBridgeNumbers();
  readonly #deps: BridgeDeps;
  readonly #ended = new AbortController();
  readonly #running: Promise<void>;
  #state: BridgeState = { kind: 'elsewhere' };
  #session: OpenSession | undefined;
  #retried = new AbortController();
  #waitMs: number = WAIT_MS.first;
  #failedSinceMs: number | undefined;
  /** When the log last had each reason of the failures that go on. */
  #saidMs: ReadonlyMap<string, number> = new Map();
  /** When other clients last took over the client id. */
  #takenOverMs: readonly number[] = [];

  constructor(name: string, deps: BridgeDeps) {
    this.name = name;
    this.#deps = deps;
    this.#running = this.#run();
  }

  get state(): BridgeState {
    const stalled = this.#session?.stalled;
    return stalled === undefined ? this.#state : { kind: 'waiting', ...stalled };
  }

  /** Ends the wait for the next attempt. */
  retryNow(): void {
    this.#session?.retryNow?.();
    this.#retried.abort();
  }

  /** Requests that the next session sends the dead letters not yet resent. Errors: MetaError, StorageError. */
  resendDeadLetters(): Promise<ResendCount> {
    return this.#deps.resend.request();
  }

  /** Messages that were not acknowledged stay with the broker. */
  async close(): Promise<void> {
    this.#ended.abort();
    await this.#running;
  }

  async #run(): Promise<void> {
    const { signal } = this.#ended;
    const { clock, isOwner } = this.#deps;
    while (!signal.aborted) {
      if (isOwner()) await this.#connect(signal);
      else {
        this.#state = { kind: 'elsewhere' };
        await pause(clock, LOOK_MS, signal);
      }
    }
  }

  async #connect(signal: AbortSignal): Promise<void> {
    const { clock, open } = this.#deps;
    this.#state = { kind: 'connecting' };
    this.#retried = new AbortController();
    let end: unknown;
    try {
      const session = await open(this, signal);
      const sinceMs = clock.now();
      this.#session = session;
      this.#state = { kind: 'connected' };
      if (this.#failedSinceMs === undefined) this.#deps.logger.info({ bridge: this.name }, 'a bridge is connected');
      end = await this.#untilEnd(session, sinceMs, signal);
      if (clock.now() - sinceMs >= GOOD_MS) this.#waitMs = WAIT_MS.first;
    } catch (error) {
      end = error;
    }
    this.#session = undefined;
    if (end !== 'outdated' && !signal.aborted && this.#deps.isOwner()) await this.#wait(end, signal);
  }

  async #untilEnd(session: OpenSession, sinceMs: number, signal: AbortSignal): Promise<BridgeError | 'outdated'> {
    const isOver = new AbortController();
    const ended = session.ended.finally(() => isOver.abort());
    const { clock, isOwner } = this.#deps;
    const outdated = new AbortController();
    const either = AbortSignal.any([signal, isOver.signal, outdated.signal]);
    void this.#untilOutdated(session, outdated, either);
    while (!either.aborted && isOwner()) {
      await pause(clock, LOOK_MS, either);
      const { acknowledgedAtMs = Number.NEGATIVE_INFINITY } = this.numbers;
      const isQuiet = clock.now() - sinceMs >= GOOD_MS && !session.isWaiting;
      if (acknowledgedAtMs >= sinceMs || isQuiet) this.#onGood(sinceMs);
    }
    if (isOver.signal.aborted) return ended;
    const isOutdated = outdated.signal.aborted;
    session.close(signal.aborted || isOutdated ? 'the bridge ends' : 'another node has the bridge now');
    const why = await ended;
    return isOutdated ? 'outdated' : why;
  }

  /** Runs concurrently with #untilEnd(), which must not block on the metadata. */
  async #untilOutdated(session: OpenSession, outdated: AbortController, signal: AbortSignal): Promise<void> {
    const { clock, isOutdated } = this.#deps;
    for (let polls = 0; ; ) {
      await pause(clock, LOOK_MS, signal);
      if (signal.aborted) return;
      if (!(await isOutdated().catch(() => false))) continue;
      if (!session.isWaiting || ++polls === BUSY_POLLS_MAX) outdated.abort();
    }
  }

  async #wait(end: unknown, signal: AbortSignal): Promise<void> {
    const { clock, prng } = this.#deps;
    const isContested = end instanceof BridgeError && end.code === 'TAKEN_OVER' && this.#isTakenAgain();
    const why = isContested
      ? `${errorMessage(end)}, again and again: give each of the two a client_id of its own`
      : errorMessage(end);
    const isHeld = end instanceof BridgeError && (end.code === 'REFUSED' || end.code === 'INVALID_URL');
    this.#waitMs = Math.min(WAIT_MS.longest, WAIT_MS.first + prng.next() * (3 * this.#waitMs - WAIT_MS.first));
    const askedMs = isContested ? WAIT_MS.longest : (end instanceof BridgeError && end.afterMs) || 0;
    const waitMs = isHeld ? HELD_MS : Math.max(this.#waitMs, askedMs);
    this.#state = { kind: isHeld ? 'held' : 'waiting', untilMs: clock.now() + waitMs, why };
    this.#onFailure(why, waitMs);
    await pause(clock, waitMs, AbortSignal.any([signal, this.#retried.signal]));
  }

  #isTakenAgain(): boolean {
    const nowMs = this.#deps.clock.now();
    const recent = this.#takenOverMs.filter((atMs) => nowMs - atMs < TAKEN_OVER.withinMs);
    this.#takenOverMs = [...recent, nowMs];
    return this.#takenOverMs.length >= TAKEN_OVER.times;
  }

  /** The connection is of use: one that ends at once, again and again, is no end of the failures. */
  #onGood(sinceMs: number): void {
    if (this.#failedSinceMs === undefined) return;
    const seconds = Math.round((sinceMs - this.#failedSinceMs) / 1000);
    this.#failedSinceMs = undefined;
    this.#saidMs = new Map();
    this.#deps.logger.info({ bridge: this.name }, `a bridge is connected again, after ${seconds} s`);
  }

  #onFailure(why: string, waitMs: number): void {
    const { clock, logger } = this.#deps;
    const nowMs = clock.now();
    this.#failedSinceMs ??= nowMs;
    const recent = new Map([...this.#saidMs].filter(([, atMs]) => nowMs - atMs < SAY_AGAIN_MS));
    if (recent.has(why) || recent.size === REASONS_MAX) return;
    this.#saidMs = recent.set(why, nowMs);
    const next = `next try in ${Math.ceil(waitMs / 1000)} s; what is for the other side waits here`;
    logger.warn({ bridge: this.name }, `a bridge is not connected: ${why}; ${next}`);
  }
}
