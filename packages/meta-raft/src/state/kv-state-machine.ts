import { unreachable } from '@robustmq/stdx/assert';
import { BufferSlabAllocator } from '@robustmq/stdx/buffer-slab-allocator';
import { UnexpectedEnd } from '@robustmq/stdx/byte-reader';
import {
  type Command,
  type CommandBody,
  type CommandResult,
  type RangeAnswer,
  type RangeQuery,
  type Rejection,
  rejected,
} from './command.js';
import { decodeCommand } from './command-codec.js';
import type { KeyBytes } from './key-range.js';
import { LeaseTable } from './lease-table.js';
import { MvccStore } from './mvcc-store.js';
import { type Digest, noSink, type RecordSink, RecordWriter } from './record-change-sink.js';
import { decodeLease, decodeRequest, decodeVersion, type LeaseId } from './record-codec.js';
import { RESULT_BYTES_MAX, RequestDedupTable } from './request-dedup-table.js';
import { decodeResult, encodeResult } from './result-codec.js';
import { checkQuery, deleteKey, executeTransaction, leaseNotFound } from './transaction.js';

/** The state's scalar fields, which are stored in the header together with the log position. */
export interface StateHeader {
  readonly revision: number;
  readonly compactedRevision: number;
  readonly timeMs: number;
}

/** 2^63 - 1, the largest lease id etcd's clients can hold. */
const LEASE_ID_MAX = '9223372036854775807';
/** The maximum lease TTL, as in etcd: 9,000,000,000 s. */
export const LEASE_TTL_MS_MAX = 9_000_000_000_000;

/**
 * The replicated state: keys with their history, leases, and recent request results for deduplication.
 *
 * It is deterministic, with no clock, randomness or I/O. The same commands at the same indexes produce the same state,
 * results and records on every replica. Records are written to a RecordSink in order, and the state can be rebuilt from
 * them.
 */
export class MetaState {
  readonly versions: MvccStore;
  readonly leases: LeaseTable;
  readonly requests: RequestDedupTable;
  readonly #recordWriter: RecordWriter;
  /** During loading, the keys that have a lease in any of their versions. */
  readonly #loadedUnderLease = new Set<KeyBytes>();
  #timeMs = 0;

