// The webhook sink. Each batch is one HTTP POST, and the response decides the outcome:
//
//   2xx                         the batch is stored
//   408, 425, 5xx, no response  the batch is deferred; other topics continue
//   409 to a retried request    deferred for a few minutes, because the first request may still be in progress
//   429, or Retry-After         the batch is deferred, and all topics slow down
//   401, 407, 3xx               the session ends, because the configuration is wrong
//   any other 4xx               the message is rejected; a batch is bisected to find it
//
// A retried message keeps its id.

import { at } from '@robustmq/stdx/at';
import type { Clock } from '@robustmq/stdx/clock';
import { errorMessage } from '@robustmq/stdx/coded-error';
import { LinkedAbortController } from '@robustmq/stdx/internal/linked-abort';
import { extraTransferMs, SMALL_TRANSFER_BYTES } from '@robustmq/stdx/internal/transfer-time';
import type { Reason } from '../contract/reason.js';
import type { Deferral, Deferrals, Sink, SinkMessage, SinkWork } from '../contract/sink-interface.js';
import type { TlsFiles } from '../contract/tls-files.js';
import { BridgeError } from '../errors.js';
import { HttpPost, type HttpResponse, NoResponse } from './http-post.js';
import { batchRequest, singleRequest } from './webhook-body.js';

/** The timeout of a request, without the extra time for a large message. */
const REQUEST_TIMEOUT_MS = 30_000;
/** The upper limit on a Retry-After delay. */
const RETRY_AFTER_MS_MAX = 600_000;
/** How long a request whose response was lost is assumed to be in progress. */
const IN_PROGRESS_MS_MAX = 300_000;
const SESSION_ERRORS = new Set([401, 407]);
const TOO_MANY_REQUESTS = 429;
/** The server or a gateway has given up before the bridge. A quicker response has not waited behind other requests. */
const REMOTE_TIMEOUT = { statuses: new Set([408, 504]), msMin: 1000 } as const;
const TRANSIENT = new Set([408, 425]);
const CONFLICT = 409;
/** A topic has one request at a time, so the other topics are found only by reading past its backlog. */
const WINDOW = 16_384;

export interface WebhookOptions extends TlsFiles {
  /** An http or https URL. Credentials in it are sent as Basic authentication. */
  readonly url: string;
  /** The number of messages per request. With 1 the body is the payload; otherwise it is a JSON array. */
  readonly batch: number;
  /** The maximum number of requests in flight. With 1, order is preserved across all topics. */
  readonly concurrency: number;
  /** Sent with each request, such as `authorization`. */
  readonly headers: Readonly<Record<string, string>>;
}

type HttpClient = Pick<HttpPost, 'send' | 'head' | 'close'>;

interface Outcomes {
  readonly refused: Map<number, Reason>;
  readonly deferred: Map<number, Deferral>;
}

interface Rejection {
  readonly rejection: Reason;
}

class TimedOut extends NoResponse {
  isCutShort = false;
}

const isSuccess = (status: number): boolean => status >= 200 && status < 300;

export class WebhookSink implements Sink {
  readonly keepsAcknowledgements = true;
  readonly #options: WebhookOptions;
  readonly #clock: Clock;
  readonly #post: HttpClient;
  readonly #closed = new AbortController();
  readonly #startedAtMs: number;
  /** For each request in flight, the most requests that have shared the link during it. */
  readonly #inFlight = new Set<{ sharedBy: number }>();
  #respondedAtMs = Number.NEGATIVE_INFINITY;
  /**
   * A request is in doubt if it ended without a definite response, but the server may have received it. For each
   * message, this is when its last such request ended.
   */
  readonly #inDoubtSinceMs = new WeakMap<SinkMessage, number>();
  /** These keep their extra time when the allowance ends, so that a message on which the target hangs is found. */
  readonly #timedOut = new WeakSet<SinkMessage>();

  constructor(
    options: WebhookOptions,
    clock: Clock,
    post: HttpClient = new HttpPost(new URL(options.url), options, clock),
  ) {
    this.#options = options;
    this.#clock = clock;
    this.#post = post;
    this.#startedAtMs = clock.now();
  }

  get batchMax(): number {
    return this.#options.batch;
  }

  get concurrency(): number | undefined {
    return this.#options.concurrency > 1 ? this.#options.concurrency : undefined;
  }

  get window(): number | undefined {
    return this.#options.concurrency > 1 ? Math.max(WINDOW, 2 * this.#options.batch) : undefined;
  }

