// Unary calls with retries and failover. A call is retried until its deadline, and moves to the next member after a
// transient error.

import type { ClientUnaryCall, Metadata, CallOptions as RpcCallOptions, ServiceError } from '@grpc/grpc-js';
import type { Clock } from '@robustmq/stdx/clock';
import type { Prng } from '@robustmq/stdx/prng';
import { MetaError } from '../errors.js';
import type { RequestIdentity } from '../state/command.js';
import type { ClusterPin, Endpoint, EndpointConnections } from './endpoint-connections.js';
import type { CallOptions } from './meta-client-interface.js';
import { IDENTITY_KEYS } from './request-id-headers.js';
import { type Attempt, isTurnedAway, retrying } from './retry.js';
import { FailoverErrors, fromRpcFailure } from './rpc-status.js';

export interface GrpcCallsInit {
  readonly endpoints: EndpointConnections;
  /** The timeout for a call including retries. */
  readonly requestTimeoutMs: number;
  readonly attemptTimeoutMs: number;
  readonly clock: Clock;
  readonly prng: Prng;
  /** Called after every response; must be cheap. */
  readonly onAnswer?: () => void;
}

interface UnaryCall<Request> {
  readonly request: Request;
  readonly attempt: Attempt;
  readonly options: CallOptions;
  readonly identity?: RequestIdentity;
}

/** The signature of a generated unary stub. */
type Unary<Request, Response> = (
  request: Request,
  metadata: Metadata,
  options: Partial<RpcCallOptions>,
  callback: (error: ServiceError | null, response: Response) => void,
) => ClientUnaryCall;

export class GrpcRetryFailover {
  readonly #init: GrpcCallsInit;
  /** The cancel functions of all calls in flight. */
  readonly #inFlight = new Set<(error: MetaError) => void>();
  #closed: MetaError | undefined;

  constructor(init: GrpcCallsInit) {
    this.#init = init;
  }

  /** Retries a call until it succeeds or times out. `isSafe` returns whether a retry after that error is safe. */
  attempts<T>(
    options: CallOptions,
    isSafe: (error: MetaError) => boolean,
    call: (attempt: Attempt) => Promise<T>,
  ): Promise<T> {
    const { clock, prng, requestTimeoutMs, endpoints } = this.#init;
    const isRetryable = (error: MetaError) => isTransient(error) && isSafe(error);
    const errors = new FailoverErrors<MetaError>();
    return retrying(
      { clock, prng, timeoutMs: requestTimeoutMs, signal: options.signal, isRetryable },
      async (attempt) => {
        if (this.#closed) throw this.#closed;
        const endpoint = endpoints.current;
        let token: string | undefined;
        try {
          const login = endpoints.ready();
          if (login) await login;
          token = endpoints.login?.token;
          const answer = await call(attempt);
          this.#init.onAnswer?.();
          return answer;
        } catch (error) {
          const known = endpoints.login?.expired(error, token) ?? error;
          if (!(known instanceof MetaError) || this.#closed) throw known;
          const failure = endpoints.retryableElsewhere(known);
          if (isTransient(failure)) endpoints.failOver(endpoint);
          throw errors.record(endpoint.address, failure);
        }
      },
    );
  }

  /** Makes one attempt on the current endpoint. */
  call<Request, Response>(
    stub: (endpoint: Endpoint) => Unary<Request, Response>,
    { request, attempt, options, identity }: UnaryCall<Request>,
  ): Promise<Response> {
    const { endpoints, clock } = this.#init;
    const endpoint = endpoints.current;
    const metadata = endpoints.metadata();
    if (identity) writeIdentity(metadata, identity);
    const deadline = clock.wallTime() + this.limitMs(attempt);
    return new Promise((resolve, reject) => {
      const { signal } = options;
      const settle = () => {
        signal?.removeEventListener('abort', onAbort);
        this.#inFlight.delete(end);
      };
      const end = (reason: unknown) => {
        settle();
        call.cancel();
        reject(reason);
      };
      const onAbort = () => end(signal?.reason);
      const call = stub(endpoint)(request, metadata, { deadline }, (failure, response) => {
        settle();
        if (failure) reject(fromRpcFailure(failure, endpoint.address, endpoints.backend));
        else resolve(pinningFirst(endpoints.pin, response));
      });
      signal?.addEventListener('abort', onAbort, { once: true });
      this.#inFlight.add(end);
    });
  }

  /** Rejects if a stream's response exceeds the attempt timeout. */
  within<T>(attempt: Attempt, endpoint: Endpoint, answer: Promise<T>): Promise<T> {
    const limitMs = this.limitMs(attempt);
    return new Promise((resolve, reject) => {
      const timer = this.#init.clock.setTimer(limitMs, () => {
        reject(new MetaError('DEADLINE', `No response from ${endpoint.address} within ${Math.round(limitMs)} ms.`));
      });
      this.#inFlight.add(reject);
      answer.then(resolve, reject).finally(() => {
        timer.cancel();
        this.#inFlight.delete(reject);
      });
    });
  }

  /** Returns the timeout for one attempt, so that a hung member leaves time to try the next. */
  limitMs({ remainingMs }: Attempt): number {
    return Math.min(remainingMs, this.#init.attemptTimeoutMs);
  }

  /** Rejects pending and future calls with the error. */
  close(error: MetaError): void {
    this.#closed = error;
    for (const end of [...this.#inFlight]) end(error);
  }
}

/**
 * Returns whether a retry, possibly on another member, may succeed. Full disks need an operator, so they are not
 * retried.
 */
function isTransient(error: MetaError): boolean {
  if (error.next === 'unknown' && isTurnedAway(error)) return false;
  return error.next !== 'never' && error.code !== 'FORGOTTEN' && error.code !== 'NO_SPACE';
}

function pinningFirst<Response>(pin: ClusterPin | undefined, response: Response): Response {
  // Every response of the etcd API has this header.
  if (pin) pin.clusterId ??= (response as { readonly header?: { readonly clusterId: string } }).header?.clusterId;
  return response;
}

function writeIdentity(metadata: Metadata, identity: RequestIdentity): void {
  metadata.set(IDENTITY_KEYS.client, identity.client);
  metadata.set(IDENTITY_KEYS.sequence, String(identity.sequence));
  metadata.set(IDENTITY_KEYS.settledBelow, String(identity.settledBelow));
  metadata.set(IDENTITY_KEYS.attempt, String(identity.attempt));
}
