// Authorizes publishes and subscriptions through an external HTTP service.
//
//   POST url        {"action": "publish" | "subscribe", "topic", "clientId", "username", "address"}
//   200 and JSON    {"result": "allow" | "deny" | "ignore"}
//
// `topic` is a topic name, or a filter without `$share/<group>/`. `username` is null for an anonymous client. `ignore`
// defers to the access rules, which have already allowed the request.
//
//   - A malformed response or an unexpected status is a denial, and is not cached.
//   - If the service is unavailable or the queue is full, the promise rejects and the request is undecided, so the
//     client must resend its message (fail-closed-authorizer.ts). Before that, a request to an unavailable service is
//     retried with the delays in RETRY_PAUSES_MS.
//   - Verdicts are cached per connection for `cacheMs`, so that a publisher stays on the fast path.
//   - At most `concurrencyMax` requests are in flight and WAITING_MAX are queued. Identical requests of a client are merged.

import { assert } from '@robustmq/stdx/assert';
import { BoundedQueue } from '@robustmq/stdx/bounded-queue';
import type { Clock } from '@robustmq/stdx/clock';
import { errorMessage } from '@robustmq/stdx/coded-error';
import type { MetricsRegistry } from '@robustmq/stdx/metrics';
import { pause } from '@robustmq/stdx/pause';
import type { RateLimitedLog } from '@robustmq/stdx/rate-limited-log';
import { CONNECTION_OPTIONS } from '../limits/option-tables.js';
import { MqttError } from '../protocol/errors.js';
import { AuthHttpClient, fieldOf, isUnavailable } from './auth-http-client.js';
import type { Authorizer, ClientIdentity, Verdict } from './authorizer.js';
import { registerHttpAuthorizerMetrics } from './metrics.js';

export interface HttpAuthorizerOptions {
  readonly url: string;
  /**
   * Request timeout in milliseconds, 1 to 60,000. Default 2,000, which leaves time for queueing within the permission
   * timeout.
   */
  readonly timeoutMs?: number | undefined;
  /**
   * How long a verdict is cached, in milliseconds, up to an hour. Default 10,000: a sensor causes about six requests a
   * minute, and a revocation applies within ten seconds.
   */
  readonly cacheMs?: number | undefined;
  /**
   * Maximum concurrent requests, 1 to 4,096. Default 64, which allows thousands of requests a second without
   * overloading the service.
   */
  readonly concurrencyMax?: number | undefined;
  /** @deprecated Use `concurrencyMax`. */
  readonly atOnceMax?: number | undefined;
}

export interface HttpAuthorizerDeps {
  readonly clock: Clock;
  readonly refusals: RateLimitedLog;
  readonly metrics: MetricsRegistry;
}

type Action = 'publish' | 'subscribe';

interface CachedVerdict {
  readonly verdict: Verdict | Promise<Verdict>;
  readonly untilMs: number;
}

const TIMEOUT_MS = 2000;
/** Retry delays that cover a brief restart of the service. No retry starts after `timeoutMs` has passed. */
const RETRY_PAUSES_MS = [100, 400];
assert(2 * TIMEOUT_MS < CONNECTION_OPTIONS.permissionTimeoutMs.standard, 'a retry must fit in the permission timeout');
/** Maximum queued requests. Further requests are undecided. */
const WAITING_MAX = 4096;
/** Maximum cached verdicts per connection and action. Most publishers use few topics. */
const CACHED_VERDICTS_MAX = 64;

