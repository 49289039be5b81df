// A polling hook for data that the live stream does not carry.
import { useEffect, useState } from 'preact/hooks';
import { get, getAll, type ListPage, type RequestError } from './api-client.js';
import { useUnreachableNodesOf } from './unreachable-nodes.js';

/** A request that has taken this long is abandoned, so that a dead connection does not end the polling. */
const TIMEOUT_MS = 60_000;

export interface Polled<Body> {
  readonly data?: Body;
  /** The previous response remains available, if it is for the same input. */
  readonly error?: RequestError;
  /** When `data` was fetched, if the next request has failed or is overdue. */
  readonly staleSinceMs?: number | undefined;
  /** Whether the input has no response yet. Until then, `data` is that of the previous input. */
  readonly isLoading: boolean;
  /** Refetches immediately, for use after a change. */
  readonly refetch: () => void;
}

interface State<Body> extends Pick<Polled<Body>, 'data' | 'error'> {
  /** The path and the input to which `data` belongs. */
  readonly request?: string;
  readonly atMs?: number;
  readonly isOverdue?: boolean;
}

type Fetch<Body> = (path: string, input: object, signal?: AbortSignal) => Promise<Body>;

/** Fetches when the view opens or the input changes, and then every `everyMs` while the tab is visible. */
export function usePolling<Body>(
  path: string,
  input: object = {},
  everyMs = 10_000,
  fetch: Fetch<Body> = get,
): Polled<Body> {
  const [state, setState] = useState<State<Body>>({});
  const [refetchCount, setRefetchCount] = useState(0);
  const request = JSON.stringify([path, input]);
  // A new input or a refetch abandons the pending request, so that an older response never replaces a newer one.
  useEffect(() => {
    const load = (signal: AbortSignal): Promise<unknown> =>
      fetch(path, input, signal).then(
        (data) => signal.aborted || setState({ request, data, atMs: Date.now() }),
        (error: RequestError) =>
          signal.aborted ||
          setState((before) => (before.request === request ? { ...before, error } : { request, error })),
      );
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
  }, [request, refetchCount, everyMs]);
  useUnreachableNodesOf(state.data);
  return {
    ...state,
    isLoading: state.request !== request,
    staleSinceMs: state.error || state.isOverdue ? state.atMs : undefined,
    refetch: () => setRefetchCount((count) => count + 1),
  };
}

/** Polls all pages of a list. */
export const useWholeList = <List extends ListPage>(path: string, everyMs?: number): Polled<List> =>
  usePolling<List>(path, {}, everyMs, getAll);
