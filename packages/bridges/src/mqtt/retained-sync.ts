// Sends the retained messages that the other side has missed: those of QoS 0 are not queued while it is offline.
//
//   - It sends what has changed since the other side was last known to be up to date; everything, where that has lost
//     its session or a filter is new.
//   - It sends after the backlog, which may hold older states, and leaves out what the backlog has brought.
//   - PINGRESP confirms that the other side has read what was sent before.

import { hash } from 'node:crypto';
import type { BridgeSessions, PublishPacket, RetainedState } from '@robustmq/mqtt-broker/client';
import type { Clock } from '@robustmq/stdx/clock';
import { nextTurn, pause } from '@robustmq/stdx/pause';
import type { QueueRecords, RetainedRecord } from '../contract/queue-records.js';
import type { ClientConnection } from '../link/client-connection.js';
import { clientIdOf } from '../link/own-session.js';

/** Outlasts the connections of a bridge. */
export interface RetainedHistory {
  /** Newer than the stored one. */
  record: RetainedRecord | undefined;
  /** Connections in a row that have ended after something was sent again, and before it was confirmed. */
  failures: number;
}

export interface RetainedSyncDeps {
  readonly clock: Clock;
  readonly sessions: BridgeSessions;
  readonly records: QueueRecords;
  readonly history: RetainedHistory;
  readonly line: ClientConnection;
  readonly signal: AbortSignal;
}

/** Where messages go. */
export interface RetainedSink {
  readonly hasRoom: boolean;
  sendRetained(state: RetainedState): void;
}

export const NOTHING_SYNCED: RetainedRecord = { syncedMs: 0, filters: [] };

const LOOK_MS = 1000;
const ROOM_MS = 20;
/** A message that was published so long ago has reached the bridge. */
const ARRIVED_MS = 250;
const STORE_MS = 60_000;
/** Beyond this many topics of a backlog, a state may be sent twice. */
const SENT_MAX = 100_000;
/** The other side may close the connection because of one of the messages: that must not stop the bridge. */
const FAILURES_MAX = 3;

const digestOf = ({ payload }: Pick<PublishPacket, 'payload'>): string => hash('sha1', payload, 'base64');

/** A record without filters says that the other side has lost all, whatever is stored. */
const isNewer = (stored: RetainedRecord | undefined, { syncedMs, filters }: RetainedRecord): boolean =>
  filters.length > 0 && stored !== undefined && stored.syncedMs > syncedMs;

export class RetainedSync {
  readonly #name: string;
  readonly #filters: readonly string[];
  readonly #deps: RetainedSyncDeps;
  /** By topic, the last retained payload of the backlog; undefined once the other side is up to date. */
  #sent: Map<string, string> | undefined = new Map();
  #hasPassed = false;

  constructor(name: string, filters: readonly string[], deps: RetainedSyncDeps) {
    this.#name = name;
    this.#filters = filters;
    this.#deps = deps;
  }

  /** Called with each retained message that passes, in either direction. */
  note(packet: PublishPacket, way: 'out' | 'in'): void {
    this.#hasPassed = true;
    if (way === 'out' && this.#sent !== undefined && this.#sent.size < SENT_MAX)
      this.#sent.set(packet.topicName, digestOf(packet));
  }

  /** Resolves when the other side is up to date, or the connection has ended. Errors: MetaError, StorageError. */
  async catchUp(sink: RetainedSink, { sessionPresent }: { readonly sessionPresent: boolean }): Promise<void> {
    const { clock, sessions, records, history, signal } = this.#deps;
    if (!sessionPresent) history.record = NOTHING_SYNCED;
    const connectedMs = clock.wallTime();
    do await pause(clock, LOOK_MS, signal);
    while (!signal.aborted && ((await sessions.oldestQueuedMs(clientIdOf(this.#name))) ?? connectedMs) < connectedMs);
    if (signal.aborted) return;
    const stored = await records.getRetained(this.#name);
    // another node may have had the bridge meanwhile
    const known = history.record === undefined || isNewer(stored, history.record) ? stored : history.record;
    const beganMs = clock.wallTime();
    if (history.failures < FAILURES_MAX && (await this.#sendAll(sink, known)) > 0) {
      history.failures++;
      await this.#confirmed();
    }
    if (signal.aborted) return;
    history.failures = 0;
    history.record = { syncedMs: beganMs - ARRIVED_MS, filters: this.#filters };
    this.#sent = undefined;
    await this.#store();
  }

  /** Follows how far the other side has come, until the connection ends. After catchUp(). */
  async follow(): Promise<void> {
    const { clock, history, signal } = this.#deps;
    let storedMs = clock.now();
    let isStored = true;
    while (!signal.aborted) {
      await pause(clock, LOOK_MS, signal);
      const syncedMs = clock.wallTime() - ARRIVED_MS;
      if (this.#hasPassed) {
        this.#hasPassed = isStored = false;
        await this.#confirmed();
      }
      if (!signal.aborted) history.record = { syncedMs, filters: this.#filters };
      if (isStored || (!signal.aborted && clock.now() - storedMs < STORE_MS)) continue;
      [storedMs, isStored] = [clock.now(), true];
      await this.#store();
    }
  }

  /** Returns how many messages it has sent. */
  async #sendAll(sink: RetainedSink, known: RetainedRecord | undefined): Promise<number> {
    const { clock, sessions, signal } = this.#deps;
    let count = 0;
    for (const filter of this.#filters) {
      const sinceMs = known?.filters.includes(filter) ? known.syncedMs : 0;
      for (const state of sessions.retainedSince(filter, sinceMs)) {
        if (state === undefined) await nextTurn(clock);
        else if (this.#isMissed(state, sinceMs)) {
          sink.sendRetained(state);
          count++;
        }
        while (!signal.aborted && !sink.hasRoom) await pause(clock, ROOM_MS, signal);
        if (signal.aborted) return count;
      }
    }
    return count;
  }

  #isMissed(state: RetainedState, sinceMs: number): boolean {
    if (state.publisherId === clientIdOf(this.#name)) return false; // it came from there
    if (sinceMs === 0 && state.payload.length === 0) return false; // it never had what was removed
    return this.#sent?.get(state.topicName) !== digestOf(state);
  }

  #confirmed(): Promise<void> {
    const { line, signal } = this.#deps;
    return new Promise((resolve) => {
      if (signal.aborted) return resolve();
      const done = () => {
        signal.removeEventListener('abort', done);
        resolve();
      };
      signal.addEventListener('abort', done);
      line.ping(done);
    });
  }

  /** A record that is out of date costs repetitions after a restart, and nothing else. */
  async #store(): Promise<void> {
    const { records, history } = this.#deps;
    if (history.record !== undefined) await records.putRetained(this.#name, history.record).catch(() => {});
  }
}
