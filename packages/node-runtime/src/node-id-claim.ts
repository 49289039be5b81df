// Claims a node id by writing the key `nodes/<id>` under a lease.
//
// At most one process is registered under a node id. The key is written only if it is absent, belongs to this process,
// or belongs to an earlier process on the same data directory. That process must be dead, because this one
// holds the directory lock, unless the directory is a copy.

import { type KeyValue, type LeaseId, type MetaClient, MetaError, unchanged } from '@robustmq/meta-raft/client';
import type { Clock } from '@robustmq/stdx/clock';
import { type Moment, momentOf } from '@robustmq/stdx/dual-clock-timestamp';
import type { Logger } from '@robustmq/stdx/logger';
import { RuntimeError } from './errors.js';
import { decodeNodeRecord, encodeNodeRecord, type NodeRecord, nodeKey } from './node-registration-record.js';
import { limitedSignal } from './timeout-signal.js';

export const LEASE_TTL_MS = 10_000;
/** The limit on retries when the key changes concurrently. */
const ATTEMPTS_MAX = 10;

export interface NodeIdClaimDeps {
  readonly meta: MetaClient;
  readonly clock: Clock;
  readonly log: Logger;
  /** Reports what the claim is waiting for. */
  readonly note: (waitingFor: string) => void;
  /**
   * Whether the registered process with this data directory's id has exited. It may instead be running on a copy of the
   * directory. By default, it is assumed to have exited.
   */
  readonly hasExited?: ((holder: NodeRecord) => Promise<boolean>) | undefined;
}

export interface ClaimOptions {
  /** How long to wait for the lease of another holder to expire, in milliseconds. */
  readonly waitMs: number;
  readonly signal: AbortSignal | undefined;
}

export class NodeIdClaim {
  readonly #deps: NodeIdClaimDeps;
  readonly #ttlMs: number;
  readonly #key: string;
  #record: NodeRecord;

  constructor(record: NodeRecord, ttlMs: number, deps: NodeIdClaimDeps) {
    this.#record = record;
    this.#ttlMs = ttlMs;
    this.#deps = deps;
    this.#key = nodeKey(record.nodeId);
  }

  get record(): NodeRecord {
    return this.#record;
  }

