// The numbers of this node over the last day, and those of topics that people look at.

import type { EngineStats } from '@robustmq/mqtt-broker';
import { RecordTime } from '@robustmq/stdx/record-time';
import type { Node } from '../node/node.js';
import { NumberOverTime, SPANS, wholeSteps } from './number-over-time.js';
import type { Answer, Input } from './questions.js';
import { TopicNumbers } from './topic-numbers.js';

/** All nodes note their numbers at multiples of this time, so that they can be added up. */
const EVERY_MS = SPANS['15min'].everyMs;

const FIGURES = ['clients', 'in', 'out', 'ackMs'] as const;
type FigureName = (typeof FIGURES)[number];
type Rates = Answer<'node'>['now'];
type NodeWithNumbers = Pick<Node, 'clock' | 'facts' | 'recalled'>;
type Counts = Pick<EngineStats, 'messagesFromClients' | 'messagesDelivered' | 'acks'>;

interface Reading {
  readonly atMs: number;
  readonly counts: Counts;
}

/** The numbers of one run of a node over time. */
export class History {
  readonly topics: TopicNumbers;
  readonly #node: NodeWithNumbers;
  readonly #time: RecordTime;
  readonly #sinceMs: number;
  readonly #figures: Readonly<Record<FigureName, NumberOverTime>> = {
    clients: new NumberOverTime(),
    in: new NumberOverTime(),
    out: new NumberOverTime(),
    ackMs: new NumberOverTime(),
  };
  /** The readings at the last two points. */
  #readings: readonly (Reading | undefined)[] = [];

  constructor(node: NodeWithNumbers) {
    this.#node = node;
    this.#time = new RecordTime(node.clock);
    this.#sinceMs = this.#time.now();
    this.topics = new TopicNumbers(node.clock, this.#time);
    this.#next();
  }

  /** The numbers of the node at each step of a span. */
  of(span: Input<'history'>['span']): Answer<'history'> {
    const nowMs = this.#time.now();
    const behindMs = this.#time.behindMs();
    const stepsBehindMs = wholeSteps(behindMs, span);
    const valuesOf = (name: FigureName) =>
      new Map(this.#figures[name].steps(span, nowMs).map(({ atMs, value }) => [atMs - stepsBehindMs, value]));
    const [inward, outward, ackMs] = [valuesOf('in'), valuesOf('out'), valuesOf('ackMs')];
    const points = Array.from(valuesOf('clients'), ([atMs, clients]) => ({
      ...{ atMs, clients, in: inward.get(atMs) ?? 0, out: outward.get(atMs) ?? 0 },
      ackMs: ackMs.get(atMs) ?? null,
    }));
    return { sinceMs: this.#sinceMs - behindMs, nowMs: nowMs - behindMs, points };
  }

  /** The rates over the last five to ten seconds. */
  now(): Rates {
    return ratesBetween(this.#readings[0] ?? this.#readings[1], this.#read());
  }

  #next(): void {
    const { clock, recalled } = this.#node;
    const passedMs = clock.wallTime() % EVERY_MS;
    const leftMs = (passedMs > EVERY_MS / 2 ? 2 : 1) * EVERY_MS - passedMs; // a timer may be a moment early
    clock.setTimer(leftMs, () => {
      if (recalled.aborted) return;
      this.#note();
      this.#next();
    });
  }

  #note(): void {
    const { facts } = this.#node;
    const [, before] = this.#readings;
    const reading = this.#read();
    this.#readings = [before, reading];
    const atMs = Math.round(this.#time.now() / EVERY_MS) * EVERY_MS;
    const figures = { clients: facts.connections?.() ?? 0, ...ratesBetween(before, reading) };
    for (const name of FIGURES) {
      const value = figures[name];
      if (value !== null) this.#figures[name].add(value, atMs);
    }
  }

  #read(): Reading | undefined {
    const { clock, facts } = this.#node;
    return facts.broker && { counts: facts.broker.stats, atMs: clock.now() };
  }
}

/** A broker that began anew counts from 0. */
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

/** The mean of all: what is answered in the turn of its packet waits for nothing. Null when nothing was answered. */
function ackMs(before: EngineStats['acks'] | undefined, now: EngineStats['acks'] | undefined): number | null {
  if (before === undefined || now === undefined) return null;
  const since = (name: keyof EngineStats['acks']) => now[name] - before[name];
  const timed = since('timed');
  const later = timed > 0 ? since('later') : 0;
  const all = later + since('atOnce');
  return all > 0 ? ((later / all) * since('timedMs')) / Math.max(1, timed) : null;
}
