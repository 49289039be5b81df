// The cluster overview. Every page uses it for the counts in the navigation and for the problem banner.
import { signal } from '@preact/signals';
import { get } from './api-client.js';
import type { Figures, Overview, OverviewNow } from './api-types.js';
import { listen } from './live-stream.js';

export const overview = signal<Overview | undefined>();

const HISTORY_MS = 900_000;
const GAP_MS = 10_000;

let prefetched: Promise<Overview | undefined> | undefined;

/** Prefetches the overview in parallel with the login check, so that the first page renders sooner. */
export function prefetchOverview(): void {
  prefetched = get<Overview>('/overview').catch(() => undefined); // not logged in, or startOverview() retries
}

/** Loads the overview with its history, then applies live updates. Returns a function that stops the updates. */
export function startOverview(): () => void {
  let isLoading = false;
  const load = async (): Promise<void> => {
    if (isLoading) return;
    isLoading = true;
    const response = (await prefetched) ?? (await get<Overview>('/overview').catch(() => undefined)); // the next event retries
    prefetched = undefined;
    isLoading = false;
    if (response) overview.value = response;
  };
  void load();
  return listen({
    overview: (now) => {
      const known = overview.value;
      // After a gap, reload the missed history. The server may also have restarted with different addresses.
      if (!known || now.atMs - known.atMs > GAP_MS) void load();
      if (known) overview.value = { ...known, ...now, history: appendHistory(known.history, now) };
    },
  });
}

/**
 * Appends a point to the history when the next one is due. Fills the time during which the page was hidden with unknown
 * values.
 */
export function appendHistory(history: Overview['history'], { atMs, now }: OverviewNow): Overview['history'] {
  const { everyMs, endMs, points, begins } = history;
  const due = Math.floor((atMs - endMs) / everyMs);
  // The server's clock was set back, so shift the existing points with it.
  if (due < -1) return { ...history, endMs: endMs + due * everyMs };
  if (due < 1) return history;
  const gap = Array.from({ length: Math.min(due - 1, HISTORY_MS / everyMs) }, () => UNKNOWN);
  const recent = [...points, ...gap, now].slice(-Math.ceil(HISTORY_MS / everyMs));
  return { everyMs, endMs: endMs + due * everyMs, points: recent, begins };
}

const UNKNOWN: Figures = { clients: null, in: null, out: null, ackMs: null };
