// Authorizes publishes and subscriptions through an external HTTP service.
//
//   POST url        {"action": "publish" | "subscribe", "topic", "clientId", "username", "address"}
//   200 and JSON    {"result": "allow" | "deny" | "ignore"}
//
// `topic` is a topic name, or a filter without `$share/<group>/`. `username` is null for an anonymous client. `ignore`
// defers to the access rules, which have already allowed the request.
//
//   - One of `denyStatuses` is also a denial.
//   - After any other outcome, the promise rejects and the request is undecided, so the client must resend its message
//     (fail-closed-authorizer.ts). Before that, the request may be retried.
//   - Verdicts are cached per connection for `cacheMs`, so that a publisher stays on the fast path.
//   - At most `concurrencyMax` requests are in flight and WAITING_MAX are queued. Identical ones are merged.

import { assert } from '@robustmq/stdx/assert';
import { BoundedQueue } from '@robustmq/stdx/bounded-queue';
import { MiB } from '@robustmq/stdx/byte-size';
import type { Clock } from '@robustmq/stdx/clock';
import { errorMessage } from '@robustmq/stdx/coded-error';
import type { MetricsRegistry } from '@robustmq/stdx/metrics';
import { pause } from '@robustmq/stdx/pause';
import { LRUCache } from 'lru-cache';
import { CONNECTION_OPTIONS } from '../limits/option-tables.js';
import { MqttError } from '../protocol/errors.js';
import type { PublishPacket } from '../protocol/packets.js';
import { AuthHttpClient } from './auth-http-client.js';
import type { Authorizer, ClientIdentity, Verdict } from './authorizer.js';
import { fieldOf, ServiceError } from './fetch-json.js';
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
  /** The statuses that the service uses as a denial. Any other status but 200 is an outage. Default 401 and 403. */
  readonly denyStatuses?: readonly number[] | undefined;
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
/**
 * A QoS 1 or 2 message is retried for longer, and after any failure, because giving up closes its connection. MQTT.js
 * discards new messages if the connection closes again while it is resending.
 */
const MESSAGE_RETRY = { pausesMs: [100, 400, 1000, 1000, 1500], withinMs: 4500 } as const;
assert(MESSAGE_RETRY.withinMs < CONNECTION_OPTIONS.permissionTimeoutMs.standard, 'retries must fit in the timeout');
/** Maximum queued requests. Further requests are undecided. */
const WAITING_MAX = 4096;
/** A mass reconnect must not fill the queue: that would disconnect publishers, whose reconnects would fill it again. */
const RECHECK_WAITING_MAX = 512;
/** The cache of all connections. It holds about half a million verdicts. */
const CACHE_BYTES_MAX = 128 * MiB;
const ENTRY_OVERHEAD_BYTES = 200;

