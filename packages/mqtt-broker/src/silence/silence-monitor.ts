// Runs the topic table on the watching broker: maintains the uptime clock, polls peers, sweeps and saves.

import type { Timer } from '@robustmq/stdx/clock';
import { errorMessage } from '@robustmq/stdx/coded-error';
import { waitAtMost } from '@robustmq/stdx/pause';
import type { EventLog } from '../diagnostics/event-log.js';
import { type Activity, type Peer, Poller, type PollResponse } from './activity-polls.js';
import { AlarmPublisher, type AlarmPublisherDeps } from './alarm-publisher.js';
import type { SilenceCounts, SilenceQuery, SilenceReport } from './silence-report.js';
import { DAY, LEARNED } from './topic-history.js';
import { TOPICS_MAX, TopicTable } from './topic-table.js';
import { limitLookup, type WatchRule } from './watch-rules.js';

export interface SilenceMonitorDeps extends AlarmPublisherDeps {
  readonly events: Pick<EventLog, 'add'>;
  /** Returns the peers that may have clients, or undefined for a standalone broker. */
  readonly peers: () => readonly Peer[] | undefined;
  /** Starts a new second, in which each published topic is recorded again. */
  readonly nextSecond: () => void;
  /** Returns what was published on this broker before the table was loaded. */
  readonly takeBuffered: () => Activity;
}

const TICK_MS = 1000;
/** A longer process pause or system suspend disconnects clients, like a restart. */
const PAUSE_MS_MAX = 30_000;
const CLOSE_TIMEOUT_MS = 2000;
// In seconds:
const SAVE_INTERVAL = 300;
const RETRY_INTERVAL = 10;
const SWEEP_INTERVAL_MAX = 10;
/** No alarm is raised for this long after a peer has left, because a client may just have moved to it. */
const DEPARTURE_DELAY = 30;
/** If a peer has not responded for this long, all topics count as interrupted. */
const UNKNOWN_MAX = 60;

export class SilenceMonitor {
  readonly #deps: SilenceMonitorDeps;
  readonly #table: TopicTable;
  readonly #publisher: AlarmPublisher;
  readonly #poller = new Poller();
  #rules: readonly WatchRule[];
  #state: 'new' | 'loading' | 'running' | 'closed' = 'new';
  #loading: Promise<void> | undefined;
  #timer: Timer | undefined;
  #delayMs = 0;
  #uptimeMs = 0;
  /** Both clocks at the last update of the uptime. */
  #updated: { readonly nowMs: number; readonly wallMs: number };
  /** Reused for every topic of a second. */
  readonly #second = { client: '', node: 0, now: 0, wall: 0 };
  readonly #due = { sweep: 0, sync: 0, save: SAVE_INTERVAL, retry: 0, alarms: 0 };
  #activeAt = 0;

  constructor(deps: SilenceMonitorDeps, rules: readonly WatchRule[]) {
    this.#deps = deps;
    this.#rules = rules;
    this.#table = new TopicTable(limitLookup(rules));
    this.#publisher = new AlarmPublisher(deps, this.#table, () => this.#second.now);
    this.#updated = { nowMs: deps.clock.now(), wallMs: deps.clock.wallTime() };
    this.#schedule(TICK_MS); // loads after startup
  }

  get isRunning(): boolean {
    return this.#state === 'running';
  }

  record(topicName: string, client: string, node: number): void {
    this.#wake();
    const second = this.#second;
    second.client = client;
    second.node = node;
    this.#activeAt = second.now;
    this.#table.record(topicName, second);
  }

  onResponse(peer: Peer, response: PollResponse): void {
    if (!this.isRunning) return;
    this.#recordAll(response, peer.node);
    this.#poller.onResponse(peer, response);
  }

