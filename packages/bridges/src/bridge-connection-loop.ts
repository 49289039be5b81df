// The connection loop of a bridge. It connects while this node owns the bridge, and reconnects with backoff.

import type { Clock } from '@robustmq/stdx/clock';
import { errorMessage } from '@robustmq/stdx/coded-error';
import { LinkedAbortController } from '@robustmq/stdx/internal/linked-abort';
import type { Logger } from '@robustmq/stdx/logger';
import { pause } from '@robustmq/stdx/pause';
import type { Prng } from '@robustmq/stdx/prng';
import { type BridgeShortfall, type BridgeStats, newBridgeStats, type Stall } from './contract/bridge-stats.js';
import { BridgeError } from './errors.js';
import type { DeadLetterTally, WaitingDeadLetters } from './queue/dead-letter-tally.js';
import type { RejectionHistory } from './queue/rejection-hold.js';
import type { DeadLetterResender, ResendCount, ResendOptions } from './queue/resend-dead-letters.js';

/** An open connection to the target of a bridge. */
export interface OpenSession {
  /** Resolves with the reason when the connection closes. */
  readonly ended: Promise<BridgeError>;
  /** Whether any message is still unacknowledged by the target. */
  readonly hasPending: boolean;
  /** The reason why some messages are being retried, and the time of the next retry. */
  readonly stalled?: Stall | undefined;
  readonly refusal?: string | undefined;
  /** The topic whose messages fill the window, so that other topics wait. */
  readonly busyTopic?: string | undefined;
  retryNow?(): void;
  close(why: string): void;
}

export interface BridgeDeps {
  readonly clock: Clock;
  readonly prng: Prng;
  readonly logger: Logger;
  /** Whether this node currently owns the bridge. */
  readonly isOwner: () => boolean;
  readonly open: (bridge: Bridge, signal: AbortSignal) => Promise<OpenSession>;
  /**
   * Whether the current session must be replaced, because its backlog is drained or the bridge must switch to another
   * queue.
   */
  readonly isOutdated: () => Promise<boolean>;
  /** Whether the queue must be prepared again. A stream change waits for that, so it also ends a backoff. */
  readonly hasStreamChanged?: () => Promise<boolean>;
  readonly resend: Pick<DeadLetterResender, 'preview' | 'request'>;
  readonly deadLetters: Pick<DeadLetterTally, 'count'>;
  /** Whether an `out` route excludes a topic, although the queue has its messages. */
  readonly excludes?: (topicName: string) => boolean;
  readonly hold?: () => RejectionHistory['hold'];
  readonly shortfall?: () => BridgeShortfall;
  readonly originHint?: () => string | undefined;
  /** Called when this node takes over the bridge, and whenever the bridge connects or disconnects while it owns it. */
  readonly onConnectionState?: ((state: '0' | '1') => void) | undefined;
}

export type BridgeState = { readonly kind: 'elsewhere' | 'connecting' | 'connected' } | Stall;

const POLL_MS = 1000;
/**
 * To avoid duplicates, an outdated session is closed only when nothing is in flight. After this time, it is closed
 * anyway.
 */
const BUSY = { msMax: 9000, pollMs: 10 } as const;
/** An operator is waiting, so a bridge that is being reconfigured waits less. */
const FINISH_MS_MAX = 2000;
const BACKOFF_MS = { first: 1000, longest: 60_000, longestRefused: 600_000 } as const;
/** A connection that lasts this long, or delivers a message, counts as healthy and resets the backoff. */
const HEALTHY_MS = 30_000;
/** A request times out much later, and until then the bridge counts as connected. */
const UNANSWERED_MS = 5000;
/** This many takeovers within a minute indicate that another client is configured with the same client id. */
const TAKEN_OVER = { times: 3, withinMs: 60_000 } as const;
/**
 * During an outage, each distinct failure reason is logged once per window. At most LOGGED_REASONS_MAX reasons are
 * logged.
 */
const LOG_WINDOW_MS = 600_000;
const LOGGED_REASONS_MAX = 3;

export class Bridge {
  readonly name: string;
  readonly stats: BridgeStats = newBridgeStats();
  /** Whether the session must take no more messages from its queue, because it is about to be replaced. */
  isDraining = false;
  readonly #deps: BridgeDeps;
  readonly #ended = new AbortController();
  readonly #running: Promise<void>;
  #state: BridgeState = { kind: 'elsewhere' };
  #session: OpenSession | undefined;
  #announced: '0' | '1' | undefined;
  #retried = new AbortController();
  #backoffMs: number = BACKOFF_MS.first;
  #failedSinceMs: number | undefined;
  /** When the session was last seen without pending messages. */
  #idleAtMs = 0;
  /** When each failure reason of the current outage was last logged. */
  #loggedMs: ReadonlyMap<string, number> = new Map();
  /** The times of recent takeovers of the client id. */
  #takenOverMs: readonly number[] = [];

  constructor(name: string, deps: BridgeDeps) {
    this.name = name;
    this.#deps = deps;
    this.#running = this.#run();
  }

