// The overview, which all pages know: its numbers stand beside the names of the pages, its problems above each page.
import { signal } from '@preact/signals';
import { get } from './api.js';
import type { Figures, Overview, OverviewNow } from './contract.js';
import { listen } from './live.js';

export const overview = signal<Overview | undefined>();

const HISTORY_MS = 900_000;
const GAP_MS = 10_000;

let asked: Promise<Overview | undefined> | undefined;

/** Asks for the overview before the server has said who is logged in, so that the first page is there sooner. */
export function askOverview(): void {
  asked = get<Overview>('/overview').catch(() => undefined); // nobody is logged in, or startOverview() asks again
}

/** Asks for all of it, with its history; from then on the live stream brings what changes. Returns what ends that. */
export function startOverview(): () => void {
  let isLoading = false;
  const load = async (): Promise<void> => {
    if (isLoading) return;
    isLoading = true;
    const answer = (await asked) ?? (await get<Overview>('/overview').catch(() => undefined)); // the next event retries
    asked = undefined;
    isLoading = false;
    if (answer) overview.value = answer;
  };
  void load();
  return listen({
    overview: (now) => {
      const known = overview.value;
      // After a gap the server has the history that the page missed, and it may have restarted with other addresses.
      if (!known || now.atMs - known.atMs > GAP_MS) void load();
      if (known) overview.value = { ...known, ...now, history: grown(known.history, now) };
    },
  });
}

/** The next point comes when its time has come; points are missing where the page was not in sight. */
export function grown(history: Overview['history'], { atMs, now }: OverviewNow): Overview['history'] {
  const { everyMs, endMs, points, begins } = history;
  const due = Math.floor((atMs - endMs) / everyMs);
  // The clock of the server was set back: its points have other times now, and are as new as before.
  if (due < -1) return { ...history, endMs: endMs + due * everyMs };
  if (due < 1) return history;
  const gap = Array.from({ length: Math.min(due - 1, HISTORY_MS / everyMs) }, () => UNKNOWN);
  const kept = [...points, ...gap, now].slice(-Math.ceil(HISTORY_MS / everyMs));
  return { everyMs, endMs: endMs + due * everyMs, points: kept, begins };
}

const UNKNOWN: Figures = { clients: null, in: null, out: null, ackMs: null };
