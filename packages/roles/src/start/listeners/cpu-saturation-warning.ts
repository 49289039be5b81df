// Detects that a single-process server saturates its CPU core, so that the log can recommend more processes.

import type { Clock } from '@robustmq/stdx/clock';

const SAMPLE_INTERVAL_MS = 10_000;
/** The number of consecutive busy samples that distinguishes sustained load from a burst. */
const BUSY_SAMPLES = 6;
const BUSY_CPU_FRACTION = 0.9;

export interface CpuSaturationDeps {
  readonly clock: Clock;
  /** The total CPU time of this process. */
  readonly cpuMs: () => number;
  /** Called once. */
  readonly onBusy: () => void;
}

export function watchCpuSaturation({ clock, cpuMs, onBusy }: CpuSaturationDeps, signal: AbortSignal): void {
  let before = { cpuMs: cpuMs(), atMs: clock.now() };
  let busySamples = 0;
  const poll = (): void => {
    if (signal.aborted) return;
    const now = { cpuMs: cpuMs(), atMs: clock.now() };
    const isBusy = now.cpuMs - before.cpuMs >= BUSY_CPU_FRACTION * (now.atMs - before.atMs);
    before = now;
    busySamples = isBusy ? busySamples + 1 : 0;
    if (busySamples === BUSY_SAMPLES) onBusy();
    else clock.setTimer(SAMPLE_INTERVAL_MS, poll);
  };
  clock.setTimer(SAMPLE_INTERVAL_MS, poll);
}
