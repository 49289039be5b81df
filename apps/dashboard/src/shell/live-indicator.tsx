import type { JSX } from 'preact';
import { nowMs } from '../components/current-time.js';
import { outage, updatedMs } from '../data/live-stream.js';
import { clockSeconds, duration } from '../format.js';

/** The live indicator. It shows the time of the last update, so it freezes when updates stop. */
export function LiveIndicator(): JSX.Element {
  const sinceMs = outage.value?.sinceMs;
  const atMs = updatedMs.value;
  return (
    <p class="pulse">
      {sinceMs !== undefined ? (
        <span class="st wait wait-t">{duration(nowMs.value - sinceMs)} old</span>
      ) : atMs === undefined ? (
        <span class="st off">Connecting</span>
      ) : (
        <>
          <span class="st">Live</span>
          <time>, {clockSeconds(atMs)}</time>
        </>
      )}
    </p>
  );
}
