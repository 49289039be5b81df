// Claims a node id by writing the key `nodes/<id>` under a lease.
//
// At most one process is registered under a node id. The key is written only if it is absent, belongs to this process,
// or belongs to an earlier process on the same data directory. The earlier process must be dead, because this process
// holds the directory lock.

import { type KeyValue, type LeaseId, type MetaClient, MetaError, unchanged } from '@robustmq/meta-raft/client';
import type { Clock } from '@robustmq/stdx/clock';
import { type Moment, momentOf } from '@robustmq/stdx/dual-clock-timestamp';
import type { Logger } from '@robustmq/stdx/logger';
import { RuntimeError } from './errors.js';
import { decodeNodeRecord, encodeNodeRecord, type NodeRecord, nodeKey } from './node-registration-record.js';
import { limitedSignal } from './timeout-signal.js';

/** The limit on retries when the key changes concurrently. */
const ATTEMPTS_MAX = 10;

export interface NodeIdClaimDeps {
  readonly meta: MetaClient;
  readonly clock: Clock;
  readonly log: Logger;
  /** Reports what the claim is waiting for. */
  readonly note: (waitingFor: string) => void;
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
      const { kvs, revision } = await meta.range({ key: this.#key }, withSignal(signal));
      const [held] = kvs;
      const holder = held && decodeNodeRecord(held.value);
      if (held && !this.#isOurs(holder)) {
        const leftMs = untilMs - clock.now();
        if (leftMs <= 0) throw this.#takenError(holder);
        await this.#waitUntilGone(held, { fromRevision: revision + 1, leftMs, signal });
        continue;
      }
      const sent = momentOf(clock);
      const { id: lease } = await meta.grantLease(this.#ttlMs, withSignal(signal));
      if (await this.#write({ over: held, lease, signal })) return { lease, sent };
      await meta.revokeLease(lease, withSignal(signal)); // lost a race; retry
    }
    throw this.#takenError(undefined);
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
      if (!this.#isOurs(holder)) throw this.#takenError(holder);
      try {
        if (await this.#write({ over: held, lease, signal: undefined })) return;
      } catch (error) {
        if (error instanceof MetaError && error.code === 'LEASE_NOT_FOUND') return;
        throw error;
      }
    }
    throw this.#takenError(undefined);
  }

  /** Whether this process may overwrite the key. */
  #isOurs(holder: NodeRecord | undefined): boolean {
    if (!holder) return false;
    const { incarnation, dataDirectoryId } = this.#record;
    if (holder.incarnation === incarnation) return true;
    return dataDirectoryId !== undefined && holder.dataDirectoryId === dataDirectoryId;
  }

  /** Returns false if the key has changed since it was read. */
  async #write({ over, lease, signal }: WriteOptions): Promise<boolean> {
    const key = this.#key;
    const { succeeded } = await this.#deps.meta.transact(
      {
        when: [unchanged(key, over)],
        then: [{ put: { key, value: encodeNodeRecord(this.#record), lease } }],
      },
      withSignal(signal),
    );
    return succeeded;
  }

  async #waitUntilGone(held: KeyValue, { fromRevision, leftMs, signal }: WaitOptions): Promise<void> {
    const { meta, clock, log, note } = this.#deps;
    const who = describeHolder(decodeNodeRecord(held.value));
    const text = `node ${this.#record.nodeId} is registered by ${who}`;
    note(text);
    log.warn({ waitMs: Math.round(leftMs) }, `${text}; waiting for that registration to expire`);
    const limit = limitedSignal({ afterMs: leftMs, clock, signal });
    try {
      const changes = meta.watch({ key: this.#key }, { fromRevision, signal: limit.signal });
      for await (const { events } of changes) {
        if (events.some(({ type }) => type === 'delete')) return;
      }
    } catch (error) {
      if (!limit.signal.aborted || signal?.aborted) throw error;
    } finally {
      limit.end();
    }
  }

  #takenError(holder: NodeRecord | undefined): RuntimeError {
    const who = describeHolder(holder);
    return new RuntimeError(
      'NODE_ID_TAKEN',
      `node ${this.#record.nodeId} is registered by ${who}, which is still running. Give this node another node_id, or stop the other process`,
    );
  }
}

interface WriteOptions {
  readonly over: KeyValue | undefined;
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
