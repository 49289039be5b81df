import type { RunningBroker } from '@robustmq/mqtt-broker/internal';
import { checkClocks } from '../../health/clock-health.js';
import { IMPAIRING_CHECKS } from '../../health/degraded-broker-check.js';
import type { BrokerInstance } from '../../node/broker-instance.js';
import type { Node } from '../../node/node.js';
import { BrokerDrain } from './broker-drain.js';

/** Adds the health checks and operator commands of a broker that has peers. */
export function addClusterControls(node: Node, instance: BrokerInstance, broker: RunningBroker): BrokerDrain {
  const { checks } = instance;
  // Stay ready without the metadata as long as any peer is reachable, because the peers have then lost the metadata
  // too. If only this broker were partitioned, it would be removed from the broker list and would reach no peer.
  checks.spare(['metadata', 'registration'], () => {
    const { nodes = [], silent = [] } = broker.cluster ?? {};
    return silent.length < nodes.length - 1;
  });
  // Likewise, stay ready despite these checks if no peer is healthy, because clients have no better broker.
  checks.spare(IMPAIRING_CHECKS, () => !broker.hasHealthyPeer);
  checks.bind('clock', () => checkClocks(broker.cluster?.skewed ?? []));
  const drain = new BrokerDrain(node, broker);
  instance.drain = drain;
  return drain;
}
