// The cluster overview. Every page uses it for the counts in the navigation and for the alarm banner.
import { signal } from '@preact/signals';
import { get } from './api-client.js';
import type { Metrics, MetricsHistory, Overview } from './api-types.js';
import { listen } from './live-stream.js';

export interface History extends Pick<MetricsHistory, 'recentlyStartedNodes'> {
  readonly intervalMs: number;
  /** The time of the last point. */
  readonly endMs: number;
  readonly points: readonly Omit<MetricsHistory['points'][number], 'time'>[];
}

export type OverviewState = Overview & { readonly history: History };

export const overview = signal<OverviewState | undefined>();

const HISTORY_MS = 900_000;
const GAP_MS = 10_000;

export function toHistory({ intervalSeconds, points, recentlyStartedNodes }: MetricsHistory, now: Overview): History {
  const endMs = Date.parse(points.at(-1)?.time ?? now.measuredAt);
  return { intervalMs: intervalSeconds * 1000, endMs, points, recentlyStartedNodes };
}

/** Resolves to undefined on failure: the user is not logged in, or the next event causes a retry. */
const fetchOverview = (): Promise<OverviewState | undefined> =>
  Promise.all([get<Overview>('/overview'), get<MetricsHistory>('/metrics/history', { range: '15m' })]).then(
    ([now, history]) => ({ ...now, history: toHistory(history, now) }),
    () => undefined,
  );

let prefetched: Promise<OverviewState | undefined> | undefined;

/** Prefetches the overview in parallel with the login check, so that the first page renders sooner. */
export function prefetchOverview(): void {
  prefetched = fetchOverview();
}

/** Loads the overview with its history, then applies live updates. Returns a function that stops the updates. */
export function startOverview(): () => void {
  let isLoading = false;
  const load = async (): Promise<void> => {
    if (isLoading) return;
    isLoading = true;
    const response = (await prefetched) ?? (await fetchOverview());
    prefetched = undefined;
    isLoading = false;
    if (response) overview.value = response;
  };
  void load();
  return listen({
    overview: (now) => {
      const known = overview.value;
      // After a gap, reload the missed history.
      if (!known || Date.parse(now.measuredAt) - Date.parse(known.measuredAt) > GAP_MS) void load();
      if (known) overview.value = { ...now, history: appendHistory(known.history, now) };
    },
  });
}

/**
 * Appends a point to the history when the next one is due. Fills the time during which the page was hidden with unknown
 * values.
 */
function appendHistory(history: History, { measuredAt, metrics }: Overview): History {
  const { intervalMs, endMs, points } = history;
  const due = Math.floor((Date.parse(measuredAt) - endMs) / intervalMs);
  // The server's clock was set back, so shift the existing points with it.
  if (due < -1) return { ...history, endMs: endMs + due * intervalMs };
  if (due < 1) return history;
  const gap = Array.from({ length: Math.min(due - 1, HISTORY_MS / intervalMs) }, () => UNKNOWN);
  const recent = [...points, ...gap, metrics].slice(-Math.ceil(HISTORY_MS / intervalMs));
  return { ...history, endMs: endMs + due * intervalMs, points: recent };
}

const UNKNOWN: Metrics = {
  connectedClients: null,
  publishedPerSecond: null,
  deliveredPerSecond: null,
  slowestNodeMeanPubackLatencyMs: null,
};
