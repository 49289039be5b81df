import type { Clock } from '@robustmq/stdx/clock';
import { RuntimeError } from './errors.js';

export interface LimitedSignal {
  readonly signal: AbortSignal;
  /** Must be called when the operation finishes, so that a long-lived parent signal does not leak listeners. */
  end(): void;
}

/**
 * Returns a signal for a call to the metadata service. It aborts with META_SILENT after a timeout on the given clock,
 * or when the parent signal aborts.
 */
export function limitedSignal(options: {
  readonly afterMs: number;
  readonly clock: Clock;
  readonly signal?: AbortSignal | undefined;
}): LimitedSignal {
  const { afterMs, clock, signal } = options;
  const abort = new AbortController();
  const onTimeout = () =>
    abort.abort(
      new RuntimeError('META_SILENT', `the metadata service did not respond within ${Math.round(afterMs)} ms`),
    );
  const timer = clock.setTimer(afterMs, onTimeout);
  const forwardAbort = () => abort.abort(signal?.reason);
  if (signal?.aborted) forwardAbort();
  else signal?.addEventListener('abort', forwardAbort, { once: true });
  return {
    signal: abort.signal,
    end: () => {
      timer.cancel();
      signal?.removeEventListener('abort', forwardAbort);
    },
  };
}
