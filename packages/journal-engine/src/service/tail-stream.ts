// The server side of a Tail stream.
//
// Invariants:
//   - A reported log end is committed and readable. The ends of a subscription increase.
//   - Record bytes exceed the granted credit by at most one page.
//   - The output of one event-loop iteration is sent as one message, and nothing is sent while the connection applies
//     backpressure.
//   - Records that arrive in quick succession are batched for a few milliseconds. The first record after a pause is
//     sent immediately.

import type { ServerDuplexStream } from '@grpc/grpc-js';
import { assert } from '@robustmq/stdx/assert';
import type { Clock, Timer } from '@robustmq/stdx/clock';
import { errorMessage } from '@robustmq/stdx/coded-error';
import { parseShardId, type ShardId, type ShardStorage, StorageError } from '@robustmq/storage-adapter';
import type { TailRequest, TailResponse, TailSubscribe } from '../gen/robustmq/journal/v1/journal.js';
import { RPC_LIMITS } from '../transport/rpc-limits.js';
import type { ReadResponseCache } from './read-response-cache.js';
import { closedToUnavailable } from './shutdown-error.js';

/** The batching delay. Sending a message costs more than encoding the records that accumulate in this time. */
const GATHER_MS = 5;

export type TailCall = ServerDuplexStream<TailRequest, TailResponse>;

interface Subscription {
  readonly id: number;
  readonly shard: ShardId;
  stop: () => void;
  end: number;
  /** The last end reported to the client. */
  reported: number;
  creditBytes: number;
  /** The next offset to send, or undefined if the client wants only log ends. */
  next: number | undefined;
  reading: 'idle' | 'reading';
  /** The timer of the batching delay. */
  gathering: Timer | undefined;
}

export interface TailStreamDeps {
  readonly storage: ShardStorage;
  readonly pages: ReadResponseCache;
  readonly clock: Clock;
}

export class TailStream {
  readonly #call: TailCall;
  readonly #storage: ShardStorage;
  readonly #pages: ReadResponseCache;
  readonly #clock: Clock;
  readonly #subscriptions = new Map<number, Subscription>();
  #response: TailResponse = emptyResponse();
  readonly #moved = new Set<Subscription>();
  #flush: 'idle' | 'scheduled' | 'blocked' = 'idle';
  #state: 'open' | 'over' = 'open';

  constructor(call: TailCall, { storage, pages, clock }: TailStreamDeps) {
    this.#call = call;
    this.#storage = storage;
    this.#pages = pages;
    this.#clock = clock;
  }

