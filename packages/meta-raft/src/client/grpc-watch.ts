import type { ClientDuplexStream, ServiceError } from '@grpc/grpc-js';
import { at } from '@robustmq/stdx/at';
import { Backoff } from '@robustmq/stdx/backoff';
import { type Clock, keepProcessAliveFor, type Timer } from '@robustmq/stdx/clock';
import { errorMessage } from '@robustmq/stdx/coded-error';
import type { Logger } from '@robustmq/stdx/logger';
import type { Prng } from '@robustmq/stdx/prng';
import { MetaError } from '../errors.js';
import type { WatchRequest, WatchResponse } from '../gen/etcdserverpb/rpc.js';
import { type Event, Event_EventType } from '../gen/mvccpb/kv.js';
import { type KeyRange, keyFromBytes, keyToBytes } from '../state/key-range.js';
import type { Version } from '../state/record-codec.js';
import { toWatchBatch } from './call-to-command-mapping.js';
import type { Endpoint, EndpointConnections } from './endpoint-connections.js';
import { versionFromWire } from './etcd-response-codec.js';
import { REQUIRE_LEADER_KEY } from './grpc-metadata-keys.js';
import type { WatchBatch } from './meta-client-interface.js';
import { IDENTITY_KEYS } from './request-id-headers.js';
import { fromRpcFailure } from './rpc-status.js';

export interface GrpcWatchInit {
  /** Called when a member has accepted the watch. */
  readonly onAnswer?: (() => void) | undefined;
  readonly endpoints: EndpointConnections;
  readonly range: KeyRange;
  readonly fromRevision: number | undefined;
  readonly signal: AbortSignal | undefined;
  readonly clock: Clock;
  readonly prng: Prng;
  readonly logger: Logger;
  /** Returns the service's latest revision, using a linearizable read. */
  readonly newestRevision: () => Promise<number>;
  readonly onClose: (watch: GrpcWatch) => void;
}

type WatchCall = ClientDuplexStream<WatchRequest, WatchResponse>;

type WatchPhase =
  | {
      readonly phase: 'streaming';
      readonly call: WatchCall;
      readonly endpoint: Endpoint;
      /** The auth token with which the stream was opened. */
      readonly token: string | undefined;
    }
  | { readonly phase: 'logging in'; readonly endpoint: Endpoint }
  | { readonly phase: 'waiting'; readonly timer: Timer }
  | { readonly phase: 'ended' }
  | { readonly phase: 'broken'; readonly error: MetaError };

/**
 * The maximum number of buffered batches. When the buffer is full, the stream is paused, and the server holds back
 * further events.
 */
const BATCHES_MAX = 16;
/**
 * Token errors. etcd 3.4 also reports an expired token as "permission denied", so the watch logs in once more before it
 * fails.
 */
const DENIED = /permission denied|auth token/;
const RECONNECT_BACKOFF = { firstMs: 50, longestMs: 1000 };

/**
 * A gRPC watch that reconnects. A new stream resumes after the last complete revision, so no event is missed or
 * duplicated. A fragmented revision is delivered once its last fragment has arrived.
 */
export class GrpcWatch implements AsyncIterableIterator<WatchBatch> {
  readonly #init: GrpcWatchInit;
  readonly #backoff: Backoff;
  readonly #onAbort = () => this.#end({ phase: 'ended' });
  #phase: WatchPhase;
  #nextRevision: number | undefined;
  #batches: { readonly fromRevision: number; readonly batch: WatchBatch }[] = [];
  #fragments: Version[] = [];
  #waiting: (() => void)[] = [];
  /** The number of consecutive permission errors. */
  #denials = 0;
  /**
   * True once the server has accepted this watch. Only later streams are checked for a rollback, because the first
   * stream may have been asked to start at a future revision.
   */
  #isResumed = false;

