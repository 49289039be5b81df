import type { Clock } from './clock.js';

/** Yields to the event loop, so that pending I/O from other clients is processed. */
export function nextTurn(clock: Pick<Clock, 'setImmediate'>): Promise<void> {
  return new Promise((resolve) => clock.setImmediate(resolve));
}

/** Resolves after `delayMs`, or as soon as the signal aborts. Does not reject on abort. */
export function pause(
  clock: Clock,
  delayMs: number,
  signal?: AbortSignal,
  timing?: 'aligned' | 'deferrable',
): Promise<void> {
  if (signal?.aborted) return Promise.resolve();
  return new Promise((resolve) => {
    const end = (): void => {
      timer.cancel();
      signal?.removeEventListener('abort', end);
      resolve();
    };
    const timer = clock.setTimer(delayMs, end, timing);
    signal?.addEventListener('abort', end, { once: true });
  });
}

/** Waits for `work` for at most `atMostMs`, without cancelling it. Rejects if `work` rejects within that time. */
export async function waitAtMost(clock: Clock, atMostMs: number, work: Promise<unknown>): Promise<'done' | 'late'> {
  const isOver = new AbortController();
  const late = pause(clock, atMostMs, isOver.signal).then(() => 'late' as const);
  try {
    return await Promise.race([work.then(() => 'done' as const), late]);
  } finally {
    isOver.abort();
  }
}