  #recordAll({ topics, omitted }: Activity, node: number): void {
    for (const [topicName, client] of topics) this.record(topicName, client, node);
    for (const client of omitted) this.#table.unobserved(this.#second.now + 1, client);
  }

  configure(rules: readonly WatchRule[]): void {
    this.#wake();
    this.#rules = rules;
    this.#table.configure(limitLookup(rules), this.#second.now);
    this.#due.sweep = 0;
    if (this.isRunning) void this.#publisher.sync('all');
  }

  /** Errors: StorageError. */
  async forget(filter: string): Promise<number> {
    this.#wake();
    if (this.#state === 'new') await this.#load();
    else await this.#loading;
    const count = this.#table.forget(filter, this.#second.now);
    const error = count === 0 ? undefined : await this.#publisher.sync('changed');
    if (error !== undefined) throw error;
    return count;
  }

  get counts(): SilenceCounts {
    return this.#table.counts;
  }

  report({ limit }: SilenceQuery): SilenceReport {
    this.#wake();
    const { now } = this.#second;
    const waitingFor = this.#poller.waitingFor(now);
    const running = waitingFor.length > 0 ? 'paused' : 'watching';
    const state = this.#rules.length === 0 ? 'off' : this.isRunning ? running : 'loading';
    const graceMs = this.#table.graceLeft(now) * 1000;
    return { state, waitingFor, graceMs, ...this.counts, ...this.#table.alarms(now, limit) };
  }

  /** Stops without saving, because another broker has taken over. */
  stop(): void {
    this.#state = 'closed';
    this.#publisher.isClosed = true;
    this.#timer?.cancel();
  }

  async close(): Promise<void> {
    const { isRunning } = this;
    this.#updateUptime();
    this.stop();
    if (isRunning) await waitAtMost(this.#deps.clock, CLOSE_TIMEOUT_MS, this.#publisher.sync('all'));
  }

  #load(): Promise<void> {
    this.#state = 'loading';
    this.#loading = this.#publisher.load().then(
      () => {
        if (this.#state === 'closed') return;
        this.#state = 'running';
        this.#updateUptime();
        this.#recordAll(this.#deps.takeBuffered(), this.#deps.node);
        void this.#publisher.sync('changed'); // clears the alarms of topics that are no longer watched
      },
      (error: unknown) => {
        if (this.#state === 'loading') this.#state = 'new';
        this.#due.retry = this.#second.now + RETRY_INTERVAL;
        throw error;
      },
    );
    return this.#loading;
  }

  #schedule(delayMs: number): void {
    this.#timer?.cancel();
    this.#delayMs = delayMs;
    this.#timer = this.#deps.clock.setTimer(delayMs, () => this.#tick());
  }

  /** Resumes the ticks of an idle monitor. */
  #wake(): void {
    if (this.#delayMs === TICK_MS || this.#state === 'closed') return;
    this.#updateUptime();
    this.#schedule(TICK_MS);
  }

  /** Counts only the time in which the process ran. */
  #updateUptime(): void {
    const { clock } = this.#deps;
    const before = this.#updated;
    this.#updated = { nowMs: clock.now(), wallMs: clock.wallTime() };
    const { nowMs, wallMs } = this.#updated;
    const countedMs = Math.min(nowMs - before.nowMs, this.#delayMs + TICK_MS);
    this.#uptimeMs += countedMs;
    this.#second.now = Math.floor(this.#uptimeMs / 1000);
    this.#second.wall = Math.floor(wallMs / 1000);
    const pausedMs = Math.max(nowMs - before.nowMs, wallMs - before.wallMs) - countedMs;
    if (pausedMs > PAUSE_MS_MAX && this.#table.size > 0) this.#table.interrupt(this.#second.now);
  }

  #tick(): void {
    const { nextSecond, peers, logger } = this.#deps;
    this.#updateUptime();
    nextSecond();
    const { now } = this.#second;
    if (this.#state === 'new' && now >= this.#due.retry)
      this.#load().catch((error: unknown) =>
        logger.warn({ error: errorMessage(error) }, 'the topic history cannot be read; retrying'),
      );
    const others = peers();
    if (this.isRunning) {
      if (others !== undefined) this.#poll(this.#rules.length === 0 ? [] : others, now);
      if (now >= this.#due.sweep) this.#sweep(now);
      this.#sync(now);
    }
    // A standalone broker on which no topic has a limit sleeps until the next message or save.
    const isBusy = !this.isRunning || now - this.#activeAt <= SWEEP_INTERVAL_MAX || this.#publisher.hasFailed;
    const isIdle = !isBusy && others === undefined && this.counts.watched === 0;
    this.#schedule(isIdle ? Math.max(2, this.#due.save - now) * 1000 : TICK_MS);
  }

  #poll(peers: readonly Peer[], now: number): void {
    const table = this.#table;
    table.capacity = TOPICS_MAX * (1 + peers.length);
    if (now - this.#poller.knownUntil(now) > UNKNOWN_MAX) table.unobserved(now);
    for (const node of this.#poller.poll(peers, this.#rules, now)) {
      table.interrupt(now + 1, node);
      this.#due.alarms = now + DEPARTURE_DELAY;
    }
  }

  #sweep(now: number): void {
    const table = this.#table;
    // A short configured limit is checked more often, unless the table is large.
    const shortest = Math.min(...this.#rules.map(({ limit }) => (limit === LEARNED ? DAY : limit)));
    this.#due.sweep = now + Math.min(Math.ceil(Math.max(shortest / 10, table.size / 1000)), SWEEP_INTERVAL_MAX);
    if (now < this.#due.alarms) return;
    for (const name of table.sweep(now, this.#poller.knownUntil(now))) {
      const { clientId: client, limitMs = 0 } = table.describe(name, now) ?? {};
      this.#deps.events.add('silent', {
        client,
        topic: name,
        reason: `no message for ${durationText(limitMs / 1000)}`,
      });
    }
  }

  #sync(now: number): void {
    const publisher = this.#publisher;
    if (publisher.pending > 0) return;
    const isSaveDue = now >= this.#due.save;
    const hasWork = publisher.hasFailed
      ? now >= this.#due.retry
      : this.#table.changed.size > 0 && now >= this.#due.sync;
    if (!isSaveDue && !hasWork) return;
    if (isSaveDue) this.#due.save = now + SAVE_INTERVAL;
    this.#due.retry = now + RETRY_INTERVAL;
    this.#due.sync = now + Math.min(this.#table.size / 4000, SWEEP_INTERVAL_MAX); // a save scans the table
    void publisher.sync(isSaveDue ? 'all' : 'changed');
  }
}

function durationText(seconds: number): string {
  if (seconds < 120) return `${seconds} s`;
  return seconds < 7200 ? `${Math.floor(seconds / 60)} min` : `${Math.floor(seconds / 3600)} h`;
}
