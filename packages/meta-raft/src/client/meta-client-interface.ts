// The client interface of the metadata service, whether it is in-process, remote, or an external etcd.
//
// Keys are UTF-8 strings in byte order, and values are bytes. Every change increments the revision. A transaction is
// one change.

export interface KeyValue {
  readonly key: string;
  readonly value: Buffer;
  /** The revisions at which the key was created and last modified. */
  readonly createRevision: number;
  readonly modRevision: number;
  /** 1 at creation, incremented by every change. */
  readonly version: number;
  /** The lease whose expiry deletes the key, if any. */
  readonly lease: LeaseId | undefined;
}

/** A 64-bit lease id as a decimal string, because it may exceed the safe integer range. */
export type LeaseId = string;

/** One key, or all keys with a prefix. An empty prefix selects all keys. */
export type KeySelector = { readonly key: string } | { readonly prefix: string };

export interface CallOptions {
  /** Aborts the call with the signal's reason. The operation may still take effect. */
  readonly signal?: AbortSignal;
}

export interface RangeOptions extends CallOptions {
  /** The revision to read at. Defaults to the latest. */
  readonly revision?: number;
  /** The maximum number of keys to return. Unlimited by default. */
  readonly limit?: number;
  /** Returns only keys after this one, for pagination. */
  readonly after?: string;
  /** `linearizable` (default) sees every change acknowledged before the call; `serializable` may lag. */
  readonly consistency?: 'linearizable' | 'serializable';
}

export interface RangeResult {
  readonly revision: number;
  readonly kvs: readonly KeyValue[];
  /** The number of matching keys, regardless of the limit. */
  readonly count: number;
}

export type Compare = { readonly key: string } & (
  | {
      readonly target: 'version' | 'createRevision' | 'modRevision';
      readonly is: 'equal' | 'notEqual' | 'less' | 'greater';
      readonly than: number;
    }
  | { readonly target: 'value'; readonly is: 'equal' | 'notEqual' | 'less' | 'greater'; readonly than: Uint8Array }
);

/**
 * Returns a condition that holds if the key has not changed since it was read. `found` is undefined if the key was
 * absent.
 */
export function unchanged(key: string, found: Pick<KeyValue, 'modRevision'> | undefined): Compare {
  return { key, target: 'modRevision', is: 'equal', than: found?.modRevision ?? 0 };
}

export type Operation =
  | { readonly put: { readonly key: string; readonly value: Uint8Array; readonly lease?: LeaseId } }
  | { readonly delete: KeySelector }
  | { readonly get: KeySelector };

export type OperationResult =
  | { readonly put: { readonly previous: KeyValue | undefined } }
  | { readonly delete: { readonly deleted: number } }
  | { readonly get: { readonly kvs: readonly KeyValue[] } };

export interface Transaction {
  /** Conditions that must all hold. An empty list always holds. */
  readonly when: readonly Compare[];
  readonly then: readonly Operation[];
  readonly otherwise?: readonly Operation[];
}

export interface TransactionResult {
  readonly succeeded: boolean;
  readonly revision: number;
  readonly results: readonly OperationResult[];
}

export interface Lease {
  readonly id: LeaseId;
  readonly ttlMs: number;
}

export type WatchEvent =
  | { readonly type: 'put'; readonly kv: KeyValue }
  | { readonly type: 'delete'; readonly key: string; readonly modRevision: number };

/** The events of one or more complete revisions, in order. */
export interface WatchBatch {
  readonly revision: number;
  readonly events: readonly WatchEvent[];
}

export interface WatchOptions extends CallOptions {
  /** The first revision to deliver. Defaults to the next revision. */
  readonly fromRevision?: number;
}

/**
 * A client of the metadata service. All calls reject with a MetaError, such as UNAVAILABLE (no reachable leader; retry
 * later), DEADLINE (unknown outcome), COMPACTED (list the keys again), LEASE_NOT_FOUND or INVALID.
 */
export interface MetaClient {
  get(key: string, options?: RangeOptions): Promise<KeyValue | undefined>;
  range(selector: KeySelector, options?: RangeOptions): Promise<RangeResult>;
  put(
    key: string,
    value: Uint8Array,
    options?: CallOptions & { readonly lease?: LeaseId },
  ): Promise<{ readonly revision: number }>;
  delete(
    selector: KeySelector,
    options?: CallOptions,
  ): Promise<{ readonly revision: number; readonly deleted: number }>;
  transact(transaction: Transaction, options?: CallOptions): Promise<TransactionResult>;
  /** Grants a lease. Its keys are deleted `ttlMs` after the last keep-alive. The service may round a small TTL up. */
  grantLease(ttlMs: number, options?: CallOptions): Promise<Lease>;
  /**
   * Renews a lease. Rejects with LEASE_NOT_FOUND if it has expired; its keys are then deleted, and a new lease is
   * needed.
   */
  keepLeaseAlive(id: LeaseId, options?: CallOptions): Promise<{ readonly ttlMs: number }>;
  revokeLease(id: LeaseId, options?: CallOptions): Promise<void>;
  /**
   * Yields every change to the selected keys exactly once and in order, across reconnects. Ends when the signal aborts
   * or the consumer returns. Throws COMPACTED if it lags beyond the retained history.
   */
  watch(selector: KeySelector, options?: WatchOptions): AsyncIterable<WatchBatch>;
  close(): Promise<void>;
}
