// Enforces bans: watches the metadata, bans flapping clients, and signals when connected clients must be rechecked.

import type { MetaClient } from '@robustmq/meta-raft/client';
import { assert } from '@robustmq/stdx/assert';
import { BoundedQueue } from '@robustmq/stdx/bounded-queue';
import type { Clock } from '@robustmq/stdx/clock';
import { errorMessage } from '@robustmq/stdx/coded-error';
import type { Logger } from '@robustmq/stdx/logger';
import type { MetricsRegistry } from '@robustmq/stdx/metrics';
import { RateLimitedLog } from '@robustmq/stdx/rate-limited-log';
import { retry } from '@robustmq/stdx/retry';
import { FlapDetector, type ResolvedFlappingOptions } from '../limits/flap-detector.js';
import { MqttError } from '../protocol/errors.js';
import { type Changes, type ChangesFrom, PrefixWatcher } from '../storage/metadata/prefix-watcher.js';
import { BanList, type BanSubject, OWN_MAX } from './ban-list.js';
import { type Ban, bansPrefix } from './ban-record-codec.js';
import { BanStore } from './ban-store.js';
import { registerBanMetrics } from './metrics.js';

export interface BanEnforcerDeps {
  readonly meta: MetaClient;
  readonly tenant: string;
  readonly clock: Clock;
  readonly logger: Logger;
  readonly metrics: MetricsRegistry;
  /** See StartBrokerDeps. */
  readonly onProgress?: ((text: string) => void) | undefined;
}

/** Maximum concurrent metadata writes for flapping bans. Further bans are queued. */
const WRITE_CONCURRENCY = 8;
/** Retry delay after a failed metadata write. */
const RETRY_MS = 5_000;

export class BanEnforcer {
  readonly #deps: BanEnforcerDeps;
  readonly #list: BanList;
  readonly #store: BanStore;
  readonly #flapping: ResolvedFlappingOptions;
  readonly #detector: FlapDetector;
  #watched: PrefixWatcher | undefined;
  #stopShifting: (() => void) | undefined;
  #listener: () => void = () => {};
  readonly #unwritten = new BoundedQueue<Ban>(OWN_MAX);
  readonly #closing = new AbortController();
  readonly #failures: RateLimitedLog;
  #writes = 0;
  #flapped = 0;

  private constructor(flapping: ResolvedFlappingOptions, deps: BanEnforcerDeps) {
    this.#deps = deps;
    this.#flapping = flapping;
    this.#detector = new FlapDetector(flapping);
    this.#list = new BanList(deps.clock, deps.logger);
    this.#failures = new RateLimitedLog(deps.clock, deps.logger, { level: 'warn' });
    this.#store = new BanStore(deps.meta, deps.clock, deps.tenant);
  }

  /** Resolves once the stored bans are loaded. Errors: MetaError. */
  static async open(flapping: ResolvedFlappingOptions, deps: BanEnforcerDeps): Promise<BanEnforcer> {
    const bans = new BanEnforcer(flapping, deps);
    const onChange = (changes: Changes, from: ChangesFrom): void => {
      bans.#list.change(changes, from);
      if ([...changes.values()].some((value) => value !== undefined)) bans.#listener();
    };
    const { meta, tenant, clock, logger, onProgress } = deps;
    bans.#watched = await PrefixWatcher.open(bansPrefix(tenant), { meta, clock, logger, onChange, onProgress });
    const stopShifting = clock.steps?.onStep(({ byMs }) => bans.#list.shift(byMs));
    // A node that boots ahead learns only from its peers that a stored ban has not ended.
    const stopDating = clock.steps?.onChange(() => bans.#list.shift(0));
    bans.#stopShifting = () => {
      stopShifting?.();
      stopDating?.();
    };
    registerBanMetrics(deps.metrics, bans.#list, () => bans.#flapped);
    return bans;
  }

  /** Sets the listener that is called when a connected client may have been banned. */
  onChange(listener: () => void): void {
    this.#listener = listener;
  }

  find(subject: BanSubject): Ban | undefined {
    return this.#list.find(subject);
  }

  /** Counts a client that was refused or disconnected because of the ban. */
  count({ kind }: Ban): void {
    this.#list.refused[kind]++;
  }

  /** Records that an admitted client has disconnected, and bans the client if it is flapping. */
  ended(clientId: string): void {
    const { clock, logger } = this.#deps;
    if (!this.#detector.ended(clientId, clock.now()).isFlapping) return;
    const { banMs, disconnectsMax, windowMs } = this.#flapping;
    const reason = `flapping: more than ${disconnectsMax} connections ended within ${windowMs} ms`;
    const ban: Ban = { kind: 'client', value: clientId, untilMs: clock.wallTime() + banMs, reason };
    this.#flapped++;
    this.#list.addOwn(ban);
    logger.warn({ clientId, banMs, disconnectsMax, windowMs }, 'a client reconnects too often and is banned');
    this.#persist(ban);
    this.#listener();
  }

  get problem(): string | undefined {
    return this.#watched?.problem;
  }

  close(): void {
    this.#closing.abort();
    this.#watched?.close();
    this.#stopShifting?.();
  }

  /** Persists the ban, so that other nodes enforce it and operators can list and lift it. */
  #persist(ban: Ban): void {
    if (this.#unwritten.isFull) this.#unwritten.shift(); // the local list has evicted this ban too
    this.#unwritten.push(ban);
    if (this.#writes < WRITE_CONCURRENCY) void this.#writeAll();
  }

  async #writeAll(): Promise<void> {
    this.#writes++;
    assert(this.#writes <= WRITE_CONCURRENCY, 'ban writes must stay bounded');
    for (let ban = this.#unwritten.shift(); ban && !this.#closing.signal.aborted; ban = this.#unwritten.shift())
      await this.#write(ban);
    this.#writes--;
  }

  /** Writes the ban, retrying until the write succeeds or the ban expires. */
  async #write(ban: Ban): Promise<void> {
    const { clock } = this.#deps;
    const { signal } = this.#closing;
    const leftMs = (ban.untilMs ?? Number.POSITIVE_INFINITY) - clock.wallTime();
    if (leftMs <= 0) return;
    const isRetryable = (error: unknown) => {
      const fields = { clientId: ban.value, error: errorMessage(error) };
      this.#failures.log(fields, 'a ban applies on this node only: the metadata write failed');
      return !(error instanceof MqttError); // invalid ban: do not retry
    };
    const delays = { nextDelayMs: () => RETRY_MS };
    const deadlineMs = clock.now() + leftMs;
    // An operator may have added a longer ban in the meantime.
    const add = () => (this.#list.isStored(ban) ? Promise.resolve() : this.#store.add(ban));
    await retry(add, { clock, delays, isRetryable, deadlineMs, signal }).catch(() => {}); // already logged
  }
}
