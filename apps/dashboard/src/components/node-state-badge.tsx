import type { JSX } from 'preact';
import type { NodeRow } from '../data/api-types.js';
import { clockTime } from '../format.js';
import { nowMs } from './current-time.js';

export function NodeState({ row: { isReady, isDrained, state, sinceMs } }: { row: NodeRow }): JSX.Element {
  if (isDrained) return <span class="st wait">drained: not accepting clients</span>;
  if (isReady) return <span class="st">{state}</span>;
  return (
    <span class="st lost lost-t" title={state}>
      {/* The connection error goes in the tooltip, because the problem banner already explains it. */}
      {state === 'silent' || state.startsWith('silent: ') ? 'unreachable' : state}
      {sinceMs !== undefined && ` since ${clockTime(sinceMs, nowMs.value)}`}
    </span>
  );
}
