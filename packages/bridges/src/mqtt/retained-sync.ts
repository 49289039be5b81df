// Sends the retained messages that the remote broker has missed. It misses QoS 0 messages while it is offline, because
// they are not queued.
//
//   - The sync sends the changes since the last confirmed sync. If the remote session was lost or a filter is new, it
//     sends everything.
//   - A clean session does not show whether the remote broker has lost its state. If topics are routed both ways, the
//     sync sends the changes, fetches the remote values, and then sends the local ones that these have not replaced.
//   - The sync runs after the backlog, because the backlog may contain older retained values. It skips values that the
//     backlog has already delivered.
//   - A PINGRESP confirms that the remote broker has read everything sent before the PINGREQ.

import { hash } from 'node:crypto';
import type { BridgeSessions, PublishPacket, RetainedState } from '@robustmq/mqtt-broker/client';
import { type Clock, rebased } from '@robustmq/stdx/clock';
import { nextTurn, pause } from '@robustmq/stdx/pause';
import type { ClientConnection } from '../client/client-connection.js';
import type { QueueRecords, RetainedRecord } from '../contract/queue-metadata-records.js';
import { clientIdOf } from '../queue/local-session.js';

/** State that persists across reconnects. */
export interface RetainedHistory {
  /** The in-memory record, which is usually newer than the stored one. */
  record: RetainedRecord | undefined;
  /** The number of consecutive connections that closed before a sync was confirmed. */
  failures: number;
}

export interface RetainedSyncDeps {
  readonly clock: Clock;
  readonly sessions: BridgeSessions;
  readonly records: QueueRecords;
  readonly history: RetainedHistory;
  readonly remote: ClientConnection;
  readonly signal: AbortSignal;
}

/** The destination of the retained messages. */
export interface RetainedSink {
  readonly hasCapacity: boolean;
  sendRetained(state: RetainedState): void;
}

export const NOTHING_SYNCED: RetainedRecord = { syncedMs: 0, filters: [] };

const POLL_MS = 1000;
const BACKPRESSURE_POLL_MS = 20;
/** A message is assumed to reach the bridge within this time after it is published. */
const ARRIVED_MS = 250;
/** MQTT does not mark the end of the retained messages. It is assumed after a pause, or after this time. */
const FETCH_MS_MAX = 60_000;
const STORE_MS = 60_000;
/** The maximum number of backlog topics that are tracked. For further topics, a retained message may be sent twice. */
const SENT_MAX = 100_000;
/** The sync is skipped after this many failures, so that a poison message cannot block the bridge. */
const FAILURES_MAX = 3;

const digestOf = ({ payload }: Pick<PublishPacket, 'payload'>): string => hash('sha1', payload, 'base64');

/** A record without filters means that the remote broker lost its state. Such a record overrides the stored one. */
const isNewer = (stored: RetainedRecord | undefined, { syncedMs, filters }: RetainedRecord): boolean =>
  filters.length > 0 && stored !== undefined && stored.syncedMs > syncedMs;

export class RetainedSync {
  readonly #name: string;
  readonly #filters: readonly string[];
  readonly #deps: RetainedSyncDeps;
  /** For each topic, a digest of the last retained payload in the backlog. Undefined once the sync is complete. */
  #sent: Map<string, string> | undefined = new Map();
  #hasRelayed = false;
  #received = 0;

  constructor(name: string, filters: readonly string[], deps: RetainedSyncDeps) {
    this.#name = name;
    this.#filters = filters;
    this.#deps = deps;
  }

  /** Records a retained message that is relayed in either direction. */
  record(packet: PublishPacket, direction: 'out' | 'in'): void {
    this.#hasRelayed = true;
    if (direction === 'in') this.#received++;
    else this.#onSent(packet);
  }

  #onSent(packet: Pick<PublishPacket, 'topicName' | 'payload'>): void {
    if (this.#sent !== undefined && this.#sent.size < SENT_MAX) this.#sent.set(packet.topicName, digestOf(packet));
  }

