// The expanded part of the topic tree. The live stream sends new and changed rows.
import { signal } from '@preact/signals';
import { plural } from '../format.js';
import { groupBy } from '../group-by.js';
import type { StreamEvents, TopicSampling, TopicSummary } from './api-types.js';
import { byInterest } from './payload-field-ranking.js';
import { type Field, fieldsOf } from './payload-fields.js';

export interface Reading {
  readonly timeMs: number;
  readonly value: number;
}

const HISTORY_MS = 180_000;
/**
 * The maximum number of readings per series, and the maximum number of series. They bound the memory of a long-lived
 * tab.
 */
const READINGS_MAX = 120;
const SERIES_MAX = 10_000;

export class TopicTree {
  /** Incremented on each change, to trigger a render. */
  readonly version = signal(0);
  readonly #rows = new Map<string, TopicSummary>();
  /** By topic and field. */
  readonly #readings = new Map<string, Map<string, Reading[]>>();
  #seriesCount = 0;
  #omittedSubtopicCounts: Readonly<Record<string, number>> = {};
  #sampling: TopicSampling | undefined;
  /** The last topic of this page of a search, if there are more. */
  continuesAfter: string | undefined;
  /** Whether the server has sent rows since clear(). */
  isLoaded = false;

  get sampling(): TopicSampling | undefined {
    return this.#sampling;
  }

  row(path: string): TopicSummary | undefined {
    return this.#rows.get(path);
  }

  rows(): IterableIterator<TopicSummary> {
    return this.#rows.values();
  }

  /** Returns the number of rows of a branch that the server has not sent. */
  omitted(branch: string): number {
    return this.#omittedSubtopicCounts[branch] ?? 0;
  }

  /** Returns the readings of the last three minutes that arrived while the page was open. */
  readings(path: string, field = ''): readonly Reading[] {
    return this.#readings.get(path)?.get(field) ?? [];
  }

  /** Returns the fields of the last message, most interesting first. */
  fields({ topic: path, lastPayload: value }: TopicSummary): readonly Field[] {
    return value ? byInterest(fieldsOf(value), (field) => varies(this.readings(path, field))) : [];
  }

  apply(
    { items, removedTopics, omittedSubtopicCounts, continuesAfter, sampling }: StreamEvents['topics'],
    nowMs: number,
  ): void {
    for (const row of items) {
      this.#read(row, nowMs);
      this.#rows.set(row.topic, row);
    }
    for (const path of removedTopics) {
      this.#rows.delete(path);
      this.#seriesCount -= this.#readings.get(path)?.size ?? 0;
      this.#readings.delete(path);
    }
    this.#omittedSubtopicCounts = omittedSubtopicCounts;
    this.#sampling = sampling;
    this.continuesAfter = continuesAfter;
    this.isLoaded = true;
    this.version.value++;
  }

  /** Called when the search, its page or the sort changes, after which the server resends all rows. */
  clear(): void {
    this.#rows.clear();
    this.#omittedSubtopicCounts = {};
    this.isLoaded = false;
    this.version.value++;
  }

  #read({ topic: path, lastPayload: payload, lastPublishedAt }: TopicSummary, nowMs: number): void {
    if (payload === undefined || lastPublishedAt === undefined) return;
    const timeMs = Date.parse(lastPublishedAt);
    const known = this.#readings.get(path) ?? new Map<string, Reading[]>();
    for (const { path: field, value } of fieldsOf(payload)) {
      const before = known.get(field);
      if (value === undefined || before?.at(-1)?.timeMs === timeMs) continue; // only the rate has changed
      if (before === undefined && this.#seriesCount >= SERIES_MAX) continue;
      if (before === undefined) this.#seriesCount++;
      const recent = before?.filter((reading) => reading.timeMs > nowMs - HISTORY_MS).slice(1 - READINGS_MAX) ?? [];
      this.#readings.set(path, known.set(field, [...recent, { timeMs, value }]));
    }
  }
}

export const varies = (readings: readonly Reading[]): boolean =>
  readings.some(({ value }) => value !== readings[0]?.value);

type TopicOrder = keyof typeof ORDER;

export interface Line {
  readonly row: TopicSummary;
  /** The label: the last topic level, or the whole path in search results. */
  readonly name: string;
  readonly level: number;
}

/** A line that shows how many rows of a branch are omitted. */
export interface MoreLine {
  readonly more: number;
  readonly branch: string;
  readonly level: number;
}

/** Flattens the tree to its visible lines, from top to bottom. */
export function linesOf(tree: TopicTree, open: ReadonlySet<string>, sort: TopicOrder): (Line | MoreLine)[] {
  const children = groupBy(tree.rows(), (row) => parentOf(row.topic));
  const lines: (Line | MoreLine)[] = [];
  const walk = (branch: string | undefined, level: number): void => {
    const more = tree.omitted(branch ?? '');
    for (const row of (children.get(branch) ?? []).sort(orderOf(sort, more > 0))) {
      lines.push({ row, name: row.topic.slice(branch === undefined ? 0 : branch.length + 1), level });
      if (row.hasSubtopics && open.has(row.topic)) walk(row.topic, level + 1);
    }
    if (more > 0) lines.push({ more, branch: branch ?? '', level });
  };
  walk(undefined, 1);
  return lines;
}

/** Returns search results as a flat list with full topic names. */
export function foundLines(tree: TopicTree, sort: TopicOrder, isLaterPage = false): (Line | MoreLine)[] {
  const { continuesAfter: last } = tree;
  const more = tree.omitted('');
  const rows = [...tree.rows()].filter(({ topic }) => last === undefined || topic <= last);
  return [
    ...rows.sort(orderOf(sort, more > 0 || isLaterPage)).map((row) => ({ row, name: row.topic, level: 1 })),
    ...(more > 0 && last === undefined ? [{ more, branch: '', level: 1 }] : []),
  ];
}

/** Nodes can omit the same topics or different ones, so the server reports only the largest of their counts. */
export function describeFound(tree: TopicTree, { isLaterPage = false, isCluster = false }): string {
  const omitted = tree.omitted('');
  const count = plural([...tree.rows()].length + omitted, isLaterPage ? 'more topic' : 'topic');
  return `${isCluster && omitted > 0 ? 'At least ' : ''}${count} found`;
}

/** Returns `undefined` for the first level. The empty string is a valid parent, as in "/garden". */
export function parentOf(path: string): string | undefined {
  const end = path.lastIndexOf('/');
  return end < 0 ? undefined : path.slice(0, end);
}

const names = new Intl.Collator('en', { numeric: true });
const byName = (one: TopicSummary, other: TopicSummary): number => names.compare(one.topic, other.topic);
const ORDER = {
  topic: byName,
  messagesPerSecond: (one: TopicSummary, other: TopicSummary): number =>
    other.subtreeMessagesPerSecond - one.subtreeMessagesPerSecond || byName(one, other),
};

/** The server cuts a list in text order. In numeric order, its omitted rows would look like gaps. */
const orderOf = (sort: TopicOrder, isCut: boolean) =>
  isCut && sort === 'topic'
    ? (one: TopicSummary, other: TopicSummary) => (one.topic < other.topic ? -1 : 1)
    : ORDER[sort];

/** False for the branch above the topics that start with a slash, and for a filter in the URL. */
export const isTopicName = (path: string): boolean => /^[^+#]+$/.test(path);
