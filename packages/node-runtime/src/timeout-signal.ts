import type { Clock } from '@robustmq/stdx/clock';
import { RuntimeError } from './errors.js';

export interface LimitedSignal {
  readonly signal: AbortSignal;
  /** Must be called when the operation finishes, so that a long-lived parent signal does not leak listeners. */
  end(): void;
}

/** Returns a signal that aborts after a timeout on the given clock, or when the parent signal aborts. */
export function limitedSignal(options: {
  readonly afterMs: number;
  readonly clock: Clock;
  readonly signal?: AbortSignal | undefined;
}): LimitedSignal {
  const { afterMs, clock, signal } = options;
  const abort = new AbortController();
  const late = () =>
    abort.abort(new RuntimeError('META_SILENT', `the metadata did not answer within ${Math.round(afterMs)} ms`));
  const timer = clock.setTimer(afterMs, late);
  const passOn = () => abort.abort(signal?.reason);
  if (signal?.aborted) passOn();
  else signal?.addEventListener('abort', passOn, { once: true });
  return {
    signal: abort.signal,
    end: () => {
      timer.cancel();
      signal?.removeEventListener('abort', passOn);
    },
  };
}
