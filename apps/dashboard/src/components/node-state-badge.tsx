import type { JSX } from 'preact';
import type { NodeSummary } from '../data/api-types.js';
import { clockTime } from '../format.js';
import { nowMs } from './current-time.js';

export function NodeState({ node: { ready, drained, status, unreachableSince } }: { node: NodeSummary }): JSX.Element {
  if (drained) return <span class="st wait">drained: not accepting clients</span>;
  if (ready) return <span class="st">{status}</span>;
  return (
    <span class="st lost lost-t" title={status}>
      {/* The connection error goes in the tooltip, because the alarm banner already explains it. */}
      {status.startsWith('unreachable') ? 'unreachable' : status}
      {unreachableSince !== undefined && ` since ${clockTime(unreachableSince, nowMs.value)}`}
    </span>
  );
}
