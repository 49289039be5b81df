// Runs the topic table on the watching broker: maintains the uptime clock, polls peers, sweeps and saves.

import type { Clock, Timer } from '@robustmq/stdx/clock';
import { errorMessage } from '@robustmq/stdx/coded-error';
import type { Logger } from '@robustmq/stdx/logger';
import { waitAtMost } from '@robustmq/stdx/pause';
import type { EventLog } from '../diagnostics/event-log.js';
import { type Activity, type Peer, sendPoll } from './activity-polls.js';
import type { AlarmStore } from './alarm-store.js';
import type { SilenceReport } from './silence-report.js';
import { DAY, LEARNED } from './topic-history.js';
import { TOPICS_MAX, TopicTable } from './topic-table.js';
import { limitLookup, type WatchRule } from './watch-rules.js';

export interface SilenceMonitorDeps {
  readonly clock: Clock;
  readonly logger: Logger;
  readonly events: Pick<EventLog, 'add'>;
  readonly store: Pick<AlarmStore, 'load' | 'save'>;
  /** Returns the peers that may have clients. */
  readonly peers: () => readonly Peer[];
  /** Starts a new second, in which each published topic is recorded again. */
  readonly nextSecond: () => void;
  readonly onLoaded: () => void;
}

/** A longer process pause or system suspend disconnects clients, like a restart. */
const PAUSE_MS_MAX = 30_000;
const CLOSE_TIMEOUT_MS = 2000;
/**
 * In seconds. After a peer's `departure`, no alarm is raised for a while, because a client may just have moved to it.
 * If a peer's topics are `unknown` for that long, all topics count as interrupted.
 */
export const TIMES = { save: 300, retry: 10, sweepMax: 10, poll: 5, departure: 30, unknown: 60 } as const;

export class SilenceMonitor {
  readonly table: TopicTable;
  isLoaded = false;
  readonly #deps: SilenceMonitorDeps;
  /** By peer: the time of the last request, and the time and round of the last response. */
  readonly #polls = new Map<Peer, { requestedAt: number; knownUntil: number; round: number }>();
  readonly #due = { sweep: 0, save: Number(TIMES.save), storage: 0 };
  #rules: readonly WatchRule[];
  #timer: Timer | undefined;
  #uptimeMs = 0;
  #tickedAt: { readonly nowMs: number; readonly wallMs: number };
  /** The last queued load or save, until it has finished. */
  #saving: Promise<void> | undefined;

  constructor(deps: SilenceMonitorDeps, rules: readonly WatchRule[]) {
    this.#deps = deps;
    this.#rules = rules;
    this.table = new TopicTable(limitLookup(rules));
    this.#tickedAt = { nowMs: deps.clock.now(), wallMs: deps.clock.wallTime() };
    this.#timer = deps.clock.setTimer(1000, () => this.#tick()); // loads after startup
  }

  get #now(): number {
    return Math.floor(this.#uptimeMs / 1000);
  }