  get state(): BridgeState {
    const stalled = this.#session?.stalled;
    return stalled ?? this.#state;
  }

  /** Names the inbound filters that the remote broker refuses, while the other routes work. */
  get refusal(): string | undefined {
    return this.#session?.refusal;
  }

  /** Why messages wait instead of reaching the target, if they do. */
  get delay(): string | undefined {
    const { state } = this;
    if ('why' in state) return state.why;
    if (!this.#session?.hasPending) return undefined;
    const silentMs = this.#deps.clock.now() - Math.max(this.#idleAtMs, this.stats.acknowledgedAtMs ?? this.#idleAtMs);
    if (silentMs < UNANSWERED_MS) return undefined;
    return `the target has acknowledged no message for ${Math.floor(silentMs / 1000)} s`;
  }

  /** Returns undefined if no stream stores dead letters. Errors: MetaError, StorageError. */
  countDeadLetters(): Promise<WaitingDeadLetters | undefined> {
    return this.#deps.deadLetters.count();
  }

  excludes(topicName: string): boolean {
    return this.#deps.excludes?.(topicName) === true;
  }

  get shortfall(): BridgeShortfall | undefined {
    return this.#deps.shortfall?.();
  }

  /** Names the line that would trust the origins that the bridge has ignored, if there were any. */
  get originHint(): string | undefined {
    return this.#deps.originHint?.();
  }

  get busyTopic(): string | undefined {
    return this.#session?.busyTopic;
  }

  get heldMessages(): number {
    return this.#deps.hold?.()?.size ?? 0;
  }

  /** Turns the held messages into dead letters, except those that the target now accepts. Returns their number. */
  rejectHeld(): number {
    const held = this.#deps.hold?.()?.end() ?? 0;
    this.retryNow();
    return held;
  }

  /** Skips the current backoff delay. */
  retryNow(): void {
    this.#session?.retryNow?.();
    this.#retried.abort();
  }

  /**
   * Makes the next session resend the dead letters, except those that were resent before. Errors: MetaError,
   * StorageError.
   */
  resendDeadLetters(options?: ResendOptions): Promise<ResendCount> {
    return this.#deps.resend.request(options);
  }

  /** Counts what resendDeadLetters() would send. Errors: MetaError, StorageError. */
  previewResend(options?: ResendOptions): Promise<ResendCount> {
    return this.#deps.resend.preview(options);
  }

  /** Stops the bridge. Unacknowledged messages stay queued in the broker. */
  async close(): Promise<void> {
    this.#ended.abort();
    await this.#running;
  }

  /** Stops the bridge once the target has acknowledged the messages in flight, so that they are not sent twice. */
  async finish(): Promise<void> {
    if (this.#session !== undefined) await this.#drain(this.#session, FINISH_MS_MAX, this.#ended.signal);
    await this.close();
  }

  async #drain(session: OpenSession, msMax: number, signal: AbortSignal): Promise<void> {
    const { clock } = this.#deps;
    if (!signal.aborted) this.isDraining = true;
    const untilMs = clock.now() + msMax;
    while (session.hasPending && clock.now() < untilMs && !signal.aborted) await pause(clock, BUSY.pollMs, signal);
  }

  async #run(): Promise<void> {
    const { signal } = this.#ended;
    const { clock, isOwner } = this.#deps;
    while (!signal.aborted) {
      if (isOwner()) await this.#connect(signal);
      else {
        this.#state = { kind: 'elsewhere' };
        this.#announced = undefined;
        await pause(clock, POLL_MS, signal);
      }
    }
  }

  async #connect(signal: AbortSignal): Promise<void> {
    const { clock, open } = this.#deps;
    this.#state = { kind: 'connecting' };
    this.#retried = new AbortController();
    this.#announce('0'); // after a crash, the retained state is still 1
    let end: unknown;
    try {
      const { sent } = this.stats;
      const session = await open(this, signal);
      const sinceMs = clock.now();
      this.#session = session;
      this.#idleAtMs = sinceMs;
      this.#state = { kind: 'connected' };
      this.#announce('1');
      if (this.#failedSinceMs === undefined) this.#deps.logger.info({ bridge: this.name }, 'a bridge is connected');
      end = await this.#untilEnd(session, sinceMs, signal);
      if (clock.now() - sinceMs >= HEALTHY_MS || this.stats.sent > sent) this.#backoffMs = BACKOFF_MS.first;
    } catch (error) {
      end = error;
    }
    this.#session = undefined;
    this.isDraining = false;
    this.#announce('0');
    if (end !== 'outdated' && !signal.aborted && this.#deps.isOwner()) await this.#backOff(end, signal);
  }

  /** A former owner stays silent, because it could overwrite the state that its successor has published. */
  #announce(state: '0' | '1'): void {
    if (state === this.#announced || !this.#deps.isOwner()) return;
    this.#announced = state;
    this.#deps.onConnectionState?.(state);
  }

  async #untilEnd(session: OpenSession, sinceMs: number, signal: AbortSignal): Promise<BridgeError | 'outdated'> {
    const isOver = new AbortController();
    const ended = session.ended.finally(() => isOver.abort());
    const { clock, isOwner } = this.#deps;
    const outdated = new AbortController();
    using linked = new LinkedAbortController(signal, isOver.signal, outdated.signal);
    const either = linked.signal;
    void this.#untilOutdated(session, outdated, either);
    while (!either.aborted && isOwner()) {
      await pause(clock, POLL_MS, either);
      const { acknowledgedAtMs = Number.NEGATIVE_INFINITY } = this.stats;
      if (!session.hasPending) this.#idleAtMs = clock.now();
      const isQuiet = clock.now() - sinceMs >= HEALTHY_MS && !session.hasPending;
      if (acknowledgedAtMs >= sinceMs || isQuiet) this.#onHealthy(sinceMs);
    }
    if (isOver.signal.aborted) return await ended;
    const isOutdated = outdated.signal.aborted;
    session.close(signal.aborted || isOutdated ? 'the bridge is stopping' : 'another node now owns the bridge');
    const why = await ended;
    return isOutdated ? 'outdated' : why;
  }

