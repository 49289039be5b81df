// Detects that a single-process server saturates its CPU core, so that the log can recommend more processes.

import type { Clock } from '@robustmq/stdx/clock';

const LOOK_EVERY_MS = 10_000;
/** The number of consecutive busy samples that distinguishes sustained load from a burst. */
const BUSY_LOOKS = 6;
const BUSY_SHARE = 0.9;

export interface BusyCoreDeps {
  readonly clock: Clock;
  /** The total CPU time of this process. */
  readonly cpuMs: () => number;
  /** Called once. */
  readonly onBusy: () => void;
}

export function watchCore({ clock, cpuMs, onBusy }: BusyCoreDeps, signal: AbortSignal): void {
  let before = { cpuMs: cpuMs(), atMs: clock.now() };
  let busyLooks = 0;
  const look = (): void => {
    if (signal.aborted) return;
    const now = { cpuMs: cpuMs(), atMs: clock.now() };
    const isBusy = now.cpuMs - before.cpuMs >= BUSY_SHARE * (now.atMs - before.atMs);
    before = now;
    busyLooks = isBusy ? busyLooks + 1 : 0;
    if (busyLooks === BUSY_LOOKS) onBusy();
    else clock.setTimer(LOOK_EVERY_MS, look);
  };
  clock.setTimer(LOOK_EVERY_MS, look);
}