  /**
   * Writes the record under a new lease. Returns the lease and the time at which it was requested. Throws
   * NODE_ID_TAKEN, MetaError, or the signal's reason.
   */
  async acquire({ waitMs, signal }: ClaimOptions): Promise<{ readonly lease: LeaseId; readonly sent: Moment }> {
    const { meta, clock } = this.#deps;
    const untilMs = clock.now() + waitMs;
    for (let attempt = 0; attempt < ATTEMPTS_MAX; attempt++) {
      const isReplaceable = (holder: NodeRecord | undefined) => this.#isReplaceable(holder);
      const options = { isReplaceable, waitMs: untilMs - clock.now(), signal };
      const held = await awaitFreeNodeId(this.#record.nodeId, options, this.#deps);
      const sent = momentOf(clock);
      const { id: lease } = await meta.grantLease(this.#ttlMs, withSignal(signal));
      if (await this.#write({ expected: held, lease, signal })) return { lease, sent };
      await meta.revokeLease(lease, withSignal(signal)); // lost a race; retry
    }
    throw takenError(this.#record.nodeId, undefined);
  }

  /**
   * Updates the record under its lease. Throws NODE_ID_TAKEN if another process owns the key. If the lease has expired,
   * the next heartbeat detects that and registers again with this record.
   */
  async rewrite(record: NodeRecord, lease: LeaseId): Promise<void> {
    this.#record = record;
    for (let attempt = 0; attempt < ATTEMPTS_MAX; attempt++) {
      const held = await this.#deps.meta.get(this.#key);
      if (!held) return;
      const holder = decodeNodeRecord(held.value);
      if (!this.#isOurs(holder)) throw takenError(this.#record.nodeId, holder);
      try {
        if (await this.#write({ expected: held, lease, signal: undefined })) return;
      } catch (error) {
        if (error instanceof MetaError && error.code === 'LEASE_NOT_FOUND') return;
        throw error;
      }
    }
    throw takenError(this.#record.nodeId, undefined);
  }

  async #isReplaceable(holder: NodeRecord | undefined): Promise<boolean> {
    if (!holder || !this.#isOurs(holder)) return false;
    return holder.incarnation === this.#record.incarnation || ((await this.#deps.hasExited?.(holder)) ?? true);
  }

  /** Whether this process wrote the record, or another process whose data directory has the same id. */
  #isOurs(holder: NodeRecord | undefined): boolean {
    if (!holder) return false;
    const { incarnation, dataDirectoryId } = this.#record;
    if (holder.incarnation === incarnation) return true;
    return dataDirectoryId !== undefined && holder.dataDirectoryId === dataDirectoryId;
  }

  /** Returns false if the key has changed since it was read. */
  async #write({ expected, lease, signal }: WriteOptions): Promise<boolean> {
    const key = this.#key;
    const { succeeded } = await this.#deps.meta.transact(
      {
        when: [unchanged(key, expected)],
        then: [{ put: { key, value: encodeNodeRecord(this.#record), lease } }],
      },
      withSignal(signal),
    );
    return succeeded;
  }
}

export interface FreeIdOptions {
  /** Whether this process may take the id from its holder. The holder is undefined if its record is unreadable. */
  readonly isReplaceable: (holder: NodeRecord | undefined) => boolean | Promise<boolean>;
  /** How long to wait for the lease of another holder to expire. Default: a little longer than its TTL. */
  readonly waitMs?: number;
  readonly signal: AbortSignal | undefined;
}

/**
 * Waits until no other process is registered under the id. It only reads, and returns the key if it is replaceable.
 * Throws NODE_ID_TAKEN, MetaError, or the signal's reason. @internal
 */
export async function awaitFreeNodeId(
  nodeId: number,
  { isReplaceable, waitMs = (4 * LEASE_TTL_MS) / 3, signal }: FreeIdOptions,
  deps: NodeIdClaimDeps,
): Promise<KeyValue | undefined> {
  const { meta, clock, log, note } = deps;
  const key = nodeKey(nodeId);
  const untilMs = clock.now() + waitMs;
  for (;;) {
    const { kvs, revision } = await meta.range({ key }, withSignal(signal));
    const [held] = kvs;
    const holder = held && decodeNodeRecord(held.value);
    if (!held || (await isReplaceable(holder))) return held;
    const leftMs = untilMs - clock.now();
    if (leftMs <= 0) throw takenError(nodeId, holder);
    const text = `node ${nodeId} is registered by ${describeHolder(holder)}`;
    note(text);
    log.warn({ waitMs: Math.round(leftMs) }, `${text}; waiting for that registration to expire`);
    await waitUntilDeleted(key, { fromRevision: revision + 1, leftMs, signal }, deps);
  }
}

async function waitUntilDeleted(
  key: string,
  { fromRevision, leftMs, signal }: WaitOptions,
  { meta, clock }: NodeIdClaimDeps,
): Promise<void> {
  const limit = limitedSignal({ afterMs: leftMs, clock, signal });
  try {
    for await (const { events } of meta.watch({ key }, { fromRevision, signal: limit.signal })) {
      if (events.some(({ type }) => type === 'delete')) return;
    }
  } catch (error) {
    if (error instanceof MetaError && error.code === 'COMPACTED') return; // the caller reads the key again
    if (!limit.signal.aborted || signal?.aborted) throw error;
  } finally {
    limit.end();
  }
}

function takenError(nodeId: number, holder: NodeRecord | undefined): RuntimeError {
  return new RuntimeError(
    'NODE_ID_TAKEN',
    `node ${nodeId} is registered by ${describeHolder(holder)}, which is still running. Give this node another node_id, or stop the other process`,
  );
}

interface WriteOptions {
  /** The key as it was last read; undefined if it was absent. */
  readonly expected: KeyValue | undefined;
  readonly lease: LeaseId;
  readonly signal: AbortSignal | undefined;
}

interface WaitOptions {
  /**
   * The watch starts after the revision of the read. The revision that wrote the key may already have been compacted.
   */
  readonly fromRevision: number;
  readonly leftMs: number;
  readonly signal: AbortSignal | undefined;
}

function withSignal(signal: AbortSignal | undefined): { readonly signal?: AbortSignal } {
  return signal ? { signal } : {};
}

function describeHolder(holder: NodeRecord | undefined): string {
  if (!holder) return 'another process';
  return `another process (${holder.addresses['grpc'] ?? 'address unknown'}, started ${holder.startedAt})`;
}
