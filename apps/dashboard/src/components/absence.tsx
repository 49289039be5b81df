import type { ComponentChildren, JSX } from 'preact';
import { unreachableNodes } from '../data/unreachable-nodes.js';
import { describeUnreachable } from './node-name.js';

/** Shows a statement that something does not exist, unless a node that may have it did not respond. */
export function Absence({ of, children }: { of: string; children: ComponentChildren }): JSX.Element {
  const nodes = unreachableNodes.value;
  return <>{nodes.length === 0 ? children : `It is unknown whether there are ${of}. ${describeUnreachable(nodes)}`}</>;
}
