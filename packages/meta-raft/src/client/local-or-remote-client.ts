// The client of a metadata member. It uses the local node until that node is removed from the cluster, and then
// connects to the remaining members. A removed node can therefore still shut down gracefully, hand over its work and
// release its leases.
//
// A call in flight during the removal fails with an unknown outcome.

import type { BytesLike } from '@robustmq/stdx/argument-checks';
import type {
  CallOptions,
  KeySelector,
  KeyValue,
  Lease,
  LeaseId,
  MetaClient,
  PutOptions,
  RangeOptions,
  RangeResult,
  TransactionInput,
  TransactionResult,
  WatchBatch,
  WatchOptions,
} from './meta-client-interface.js';

export interface MemberClientDeps {
  readonly own: MetaClient;
  readonly isRemoved: () => boolean;
  /** Connects to the remaining members. Called once, after the removal. */
  readonly connectOthers: () => MetaClient;
}

export class MemberClient implements MetaClient {
  readonly #deps: MemberClientDeps;
  #others: MetaClient | undefined;

  constructor(deps: MemberClientDeps) {
    this.#deps = deps;
  }

  get(key: string, options?: RangeOptions): Promise<KeyValue | undefined> {
    return this.#client().get(key, options);
  }

  range(selector: KeySelector, options?: RangeOptions): Promise<RangeResult> {
    return this.#client().range(selector, options);
  }

  put(key: string, value: BytesLike, options?: PutOptions): Promise<{ readonly revision: number }> {
    return this.#client().put(key, value, options);
  }

  delete(
    selector: KeySelector | string,
    options?: CallOptions,
  ): Promise<{ readonly revision: number; readonly deleted: number }> {
    return this.#client().delete(selector, options);
  }

  transact(transaction: TransactionInput, options?: CallOptions): Promise<TransactionResult> {
    return this.#client().transact(transaction, options);
  }

  grantLease(ttlMs: number, options?: CallOptions): Promise<Lease> {
    return this.#client().grantLease(ttlMs, options);
  }

  keepLeaseAlive(id: LeaseId, options?: CallOptions): Promise<{ readonly ttlMs: number }> {
    return this.#client().keepLeaseAlive(id, options);
  }

  revokeLease(id: LeaseId, options?: CallOptions): Promise<void> {
    return this.#client().revokeLease(id, options);
  }

  watch(selector: KeySelector | string, options?: WatchOptions): AsyncIterable<WatchBatch> {
    return this.#client().watch(selector, options);
  }

  async close(): Promise<void> {
    await Promise.all([this.#deps.own.close(), this.#others?.close()]);
  }

  #client(): MetaClient {
    const { own, isRemoved, connectOthers } = this.#deps;
    if (!isRemoved()) return own;
    this.#others ??= connectOthers();
    return this.#others;
  }
}
