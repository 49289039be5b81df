import type { RequestIdentity } from './command.js';
import type { RecordWriter } from './record-change-sink.js';
import { encodeRequest, type RequestRecord, requestRecordKey } from './record-codec.js';

// These limits shape the replicated state, so they must be identical on all replicas and are not configurable.
/** The idle time, in log time, after which a client is evicted. */
const CLIENT_IDLE_MS = 3_600_000;
const CLIENTS_MAX = 20_000;
/** The number of results stored per client, which is also its limit of requests in flight. */
export const REQUESTS_PER_CLIENT_MAX = 1024;
/** The maximum number of evictions per request, which bounds the cost of one apply. */
const EVICTIONS_PER_REQUEST = 4;
/** A larger result is not stored, and a retry gets FORGOTTEN. */
export const RESULT_BYTES_MAX = 64 * 1024;

const CLIENT_ID = /^[A-Za-z0-9_-]{1,64}$/;

export type RememberedRequest =
  | { readonly kind: 'new' }
  /** The request was already applied, with this result. */
  | { readonly kind: 'applied'; readonly result: Buffer }
  /** The request is a retry, and the record of its first attempt was evicted. */
  | { readonly kind: 'forgotten' }
  | { readonly kind: 'invalid'; readonly why: string };

interface ClientEntry {
  readonly requests: Map<number, RequestRecord>;
  settledBelow: number;
  lastTimeMs: number;
}

/**
 * Deduplicates requests by storing each client's recent results. A request is applied at most once: if its record was
 * evicted, the retry is rejected. To recognize such a retry, the table compares its sequence with the client's
 * `settledBelow`. That value is stored in the client's latest record, so it survives a restart and the removal of older
 * records.
 */
export class RequestDedupTable {
  readonly #recordWriter: RecordWriter;
  /** The clients, least recently active first. The order is identical on all replicas. */
  readonly #clients = new Map<string, ClientEntry>();

  constructor(recordWriter: RecordWriter) {
    this.#recordWriter = recordWriter;
  }

  get clients(): number {
    return this.#clients.size;
  }

  find(identity: RequestIdentity): RememberedRequest {
    if (!CLIENT_ID.test(identity.client)) return { kind: 'invalid', why: 'the client id is malformed' };
    if (identity.settledBelow > identity.sequence) return { kind: 'invalid', why: 'the request settles itself' };
    if (identity.sequence >= Number.MAX_SAFE_INTEGER)
      return { kind: 'invalid', why: 'the sequence number is too large' };
    const entry = this.#clients.get(identity.client);
    const known = entry?.requests.get(identity.sequence);
    if (known) return { kind: 'applied', result: known.result };
    if (entry && identity.sequence < entry.settledBelow) return { kind: 'forgotten' }; // a late duplicate
    if (!entry && identity.attempt > 1) return { kind: 'forgotten' };
    return { kind: 'new' };
  }

  /** Stores the result of a request that was applied at `index`. */
  remember(identity: RequestIdentity, result: Buffer, at: { readonly index: number; readonly timeMs: number }): void {
    // If an unknown client sends anything but a registration, it must have been evicted. Any of its earlier requests
    // may then have been applied.
    const settledBelow = identity.attempt === 0 ? 0 : identity.sequence;
    const entry = this.#clients.get(identity.client) ?? { requests: new Map(), settledBelow, lastTimeMs: 0 };
    this.#evictIdle(at.timeMs, identity.client);
    entry.lastTimeMs = at.timeMs;
    entry.settledBelow = Math.max(entry.settledBelow, identity.settledBelow);
    this.#trim(entry);
    const draft = {
      client: identity.client,
      sequence: identity.sequence,
      index: at.index,
      timeMs: at.timeMs,
      settledBelow: entry.settledBelow,
      result,
    };
    const encoded = encodeRequest(draft);
    this.#recordWriter.put(requestRecordKey(identity.client, identity.sequence), encoded);
    entry.requests.set(identity.sequence, { crc: encoded.crc, ...draft });
    this.#clients.delete(identity.client);
    this.#clients.set(identity.client, entry); // moves it to the end
  }

  /** Loads one stored request. Call finishLoading() after the last one. */
  load(record: RequestRecord): void {
    this.#recordWriter.count(record.crc);
    const entry = this.#clients.get(record.client) ?? { requests: new Map(), settledBelow: 0, lastTimeMs: 0 };
    entry.requests.set(record.sequence, record);
    entry.settledBelow = Math.max(entry.settledBelow, record.settledBelow);
    entry.lastTimeMs = Math.max(entry.lastTimeMs, record.timeMs);
    this.#clients.set(record.client, entry);
  }

  /** Sorts clients and their requests back into apply order. */
  finishLoading(): void {
    const ordered = [...this.#clients].map(([client, entry]) => {
      const requests = [...entry.requests.values()].sort((a, b) => a.index - b.index);
      return { client, entry, requests, lastIndex: requests.at(-1)?.index ?? 0 };
    });
    ordered.sort((a, b) => a.lastIndex - b.lastIndex);
    this.#clients.clear();
    for (const { client, entry, requests } of ordered) {
      entry.requests.clear();
      for (const request of requests) entry.requests.set(request.sequence, request);
      this.#clients.set(client, entry);
    }
  }

  /**
   * Frees a slot by dropping settled requests. If the client is at its limit, the oldest request is dropped too, and
   * counts as settled from then on. The scan stops at the first request that must stay, because a full scan would visit
   * all of the client's requests in flight.
   */
  #trim(entry: ClientEntry): void {
    for (const [sequence, request] of entry.requests) {
      if (sequence >= entry.settledBelow) {
        if (entry.requests.size < REQUESTS_PER_CLIENT_MAX) return;
        entry.settledBelow = sequence + 1;
      }
      this.#evict(entry, request);
    }
  }

  #evictIdle(timeMs: number, except: string): void {
    let left = EVICTIONS_PER_REQUEST;
    for (const [client, entry] of this.#clients) {
      const idle = entry.lastTimeMs + CLIENT_IDLE_MS < timeMs;
      if (left-- === 0 || (!idle && this.#clients.size < CLIENTS_MAX)) return; // later clients are more recent
      if (client === except) continue;
      for (const request of entry.requests.values()) this.#evict(entry, request);
      this.#clients.delete(client);
    }
  }

  #evict(entry: ClientEntry, request: RequestRecord): void {
    this.#recordWriter.delete(requestRecordKey(request.client, request.sequence), request.crc);
    entry.requests.delete(request.sequence);
  }
}
