import type { BrokerSummary } from '@robustmq/node-runtime/rpc-nodes';
import { nodeStateOf } from '@robustmq/roles';

export type BrokerClients = Pick<BrokerSummary, 'nodeState' | 'clients'> & { readonly node: number };

export const clientsOf = (brokers: readonly BrokerClients[]): number =>
  brokers.reduce((sum, { clients }) => sum + clients, 0);

/** Returns, for each node, how many more clients it has than the average. */
export function aboveAverage(brokers: readonly BrokerClients[]): Map<number, number> {
  const serving = brokers.filter((broker) => nodeStateOf(broker).acceptsClients);
  const share = Math.ceil(clientsOf(serving) / serving.length);
  return new Map(serving.flatMap(({ node, clients }) => (clients > share ? [[node, clients - share]] : [])));
}
