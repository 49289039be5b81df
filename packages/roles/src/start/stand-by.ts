// What a node tells while another one is the broker: to health, to those who ask for its status, and on its terminal.

import type { MetaClient } from '@robustmq/meta-raft/client';
import { formatAddress, isWildcard, listNodes, type NodeRecord, parseAddress } from '@robustmq/node-runtime';
import type { StandbyReason } from '../claim/claim-attempt.js';
import type { Node } from '../node/node.js';
import { showScreen, standByScreen } from './startup-banner.js';

/** A broker that has just taken its place opens its listeners within a few looks, one a second. */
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

  /** To be called again and again while it lasts. */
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

  /** It is this node's turn. */
  over(): void {
    this.#node.health.standBy(undefined);
    this.#node.facts.activeBroker = undefined;
  }

  /** Says where clients find the broker, as soon as that is known or does not become known. */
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

/** Other machines reach a node that listens on every address by the host it gives to the cluster. */
function whereClientsConnect(record: NodeRecord | undefined): string | undefined {
  const { mqtt, tls, ws, wss, grpc } = record?.addresses ?? {};
  const bound = parseAddress(mqtt ?? tls ?? ws ?? wss ?? '');
  const host = parseAddress(grpc ?? '')?.host;
  if (!bound) return undefined;
  return formatAddress(isWildcard(bound.host) && host !== undefined ? { ...bound, host } : bound);
}
