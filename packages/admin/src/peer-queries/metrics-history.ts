// Records one day of this node's metrics, of its queues' backlogs, and of the topic values that users have viewed.

import type { EngineStats } from '@robustmq/mqtt-broker';
import { clientCount, type Node, runningBroker, runningIds } from '@robustmq/roles';
import { NonDecreasingClock } from '@robustmq/stdx/non-decreasing-clock';
import type { Input, QueryResult } from './peer-query-schemas.js';
import { SPANS, TimeSeries, wholeSteps } from './time-series.js';
import { TopicValueRecorder } from './topic-value-recorder.js';

/** All nodes sample at multiples of this interval, so that their samples can be summed. */
const SAMPLE_INTERVAL_MS = SPANS['15min'].everyMs;

const SERIES = ['clients', 'in', 'out', 'ackMs'] as const;
type SeriesName = (typeof SERIES)[number];
type Rates = QueryResult<'node'>['now'];
type NodeWithMetrics = Pick<Node, 'clock' | 'facts' | 'recoveryRequested'>;
type Counts = Pick<EngineStats, 'messagesFromClients' | 'messagesDelivered' | 'acks'>;

interface Reading {
  readonly atMs: number;
  readonly counts: Counts;
}

interface CpuReading {
  readonly atMs: number;
  readonly usedMs: number;
}