  constructor(sink: RecordSink = noSink) {
    this.#recordWriter = new RecordWriter(sink);
    this.versions = new MvccStore(this.#recordWriter);
    this.leases = new LeaseTable(this.#recordWriter);
    this.requests = new RequestDedupTable(this.#recordWriter);
  }

  /** The timestamp of the last applied command, or 0 if there is none. */
  get timeMs(): number {
    return this.#timeMs;
  }

  get header(): StateHeader {
    return {
      revision: this.versions.revision,
      compactedRevision: this.versions.compactedRevision,
      timeMs: this.#timeMs,
    };
  }

  /** Equal on replicas that applied the same log. */
  get digest(): Digest {
    return this.#recordWriter.digest;
  }

  /**
   * Applies the command in the entry at `index`. Any payload yields a result, and a rejected command changes nothing.
   */
  apply(payload: Buffer, index: number): CommandResult {
    const command = tryDecodeCommand(payload);
    if ('kind' in command) return command;
    const { identity } = command;
    if (identity) {
      if (identity.attempt === 0 && !isEmpty(command.body)) {
        return rejected('INVALID', 'A client registration must not change anything.');
      }
      const known = this.requests.find(identity);
      if (known.kind === 'applied') return decodeResult(known.result);
      if (known.kind === 'invalid') return rejected('INVALID', `The request is refused: ${known.why}.`);
      if (known.kind === 'forgotten') {
        return rejected(
          'FORGOTTEN',
          'Whether the first attempt was applied is no longer known. Read the state before trying again.',
        );
      }
    }
    // Time is monotonic, even if a command has an earlier timestamp than its predecessor.
    this.#timeMs = Math.max(this.#timeMs, command.timeMs);
    const result = this.#execute(command.body, index);
    if (identity && result.kind !== 'rejected') {
      this.requests.remember(identity, rememberable(result), { index, timeMs: this.#timeMs });
    }
    return result;
  }

  /** Reads a range. The caller ensures that the state is sufficiently up to date. */
  range(query: RangeQuery): RangeAnswer | Rejection {
    return checkQuery(this.versions, query) ?? this.versions.range(query);
  }

  /** Loads the header. Call it first when rebuilding the state from records. */
  loadHeader(header: StateHeader): void {
    this.versions.loadCompacted(header.compactedRevision);
    this.#timeMs = header.timeMs;
  }

  /** Loads one record. Versions must arrive in record key order. Throws MetaError DAMAGED. */
  loadRecord(recordKey: string, record: Buffer): void {
    if (recordKey.startsWith('v/')) {
      const version = decodeVersion(recordKey, record);
      this.versions.load(version);
      if (version.lease !== undefined) this.#loadedUnderLease.add(version.key);
    } else if (recordKey.startsWith('l/')) this.leases.load(decodeLease(recordKey, record));
    else this.requests.load(decodeRequest(recordKey, record));
  }

  /** Rebuilds the indexes that span records. Call it last. */
  finishLoading(header: StateHeader): void {
    this.versions.finishLoading(header.revision);
    this.requests.finishLoading();
    for (const key of this.#loadedUnderLease) {
      const version = this.versions.current(key);
      if (version?.lease !== undefined) this.leases.attach(version.lease, key);
    }
    this.#loadedUnderLease.clear();
  }

  #execute(body: CommandBody, index: number): CommandResult {
    switch (body.kind) {
      case 'transact': {
        const done = executeTransaction(this, body);
        if (done.outcome === 'rejected') return done.rejection;
        const { branch, answers } = done;
        return { kind: 'transacted', branch, answers, revision: this.versions.revision };
      }
      case 'grant-lease':
        return this.#grantLease(body.id, body.ttlMs, index);
      case 'revoke-lease':
        return this.#removeLease(body.id);
      case 'expire-lease': {
        const lease = this.leases.get(body.id);
        return lease?.grantIndex === body.grantIndex ? this.#removeLease(body.id) : leaseNotFound(body.id);
      }
      case 'compact':
        return this.#compact(body.revision);
      default:
        return unreachable(body);
    }
  }

  #grantLease(id: LeaseId, ttlMs: number, index: number): CommandResult {
    if (!isLeaseId(id))
      return rejected('INVALID', `The lease id ${JSON.stringify(id.slice(0, 40))} is not a number from 1 to 2^63 - 1.`);
    if (ttlMs < 1 || ttlMs > LEASE_TTL_MS_MAX) {
      return rejected('INVALID', `A ttl of ${ttlMs} ms is out of range: it is from 1 to ${LEASE_TTL_MS_MAX} ms.`);
    }
    if (this.leases.get(id)) return rejected('LEASE_EXISTS', `The lease ${id} exists already. Choose another id.`);
    this.leases.grant(id, ttlMs, index);
    return { kind: 'lease-granted', id, ttlMs, revision: this.versions.revision };
  }

  #removeLease(id: LeaseId): CommandResult {
    if (!this.leases.get(id)) return leaseNotFound(id);
    const writer = this.versions.write();
    for (const key of this.leases.keysOf(id)) {
      const version = this.versions.current(key);
      if (version) deleteKey(this, writer, version);
    }
    this.leases.remove(id);
    return { kind: 'lease-revoked', id, revision: this.versions.revision, deleted: writer.writes };
  }

  #compact(revision: number): CommandResult {
    const { versions } = this;
    if (revision > versions.revision) {
      return rejected('FUTURE_REVISION', `Revision ${revision} is in the future; the latest is ${versions.revision}.`);
    }
    if (revision <= versions.compactedRevision) {
      return rejected('COMPACTED', `History is already compacted to revision ${versions.compactedRevision}.`);
    }
    versions.compact(revision);
    return { kind: 'compacted', revision: versions.revision };
  }
}

export function isLeaseId(text: string): boolean {
  if (!/^[1-9][0-9]{0,18}$/.test(text)) return false;
  return text.length < LEASE_ID_MAX.length || text <= LEASE_ID_MAX;
}

function isEmpty(body: CommandBody): boolean {
  return body.kind === 'transact' && body.then.length === 0 && body.otherwise.length === 0;
}

/** Decodes a command, or returns a rejection if it is malformed. */
export function tryDecodeCommand(payload: Buffer): Command | Rejection {
  try {
    return decodeCommand(payload);
  } catch (error) {
    if (error instanceof RangeError || error instanceof UnexpectedEnd) {
      return rejected('INVALID', `The command cannot be read: ${error.message}.`);
    }
    throw error;
  }
}

/** An arena for stored results, which are discarded in roughly FIFO order. */
const remembered = new BufferSlabAllocator();

/** Returns the result to store for retries, or a FORGOTTEN rejection if the result is too large. */
function rememberable(result: CommandResult): Buffer {
  const bytes = encodeResult(result);
  if (bytes.length <= RESULT_BYTES_MAX) return remembered.copy(bytes);
  return encodeResult(
    rejected('FORGOTTEN', 'The request was applied, but its result was too large to keep for a retry.'),
  );
}
