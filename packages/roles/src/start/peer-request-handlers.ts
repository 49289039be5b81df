// Handles requests about the local broker. Any node can merge these responses into a cluster-wide view.

import { RuntimeError } from '@robustmq/node-runtime';
import type { BrokerOrder, BrokerSummary, ConnectedClients } from '@robustmq/node-runtime/rpc-nodes';
import type { LocalHandlers } from '../node/cluster-fan-out.js';
import type { Node } from '../node/node.js';
import { AWAITING_READINESS } from '../node/startup-step-names.js';

const NO_CLIENTS: ConnectedClients = { total: 0, clients: [] };

export function localHandlers(
  node: Pick<Node, 'health' | 'steps' | 'facts'>,
): LocalHandlers & { readonly change: (order: BrokerOrder) => Promise<void> } {
  const { facts } = node;
  return {
    ask: async (query, input) => {
      if (facts.ask) return facts.ask(query, input);
      throw new RuntimeError('USAGE', 'it is still starting');
    },
    broker: () => summaryOf(node),
    clients: (matching) => facts.clients?.(matching) ?? NO_CLIENTS,
    change: async (order) => {
      if (facts.order) return facts.order(order);
      throw new RuntimeError(
        'USAGE',
        facts.connections === undefined
          ? `it is not serving clients (${(await summaryOf(node)).state})`
          : 'only one broker is active in this cluster: stop the node, and a standby takes over',
      );
    },
  };
}

export async function summaryOf({ health, steps, facts }: Parameters<typeof localHandlers>[0]): Promise<BrokerSummary> {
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
