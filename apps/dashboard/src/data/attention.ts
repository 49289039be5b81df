// The queues, bridges and losses that need an operator. They are polled once for the navigation and all pages.
import { createContext } from 'preact';
import type { BridgeList, DataLossList, Queue, QueueProblems } from './api-types.js';
import { usePolling, useWholeList } from './use-polling.js';

export interface Attention {
  readonly queues?: QueueProblems | undefined;
  readonly bridges?: BridgeList | undefined;
  /** The first page of the unconfirmed losses. */
  readonly losses?: DataLossList | undefined;
  readonly refetchLosses?: () => void;
}

export const AttentionContext = createContext<Attention>({});

export function usePolledAttention(): Attention {
  const queues = usePolling<QueueProblems>('/queue-problems').data;
  const { data: losses, refetch: refetchLosses } = usePolling<DataLossList>('/losses', { limit: 99 });
  const bridges = useWholeList<BridgeList>('/bridges').data;
  return { queues, bridges, losses, refetchLosses };
}

const unfinishedJobs = ({ jobs }: Queue): number => (jobs ? jobs.waiting + jobs.retrying + jobs.running : 0);

/** An empty queue may have no workers on purpose, because they are scaled on its backlog. */
export const lacksWorkers = (queue: Queue): boolean => queue.connectedWorkerCount === 0 && unfinishedJobs(queue) > 0;

export const countLosses = ({ items, nextCursor }: DataLossList): string => `${items.length}${nextCursor ? '+' : ''}`;
