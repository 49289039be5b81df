// Handles requests about the local broker. Any node can merge these responses into a cluster-wide view.

import { RuntimeError } from '@robustmq/node-runtime';
import type { BrokerOrder, BrokerSummary, ConnectedClients } from '@robustmq/node-runtime/rpc-nodes';
import type { OwnAnswers } from '../node/cluster-fan-out.js';
import type { Node } from '../node/node.js';
import { AWAITING_READINESS } from '../node/startup-steps.js';

const NOBODY: ConnectedClients = { total: 0, clients: [] };

export function ownAnswers(
  node: Pick<Node, 'health' | 'steps' | 'facts'>,
): OwnAnswers & { readonly change: (order: BrokerOrder) => Promise<void> } {
  const { facts } = node;
  return {
    ask: async (question, input) => {
      if (facts.ask) return facts.ask(question, input);
      throw new RuntimeError('USAGE', 'it has only just begun to start');
    },
    broker: () => summaryOf(node),
    clients: (matching) => facts.clients?.(matching) ?? NOBODY,
    change: async (order) => {
      if (facts.order) return facts.order(order);
      throw new RuntimeError(
        'USAGE',
        facts.connections === undefined
          ? `it does not serve clients (${(await summaryOf(node)).state})`
          : 'one broker at a time serves this cluster: stop the node, and another one takes over',
      );
    },
  };
}

export async function summaryOf({ health, steps, facts }: Parameters<typeof ownAnswers>[0]): Promise<BrokerSummary> {
  const { status, waitsFor, checks } = await health.report();
  const failing = Object.entries(checks).flatMap(([name, check]) => (check.ok ? [] : [`${name}: ${check.reason}`]));
  const step = steps.activity === AWAITING_READINESS ? undefined : steps.inWords;
  const why = status === 'standing by' ? waitsFor : (step ?? failing.join('; '));
  return {
    state: status === 'ready' ? 'serves' : `${status}: ${why}`,
    clients: facts.connections?.() ?? 0,
    sessions: facts.sessions?.() ?? 0,
    unheard: [...(facts.brokers?.()?.silent ?? [])],
    runs: facts.connections !== undefined,
  };
}
