// Relates wall-clock times and offsets to the uptime: the total time in which a broker was running, in milliseconds from
// an arbitrary origin. A missing entry makes data younger, never older.
//
//   mqtt/<tenant>/uptime   {"uptimeMs":9000,"runs":[[0,1764000000000],…],"ends":{"<shard>":[[8000,120],…]},"gap":[0,1763000000000]}

import { at } from '@robustmq/stdx/at';

/** A wall-clock time or an offset, and the uptime at which it was read. */
export type Sample = readonly [uptimeMs: number, value: number];

export interface UptimeHistory {
  uptimeMs: number;
  /** The wall-clock time at each start, and after each clock step or suspend. Never empty. */
  readonly runs: Sample[];
  /** By shard, its earlier log ends. Unlike timestamps, they do not depend on any wall clock. */
  readonly ends: Record<string, Sample[]>;
  /** The wall-clock time at which the last long downtime began. */
  gap?: Sample | undefined;
}

export const SAMPLES_MAX = 128;

/** Returns the wall-clock time at which the history ends. */
export function lastWallTime({ runs, uptimeMs }: UptimeHistory): number {
  const [fromMs, wallMs] = at(runs, runs.length - 1);
  return wallMs + uptimeMs - fromMs;
}

/**
 * Returns the uptime since the wall clock read `stampMs`. A time between two runs belongs to the end of the first. That
 * holds even if an earlier clock has shown it too, because it may come from a run that crashed before it was stored.
 */
export function uptimeSince({ runs, uptimeMs }: UptimeHistory, stampMs: number): number {
  let sinceRunMs: number | undefined;
  let sinceGapMs: number | undefined;
  for (let i = runs.length - 1; i >= 0; i--) {
    const [fromMs, wallMs] = at(runs, i);
    if (stampMs < wallMs) continue;
    const atMs = fromMs + stampMs - wallMs;
    const [toMs, nextWallMs] = runs[i + 1] ?? [uptimeMs, wallMs];
    if (atMs <= toMs) return sinceGapMs ?? uptimeMs - atMs;
    sinceRunMs ??= uptimeMs - toMs;
    if (stampMs < nextWallMs) sinceGapMs ??= uptimeMs - toMs;
  }
  return sinceRunMs ?? uptimeMs - at(runs, 0)[0];
}

/** Returns a period that contains the earlier readings of the wall clock that are still in its future, if there are any. */
export function periodAhead(history: UptimeHistory): readonly [fromMs: number, toMs: number] | undefined {
  const { runs, uptimeMs } = history;
  const bounds = runs.flatMap(([fromMs, wallMs], i) => {
    const endMs = wallMs + (runs[i + 1]?.[0] ?? uptimeMs) - fromMs;
    return endMs > lastWallTime(history) ? [wallMs, endMs] : [];
  });
  return bounds.length === 0 ? undefined : [Math.min(...bounds), Math.max(...bounds)];
}

/** Starts a run. Above the limit, runs are merged so that the error stays proportional to their age. */
export function addRun({ runs, uptimeMs }: UptimeHistory, wallMs: number): void {
  if (runs.push([uptimeMs, wallMs]) > SAMPLES_MAX)
    dropOne(runs, (fromMs, toMs) => (toMs - fromMs) / (uptimeMs - toMs + 1));
}

/** Adds a log end if it has grown. Above the limit, the samples are thinned evenly. */
export function addEnd(ends: Sample[], sample: Sample, samplesMax: number): void {
  if (sample[1] > (ends.at(-1)?.[1] ?? 0)) ends.push(sample);
  while (ends.length > samplesMax) dropOne(ends, (fromMs, toMs) => toMs - fromMs);
}

/** Removes the inner sample whose neighbors have the lowest cost. */
function dropOne(samples: Sample[], costOf: (fromMs: number, toMs: number) => number): void {
  const costs = samples.slice(2).map(([toMs], i) => costOf(at(samples, i)[0], toMs));
  samples.splice(costs.indexOf(Math.min(...costs)) + 1, 1);
}

/** Returns undefined for an unreadable history. */
export function decodeHistory(bytes: Buffer): UptimeHistory | undefined {
  try {
    const { uptimeMs, runs, ends, gap }: UptimeHistory = JSON.parse(bytes.toString());
    const isSample = ([atMs, value]: Sample) => [atMs, value].every(Number.isSafeInteger) && atMs <= uptimeMs;
    const isValid = [runs, ...Object.values(ends), gap ? [gap] : []].every((samples) => samples.every(isSample));
    return isValid && runs.length > 0 && Number.isSafeInteger(uptimeMs) ? { uptimeMs, runs, ends, gap } : undefined;
  } catch {
    return undefined;
  }
}