  record(topicName: string, client: string, node: number): void {
    this.table.record(topicName, { client, node, now: this.#now, wall: Math.floor(this.#tickedAt.wallMs / 1000) });
  }

  recordAll({ topics, omitted }: Activity, node: number): void {
    for (const [topicName, client] of topics) this.record(topicName, client, node);
    for (const client of omitted) this.table.interrupt(this.#now + 1, client);
  }

  onResponse(peer: Peer, response: Activity & { readonly at: number }): void {
    const poll = this.#polls.get(peer);
    if (poll === undefined) return;
    this.recordAll(response, peer.node);
    Object.assign(poll, { knownUntil: response.at, round: response.round });
  }

  configure(rules: readonly WatchRule[]): void {
    this.#rules = rules;
    this.table.configure(limitLookup(rules), this.#now);
    this.#due.sweep = 0;
  }

  async forget(filter: string): Promise<number> {
    if (!this.isLoaded) await this.#save();
    const count = this.table.forget(filter, this.#now);
    if (count > 0) await this.#save();
    return count;
  }

  report(): SilenceReport {
    const waitingFor = [...this.#polls]
      .filter(([, { knownUntil }]) => this.#now - knownUntil > 2 * TIMES.poll)
      .map(
        ([{ node, isHeard }, { round }]) => ({ node, reason: isHeard && !round ? 'too old' : 'unreachable' }) as const,
      );
    const running = waitingFor.length > 0 ? 'paused' : 'watching';
    const state = this.#rules.length === 0 ? 'off' : this.isLoaded ? running : 'loading';
    const graceMs = this.table.graceLeft(this.#now) * 1000;
    return { state, waitingFor, graceMs, ...this.table.counts, alarms: this.table.alarms(this.#now) };
  }

  /** Stops without saving, because another broker has taken over. */
  stop(): void {
    this.#timer?.cancel();
    this.#timer = undefined;
  }

  async close(): Promise<void> {
    this.stop();
    if (this.isLoaded) await waitAtMost(this.#deps.clock, CLOSE_TIMEOUT_MS, this.#save()).catch(() => {}); // logged
  }

  #tick(): void {
    const { clock, nextSecond } = this.#deps;
    const { table } = this;
    this.#timer = clock.setTimer(1000, () => this.#tick());
    const [before, nowMs, wallMs] = [this.#tickedAt, clock.now(), clock.wallTime()];
    this.#tickedAt = { nowMs, wallMs };
    this.#uptimeMs += Math.min(nowMs - before.nowMs, 2000); // only the time in which the process ran
    const now = this.#now;
    if (Math.max(nowMs - before.nowMs, wallMs - before.wallMs) > PAUSE_MS_MAX && table.size > 0) table.interrupt(now);
    nextSecond();
    if (this.isLoaded) this.#poll(now);
    if (this.isLoaded && now >= this.#due.sweep) this.#sweep(now);
    const hasWork = !this.isLoaded || table.isChanged || now >= this.#due.save;
    if (hasWork && this.#saving === undefined && now >= this.#due.storage) void this.#save();
  }

  #poll(now: number): void {
    const peers = this.#rules.length === 0 ? [] : this.#deps.peers();
    this.table.capacity = TOPICS_MAX * (1 + peers.length);
    for (const [peer, { knownUntil }] of this.#polls) {
      if (now - knownUntil > TIMES.unknown) this.table.interrupt(now);
      if (peers.includes(peer)) continue;
      this.#polls.delete(peer);
      this.table.interrupt(now + 1, peer.node);
      this.#due.sweep = now + TIMES.departure;
    }
    for (const peer of peers) {
      const poll = this.#polls.get(peer) ?? { requestedAt: now - 2, knownUntil: now - 2, round: 0 };
      if (poll.knownUntil < poll.requestedAt && now - poll.requestedAt < TIMES.poll) continue;
      this.#polls.set(peer, { ...poll, requestedAt: now });
      sendPoll(peer, { kind: 'request', at: now, confirmed: poll.round, rules: this.#rules });
    }
  }

  #sweep(now: number): void {
    // A short configured limit is checked more often, unless the table is large.
    const shortest = Math.min(...this.#rules.map(({ limit }) => (limit === LEARNED ? DAY : limit)));
    this.#due.sweep = now + Math.min(Math.max(shortest / 10, this.table.size / 1000), TIMES.sweepMax);
    const knownUntil = Math.min(now, ...Array.from(this.#polls.values(), (poll) => poll.knownUntil));
    for (const [topic, { client, limit = 0 }] of this.table.sweep(now, knownUntil)) {
      const time = limit < 120 ? `${limit} s` : `${Math.floor(limit / 60)} min`;
      this.#deps.events.add('silent', { client, topic, reason: `no message for ${time}` });
    }
  }

  /** Queues a save, which first loads the table if necessary. Errors: StorageError. */
  #save(): Promise<void> {
    const { store, logger, onLoaded } = this.#deps;
    const saved = (async (earlier) => {
      await earlier;
      if (!this.isLoaded) {
        await store.load(this.table, () => this.#now);
        if (this.#timer === undefined) return; // stopped meanwhile
        this.isLoaded = true;
        onLoaded();
        if (!this.table.isChanged) return;
      }
      this.table.isChanged = false;
      this.#due.save = this.#now + TIMES.save;
      this.#due.storage = this.#now + Math.min(this.table.size / 2000, TIMES.retry); // a large table is saved less often
      await store.save(this.table, this.#now);
    })(this.#saving);
    const saving = saved.catch((error: unknown) => {
      this.table.isChanged = true;
      this.#due.storage = this.#now + TIMES.retry;
      logger.warn({ error: errorMessage(error) }, 'the topic history cannot be read or stored; retrying');
    });
    this.#saving = saving;
    void saving.then(() => {
      if (this.#saving === saving) this.#saving = undefined;
    });
    return saved;
  }
}
