// A polling hook for data that the live stream does not carry.
import { useCallback, useEffect, useState } from 'preact/hooks';
import { get } from './api-client.js';

interface Asked<Answer> {
  readonly answer?: Answer;
  /** An error message for display. The previous response remains available. */
  readonly error?: string;
  /** Refetches immediately, for use after a change. */
  readonly again: () => void;
}

/** Fetches when the view opens, and then every `everyMs` while the tab is visible. */
export function useAnswer<Answer>(path: string, everyMs = 10_000): Asked<Answer> {
  const [state, setState] = useState<Omit<Asked<Answer>, 'again'>>({});
  const ask = useCallback(
    (signal?: AbortSignal): void => {
      get<Answer>(path, {}, signal).then(
        (answer) => setState({ answer }),
        ({ message }: Error) => !signal?.aborted && setState((before) => ({ ...before, error: message })),
      );
    },
    [path],
  );
  useEffect(() => {
    const abort = new AbortController();
    ask(abort.signal);
    const timer = setInterval(() => document.hidden || ask(abort.signal), everyMs);
    return () => {
      clearInterval(timer);
      abort.abort();
    };
  }, [ask, everyMs]);
  return { ...state, again: () => ask() };
}