  constructor(init: GrpcWatchInit) {
    this.#init = init;
    this.#nextRevision = init.fromRevision;
    this.#backoff = new Backoff(RECONNECT_BACKOFF, init.prng);
    this.#phase = this.#begin();
    init.signal?.addEventListener('abort', this.#onAbort, { once: true });
    if (init.signal?.aborted) this.#onAbort();
  }

  [Symbol.asyncIterator](): this {
    return this;
  }

  get range(): KeyRange {
    return this.#init.range;
  }

  /** Undefined between two streams. */
  get endpoint(): Endpoint | undefined {
    return this.#phase.phase === 'streaming' ? this.#phase.endpoint : undefined;
  }

  get resumeRevision(): number | undefined {
    return this.#batches[0]?.fromRevision ?? this.#nextRevision;
  }

  /** Abandons the stream, and resumes on another member. */
  reconnect(reason: MetaError): void {
    if (this.#phase.phase !== 'streaming') return;
    const { call, endpoint } = this.#phase;
    this.#retry(endpoint, reason);
    call.cancel();
    call.resume(); // lets a paused stream finish
  }

  async next(): Promise<IteratorResult<WatchBatch, undefined>> {
    for (;;) {
      if (this.#phase.phase === 'ended') return { done: true, value: undefined };
      const batch = this.#batches.shift()?.batch;
      if (batch) {
        if (this.#phase.phase === 'streaming' && this.#batches.length < BATCHES_MAX) this.#phase.call.resume();
        return { done: false, value: batch };
      }
      if (this.#phase.phase === 'broken') throw this.#phase.error;
      await keepProcessAliveFor(this.#init.clock, new Promise<void>((resolve) => this.#waiting.push(resolve)));
    }
  }

  async return(): Promise<IteratorResult<WatchBatch, undefined>> {
    this.#end({ phase: 'ended' });
    return { done: true, value: undefined };
  }

  /** Ends the watch. Buffered events are still delivered, followed by this error. */
  fail(error: MetaError): void {
    this.#end({ phase: 'broken', error });
  }

  #begin(): WatchPhase {
    const { endpoints } = this.#init;
    const login = endpoints.ready();
    if (!login) return this.#connect();
    const phase: WatchPhase = { phase: 'logging in', endpoint: endpoints.current };
    const unlessLeft = (then: () => void) => {
      if (this.#phase === phase) then();
    };
    login.then(
      () =>
        unlessLeft(() => {
          this.#phase = this.#connect();
        }),
      (error: unknown) => unlessLeft(() => this.#retry(phase.endpoint, asMetaError(error))),
    );
    return phase;
  }

  #connect(): WatchPhase {
    const { endpoints, range } = this.#init;
    const endpoint = endpoints.current;
    const metadata = endpoints.metadata();
    // Without this header, a member that is stalled or has no leader would accept the watch but send no events.
    metadata.set(REQUIRE_LEADER_KEY, 'true');
    metadata.set(IDENTITY_KEYS.client, 'watch'); // exempts it from the limit for other etcd clients
    const call = endpoint.watch.watch(metadata);
    call.on('data', (response: WatchResponse) => this.#receive(call, response));
    call.on('error', (failure: ServiceError) =>
      this.#lost(call, fromRpcFailure(failure, endpoint.address, endpoints.backend)),
    );
    call.on('end', () => this.#lost(call, new MetaError('UNAVAILABLE', `${endpoint.address} ended the watch.`)));
    call.write({
      requestUnion: {
        $case: 'createRequest',
        value: {
          key: keyToBytes(range.key),
          rangeEnd: keyToBytes(range.end),
          startRevision: this.#nextRevision ?? 0,
          progressNotify: true,
          filters: [],
          prevKv: false,
          watchId: 0,
          fragment: true,
        },
      },
    });
    this.#fragments = []; // the new stream resends the whole revision
    return { phase: 'streaming', call, endpoint, token: endpoints.login?.token };
  }

  #receive(call: WatchCall, response: WatchResponse): void {
    if (this.#phase.phase !== 'streaming' || this.#phase.call !== call) return; // from an abandoned stream
    const revision = response.header?.revision ?? 0;
    if (response.canceled) {
      this.#canceled(call, response);
      return;
    }
    if (response.created) {
      this.#init.onAnswer?.();
      this.#backoff.reset();
      this.#denials = 0;
      // A watch without a start revision starts after this revision.
      this.#nextRevision ??= revision + 1;
      if (this.#isResumed && revision + 1 < this.#nextRevision) void this.#checkRollback(call, this.#nextRevision - 1);
      this.#isResumed = true;
      return;
    }
    for (const event of response.events) this.#fragments.push(versionOf(event));
    if (response.fragment) return;
    const versions = this.#fragments;
    this.#fragments = [];
    const last = versions.at(-1);
    // Use the revision of the last event, because a real etcd may send a higher revision in the header. A response
    // without events is a progress notification. Only then is the header's revision used.
    this.#nextRevision = Math.max(this.#nextRevision ?? 0, (last?.modRevision ?? revision) + 1);
    if (!last) return;
    this.#batches.push({ fromRevision: at(versions, 0).modRevision, batch: toWatchBatch(versions, last.modRevision) });
    if (this.#batches.length >= BATCHES_MAX) call.pause();
    this.#wake();
  }

  /**
   * Handles a member whose revision is lower than the one this watch has reached. Either the member lags, or the
   * service was restored from a snapshot. After a restore, the watch would miss all changes until the service reached
   * the watch's revision again.
   */
  async #checkRollback(call: WatchCall, reached: number): Promise<void> {
    const newest = await this.#init.newestRevision().catch(() => undefined);
    if (newest === undefined)
      call.cancel(); // the next stream checks again
    else if (newest < reached) {
      const text = `The metadata went back from revision ${reached} to ${newest}: it was restored. List the keys again and watch from the revision of that list plus one.`;
      this.fail(new MetaError('COMPACTED', text));
    }
  }

  #canceled(call: WatchCall, response: WatchResponse): void {
    if (response.compactRevision > 0) {
      this.fail(
        new MetaError(
          'COMPACTED',
          `The changes from revision ${this.#nextRevision ?? 0} onward were compacted; history begins at ${response.compactRevision}. ` +
            'List the keys again and watch from the revision of that list plus one.',
        ),
      );
      return;
    }
    const { cancelReason } = response;
    const denied = DENIED.test(cancelReason);
    if (denied && this.#phase.phase === 'streaming' && this.#init.endpoints.login && this.#denials++ === 0) {
      const { endpoint, token } = this.#phase;
      this.#init.endpoints.login.invalidate(token);
      this.#phase = { phase: 'logging in', endpoint };
      call.cancel();
      this.#retry(endpoint, new MetaError('UNAVAILABLE', `The etcd auth token may have expired: ${cancelReason}.`));
      return;
    }
    this.fail(new MetaError(denied ? 'UNAUTHENTICATED' : 'INVALID', `The watch was refused: ${cancelReason}.`));
  }

  #lost(call: WatchCall, error: MetaError): void {
    if (this.#phase.phase !== 'streaming' || this.#phase.call !== call) return; // from an abandoned stream
    const { endpoint, token } = this.#phase;
    const { endpoints } = this.#init;
    this.#retry(endpoint, endpoints.login?.expired(error, token) ?? endpoints.retryableElsewhere(error));
  }

  #retry(endpoint: Endpoint, error: MetaError): void {
    if (error.next === 'never') {
      this.fail(error);
      return;
    }
    const { clock, endpoints, logger } = this.#init;
    endpoints.failOver(endpoint);
    const delayMs = this.#backoff.nextDelayMs();
    logger.debug({ delayMs, fromRevision: this.#nextRevision, reason: error.message }, 'reconnecting a watch');
    const timer = clock.setTimer(delayMs, () => {
      this.#phase = this.#begin();
    });
    this.#phase = { phase: 'waiting', timer };
  }

  #end(phase: Extract<WatchPhase, { readonly phase: 'ended' | 'broken' }>): void {
    const before = this.#phase;
    if (before.phase === 'ended' || before.phase === 'broken') return;
    this.#phase = phase;
    if (before.phase === 'waiting') before.timer.cancel();
    else if (before.phase === 'streaming') {
      before.call.cancel();
      before.call.resume(); // lets the paused stream finish
    }
    this.#init.signal?.removeEventListener('abort', this.#onAbort);
    this.#init.onClose(this);
    this.#wake();
  }

  #wake(): void {
    const waiting = this.#waiting;
    if (waiting.length === 0) return;
    this.#waiting = [];
    for (const resolve of waiting) resolve();
  }
}

function asMetaError(error: unknown): MetaError {
  if (error instanceof MetaError) return error;
  return new MetaError('FAILED', `The login at etcd failed: ${errorMessage(error)}`, { cause: error });
}

function versionOf(event: Event): Version {
  const kv = event.kv;
  if (!kv) throw new MetaError('FAILED', 'The service sent an event without a key.');
  if (event.type === Event_EventType.PUT) return versionFromWire(kv);
  return {
    key: keyFromBytes(kv.key),
    modRevision: kv.modRevision,
    sub: 0,
    createRevision: 0,
    version: 0,
    lease: undefined,
    value: undefined,
    crc: 0,
  };
}
