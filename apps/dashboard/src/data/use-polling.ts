// A polling hook for data that the live stream does not carry.
import { useCallback, useEffect, useState } from 'preact/hooks';
import { get } from './api-client.js';

interface Polled<Answer> {
  readonly data?: Answer;
  /** An error message for display. The previous response remains available. */
  readonly error?: string;
  /** Refetches immediately, for use after a change. */
  readonly refetch: () => void;
}

/** Fetches when the view opens, and then every `everyMs` while the tab is visible. */
export function usePolling<Answer>(path: string, everyMs = 10_000): Polled<Answer> {
  const [state, setState] = useState<Omit<Polled<Answer>, 'refetch'>>({});
  const load = useCallback(
    (signal?: AbortSignal): void => {
      get<Answer>(path, {}, signal).then(
        (data) => setState({ data }),
        ({ message }: Error) => !signal?.aborted && setState((before) => ({ ...before, error: message })),
      );
    },
    [path],
  );
  useEffect(() => {
    const abort = new AbortController();
    load(abort.signal);
    const timer = setInterval(() => document.hidden || load(abort.signal), everyMs);
    return () => {
      clearInterval(timer);
      abort.abort();
    };
  }, [load, everyMs]);
  return { ...state, refetch: () => load() };
}
