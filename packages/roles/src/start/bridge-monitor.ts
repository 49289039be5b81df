// Follows which node runs each bridge, and finds the bridges that none runs. It reads the metadata only after an owner
// has changed, or while a queue has no reader.

import type { Bridge } from '@robustmq/bridges';
import type { CheckResult } from '@robustmq/node-runtime';
import { BridgeMetadataStore } from '../node/bridge-metadata-store.js';
import { type BridgeNodes, ownerOf, whyNoOwner } from '../node/bridge-owners.js';
import type { ClusterView } from '../node/node.js';
import type { BridgesOfNode } from '../node-table/node-bridges.js';
import { bridgesNotRun } from '../settings/contested-settings.js';
import type { BridgeProblem } from '../status/bridge-status.js';
import type { BridgeQueueDeps } from './bridge-queues.js';
import type { BridgeNode } from './bridge-records.js';

/** How long a bridge may have no owner before that is reported. It briefly has none while it moves between nodes. */
const GRACE_MS = 5000;
const ASK_MS_MAX = 2000;

export interface BridgeMonitorDeps extends BridgeQueueDeps {
  readonly cluster: Pick<ClusterView, 'nodeTable' | 'nodes'>;
}

export class BridgeMonitor {
  readonly #node: BridgeNode;
  readonly #deps: BridgeMonitorDeps;
  readonly #own: () => BridgesOfNode | undefined;
  #previousVersion = new Map<number, readonly string[] | undefined>();
  /** The queues that take new messages, and the owners at the time when they were read. */
  #open: { readonly names: readonly string[]; readonly owners?: string } = { names: [] };
  #unowned = new Map<string, { readonly sinceMs: number; readonly isReported: boolean }>();

  constructor(node: BridgeNode, deps: BridgeMonitorDeps, own: () => BridgesOfNode | undefined) {
    this.#node = node;
    this.#deps = deps;
    this.#own = own;
  }

  ownerOf(name: string): number | undefined {
    return ownerOf(name, this.#nodes());
  }

  #nodes(): BridgeNodes {
    const { config, settings } = this.#node;
    const { broker, cluster, hasPeers } = this.#deps;
    const here = config.node_id;
    const rows = cluster.nodeTable.rows.filter(({ id }) => hasPeers || id === here);
    const configured = new Map(rows.flatMap(({ id, bridges }) => (bridges ? [[id, bridges] as const] : [])));
    const own = broker.cluster === undefined && this.#own();
    // The only active broker needs no agreement, and `nodes` does not apply to it.
    if (own)
      configured.set(
        here,
        new Map(Array.from(own.keys(), (name) => [name, bridgesNotRun(settings).has(name) ? 'withheld' : 'eligible'])),
      );
    const { nodes: serving = [here], drained = [] } = broker.cluster ?? {};
    const previous = broker.nodesWithout('bridgeOwners').map((id) => [id, this.#previousVersion.get(id)] as const);
    const formerBrokers = rows.flatMap(({ id, lacksBrokerRole }) => (lacksBrokerRole ? id : []));
    return { configured, serving, drained, formerBrokers, previousVersion: new Map(previous) };
  }

  /** Returns the open queues of the bridges that no node has. Errors: MetaError. */
  async update(): Promise<string[]> {
    await this.#askPreviousVersions();
    const nodes = this.#nodes();
    const isUnowned = (name: string) => ownerOf(name, nodes) === undefined;
    const known = new Set([...nodes.configured.values()].flatMap((bridges) => [...bridges.keys()]));
    const owners = Array.from(known, (name) => `${name} ${ownerOf(name, nodes)}`).join();
    if (owners !== this.#open.owners || this.#open.names.some(isUnowned))
      this.#open = { names: await new BridgeMetadataStore(this.#deps.meta).openQueues(), owners };
    const wanted = nodes.serving.flatMap((node) =>
      [...(nodes.configured.get(node) ?? [])].flatMap(([name, state]) => (state === 'unconfigured' ? [] : name)),
    );
    this.#setUnowned([...new Set([...wanted, ...this.#open.names])].filter(isUnowned), nodes);
    return this.#open.names.filter((name) => !known.has(name));
  }

  #setUnowned(names: readonly string[], nodes: BridgeNodes): void {
    const { clock, log } = this.#node;
    const before = this.#unowned;
    this.#unowned = new Map();
    for (const name of names) {
      const { sinceMs = clock.now(), isReported: wasReported = false } = before.get(name) ?? {};
      const isReported = clock.now() - sinceMs >= GRACE_MS;
      if (isReported && !wasReported)
        log.warn({ bridge: name }, `no node runs the bridge ${name}. ${whyNoOwner(name, nodes)}`);
      this.#unowned.set(name, { sinceMs, isReported });
    }
  }

  /**
   * Asks the brokers of earlier versions which bridges they run. For one that does not respond, its last answer stays.
   */
  async #askPreviousVersions(): Promise<void> {
    const { nodes, nodeTable } = this.#deps.cluster;
    const ask = async (id: number) => {
      const { registration, bridges } = nodeTable.get(id) ?? {};
      const asked = registration && bridges && nodes.ask(registration, 'bridges', {}, ASK_MS_MAX);
      const response: { readonly bridges?: readonly { name: string }[] } | undefined = await asked?.catch(() => ({}));
      return [id, response?.bridges?.map(({ name }) => name) ?? this.#previousVersion.get(id)] as const;
    };
    this.#previousVersion = new Map(await Promise.all(this.#deps.broker.nodesWithout('bridgeOwners').map(ask)));
  }

  /** The bridges that no node runs, and those that this node should be able to run, but is not. */
  problems(): BridgeProblem[] {
    const { config, settings } = this.#node;
    const nodes = this.#nodes();
    const unowned = [...this.#unowned]
      .filter(([name, { isReported }]) => isReported && ownerOf(name, nodes) === undefined)
      .map(([name]) => ({ name, message: `no node runs the bridge ${name}. ${whyNoOwner(name, nodes)}` }));
    const withheld = [...bridgesNotRun(settings)]
      .filter(([name]) => nodes.configured.get(config.node_id)?.get(name) !== 'excluded')
      .map(([name, reason]) => ({ name, message: `node ${config.node_id} cannot run the bridge ${name}: ${reason}` }));
    return [...withheld, ...unowned];
  }

  check(running: readonly Bridge[]): CheckResult {
    const messages = this.problems().map(({ message }) => message);
    for (const { name, refusal } of running) if (refusal !== undefined) messages.push(`bridge ${name}: ${refusal}`);
    return messages.length === 0 ? { ok: true } : { ok: true, degraded: true, detail: messages.join('. ') };
  }
}