  /** Resolves when the remote broker is up to date or the connection has closed. Errors: MetaError, StorageError. */
  async catchUp(
    sink: RetainedSink,
    { sessionPresent }: { readonly sessionPresent: boolean },
    fetchRemote?: () => Promise<void>,
  ): Promise<void> {
    const { clock, sessions, records, history, signal } = this.#deps;
    if (!sessionPresent && fetchRemote === undefined) history.record = NOTHING_SYNCED;
    const connectedMs = clock.wallTime();
    const isBacklog = (queuedMs = connectedMs) => rebased(clock, queuedMs) < rebased(clock, connectedMs);
    do await pause(clock, POLL_MS, signal);
    while (!signal.aborted && isBacklog(await sessions.oldestQueuedMs(clientIdOf(this.#name))));
    if (signal.aborted) return;
    const stored = await records.getRetained(this.#name);
    // Another node may have owned the bridge in the meantime.
    const known = history.record === undefined || isNewer(stored, history.record) ? stored : history.record;
    const startMs = clock.wallTime();
    const synced = { syncedMs: startMs - ARRIVED_MS, filters: this.#filters };
    await this.#sendConfirmed(sink, known);
    if (fetchRemote !== undefined && !signal.aborted) {
      history.record = synced;
      await fetchRemote();
      await this.#fetched();
      if (!signal.aborted) await this.#sendConfirmed(sink, undefined);
    }
    if (signal.aborted) return;
    history.failures = 0;
    history.record = synced;
    this.#sent = undefined;
    await this.#store();
  }

  /** Advances the sync time until the connection closes. Must be called after catchUp(). */
  async follow(): Promise<void> {
    const { clock, history, signal } = this.#deps;
    let storedMs = clock.now();
    let isStored = true;
    while (!signal.aborted) {
      await pause(clock, POLL_MS, signal);
      const syncedMs = clock.wallTime() - ARRIVED_MS;
      if (this.#hasRelayed) {
        this.#hasRelayed = false;
        isStored = false;
        await this.#confirmed();
      }
      if (!signal.aborted) history.record = { syncedMs, filters: this.#filters };
      if (isStored || (!signal.aborted && clock.now() - storedMs < STORE_MS)) continue;
      storedMs = clock.now();
      isStored = true;
      await this.#store();
    }
  }

  async #sendConfirmed(sink: RetainedSink, known: RetainedRecord | undefined): Promise<void> {
    const { history, signal } = this.#deps;
    if (history.failures >= FAILURES_MAX || (await this.#sendAll(sink, known)) === 0) return;
    history.failures++;
    await this.#confirmed();
    if (!signal.aborted) history.failures--;
  }

  async #fetched(): Promise<void> {
    const { clock, signal } = this.#deps;
    const endMs = clock.now() + FETCH_MS_MAX;
    for (let before = -1; before !== this.#received && clock.now() < endMs; ) {
      before = this.#received;
      await pause(clock, POLL_MS, signal);
      await this.#confirmed();
    }
  }

  /** Returns the number of messages sent. */
  async #sendAll(sink: RetainedSink, known: RetainedRecord | undefined): Promise<number> {
    const { clock, sessions, signal } = this.#deps;
    let count = 0;
    for (const filter of this.#filters) {
      const sinceMs = known?.filters.includes(filter) ? lowestSince(clock, known.syncedMs) : 0;
      for (const state of sessions.retainedSince(filter, sinceMs)) {
        if (state === undefined) await nextTurn(clock);
        else if (this.#isMissed(state, sinceMs)) {
          sink.sendRetained(state);
          this.#onSent(state);
          count++;
        }
        while (!signal.aborted && !sink.hasCapacity) await pause(clock, BACKPRESSURE_POLL_MS, signal);
        if (signal.aborted) return count;
      }
    }
    return count;
  }

  #isMissed(state: RetainedState, sinceMs: number): boolean {
    if (state.publisherId === clientIdOf(this.#name)) return false; // it came from the remote broker
    if (sinceMs === 0 && state.payload.length === 0) return false; // a full sync needs no deletions
    return this.#sent?.get(state.topicName) !== digestOf(state);
  }

  #confirmed(): Promise<void> {
    const { remote, signal } = this.#deps;
    return new Promise((resolve) => {
      if (signal.aborted) return resolve();
      const done = () => {
        signal.removeEventListener('abort', done);
        resolve();
      };
      signal.addEventListener('abort', done);
      remote.ping(done);
    });
  }

  /** Failures are ignored, because a stale record only causes duplicates after a restart. */
  async #store(): Promise<void> {
    const { records, history } = this.#deps;
    if (history.record !== undefined) await records.putRetained(this.#name, history.record).catch(() => {});
  }
}

/** Returns the lowest timestamp that a change after `syncedMs` can have. A backward clock step lowers it. */
function lowestSince(clock: Clock, syncedMs: number): number {
  const repeats = (clock.steps?.own ?? []).filter(({ atMs, byMs }) => atMs < syncedMs && syncedMs <= atMs - byMs);
  return Math.min(syncedMs, ...repeats.map(({ atMs }) => atMs - ARRIVED_MS));
}
