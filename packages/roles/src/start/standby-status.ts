// Reports the standby state in the health check, in the status and on the terminal.

import type { MetaClient } from '@robustmq/meta-raft/client';
import { formatAddress, isWildcard, listNodes, type NodeRecord, parseAddress } from '@robustmq/node-runtime';
import type { StandbyReason } from '../claim/claim-attempt.js';
import type { Node } from '../node/node.js';
import { showScreen, standByScreen } from './startup-banner.js';

/**
 * The maximum number of lookups of the active broker's address. A new broker opens its listeners within a few seconds.
 */
const LOOKS_MAX = 5;
const LOOK_EVERY_MS = 1_000;

export class StandBy {
  readonly #node: Node;
  readonly #meta: MetaClient;
  #looks = 0;
  #lookedMs = Number.NEGATIVE_INFINITY;

  constructor(node: Node, meta: MetaClient) {
    this.#node = node;
    this.#meta = meta;
  }

  /** Called repeatedly while the node is on standby. */
  because({ why, activeBroker }: StandbyReason): void {
    const { health, facts, clock } = this.#node;
    health.standBy(why);
    if (activeBroker !== facts.activeBroker?.node) {
      facts.activeBroker = activeBroker === undefined ? undefined : { node: activeBroker };
      this.#looks = 0;
    }
    if (!facts.activeBroker || this.#looks === LOOKS_MAX || clock.now() - this.#lookedMs < LOOK_EVERY_MS) return;
    this.#lookedMs = clock.now();
    this.#looks++;
    void this.#look(facts.activeBroker.node);
  }

  /** Called when this node becomes the broker. */
  over(): void {
    this.#node.health.standBy(undefined);
    this.#node.facts.activeBroker = undefined;
  }

  /** Shows the standby banner once the active broker's address is known, or after the last lookup. */
  async #look(activeBroker: number): Promise<void> {
    const nodes = await listNodes(this.#meta).catch(() => []);
    const { facts } = this.#node;
    if (facts.activeBroker?.node !== activeBroker) return;
    const mqtt = whereClientsConnect(nodes.find(({ nodeId }) => nodeId === activeBroker));
    if (mqtt === undefined && this.#looks < LOOKS_MAX) return;
    this.#looks = LOOKS_MAX;
    facts.activeBroker = { node: activeBroker, mqtt };
    showScreen(this.#node, standByScreen(this.#node, process.stdout.columns));
  }
}

/** Returns a node's client address. A wildcard host is replaced with the node's advertised host. */
function whereClientsConnect(record: NodeRecord | undefined): string | undefined {
  const { mqtt, tls, ws, wss, grpc } = record?.addresses ?? {};
  const bound = parseAddress(mqtt ?? tls ?? ws ?? wss ?? '');
  const host = parseAddress(grpc ?? '')?.host;
  if (!bound) return undefined;
  return formatAddress(isWildcard(bound.host) && host !== undefined ? { ...bound, host } : bound);
}