  /** Runs concurrently with #untilEnd(), which must not block on the metadata service. */
  async #untilOutdated(session: OpenSession, outdated: AbortController, signal: AbortSignal): Promise<void> {
    const { isOutdated, hasStreamChanged } = this.#deps;
    await this.#until(async () => (await isOutdated()) || (await hasStreamChanged?.()), signal);
    await this.#drain(session, BUSY.msMax, signal);
    if (!signal.aborted) outdated.abort();
  }

  /** Polls until the condition holds or the signal aborts. */
  async #until(condition: () => Promise<boolean | undefined>, signal: AbortSignal): Promise<void> {
    do await pause(this.#deps.clock, POLL_MS, signal);
    while (!signal.aborted && !(await condition().catch(() => false)));
  }

  async #backOff(end: unknown, signal: AbortSignal): Promise<void> {
    const { clock, prng, logger } = this.#deps;
    const isContested = end instanceof BridgeError && end.code === 'TAKEN_OVER' && this.#isRepeatedTakeover();
    const why = isContested
      ? `${errorMessage(end)}, repeatedly: give each client a unique client_id`
      : errorMessage(end);
    const isMisconfigured = end instanceof BridgeError && (end.code === 'REFUSED' || end.code === 'INVALID_URL');
    this.#backoffMs = Math.min(
      isMisconfigured ? BACKOFF_MS.longestRefused : BACKOFF_MS.longest,
      BACKOFF_MS.first + prng.next() * (3 * this.#backoffMs - BACKOFF_MS.first),
    );
    const requestedMs = isContested ? BACKOFF_MS.longest : (end instanceof BridgeError && end.afterMs) || 0;
    const waitMs = Math.max(this.#backoffMs, requestedMs);
    this.#state = { kind: isMisconfigured ? 'held' : 'waiting', untilMs: clock.now() + waitMs, why };
    this.#onFailure(why, waitMs);
    if (end instanceof BridgeError && end.unredacted !== undefined)
      logger.debug({ bridge: this.name }, `the target of a bridge answered: ${end.unredacted}`);
    const retried = this.#retried;
    using linked = new LinkedAbortController(signal, retried.signal);
    const either = linked.signal;
    const isOver = async () => !this.#deps.isOwner() || (await this.#deps.hasStreamChanged?.());
    void this.#until(isOver, either).then(() => retried.abort());
    await pause(clock, waitMs, either);
    retried.abort();
  }

  #isRepeatedTakeover(): boolean {
    const nowMs = this.#deps.clock.now();
    const recent = this.#takenOverMs.filter((atMs) => nowMs - atMs < TAKEN_OVER.withinMs);
    this.#takenOverMs = [...recent, nowMs];
    return this.#takenOverMs.length >= TAKEN_OVER.times;
  }

  /** Ends the outage once the connection has proved healthy. A connection that drops immediately does not count. */
  #onHealthy(sinceMs: number): void {
    if (this.#failedSinceMs === undefined) return;
    const seconds = Math.round((sinceMs - this.#failedSinceMs) / 1000);
    this.#failedSinceMs = undefined;
    this.#loggedMs = new Map();
    this.#deps.logger.info({ bridge: this.name }, `a bridge is connected again, after ${seconds} s`);
  }

  #onFailure(why: string, waitMs: number): void {
    const { clock, logger } = this.#deps;
    const nowMs = clock.now();
    this.#failedSinceMs ??= nowMs;
    const recent = new Map([...this.#loggedMs].filter(([, atMs]) => nowMs - atMs < LOG_WINDOW_MS));
    if (recent.has(why) || recent.size === LOGGED_REASONS_MAX) return;
    this.#loggedMs = recent.set(why, nowMs);
    const next = `retrying in ${Math.ceil(waitMs / 1000)} s; outbound messages stay queued`;
    logger.warn({ bridge: this.name }, `a bridge is not connected: ${why}; ${next}`);
  }
}
