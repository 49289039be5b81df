// Runs the topic table on the watching broker: maintains the uptime clock, polls peers, sweeps and saves.

import { ageOf, type Timer } from '@robustmq/stdx/clock';
import { errorMessage } from '@robustmq/stdx/coded-error';
import { waitAtMost } from '@robustmq/stdx/pause';
import { SerialQueue } from '@robustmq/stdx/serial-queue';
import type { EventLog } from '../../diagnostics/event-log.js';
import { type Activity, type Peer, type Poll, sendPoll } from './activity-polls.js';
import type { AlarmStore, AlarmStoreDeps } from './alarm-store.js';
import type { SilenceReport, WatchedQuery, WatchedTopics } from './silence-report.js';
import { DAY, GRACE, LEARNED } from './topic-history.js';
import { TOPICS_MAX, TopicTable } from './topic-table.js';
import { limitLookup, type WatchRule } from './watch-rules.js';

export interface SilenceMonitorDeps extends Pick<AlarmStoreDeps, 'clock' | 'logger'> {
  readonly events: Pick<EventLog, 'add'>;
  readonly store: Pick<AlarmStore, 'load' | 'save'>;
  /** Returns the peers that may have clients. */
  readonly peers: () => readonly Peer[];
  /** Starts a new second, in which each published topic is recorded again. */
  readonly nextSecond: () => void;
  /** Whether the client is connected to this broker. */
  readonly isConnected?: (client: string) => boolean;
}

/** A longer process pause or system suspend disconnects clients, like a restart. */
const PAUSE_MS_MAX = 30_000;
const CLOSE_TIMEOUT_MS = 2000;
/**
 * In seconds. After a peer's `departure`, no alarm is raised for a while, because a client may just have moved to it.
 * If a peer's topics are `unknown` for that long, the further wait counts as downtime.
 */
const TIMES = { save: 300, retry: 10, sweepMax: 10, poll: 5, departure: 30, unknown: 60 } as const;

export class SilenceMonitor {
  readonly table: TopicTable;
  isLoaded = false;
  readonly #deps: SilenceMonitorDeps;
  /** By peer: the tick of the next request, and the time and round of the last response. */
  readonly #polls = new Map<Peer, { due: number; knownUntil: number; round: number }>();
  /** The earliest tick of the next sweep and save. */
  readonly #due = { sweep: 0, save: 0 };
  #ticks = 0;
  #rules: readonly WatchRule[];
  #timer: Timer | undefined;
  #uptimeMs = 0;
  #tickedAt: { readonly nowMs: number; readonly wallMs: number };
  readonly #saves = new SerialQueue();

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

