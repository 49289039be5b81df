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
//     client must resend its message (fail-closed-authorizer.ts). An unavailable service is first retried after
//     RETRY_PAUSES_MS.
//   - Verdicts are cached per connection for `cacheMs`, so that a publisher stays on the fast path.
//   - At most `atOnceMax` requests are in flight and WAITING_MAX are queued. Identical requests of a client are merged.

import { assert } from '@robustmq/stdx/assert';
import { BoundedQueue } from '@robustmq/stdx/bounded-queue';
import type { Clock } from '@robustmq/stdx/clock';
import { errorMessage } from '@robustmq/stdx/coded-error';
import type { LimitedLog } from '@robustmq/stdx/limited-log';
import type { MetricsRegistry } from '@robustmq/stdx/metrics';
import { pause } from '@robustmq/stdx/pause';
import { CONNECTION_OPTIONS } from '../limits/option-tables.js';
import { MqttError } from '../protocol/errors.js';
import { fieldOf, HttpQuestions, isNoAnswer } from './auth-http-client.js';
import type { Authorizer, ClientIdentity, Verdict } from './authorizer.js';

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
  readonly atOnceMax?: number | undefined;
}

export interface HttpAuthorizerDeps {
  readonly clock: Clock;
  readonly refusals: LimitedLog;
  readonly metrics: MetricsRegistry;
}

type Action = 'publish' | 'subscribe';

interface Answer {
  readonly verdict: Verdict | Promise<Verdict>;
  readonly untilMs: number;
}

const TIMEOUT_MS = 2000;
/** Retry delays that cover a brief restart of the service. Retries start only within `timeoutMs`. */
const RETRY_PAUSES_MS = [100, 400];
assert(2 * TIMEOUT_MS < CONNECTION_OPTIONS.permissionTimeoutMs.standard, 'the last question is answered in time');
/** Maximum queued requests. Further requests are undecided. */
const WAITING_MAX = 4096;
/** Maximum cached verdicts per connection and action. Most publishers use few topics. */
const ANSWERS_MAX = 64;

