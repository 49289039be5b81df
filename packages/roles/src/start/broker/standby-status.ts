// Reports the standby state in the health check, in the status and on the terminal.

import type { MetaClient } from '@robustmq/meta-raft/client';
import { formatAddress, isWildcard, listNodes, type NodeRecord, parseAddress } from '@robustmq/node-runtime';
import type { StandbyReason } from '../../broker-election/election-attempt.js';
import type { BrokerInstance } from '../../node/broker-instance.js';
import { listenerAddresses } from '../../node/describe-listeners.js';
import type { Node } from '../../node/node.js';
import { recordStandbyBridges } from '../bridges/bridge-records.js';
import { describePorts, listeningNode, showBanner, standbyBanner } from '../registration/startup-banner.js';

/**
 * The maximum number of lookups of the active broker's address. A new broker opens its listeners within a few seconds.
 */
const POLLS_MAX = 5;
const POLL_INTERVAL_MS = 1_000;

export class StandbyStatus {
  readonly #node: Node;
  readonly #instance: BrokerInstance;
  readonly #meta: MetaClient;
  /** The lookups of the current active broker's address so far. Set to POLLS_MAX once the address is known. */
  #polls = 0;
  #polledMs = Number.NEGATIVE_INFINITY;
  #hasLoggedPorts = false;

  constructor(node: Node, instance: BrokerInstance, meta: MetaClient) {
    this.#instance = instance;
    this.#node = node;
    this.#meta = meta;
  }

  /** Called repeatedly while the node is on standby. */
  enter({ why, activeBroker, unreachable = [] }: StandbyReason): void {
    const { health, clock, config, log } = this.#node;
    const instance = this.#instance;
    health.standBy(why);
    // Not `listening:`, which a script may take as the sign that clients can connect.
    if (!this.#hasLoggedPorts && !log.show)
      log.info(`listening on standby: ${describePorts(listeningNode(this.#node))}`);
    this.#hasLoggedPorts = true;
    instance.unreachableBrokers = unreachable;
    instance.hasStoodBy ||= activeBroker !== undefined && activeBroker !== config.node_id;
    if (activeBroker !== instance.activeBroker?.node) {
      instance.activeBroker = activeBroker === undefined ? undefined : { node: activeBroker };
      this.#polls = 0;
      void recordStandbyBridges(this.#node, config, this.#meta);
    }
    if (!instance.activeBroker || this.#polls === POLLS_MAX || clock.now() - this.#polledMs < POLL_INTERVAL_MS) return;
    this.#polledMs = clock.now();
    this.#polls++;
    void this.#poll(instance.activeBroker.node);
  }

  /** Called when this node becomes the broker. */
  leave(): void {
    this.#node.health.standBy(undefined);
    this.#instance.activeBroker = undefined;
    this.#instance.unreachableBrokers = [];
  }

  /** Shows the standby banner once the active broker's address is known, or after the last lookup. */
  async #poll(activeBroker: number): Promise<void> {
    const nodes = await listNodes(this.#meta).catch(() => []);
    const instance = this.#instance;
    if (instance.activeBroker?.node !== activeBroker) return;
    const mqtt = activeBrokerAddress(nodes.find(({ nodeId }) => nodeId === activeBroker));
    if (mqtt === undefined && this.#polls < POLLS_MAX) return;
    this.#polls = POLLS_MAX;
    instance.activeBroker = { node: activeBroker, mqtt };
    showBanner(this.#node, standbyBanner(this.#node, process.stdout.columns));
  }
}

/** Returns a node's client address. A wildcard host is replaced with the node's advertised host. */
function activeBrokerAddress(record: NodeRecord | undefined): string | undefined {
  const addresses = record?.addresses ?? {};
  const bound = parseAddress(listenerAddresses(addresses)[0]?.address ?? '');
  const host = parseAddress(addresses['grpc'] ?? '')?.host;
  if (!bound) return undefined;
  return formatAddress(isWildcard(bound.host) && host !== undefined ? { ...bound, host } : bound);
}