  record([topicName, client, isAtStart]: Activity, node: number): void {
    const wall = Math.floor(this.#tickedAt.wallMs / 1000);
    this.table.record(topicName, { client, node, now: this.#now, wall, isAtStart });
  }

  onResponse(peer: Peer, response: Poll & { readonly kind: 'response' }): void {
    if (!this.#polls.has(peer)) return;
    for (const activity of response.topics) this.record(activity, peer.node);
    for (const client of response.omitted) this.table.interrupt(this.#now + 1, client);
    this.#polls.set(peer, { due: 0, knownUntil: response.at, round: response.round });
  }

  configure(rules: readonly WatchRule[]): void {
    this.#rules = rules;
    this.table.configure(limitLookup(rules), this.#now);
    this.#due.sweep = 0;
  }

  /** Resolves when the change is stored. */
  async change(action: 'forget' | 'resume', filter: string): Promise<number> {
    if (!this.isLoaded) await this.#save();
    const count = this.table[action](filter, this.#now);
    if (count > 0) await this.#save();
    return count;
  }

  report(): SilenceReport {
    const waitingFor = [...this.#polls]
      .filter(([, { knownUntil }]) => this.#now - knownUntil > 2 * TIMES.poll)
      .map(([{ node }]) => ({ node }));
    const running = waitingFor.length > 0 ? 'paused' : 'watching';
    const state = this.#rules.length === 0 ? 'off' : this.isLoaded ? running : 'loading';
    const graceMs = Math.max(0, this.table.interruptedAt + GRACE - this.#now) * 1000;
    const dismissed = [...this.table.dismissed];
    return { state, waitingFor, graceMs, ...this.table.counts, dismissed, alarms: this.table.alarms(this.#now) };
  }

  watched(query: WatchedQuery): WatchedTopics {
    return this.table.list(query, this.#now);
  }

  /** Stops without saving, because another broker has taken over. */
  stop(): void {
    this.#timer?.cancel();
    this.#timer = undefined;
  }

  async close(): Promise<void> {
    this.stop();
    this.table.isChanged ||= this.table.size > 0; // the topics have aged
    if (this.isLoaded) await waitAtMost(this.#deps.clock, CLOSE_TIMEOUT_MS, this.#save()).catch(() => {}); // logged
  }

  #tick(): void {
    const { clock, nextSecond } = this.#deps;
    const { table } = this;
    const deferredMs = this.#timer?.deferredMs ?? 0; // time in which the process ran
    this.#ticks += Math.floor(deferredMs / 1000);
    this.#timer = clock.setTimer(1000, () => this.#tick(), this.#polls.size === 0 ? 'deferrable' : 'aligned');
    const before = this.#tickedAt;
    const nowMs = clock.now();
    const wallMs = clock.wallTime();
    this.#tickedAt = { nowMs, wallMs };
    const isUnknown = [...this.#polls.values()].some(({ knownUntil }) => this.#now - knownUntil > TIMES.unknown);
    if (!isUnknown) this.#uptimeMs += Math.min(nowMs - before.nowMs, 2000 + deferredMs); // excludes pauses
    const now = this.#now;
    const elapsedMs = Math.max(nowMs - before.nowMs, ageOf(clock, before.wallMs));
    if ((isUnknown || elapsedMs > PAUSE_MS_MAX + deferredMs) && table.size > 0) table.interruptedAt = now + 1;
    if (++this.#ticks % TIMES.save === 0) table.isChanged ||= table.size > 0;
    nextSecond();
    if (this.isLoaded) this.#poll(now);
    if (this.isLoaded && this.#ticks >= this.#due.sweep) this.#sweep(now);
    // #save() handles and retries its own failure, so this never rejects unhandled.
    if ((!this.isLoaded || table.isChanged) && this.#ticks >= this.#due.save) void this.#save();
  }

  #poll(now: number): void {
    const peers = this.#rules.length === 0 ? [] : this.#deps.peers();
    this.table.capacity = TOPICS_MAX * (1 + peers.length);
    for (const peer of this.#polls.keys()) {
      if (peers.includes(peer)) continue;
      this.#polls.delete(peer);
      this.table.interrupt(now + 1, peer.node);
      this.#due.sweep = this.#ticks + TIMES.departure;
    }
    for (const peer of peers) {
      const poll = this.#polls.get(peer) ?? { due: 0, knownUntil: now - 2, round: 0 };
      if (this.#ticks < poll.due) continue;
      this.#polls.set(peer, { ...poll, due: this.#ticks + TIMES.poll });
      sendPoll(peer, { kind: 'request', at: now, confirmed: poll.round, rules: this.#rules });
    }
  }

  #sweep(now: number): void {
    // A short configured limit is checked more often, unless the table is large.
    const shortest = Math.min(...this.#rules.map(({ limit }) => (limit > LEARNED ? limit : DAY)));
    this.#due.sweep = this.#ticks + Math.min(Math.max(shortest / 10, this.table.size / 1000), TIMES.sweepMax);
    const knownUntil = Math.min(now, ...Array.from(this.#polls.values(), (poll) => poll.knownUntil));
    for (const [topic, { client, limit = 0 }] of this.table.sweep(now, knownUntil, this.#deps.isConnected)) {
      const time = limit < 120 ? `${limit} s` : `${Math.floor(limit / 60)} min`;
      this.#deps.events.add('silent', { client, topic, reason: `no message for ${time}` });
    }
  }

  /** Queues a save of the changes, which first loads the table if necessary. Errors: StorageError. */
  #save(): Promise<void> {
    const { store, logger } = this.#deps;
    this.#due.save = Number.POSITIVE_INFINITY; // until this one has finished
    const saved = this.#saves.run(async () => {
      if (!this.isLoaded) await store.load(this.table, () => this.#now);
      this.isLoaded ||= this.#timer !== undefined; // unless it was stopped meanwhile
      if (this.isLoaded && this.table.isChanged) {
        this.table.isChanged = false;
        await store.save(this.table, this.#now);
      }
      this.#due.save = this.#ticks + Math.min(this.table.size / 2000, TIMES.retry); // a large table is saved less often
    });
    saved.catch((error: unknown) => {
      this.table.isChanged = true;
      this.#due.save = this.#ticks + TIMES.retry;
      logger.warn({ error: errorMessage(error) }, 'the topic history cannot be read or stored; retrying');
    });
    return saved;
  }
}
