// Charts that the user has pinned to the Topics page. They are stored in the browser's localStorage.

import { signal } from '@preact/signals';
import { readStored, writeStored } from './browser-storage.js';

/** A numeric field of a topic. */
export interface PinnedChart {
  readonly topic: string;
  /** The path to the number in a JSON payload; empty if the payload itself is the number. */
  readonly field: readonly string[];
}

/** Limited, because the nodes record only a few dozen series for all users together. */
export const PINNED_MAX = 12;
const KEY = 'robustmq.charts';

export const pinnedCharts = signal<readonly PinnedChart[]>(chartsIn(readStored(KEY)));

export const keyOf = ({ topic, field }: PinnedChart): string => JSON.stringify([topic, ...field]);

export const isPinned = (chart: PinnedChart): boolean => pinnedCharts.value.some((one) => keyOf(one) === keyOf(chart));

export function pin(chart: PinnedChart): void {
  if (!isPinned(chart) && pinnedCharts.value.length < PINNED_MAX) store([...pinnedCharts.value, chart]);
}

export const unpin = (chart: PinnedChart): void =>
  store(pinnedCharts.value.filter((one) => keyOf(one) !== keyOf(chart)));

function store(charts: readonly PinnedChart[]): void {
  pinnedCharts.value = charts;
  writeStored(KEY, JSON.stringify(charts));
}

/** Parses stored charts defensively, because a later version or another application may have written the text. */
export function chartsIn(text: string): readonly PinnedChart[] {
  try {
    const found: unknown = JSON.parse(text);
    return Array.isArray(found) ? found.filter(isChart).slice(0, PINNED_MAX) : [];
  } catch {
    return [];
  }
}

function isChart(value: unknown): value is PinnedChart {
  if (typeof value !== 'object' || value === null || !('topic' in value) || !('field' in value)) return false;
  const { topic, field } = value;
  return typeof topic === 'string' && Array.isArray(field) && field.every((name) => typeof name === 'string');
}