/** The metrics history of one run of a node. */
export class MetricsHistory {
  readonly topics: TopicValueRecorder;
  readonly #node: NodeWithMetrics;
  readonly #time: NonDecreasingClock;
  readonly #sinceMs: number;
  readonly #series: Readonly<Record<SeriesName, TimeSeries>> = {
    clients: new TimeSeries(),
    in: new TimeSeries(),
    out: new TimeSeries(),
    ackMs: new TimeSeries(),
  };
  /** By queue. The limit on declared queues bounds it. */
  readonly #backlogs = new Map<string, TimeSeries>();
  /** The time of the last sample at which each broker was registered, for a day. */
  readonly #brokersSeenMs = new Map<number, number>();
  /** The last two counter readings. */
  #readings: readonly (Reading | undefined)[] = [];
  /** The last two readings of the CPU time. */
  #cpu: readonly [CpuReading, CpuReading];

  constructor(node: NodeWithMetrics) {
    this.#node = node;
    this.#time = new NonDecreasingClock(node.clock);
    this.#sinceMs = this.#time.now();
    const cpu = this.#readCpu();
    this.#cpu = [cpu, cpu];
    this.topics = new TopicValueRecorder(node.clock, this.#time);
    this.#next();
  }

  /** Returns the node's metrics at each step of a span. */
  of(span: Input<'history'>['span']): QueryResult<'history'> {
    const nowMs = this.#time.now();
    const lagMs = this.#time.behindMs();
    const stepLagMs = wholeSteps(lagMs, span);
    const valuesOf = (name: SeriesName) =>
      new Map(this.#series[name].steps(span, nowMs).map(({ atMs, value }) => [atMs - stepLagMs, value]));
    const inward = valuesOf('in');
    const outward = valuesOf('out');
    const ackMs = valuesOf('ackMs');
    const points = Array.from(valuesOf('clients'), ([atMs, clients]) => ({
      atMs,
      clients,
      in: inward.get(atMs) ?? 0,
      out: outward.get(atMs) ?? 0,
      ackMs: ackMs.get(atMs) ?? null,
    }));
    const brokers = this.#registeredBrokers();
    const departures = [...this.#brokersSeenMs].flatMap(([node, atMs]) =>
      brokers.includes(node) ? [] : { node, atMs: atMs - stepLagMs },
    );
    return {
      sinceMs: this.#sinceMs - lagMs,
      nowMs: nowMs - lagMs,
      points,
      ...(departures.length > 0 && { departures }),
    };
  }

  /** Returns the backlog of a queue at the steps during which this node was its coordinator. */
  backlogOf({ queue, span }: Input<'queue history'>): QueryResult<'queue history'> {
    const nowMs = this.#time.now();
    return { nowMs, steps: this.#backlogs.get(queue)?.steps(span, nowMs) ?? [] };
  }

  /** Returns the rates over the last five to ten seconds. */
  now(): Rates {
    return ratesBetween(this.#readings[0] ?? this.#readings[1], this.#read());
  }

  /** Returns the cores that this process has used over the last five to ten seconds. */
  cpuCores(): number {
    const [before] = this.#cpu;
    const { atMs, usedMs } = this.#readCpu();
    return atMs > before.atMs ? (usedMs - before.usedMs) / (atMs - before.atMs) : 0;
  }

  #readCpu(): CpuReading {
    const { user, system } = process.cpuUsage();
    return { atMs: this.#node.clock.now(), usedMs: (user + system) / 1000 };
  }

  #next(): void {
    const { clock, recoveryRequested } = this.#node;
    const passedMs = clock.wallTime() % SAMPLE_INTERVAL_MS;
    const leftMs = (passedMs > SAMPLE_INTERVAL_MS / 2 ? 2 : 1) * SAMPLE_INTERVAL_MS - passedMs; // a timer may fire slightly early
    clock.setTimer(leftMs, () => {
      if (recoveryRequested.aborted) return;
      this.#record();
      this.#next();
    });
  }

  #record(): void {
    const [, before] = this.#readings;
    const reading = this.#read();
    this.#readings = [before, reading];
    this.#cpu = [this.#cpu[1], this.#readCpu()];
    const atMs = Math.round(this.#time.now() / SAMPLE_INTERVAL_MS) * SAMPLE_INTERVAL_MS;
    const figures = { clients: clientCount(this.#node), ...ratesBetween(before, reading) };
    for (const name of SERIES) {
      const value = figures[name];
      if (value !== null) this.#series[name].add(value, atMs);
    }
    this.#recordBacklogs(atMs);
    for (const node of this.#registeredBrokers()) this.#brokersSeenMs.set(node, atMs);
    for (const [node, seenMs] of this.#brokersSeenMs)
      if (atMs - seenMs > SPANS.day.everyMs * SPANS.day.steps) this.#brokersSeenMs.delete(node);
  }

  #registeredBrokers(): number[] {
    return runningIds(this.#node.facts.cluster?.nodeTable.rows ?? [], 'broker');
  }

  #recordBacklogs(atMs: number): void {
    const groups = runningBroker(this.#node)?.admin.shareGroups;
    if (groups === undefined) return;
    for (const queue of this.#backlogs.keys()) if (!groups.declaration(queue)) this.#backlogs.delete(queue);
    for (const [queue, backlog] of groups.queueBacklogs()) {
      if (!this.#backlogs.has(queue)) this.#backlogs.set(queue, new TimeSeries());
      this.#backlogs.get(queue)?.add(backlog, atMs);
    }
  }

  #read(): Reading | undefined {
    const broker = runningBroker(this.#node);
    return broker && { counts: broker.stats, atMs: this.#node.clock.now() };
  }
}

/** The counters of a restarted broker start at 0. */
function ratesBetween(before: Reading | undefined, now: Reading | undefined): Rates {
  const seconds = ((now?.atMs ?? 0) - (before?.atMs ?? 0)) / 1000;
  const perSecond = (name: 'messagesFromClients' | 'messagesDelivered'): number =>
    before === undefined || now === undefined || seconds <= 0
      ? 0
      : Math.max(0, (now.counts[name] - before.counts[name]) / seconds);
  return {
    in: perSecond('messagesFromClients'),
    out: perSecond('messagesDelivered'),
    ackMs: ackMs(before?.counts.acks, now?.counts.acks),
  };
}

/**
 * Returns the mean acknowledgement latency, or null if nothing was acknowledged. An acknowledgement sent in the same
 * event-loop iteration as its packet counts as 0.
 */
function ackMs(before: EngineStats['acks'] | undefined, now: EngineStats['acks'] | undefined): number | null {
  if (before === undefined || now === undefined) return null;
  const since = (name: keyof EngineStats['acks']) => now[name] - before[name];
  const timed = since('timed');
  const later = timed > 0 ? since('later') : 0;
  const all = later + since('atOnce');
  return all > 0 ? ((later / all) * since('timedMs')) / Math.max(1, timed) : null;
}
