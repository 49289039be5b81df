// The Tail stream to one journal node.
//
// Invariant: when the node ends a subscription or the stream breaks, the listener is notified and removed.

import { assert } from '@robustmq/stdx/assert';
import type { Backoff } from '@robustmq/stdx/backoff';
import type { Clock } from '@robustmq/stdx/clock';
import { type FeedFilter, type ShardId, StorageError, type StoredRecord } from '@robustmq/storage-adapter';
import type { TailDemand, TailRequest, TailResponse } from '../gen/robustmq/journal/v1/journal.js';
import { type CallIdentity, callMetadata } from '../transport/call-metadata.js';
import { JOURNAL_SERVICE } from '../transport/grpc-service-definitions.js';
import type { JournalChannel } from '../transport/journal-channel.js';
import { decodePage } from '../transport/read-response-codec.js';
import { storageError } from '../transport/rpc-error-mapping.js';
import { ReconnectingStream } from './reconnecting-stream.js';

export interface TailListener {
  readonly shard: ShardId;
  /**
   * The offset from which the node streams records, as far as the client has granted credit. If omitted, only log ends
   * are reported.
   */
  readonly from?: number | undefined;
  readonly creditBytes?: number | undefined;
  onEnd(end: number): void;
  onRecords?(page: TailPage): void;
  onError(error: StorageError): void;
}

export interface TailPage {
  /** The offset from which the page is complete. Set only for a subscription without a start offset. */
  readonly from: number;
  readonly records: readonly StoredRecord[];
  readonly next: number;
  readonly end: number;
  readonly filter?: FeedFilter | undefined;
  readonly omittedBytes?: number | undefined;
  /** The credit that this page consumed, in bytes. */
  readonly bytes: number;
}

export interface TailConnectionInit {
  readonly channel: Pick<JournalChannel, 'stream'>;
  readonly identity: CallIdentity;
  readonly node: number;
  readonly where: () => string;
  readonly clock: Clock;
  readonly backoff: Backoff;
  readonly connectTimeoutMs: number;
}

export class TailConnection {
  readonly #call: ReconnectingStream<TailRequest, TailResponse>;
  readonly #listeners = new Map<number, TailListener>();
  /** The demands to send once the stream is established. */
  readonly #demands = new Map<number, TailDemand>();
  #lastId = 0;

  constructor(init: TailConnectionInit) {
    const { channel, identity, node, ...rest } = init;
    this.#call = new ReconnectingStream({
      ...rest,
      open: () => channel.stream(JOURNAL_SERVICE.tail, callMetadata(identity, node)),
      onMessage: (response) => this.#onResponse(response),
      onLost: (error) => this.#lost(error),
      isWanted: () => this.#listeners.size > 0,
    });
  }

  get isUp(): boolean {
    return this.#call.isUp;
  }

  subscribe(listener: TailListener): number {
    const id = ++this.#lastId;
    this.#listeners.set(id, listener);
    if (this.#call.isUp) this.#request(id, listener);
    else this.#call.want();
    return id;
  }

  credit(id: number, creditBytes: number): void {
    assert(creditBytes > 0, 'returned credit is positive');
    if (this.#listeners.has(id)) this.#write({ $case: 'credit', value: { subscription: id, creditBytes } });
  }

  /** Asks for the new records of a subscription without a start offset. */
  demand(id: number, demand: Omit<TailDemand, 'subscription'>): void {
    if (!this.#listeners.has(id)) return;
    const value = { subscription: id, ...demand };
    if (this.#call.isUp) this.#write({ $case: 'demand', value });
    else this.#demands.set(id, value);
  }

  unsubscribe(id: number): void {
    this.#demands.delete(id);
    if (this.#listeners.delete(id)) this.#write({ $case: 'unsubscribe', value: { subscription: id } });
  }

  close(): void {
    this.#call.close();
    this.#lost(new StorageError('UNAVAILABLE', 'the connection was closed'));
  }

  #onResponse({ ends, records, failures }: TailResponse): void {
    if (!this.#isEstablished) this.#onEstablished();
    for (const { subscription, page, from, next, end, filter, omittedBytes } of records) {
      const listener = this.#listeners.get(subscription);
      listener?.onRecords?.({ from, records: decodePage(page), next, end, filter, omittedBytes, bytes: page.length });
    }
    for (const { subscription, end } of ends) this.#listeners.get(subscription)?.onEnd(end);
    for (const { subscription, code, message } of failures) {
      const listener = this.#listeners.get(subscription);
      this.#listeners.delete(subscription);
      listener?.onError(storageError(code, message));
    }
  }

  #isEstablished = false;

  /** Sends the queued subscriptions after the stream's first message. */
  #onEstablished(): void {
    this.#isEstablished = true;
    for (const [id, listener] of this.#listeners) this.#request(id, listener);
    for (const value of this.#demands.values()) this.#write({ $case: 'demand', value });
    this.#demands.clear();
  }

  #request(subscription: number, { shard, from, creditBytes = 0 }: TailListener): void {
    this.#write({ $case: 'subscribe', value: { subscription, shard, from, creditBytes } });
  }

  #write(body: NonNullable<TailRequest['body']>): void {
    if (this.#call.isUp) this.#call.write({ body }, () => {});
  }

  #lost(error: StorageError): void {
    this.#isEstablished = false;
    const listeners = [...this.#listeners.values()];
    this.#listeners.clear();
    this.#demands.clear();
    for (const listener of listeners) listener.onError(error);
  }
}
