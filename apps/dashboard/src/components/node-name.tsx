// Shows a node's host beside its id, because nobody chose the id of a joined node.

import type { JSX } from 'preact';
import type { UnreachableNode } from '../data/api-types.js';
import { overview } from '../data/overview.js';

export const hostOf = (id: number | undefined): string | undefined =>
  overview.value?.nodes.find(({ nodeId }) => nodeId === id)?.host;

/** 2 → "2 (node2.example.com)". */
export function withHost(id: number | undefined): string {
  const host = hostOf(id);
  return host === undefined ? `${id ?? ''}` : `${id} (${host})`;
}

export const describeUnreachable = (nodes: readonly Pick<UnreachableNode, 'nodeId'>[]): string =>
  nodes.length === 0 ? '' : `No response from ${nodes.map(({ nodeId }) => `node ${withHost(nodeId)}`).join(', ')}.`;

/** The first cell of a row. */
export function NodeName({ id, href }: { id: number; href?: string }): JSX.Element {
  const host = hostOf(id);
  return (
    <div class="node-name">
      {href ? <a href={href}>node {id}</a> : <b>node {id}</b>}
      {host && <span class="dim"> {host}</span>}
    </div>
  );
}