export class HttpAuthorizer implements Authorizer {
  readonly #http: AuthHttpClient;
  readonly #timeoutMs: number;
  readonly #cacheMs: number;
  readonly #concurrencyMax: number;
  readonly #deps: HttpAuthorizerDeps;
  readonly #verdicts = {
    publish: new WeakMap<ClientIdentity, Map<string, CachedVerdict>>(),
    subscribe: new WeakMap<ClientIdentity, Map<string, CachedVerdict>>(),
  };
  readonly #waiting = new BoundedQueue<() => void>(WAITING_MAX);
  readonly #outcomes = { allow: 0, deny: 0, failed: 0, busy: 0 };
  #inFlight = 0;

  /** Errors: INVALID_OPTION. */
  constructor(options: HttpAuthorizerOptions, deps: HttpAuthorizerDeps) {
    const { url, timeoutMs = TIMEOUT_MS, cacheMs = 10_000, concurrencyMax = options.atOnceMax ?? 64 } = options;
    this.#http = new AuthHttpClient({ setting: 'acl.http', url, timeoutMs }, deps.clock);
    if (!(cacheMs >= 0 && cacheMs <= 3_600_000) || !(concurrencyMax >= 1 && concurrencyMax <= 4096)) {
      throw new MqttError(
        'INVALID_OPTION',
        'acl.http: the cache duration must be at most one hour, and the concurrency 1 to 4,096',
      );
    }
    this.#timeoutMs = timeoutMs;
    this.#cacheMs = cacheMs;
    this.#concurrencyMax = concurrencyMax;
    this.#deps = deps;
    registerHttpAuthorizerMetrics(deps.metrics, this.#outcomes);
  }

  mayPublish(client: ClientIdentity, topicName: string): Verdict | Promise<Verdict> {
    return this.#may(client, 'publish', topicName);
  }

  maySubscribe(client: ClientIdentity, topicFilter: string): Verdict | Promise<Verdict> {
    return this.#may(client, 'subscribe', topicFilter);
  }

  #may(client: ClientIdentity, action: Action, topic: string): Verdict | Promise<Verdict> {
    const verdicts = this.#verdictsOf(client, action);
    const known = verdicts.get(topic);
    const nowMs = this.#deps.clock.now();
    // Reuse a cached verdict or an in-flight request.
    if (known !== undefined && (typeof known.verdict !== 'string' || known.untilMs > nowMs)) return known.verdict;
    const verdict = this.#decide(client, { action, topic, verdicts });
    if (verdicts.size >= CACHED_VERDICTS_MAX) verdicts.clear();
    verdicts.set(topic, { verdict, untilMs: Number.POSITIVE_INFINITY });
    assert(verdicts.size <= CACHED_VERDICTS_MAX, 'the verdict cache must stay bounded');
    return verdict;
  }

  #verdictsOf(client: ClientIdentity, action: Action): Map<string, CachedVerdict> {
    const known = this.#verdicts[action].get(client);
    if (known !== undefined) return known;
    const made = new Map<string, CachedVerdict>();
    this.#verdicts[action].set(client, made);
    return made;
  }

  async #decide(
    client: ClientIdentity,
    asked: { readonly action: Action; readonly topic: string; readonly verdicts: Map<string, CachedVerdict> },
  ): Promise<Verdict> {
    const { action, topic, verdicts } = asked;
    const { clientId, username, peer } = client;
    try {
      const query = { action, topic, clientId, username: username ?? null, address: peer.address };
      const verdict = await this.#request(JSON.stringify(query));
      this.#outcomes[verdict]++;
      const untilMs = this.#deps.clock.now() + this.#cacheMs;
      if (verdicts.size < CACHED_VERDICTS_MAX || verdicts.has(topic)) verdicts.set(topic, { verdict, untilMs });
      return verdict;
    } catch (error) {
      verdicts.delete(topic); // failures are not cached
      const busy = error instanceof MqttError && error.code === 'QUOTA_EXCEEDED';
      this.#outcomes[busy ? 'busy' : 'failed']++;
      const why = errorMessage(error);
      if (busy || isUnavailable(error)) throw new MqttError('NOT_AUTHORIZED', `acl.http: ${why}`, { cause: error });
      this.#deps.refusals.log(
        { clientId, action, topic, error: why },
        'the HTTP authorizer responded in an unknown format: denied',
      );
      return 'deny';
    }
  }

  async #request(query: string): Promise<Verdict> {
    const untilMs = this.#deps.clock.now() + this.#timeoutMs;
    for (const pauseMs of RETRY_PAUSES_MS) {
      try {
        return await this.#limited(query);
      } catch (error) {
        if (!isUnavailable(error) || this.#deps.clock.now() + pauseMs >= untilMs) throw error;
      }
      await pause(this.#deps.clock, pauseMs);
    }
    return await this.#limited(query);
  }

  async #limited(query: string): Promise<Verdict> {
    if (this.#inFlight < this.#concurrencyMax) this.#inFlight++;
    else await this.#wait(); // a finished request hands over its slot
    assert(this.#inFlight > 0 && this.#inFlight <= this.#concurrencyMax, 'in-flight requests must be within the limit');
    try {
      return read(await this.#http.request(query));
    } finally {
      const next = this.#waiting.shift();
      if (next === undefined) this.#inFlight--;
      else next();
    }
  }

  #wait(): Promise<void> {
    return new Promise((resolve, reject) => {
      if (this.#waiting.push(resolve)) return;
      reject(new MqttError('QUOTA_EXCEEDED', `more than ${WAITING_MAX} requests are queued for the HTTP authorizer`));
    });
  }
}

function read(answer: unknown): Verdict {
  const result = fieldOf(answer, 'result');
  if (result === 'allow' || result === 'ignore') return 'allow';
  if (result === 'deny') return 'deny';
  throw new MqttError('NOT_AUTHORIZED', 'a response in an unknown format');
}