  /**
   * Probes the URL with HEAD, which has no side effects. A service may support only POST, so any status other than an
   * authentication error counts as success. Errors: UNREACHED.
   */
  async check(): Promise<string[]> {
    const response = await this.#withTimeout(this.#closed.signal, { largeBytes: 0, hasExtraTime: false }, (signal) =>
      this.#post.head(this.#options.headers, signal),
    );
    if (response instanceof NoResponse) throw new BridgeError('UNREACHED', response.message);
    const { status } = response;
    if (isSuccess(status)) return ['the service is reachable'];
    if (status === 401 || status === 407) throw this.#sessionError(response);
    return [`the service is reachable: it responds to HEAD with status ${status}, which may differ for POST`];
  }

  /** Errors: UNREACHED. */
  async write(batch: readonly SinkMessage[], work: SinkWork): Promise<Deferrals> {
    const outcomes: Outcomes = { refused: new Map(), deferred: new Map() };
    await this.#send(batch, { from: 0, isBisecting: false, outcomes, work });
    await work.storeRejected(outcomes.refused, outcomes.deferred.size);
    return outcomes.deferred;
  }

  async close(): Promise<void> {
    this.#closed.abort();
    this.#post.close();
  }

  async #send(
    batch: readonly SinkMessage[],
    state: {
      readonly from: number;
      readonly isBisecting: boolean;
      readonly outcomes: Outcomes;
      readonly work: SinkWork;
    },
  ): Promise<void> {
    const { from, isBisecting, outcomes, work } = state;
    const [ofFirstHalf] = outcomes.deferred.values();
    const sentAtMs = this.#clock.now();
    const response = ofFirstHalf ? undefined : await this.#request(batch, work);
    const outcome = response === undefined ? ofFirstHalf : this.#outcomeOf(response, at(batch, 0), sentAtMs);
    if (outcome === undefined) return;
    const mayBeOneMessage = 'rejection' in outcome || (response && 'status' in response && outcome.isSuspect);
    if (mayBeOneMessage && batch.length > 1) {
      const half = Math.ceil(batch.length / 2);
      await this.#send(batch.slice(0, half), { ...state, isBisecting: true });
      await this.#send(batch.slice(half), { ...state, from: from + half, isBisecting: true });
    } else if ('rejection' in outcome) outcomes.refused.set(from, outcome.rejection);
    else
      for (const index of batch.keys())
        outcomes.deferred.set(from + index, isBisecting ? { ...outcome, isBisecting } : outcome);
  }

  /** Returns undefined for success. Errors: UNREACHED. */
  #outcomeOf(
    response: HttpResponse | NoResponse,
    first: SinkMessage,
    sentAtMs: number,
  ): Deferral | Rejection | undefined {
    if (response instanceof NoResponse) {
      this.#markInDoubt(first);
      const deferral = { why: response.message, isSuspect: true };
      return response instanceof TimedOut
        ? { ...deferral, cause: 'timeout', isCutShort: response.isCutShort }
        : deferral;
    }
    const { status, text, retryAfter, isRepeated } = response;
    if (isSuccess(status)) return undefined;
    const isTransient = status >= 500 || TRANSIENT.has(status);
    if (status < 400 || SESSION_ERRORS.has(status)) throw this.#sessionError(response);
    const reason = { why: `status ${status}`, unredacted: text === '' ? undefined : `status ${status}: ${text}` };
    if (isTransient || isRepeated) this.#markInDoubt(first);
    if (status === TOO_MANY_REQUESTS || (isTransient && retryAfter !== undefined))
      return { ...reason, cause: 'throttled', afterMs: this.#delayOf(retryAfter) };
    const isTimeout = REMOTE_TIMEOUT.statuses.has(status) && this.#clock.now() - sentAtMs >= REMOTE_TIMEOUT.msMin;
    if (isTransient) return { ...reason, isSuspect: status === 500, cause: isTimeout ? 'timeout' : undefined };
    return status === CONFLICT && this.#mayBeInProgress(first) ? reason : { rejection: reason };
  }

  #markInDoubt(message: SinkMessage): void {
    this.#inDoubtSinceMs.set(message, this.#clock.now());
  }

  /** Whether an earlier request may still be in progress. Only single-message requests have an Idempotency-Key. */
  #mayBeInProgress(message: SinkMessage): boolean {
    const sinceMs = this.#inDoubtSinceMs.get(message) ?? (message.isRepeated ? this.#startedAtMs : undefined);
    return this.#options.batch === 1 && sinceMs !== undefined && this.#clock.now() - sinceMs < IN_PROGRESS_MS_MAX;
  }

  async #request(batch: readonly SinkMessage[], { signal, allowance }: SinkWork): Promise<HttpResponse | NoResponse> {
    const { headers, body } = await (this.#options.batch === 1
      ? singleRequest(at(batch, 0), this.#clock)
      : batchRequest(batch, this.#clock));
    const all = { ...headers, ...this.#options.headers, 'content-length': headers['content-length'] };
    // A batch of small messages gets no extra time, because a smaller batch can follow its timeout.
    const needsTime = batch.length === 1 || batch.some(({ payload }) => payload.length > SMALL_TRANSFER_BYTES);
    const bytes = Number(headers['content-length']);
    const largeBytes = needsTime && bytes > SMALL_TRANSFER_BYTES ? bytes : 0;
    const hasExtraTime = largeBytes > 0 && (allowance.isGranted || batch.some((one) => this.#timedOut.has(one)));
    const startedMs = this.#clock.now();
    const response = await this.#withTimeout(signal, { largeBytes, hasExtraTime }, (either) =>
      this.#post.send({ headers: all, body }, either),
    );
    if (largeBytes === 0) return response;
    const largest = batch.reduce((most, one) => (one.payload.length > most.payload.length ? one : most));
    if (response instanceof TimedOut) {
      response.isCutShort = !hasExtraTime;
      this.#timedOut.add(largest);
      allowance.onTimeout(largest.payload.length);
    } else if ('status' in response && isSuccess(response.status) && this.#clock.now() - startedMs < REQUEST_TIMEOUT_MS)
      allowance.onTimelyArrival(largest.payload.length);
    return response;
  }

  /**
   * Allows for sending `largeBytes` with this request's share of the minimum rate. After the target's last response, it
   * allows only for the request's own size, so that a dead target is not awaited for hours. Without `hasExtraTime`, it
   * allows for no size, unless the target still responds to other requests when the ordinary timeout has passed.
   * Errors: UNREACHED.
   */
  async #withTimeout(
    signal: AbortSignal,
    { largeBytes, hasExtraTime }: { readonly largeBytes: number; readonly hasExtraTime: boolean },
    send: (signal: AbortSignal) => Promise<HttpResponse>,
  ): Promise<HttpResponse | NoResponse> {
    using request = new LinkedAbortController(signal);
    const link = { sharedBy: 1 };
    this.#inFlight.add(link);
    for (const one of this.#inFlight) one.sharedBy = Math.max(one.sharedBy, this.#inFlight.size);
    const startedMs = this.#clock.now();
    let timeoutMs = REQUEST_TIMEOUT_MS;
    const extendOrAbort = (): void => {
      const aliveMs = Math.max(0, Math.round(this.#respondedAtMs - startedMs));
      const aloneMs = aliveMs + (hasExtraTime || aliveMs >= REQUEST_TIMEOUT_MS ? extraTransferMs(largeBytes) : 0);
      const moreMs = REQUEST_TIMEOUT_MS + Math.min(aloneMs, extraTransferMs(largeBytes * link.sharedBy)) - timeoutMs;
      timeoutMs += moreMs;
      if (moreMs > 0) timer = this.#clock.setTimer(moreMs, extendOrAbort);
      else request.abort();
    };
    let timer = this.#clock.setTimer(timeoutMs, extendOrAbort);
    try {
      const response = await send(request.signal);
      this.#respondedAtMs = this.#clock.now();
      return response;
    } catch (cause) {
      if (request.signal.aborted && !signal.aborted)
        return new TimedOut(`no response within ${timeoutMs / 1000} s`, { wasIdle: false });
      if (cause instanceof NoResponse) return cause;
      throw cause instanceof BridgeError ? cause : new BridgeError('UNREACHED', errorMessage(cause), { cause });
    } finally {
      timer.cancel();
      this.#inFlight.delete(link);
    }
  }

  #sessionError({ status, retryAfter }: HttpResponse): BridgeError {
    const advice = status < 400 ? 'the server redirects to another URL: set url to it' : 'check the credentials';
    return new BridgeError('UNREACHED', `status ${status}: ${advice}`, { afterMs: this.#delayOf(retryAfter) });
  }

  /** Parses Retry-After: seconds or a date [RFC 9110, 10.2.3]. */
  #delayOf(retryAfter: string | undefined): number | undefined {
    if (retryAfter === undefined) return undefined;
    const ms = /^\d+$/.test(retryAfter) ? Number(retryAfter) * 1000 : Date.parse(retryAfter) - this.#clock.wallTime();
    return Number.isNaN(ms) ? undefined : Math.min(Math.max(ms, 0), RETRY_AFTER_MS_MAX);
  }
}
