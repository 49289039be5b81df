// A polling hook for data that the live stream does not carry.
import { useCallback, useEffect, useState } from 'preact/hooks';
import { get, getAll, type ListPage, type RequestError } from './api-client.js';
import { useUnreachableNodesOf } from './unreachable-nodes.js';

/** A request that has taken this long is abandoned, so that a dead connection does not end the polling. */
const TIMEOUT_MS = 60_000;

export interface Polled<Body> {
  readonly data?: Body;
  /** The previous response remains available. */
  readonly error?: RequestError;
  /** When `data` was fetched, if the next request has failed or is overdue. */
  readonly staleSinceMs?: number | undefined;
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
  const [state, setState] = useState<Pick<Polled<Body>, 'data' | 'error'> & { atMs?: number; isOverdue?: boolean }>({});
  const load = useCallback(
    (signal?: AbortSignal): Promise<unknown> =>
      fetch(path, input, signal).then(
        (data) => setState({ data, atMs: Date.now() }),
        (error: RequestError) => !signal?.aborted && setState((before) => ({ ...before, error })),
      ),
    [path, JSON.stringify(input)],
  );
  useEffect(() => {
    // One request at a time: in an outage, slow requests would use up the browser's connections.
    let pending: { readonly abort: AbortController; readonly sinceMs: number } | undefined;
    const poll = async (): Promise<void> => {
      if (pending) {
        if (Date.now() - pending.sinceMs > TIMEOUT_MS) pending.abort.abort();
        return setState((before) => ({ ...before, isOverdue: true }));
      }
      pending = { abort: new AbortController(), sinceMs: Date.now() };
      await load(pending.abort.signal);
      pending = undefined;
    };
    void poll();
    const timer = setInterval(() => document.hidden || poll(), everyMs);
    return () => {
      clearInterval(timer);
      pending?.abort.abort();
    };
  }, [load, everyMs]);
  useUnreachableNodesOf(state.data);
  return {
    ...state,
    staleSinceMs: state.error || state.isOverdue ? state.atMs : undefined,
    refetch: () => void load(),
  };
}

/** Polls all pages of a list. */
export const useWholeList = <List extends ListPage>(path: string, everyMs?: number): Polled<List> =>
  usePolling<List>(path, {}, everyMs, getAll);