export class HttpAuthorizer implements Authorizer {
  readonly #http: AuthHttpClient;
  readonly #timeoutMs: number;
  readonly #cacheMs: number;
  readonly #concurrencyMax: number;
  readonly #deps: HttpAuthorizerDeps;
  readonly #verdicts = new LRUCache<string, CachedVerdict>({
    maxSize: CACHE_BYTES_MAX,
    sizeCalculation: (_, key) => ENTRY_OVERHEAD_BYTES + key.length,
  });
  /** Identifies each connection in the keys of the cache. */
  readonly #connectionIds = new WeakMap<ClientIdentity, number>();
  #lastConnectionId = 0;
  readonly #waiting = new BoundedQueue<() => void>(WAITING_MAX);
  readonly #outcomes = { allow: 0, deny: 0, failed: 0, busy: 0 };
  #inFlight = 0;

  /** Errors: INVALID_OPTION. */
  constructor(options: HttpAuthorizerOptions, deps: HttpAuthorizerDeps) {
    const { url, timeoutMs = TIMEOUT_MS, cacheMs = 10_000, concurrencyMax = options.atOnceMax ?? 64 } = options;
    this.#http = new AuthHttpClient(
      { setting: 'acl.http', url, timeoutMs, denyStatuses: options.denyStatuses },
      deps.clock,
    );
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

  /** Set while the service is failing. */
  get problem(): string | undefined {
    return this.#http.health.problem;
  }

  mayPublish(
    client: ClientIdentity,
    topicName: string,
    packet?: Pick<PublishPacket, 'qos'>,
  ): Verdict | Promise<Verdict> {
    return this.#may(client, 'publish', topicName, packet?.qos);
  }

  maySubscribe(client: ClientIdentity, topicFilter: string): Verdict | Promise<Verdict> {
    return this.#may(client, 'subscribe', topicFilter);
  }

  /** Authorizes an existing subscription, unless the service is overloaded. Errors: QUOTA_EXCEEDED. */
  recheck(client: ClientIdentity, topicFilter: string): Verdict | Promise<Verdict> {
    if (this.#waiting.length < RECHECK_WAITING_MAX) return this.maySubscribe(client, topicFilter);
    this.#outcomes.busy++;
    throw new MqttError('QUOTA_EXCEEDED', `acl.http: ${RECHECK_WAITING_MAX} requests are queued`);
  }

  #may(client: ClientIdentity, action: Action, topic: string, qos = 0): Verdict | Promise<Verdict> {
    if (!this.#connectionIds.has(client)) this.#connectionIds.set(client, ++this.#lastConnectionId);
    const key = `${this.#connectionIds.get(client)} ${action} ${topic}`;
    const known = this.#verdicts.get(key);
    const nowMs = this.#deps.clock.now();
    if (known !== undefined && known.untilMs > nowMs) return known.verdict; // cached or in flight
    this.#evictExpired(nowMs);
    const verdict = this.#decide(client, { action, topic, key, qos });
    this.#verdicts.set(key, { verdict, untilMs: Number.POSITIVE_INFINITY });
    return verdict;
  }

  /** Evicts two entries for each new one, so that the cache shrinks to the verdicts in use. */
  #evictExpired(nowMs: number): void {
    for (let left = 2; left > 0; left--) {
      const [oldest] = this.#verdicts.rvalues();
      if (oldest !== undefined && oldest.untilMs <= nowMs) this.#verdicts.pop();
    }
  }

  async #decide(
    client: ClientIdentity,
    {
      action,
      topic,
      key,
      qos,
    }: { readonly action: Action; readonly topic: string; readonly key: string; readonly qos: number },
  ): Promise<Verdict> {
    const { clientId, username, peer } = client;
    try {
      const query = { action, topic, clientId, username: username ?? null, address: peer.address };
      const verdict = await this.#request(JSON.stringify(query), qos);
      this.#outcomes[verdict]++;
      this.#verdicts.set(key, { verdict, untilMs: this.#deps.clock.now() + this.#cacheMs });
      return verdict;
    } catch (error) {
      this.#verdicts.delete(key); // failures are not cached
      const busy = error instanceof MqttError && error.code === 'QUOTA_EXCEEDED';
      this.#outcomes[busy ? 'busy' : 'failed']++;
      throw new MqttError('NOT_AUTHORIZED', `acl.http: ${errorMessage(error)}`);
    }
  }

  async #request(query: string, qos: number): Promise<Verdict> {
    const { clock } = this.#deps;
    const { pausesMs, withinMs } = qos > 0 ? MESSAGE_RETRY : { pausesMs: RETRY_PAUSES_MS, withinMs: this.#timeoutMs };
    const untilMs = clock.now() + withinMs;
    for (const pauseMs of pausesMs) {
      try {
        return await this.#limited(query);
      } catch (error) {
        const isRetryable = error instanceof ServiceError && (error.isTransient || qos > 0);
        if (!isRetryable || clock.now() + pauseMs >= untilMs) throw error;
      }
      await pause(clock, pauseMs);
    }
    return await this.#limited(query);
  }

  async #limited(query: string): Promise<Verdict> {
    if (this.#inFlight < this.#concurrencyMax) this.#inFlight++;
    else await this.#wait(); // a finished request hands over its slot
    assert(this.#inFlight > 0 && this.#inFlight <= this.#concurrencyMax, 'in-flight requests must be within the limit');
    try {
      return await this.#http.request<Verdict>(query, { body: read, denial: () => 'deny' });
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

function read(answer: unknown): Verdict | undefined {
  const result = fieldOf(answer, 'result');
  if (result === 'allow' || result === 'ignore') return 'allow';
  return result === 'deny' ? 'deny' : undefined;
}
