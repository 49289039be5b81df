// A polling hook for data that the live stream does not carry.
import { useCallback, useEffect, useState } from 'preact/hooks';
import { get, getAll, type ListPage, type RequestError } from './api-client.js';

interface Polled<Body> {
  readonly data?: Body;
  /** The previous response remains available. */
  readonly error?: RequestError;
  /** Refetches immediately, for use after a change. */
  readonly refetch: () => void;
}

type Fetch<Body> = (path: string, input: object, signal?: AbortSignal) => Promise<Body>;

/** Fetches when the view opens or the input changes, and then every `everyMs` while the tab is visible. */
export function usePolling<Body>(
  path: string,
  input: object = {},
  everyMs = 10_000,
  fetch: Fetch<Body> = get,
): Polled<Body> {
  const [state, setState] = useState<Omit<Polled<Body>, 'refetch'>>({});
  const load = useCallback(
    (signal?: AbortSignal): void => {
      fetch(path, input, signal).then(
        (data) => setState({ data }),
        (error: RequestError) => !signal?.aborted && setState((before) => ({ ...before, error })),
      );
    },
    [path, JSON.stringify(input)],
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

/** Polls all pages of a list. */
export const useWholeList = <List extends ListPage>(path: string, everyMs?: number): Polled<List> =>
  usePolling<List>(path, {}, everyMs, getAll);
