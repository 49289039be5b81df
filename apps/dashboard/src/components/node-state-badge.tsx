import type { JSX } from 'preact';
import type { NodeSummary } from '../data/api-types.js';
import { clockTime } from '../format.js';
import { nowMs } from './current-time.js';

export function NodeState({ node: { status, message, unreachableSince, state } }: { node: NodeSummary }): JSX.Element {
  if (status === 'drained') return <span class="st wait">drained: not accepting clients</span>;
  if (status === 'ready') return <span class="st">{status}</span>;
  if (status === 'unreachable' && state !== undefined)
    return <span class="st wait">running, but unreachable from here</span>;
  return (
    <span class="st lost lost-t" title={message}>
      {/* The connection error goes in the tooltip, because the alarm banner already explains it. */}
      {status === 'unreachable' ? status : message}
      {unreachableSince !== undefined && ` since ${clockTime(unreachableSince, nowMs.value)}`}
    </span>
  );
}