export class HttpAuthorizer implements Authorizer {
  readonly #questions: HttpQuestions;
  readonly #timeoutMs: number;
  readonly #cacheMs: number;
  readonly #atOnceMax: number;
  readonly #deps: HttpAuthorizerDeps;
  readonly #answers = {
    publish: new WeakMap<ClientIdentity, Map<string, Answer>>(),
    subscribe: new WeakMap<ClientIdentity, Map<string, Answer>>(),
  };
  readonly #waiting = new BoundedQueue<() => void>(WAITING_MAX);
  readonly #outcomes = { allow: 0, deny: 0, failed: 0, busy: 0 };
  #underWay = 0;

  /** Errors: INVALID_OPTION. */
  constructor(options: HttpAuthorizerOptions, deps: HttpAuthorizerDeps) {
    const { url, timeoutMs = TIMEOUT_MS, cacheMs = 10_000, atOnceMax = 64 } = options;
    this.#questions = new HttpQuestions({ setting: 'acl.http', url, timeoutMs }, deps.clock);
    if (!(cacheMs >= 0 && cacheMs <= 3_600_000) || !(atOnceMax >= 1 && atOnceMax <= 4096)) {
      throw new MqttError('INVALID_OPTION', 'acl.http: up to an hour is legal for the cache, 1 to 4,096 at once');
    }
    this.#timeoutMs = timeoutMs;
    this.#cacheMs = cacheMs;
    this.#atOnceMax = atOnceMax;
    this.#deps = deps;
    deps.metrics.counter(
      { name: 'mqtt_http_authorizer_answers_total', help: 'Questions to the HTTP authorizer, by what came of them.' },
      () => Object.entries(this.#outcomes).map(([outcome, value]) => ({ labels: { outcome }, value })),
    );
  }

  mayPublish(client: ClientIdentity, topicName: string): Verdict | Promise<Verdict> {
    return this.#may(client, 'publish', topicName);
  }

  maySubscribe(client: ClientIdentity, topicFilter: string): Verdict | Promise<Verdict> {
    return this.#may(client, 'subscribe', topicFilter);
  }

  #may(client: ClientIdentity, action: Action, topic: string): Verdict | Promise<Verdict> {
    const answers = this.#answersOf(client, action);
    const known = answers.get(topic);
    const nowMs = this.#deps.clock.now();
    // Reuse a cached verdict or an in-flight request.
    if (known !== undefined && (typeof known.verdict !== 'string' || known.untilMs > nowMs)) return known.verdict;
    const verdict = this.#decide(client, { action, topic, answers });
    if (answers.size >= ANSWERS_MAX) answers.clear();
    answers.set(topic, { verdict, untilMs: Number.POSITIVE_INFINITY });
    assert(answers.size <= ANSWERS_MAX, 'so many answers are kept of a client');
    return verdict;
  }

  #answersOf(client: ClientIdentity, action: Action): Map<string, Answer> {
    const known = this.#answers[action].get(client);
    if (known !== undefined) return known;
    const made = new Map<string, Answer>();
    this.#answers[action].set(client, made);
    return made;
  }

  async #decide(
    client: ClientIdentity,
    asked: { readonly action: Action; readonly topic: string; readonly answers: Map<string, Answer> },
  ): Promise<Verdict> {
    const { action, topic, answers } = asked;
    const { clientId, username, peer } = client;
    try {
      const question = { action, topic, clientId, username: username ?? null, address: peer.address };
      const verdict = await this.#ask(JSON.stringify(question));
      this.#outcomes[verdict]++;
      const untilMs = this.#deps.clock.now() + this.#cacheMs;
      if (answers.size < ANSWERS_MAX || answers.has(topic)) answers.set(topic, { verdict, untilMs });
      return verdict;
    } catch (error) {
      answers.delete(topic); // failures are not cached
      const busy = error instanceof MqttError && error.code === 'QUOTA_EXCEEDED';
      this.#outcomes[busy ? 'busy' : 'failed']++;
      const why = errorMessage(error);
      if (busy || isNoAnswer(error)) throw new MqttError('NOT_AUTHORIZED', `acl.http: ${why}`, { cause: error });
      this.#deps.refusals.say(
        { clientId, action, topic, error: why },
        'the HTTP authorizer answered in another form: denied',
      );
      return 'deny';
    }
  }

  async #ask(question: string): Promise<Verdict> {
    const untilMs = this.#deps.clock.now() + this.#timeoutMs;
    for (const pauseMs of RETRY_PAUSES_MS) {
      try {
        return await this.#inTurn(question);
      } catch (error) {
        if (!isNoAnswer(error) || this.#deps.clock.now() + pauseMs >= untilMs) throw error;
      }
      await pause(this.#deps.clock, pauseMs);
    }
    return await this.#inTurn(question);
  }

  async #inTurn(question: string): Promise<Verdict> {
    if (this.#underWay < this.#atOnceMax) this.#underWay++;
    else await this.#wait(); // a finished request hands over its slot
    assert(this.#underWay > 0 && this.#underWay <= this.#atOnceMax, 'who asks has a place, and there are so many');
    try {
      return read(await this.#questions.ask(question));
    } finally {
      const next = this.#waiting.shift();
      if (next === undefined) this.#underWay--;
      else next();
    }
  }

  #wait(): Promise<void> {
    return new Promise((resolve, reject) => {
      if (this.#waiting.push(resolve)) return;
      reject(new MqttError('QUOTA_EXCEEDED', `more than ${WAITING_MAX} questions wait for the HTTP authorizer`));
    });
  }
}

function read(answer: unknown): Verdict {
  const result = fieldOf(answer, 'result');
  if (result === 'allow' || result === 'ignore') return 'allow';
  if (result === 'deny') return 'deny';
  throw new MqttError('NOT_AUTHORIZED', 'an answer of another form');
}
