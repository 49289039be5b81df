// Previews the removal of bridges. It deletes no message: a backlog stays as an orphaned queue.

import type { Config } from '@robustmq/node-runtime';
import type { Node } from '@robustmq/roles';
import { nodeList } from '@robustmq/stdx/internal/wording';
import type { PeerQueryFanOut } from '../peer-queries/peer-query-fan-out.js';
import { describeQueued, previewDeletion } from './message-deletion.js';

export interface ClosingBridgeQueue {
  readonly name: string;
  /** Undefined if not all brokers responded. */
  readonly queued: { readonly messages: number; readonly isExact: boolean } | undefined;
  /** The other nodes that have the bridge. The queue stays open until they have dropped it too. */
  readonly keptBy: readonly number[];
}

/** Returns the queues of the bridges that `nodes` have, and would drop by adopting the candidate. */
export async function closingBridgeQueues(
  candidate: Pick<Config, 'bridges'>,
  nodes: readonly number[] | 'all',
  { node, cluster }: { readonly node: Pick<Node, 'facts'>; readonly cluster: PeerQueryFanOut },
): Promise<ClosingBridgeQueue[]> {
  const { rows = [] } = (await node.facts.cluster?.nodeTable.refresh({ only: 'bridges' })) ?? {};
  const adopting = rows.filter(({ id }) => nodes === 'all' || nodes.includes(id));
  const names = new Set(adopting.flatMap(({ bridges }) => [...(bridges?.keys() ?? [])]));
  const describe = async (name: string): Promise<ClosingBridgeQueue> => {
    const session = { change: 'session', clientId: `$bridge/${name}` } as const;
    const { counts, isExact, isComplete } = await previewDeletion(session, cluster);
    const keptBy = rows.flatMap((row) => (row.bridges?.has(name) && !adopting.includes(row) ? row.id : []));
    return { name, queued: isComplete ? { messages: counts.queuedMessages, isExact } : undefined, keptBy };
  };
  const dropped = [...names].filter((name) => !Object.hasOwn(candidate.bridges, name));
  return await Promise.all(dropped.sort().map(describe));
}

export function describeClosingQueue({ name, queued, keptBy }: ClosingBridgeQueue): string {
  const others = `${nodeList(keptBy)} ${keptBy.length === 1 ? 'has' : 'have'}`;
  const closes = `The queue of the bridge ${name} would close${keptBy.length > 0 ? ` once ${others} dropped it too` : ''}`;
  if (queued?.messages === 0) return `${closes}; it is empty.`;
  const backlog = queued ? describeQueued(queued.messages, queued.isExact) : 'its queued messages';
  return `${closes}, and keep ${backlog} for \`bridges deliver\` or \`bridges discard\`.`;
}