  start(): void {
    const call = this.#call;
    call.on('data', (request: TailRequest) => this.#receive(request));
    call.on('error', () => this.#close());
    call.on('cancelled', () => this.#close());
    call.on('end', () => {
      this.#close();
      call.end();
    });
    call.write(emptyResponse()); // signals that the stream is established
  }

  /** Ends the stream for a shutdown. */
  stop(failure: { readonly code: number; readonly details: string }): void {
    if (this.#state === 'over') return;
    this.#close();
    this.#call.emit('error', failure);
  }

  /** Ends the subscriptions to a shard with NOT_LEADER, so that clients resubscribe at its new writer. */
  onShardMoved(shard: ShardId): void {
    for (const subscription of [...this.#subscriptions.values()])
      if (subscription.shard === shard)
        this.#end(subscription.id, new StorageError('NOT_LEADER', `shard ${shard} is written by another node now`));
  }

  #receive({ body }: TailRequest): void {
    if (this.#state === 'over') return;
    switch (body?.$case) {
      case 'subscribe':
        void this.#subscribe(body.value).catch((error: unknown) => this.#end(body.value.subscription, error));
        return;
      case 'credit': {
        const subscription = this.#subscriptions.get(body.value.subscription);
        if (!subscription) return; // the subscription ended while the credit was in flight
        const { tailCreditBytesMax } = RPC_LIMITS;
        subscription.creditBytes = Math.min(subscription.creditBytes + body.value.creditBytes, tailCreditBytesMax);
        this.#push(subscription);
        return;
      }
      case 'unsubscribe':
        this.#drop(body.value.subscription);
        return;
      default:
    }
  }

  async #subscribe({ subscription: id, shard: name, from, creditBytes }: TailSubscribe): Promise<void> {
    if (this.#subscriptions.has(id))
      throw new StorageError('INVALID_ARGUMENT', `subscription ${id} exists on this stream`);
    if (this.#subscriptions.size >= RPC_LIMITS.subscriptionsMax)
      throw new StorageError(
        'OVERLOADED',
        `the limit of ${this.#subscriptions.size} subscriptions per stream is reached`,
      );
    const shard = parseShardId(name);
    const subscription: Subscription = {
      id,
      shard,
      stop: () => {},
      end: 0,
      reported: -1,
      creditBytes: Math.min(creditBytes, RPC_LIMITS.tailCreditBytesMax),
      next: from,
      reading: 'idle',
      gathering: undefined,
    };
    subscription.stop = this.#storage.onEnd(shard, (end) => this.#grew(subscription, end));
    this.#subscriptions.set(id, subscription);
    const { end } = await this.#storage.describeShard(shard);
    if (this.#subscriptions.get(id) !== subscription) return; // unsubscribed meanwhile
    if (from !== undefined && from > end)
      throw new StorageError('NOT_YET', `offset ${from} of shard ${shard} is beyond the log end ${end} on this node`);
    this.#grew(subscription, end);
  }

  #grew(subscription: Subscription, end: number): void {
    subscription.end = Math.max(subscription.end, end); // the end never decreases
    if (subscription.next === undefined || subscription.creditBytes <= 0) this.#reportEnd(subscription);
    else this.#push(subscription); // a page includes the end
  }

  #reportEnd(subscription: Subscription): void {
    if (subscription.reported >= subscription.end) return;
    this.#moved.add(subscription);
    this.#schedule();
  }

  /** Sends the next page if there is credit. */
  #push(subscription: Subscription): void {
    const { next, end, creditBytes } = subscription;
    if (next === undefined || next >= end || creditBytes <= 0 || subscription.reading === 'reading') return;
    if (subscription.gathering || this.#flush === 'blocked') return; // batching or backpressure
    subscription.reading = 'reading';
    this.#pages
      .read(subscription.shard, { from: next, maxBytes: Math.min(creditBytes, RPC_LIMITS.tailPageBytes) })
      .then((page) => {
        subscription.reading = 'idle';
        if (this.#subscriptions.get(subscription.id) !== subscription) return;
        assert(page.next >= next, 'records are sent in offset order');
        subscription.next = page.next;
        if (page.next === page.end) this.#gather(subscription);
        subscription.creditBytes -= page.page.length;
        this.#response.records.push({ subscription: subscription.id, ...page });
        if (subscription.creditBytes <= 0) this.#reportEnd(subscription);
        this.#schedule();
      })
      .catch((error: unknown) => this.#end(subscription.id, error));
  }

  #gather(subscription: Subscription): void {
    assert(subscription.gathering === undefined, 'a subscription has one timer');
    subscription.gathering = this.#clock.setTimer(GATHER_MS, () => {
      subscription.gathering = undefined;
      this.#push(subscription);
    });
  }

  #end(id: number, thrown: unknown): void {
    const error = closedToUnavailable(thrown);
    this.#drop(id);
    if (this.#state === 'over') return;
    const code = error instanceof StorageError ? error.code : 'FAILED';
    this.#response.failures.push({ subscription: id, code, message: errorMessage(error) });
    this.#schedule();
  }

  #drop(id: number): void {
    const subscription = this.#subscriptions.get(id);
    if (!subscription) return;
    subscription.stop();
    subscription.gathering?.cancel();
    this.#moved.delete(subscription);
    this.#subscriptions.delete(id);
  }

  #schedule(): void {
    if (this.#flush !== 'idle') return;
    this.#flush = 'scheduled';
    this.#clock.setImmediate(() => this.#write());
  }

  #write(): void {
    assert(this.#flush === 'scheduled', 'one message is written at a time');
    this.#flush = 'idle';
    if (this.#state === 'over') return;
    const response = this.#response;
    this.#response = emptyResponse();
    for (const subscription of this.#moved) {
      assert(subscription.reported < subscription.end, 'the ends of a subscription increase');
      subscription.reported = subscription.end;
      response.ends.push({ subscription: subscription.id, end: subscription.end });
    }
    this.#moved.clear();
    if (!this.#call.write(response)) {
      // Send nothing until the stream has drained. Only the latest log end of each subscription is sent then.
      this.#flush = 'blocked';
      this.#call.once('drain', () => this.#resume());
      return;
    }
    this.#pushAll();
  }

  #resume(): void {
    assert(this.#flush === 'blocked', 'a drain follows backpressure');
    this.#flush = 'idle';
    if (this.#moved.size > 0 || this.#response.failures.length > 0 || this.#response.records.length > 0)
      this.#schedule();
    this.#pushAll();
  }

  #pushAll(): void {
    for (const subscription of this.#subscriptions.values()) this.#push(subscription);
  }

  #close(): void {
    if (this.#state === 'over') return;
    this.#state = 'over';
    for (const id of [...this.#subscriptions.keys()]) this.#drop(id);
  }
}

const emptyResponse = (): TailResponse => ({ ends: [], records: [], failures: [] });
