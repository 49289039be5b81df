// The nodes that serve Kafka, and the partition counts on which they agree. Both are JSON in the metadata:
//
//   mqtt/<tenant>/kafka/cluster/nodes/<node>    a NodeEntry, under a lease. A standalone broker writes none
//   mqtt/<tenant>/kafka/cluster/partitions      a list of PartitionCount. A stream that is not listed has one partition
//
// Every node serves the stored counts, not its own settings. They change once all listed nodes have the same settings,
// so a rolling restart switches at its last node. Each node then reports that it serves the new counts.

import { type Compare, LeaseRenewer, type MetaClient, unchanged } from '@robustmq/meta-raft/client';
import type { Clock } from '@robustmq/stdx/clock';
import { errorMessage } from '@robustmq/stdx/coded-error';
import { hash32 } from '@robustmq/stdx/hash32';
import type { Logger } from '@robustmq/stdx/logger';
import { pause, waitAtMost } from '@robustmq/stdx/pause';
import { chosenFor } from '@robustmq/stdx/rendezvous-hash';
import type { AdvertisedAddress, ClusterView, KafkaBroker } from '../api/cluster-view.js';
import type { Endpoint } from '../api/handler.js';

const LEASE_MS = 10_000;
const RETRY_MS = 1_000;
/** Removing the entry must not delay a shutdown; its lease expires by itself. */
const REMOVE_MS_MAX = 500;
/** Broker ids that derive from an address start here, above the usual node ids. */
const FIRST_DERIVED_ID = 1_000_000_000;

interface ListenerAddress extends AdvertisedAddress {
  /** Whether it comes from an `advertise` setting. Several nodes may then share it. */
  readonly isConfigured: boolean;
}

interface NodeEntry {
  readonly node: number;
  /** The gRPC address, to which group requests are forwarded. */
  readonly rpc: string;
  readonly addresses: Readonly<Partial<Record<Endpoint['listener'], ListenerAddress>>>;
  /** The configured counts above 1, ordered by stream. */
  readonly wanted: readonly (readonly [stream: string, count: number])[];
  /** The revision of the counts that the node serves. */
  readonly served: number;
}

interface PartitionCount {
  readonly stream: string;
  readonly count: number;
  readonly epoch: number;
}

/** The broker list, by node id. */
export interface BrokerNodes {
  readonly nodes: readonly number[];
  readonly drained: readonly number[];
  /** Unreachable from this node. */
  readonly silent: readonly number[];
}

export interface NodeDirectoryOptions extends Pick<NodeEntry, 'node' | 'rpc'> {
  /** `mqtt/<tenant>/kafka/` */
  readonly prefix: string;
  readonly partitions: ReadonlyMap<string, number>;
}

export interface NodeDirectoryDeps {
  readonly meta: MetaClient;
  readonly clock: Clock;
  readonly logger: Logger;
  /** Undefined for a standalone broker. */
  readonly brokers: () => BrokerNodes | undefined;
  /** Must end every fetch that began under the old counts. */
  readonly onPartitionsChanged: () => void;
}

export class NodeDirectory implements ClusterView {
  /** Holds while the stored counts are those that this node serves. */
  partitionsUnchanged: Compare;
  readonly #deps: NodeDirectoryDeps;
  readonly #prefix: string;
  readonly #lease: LeaseRenewer;
  readonly #closing = new AbortController();
  #own: NodeEntry;
  #entries: readonly NodeEntry[] = [];
  #counts: readonly PartitionCount[] = [];
  #isLoaded = false;
  #lastWarning = '';
  #following: Promise<void> | undefined;

  constructor({ node, rpc, prefix, partitions }: NodeDirectoryOptions, deps: NodeDirectoryDeps) {
    const wanted = [...partitions].filter(([, count]) => count > 1).sort(([one], [other]) => (one < other ? -1 : 1));
    this.#deps = deps;
    this.#prefix = `${prefix}cluster/`;
    this.#own = { node, rpc, addresses: {}, wanted, served: 0 };
    this.#lease = new LeaseRenewer({ ttlMs: LEASE_MS, renewEveryMs: LEASE_MS / 3 }, deps);
    this.partitionsUnchanged = unchanged(this.#countsKey, undefined);
  }

  /** Resolves after the first attempt to register, and then follows the changes. */
  start(addresses: NodeEntry['addresses']): Promise<void> {
    this.#own = { ...this.#own, addresses };
    return new Promise((resolve) => {
      this.#following = this.#follow(resolve);
    });
  }

  async close(): Promise<void> {
    this.#closing.abort();
    await this.#following;
    await waitAtMost(this.#deps.clock, REMOVE_MS_MAX, this.#lease.revoke()).catch(() => {});
  }

  get isDrained(): boolean {
    return this.#deps.brokers()?.drained.includes(this.#own.node) ?? false;
  }

  get isSettled(): boolean {
    return this.#listed.every(({ served }) => served === this.#own.served);
  }

  partitionsOf(stream: string): number {
    return this.countOf(stream).count;
  }

  countOf(stream: string): Pick<PartitionCount, 'count' | 'epoch'> {
    return this.#counts.find((one) => one.stream === stream) ?? { count: 1, epoch: 0 };
  }

  /** All nodes agree, because they use the same lists. */
  coordinatorOf(group: string): Pick<NodeEntry, 'node' | 'rpc'> {
    return this.#choose(group, this.#serving);
  }

  isCoordinator(group: string): boolean {
    return this.#isLoaded && this.coordinatorOf(group).node === this.#own.node;
  }

  /** The brokers for a Metadata response. Nodes that advertise the same address are one broker. */
  brokers(endpoint: Endpoint): KafkaBroker[] {
    const brokers = this.#reachable(endpoint).map((entry) => this.#brokerOf(entry, endpoint));
    return [...new Map(brokers.map((broker) => [broker.nodeId, broker])).values()];
  }

  /** The broker to which a client should send the requests for a partition or a group. Any other would do. */
  brokerFor(name: string, endpoint: Endpoint): KafkaBroker {
    return this.#brokerOf(this.#choose(name, this.#reachable(endpoint)), endpoint);
  }

  leaderOf(name: string, endpoint: Endpoint): number {
    return this.brokerFor(name, endpoint).nodeId;
  }

  /** The broker to which the client is connected. */
  localBroker(endpoint: Endpoint): KafkaBroker {
    return this.#brokerOf(this.#own, endpoint);
  }

  get #countsKey(): string {
    return `${this.#prefix}partitions`;
  }

  /** An entry outlives a crashed node by the rest of its lease, whereas the broker list drops the node at once. */
  get #listed(): NodeEntry[] {
    const nodes = this.#deps.brokers()?.nodes ?? [];
    const peers = this.#entries.filter(({ node }) => node !== this.#own.node && nodes.includes(node));
    return [this.#own, ...peers].sort((one, other) => one.node - other.node);
  }

  get #serving(): NodeEntry[] {
    const drained = this.#deps.brokers()?.drained ?? [];
    const serving = this.#listed.filter(({ node }) => !drained.includes(node));
    return serving.length > 0 ? serving : this.#listed;
  }

  #reachable({ listener }: Endpoint): NodeEntry[] {
    const silent = this.#deps.brokers()?.silent ?? [];
    const entries = this.#serving.filter(({ node, addresses }) => addresses[listener] && !silent.includes(node));
    return entries.length > 0 ? entries : [this.#own];
  }

  #choose(name: string, entries: readonly NodeEntry[]): NodeEntry {
    const nodes = entries.map(({ node }) => node);
    const chosen = chosenFor(name, nodes);
    return entries.find(({ node }) => node === chosen) ?? this.#own;
  }

  #brokerOf({ node, addresses }: NodeEntry, endpoint: Endpoint): KafkaBroker {
    const address = addresses[endpoint.listener];
    if (!address?.isConfigured) {
      const { host, port } = address && this.#deps.brokers() ? address : endpoint;
      return { nodeId: node, host, port };
    }
    const { host, port } = address;
    return { nodeId: FIRST_DERIVED_ID + (hash32(`${host}:${port}`) % FIRST_DERIVED_ID), host, port };
  }

  async #follow(onAttempt: () => void): Promise<void> {
    const { meta, clock } = this.#deps;
    const { signal } = this.#closing;
    while (!signal.aborted) {
      try {
        const revision = await this.#synchronize(signal);
        onAttempt();
        for await (const _ of meta.watch({ prefix: this.#prefix }, { fromRevision: revision + 1, signal })) break;
      } catch (error) {
        onAttempt();
        if (!signal.aborted) this.#warn(`the Kafka listener cannot update the metadata: ${errorMessage(error)}`);
        await pause(clock, RETRY_MS, signal);
      }
    }
  }

  /** Reads the directory and writes what is due, until nothing is. Returns the revision of the last read. */
  async #synchronize(signal: AbortSignal): Promise<number> {
    const { meta, brokers } = this.#deps;
    const key = `${this.#prefix}nodes/${this.#own.node}`;
    for (;;) {
      const { kvs, revision } = await meta.range({ prefix: this.#prefix }, { signal });
      const counts = kvs.find((one) => one.key === this.#countsKey);
      this.#entries = kvs.filter((one) => one !== counts).map(({ value }) => JSON.parse(value.toString()));
      if ((counts?.modRevision ?? 0) !== this.#own.served) {
        this.#counts = JSON.parse(counts?.value.toString() ?? '[]');
        this.#own = { ...this.#own, served: counts?.modRevision ?? 0 };
        this.partitionsUnchanged = unchanged(this.#countsKey, counts);
        this.#deps.onPartitionsChanged();
      }
      this.#isLoaded = true;
      const entry = Buffer.from(JSON.stringify(this.#own));
      const stored = kvs.find((one) => one.key === key);
      if (brokers() && !(stored?.value.equals(entry) && stored.lease === this.#lease.id)) {
        const lease = await this.#lease.acquire({ signal });
        await meta.put(key, entry, { lease, signal }).catch((error: unknown) => {
          if (!this.#lease.noteExpiry(lease, error)) throw error;
        });
        continue;
      }
      const next = this.#nextCounts();
      if (next === undefined) return revision;
      const put = { key: this.#countsKey, value: Buffer.from(JSON.stringify(next)) };
      await meta.transact({ when: [this.partitionsUnchanged], then: [{ put }] }, { signal });
    }
  }

  /** Returns the counts to store, if all nodes want a change. */
  #nextCounts(): PartitionCount[] | undefined {
    const wanted = new Map(this.#own.wanted);
    const streams = [...new Set([...this.#counts.map(({ stream }) => stream), ...wanted.keys()])];
    const changed = streams.filter((stream) => this.partitionsOf(stream) !== (wanted.get(stream) ?? 1));
    const others = this.#listed.filter((entry) => String(entry.wanted) !== String(this.#own.wanted));
    if (changed.length > 0 && others.length === 0)
      return streams.map((stream) => {
        const { epoch } = this.countOf(stream);
        return { stream, count: wanted.get(stream) ?? 1, epoch: changed.includes(stream) ? epoch + 1 : epoch };
      });
    const nodes = others.map(({ node }) => node).join(' and node ');
    if (changed.length === 0) this.#lastWarning = '';
    else
      this.#warn(
        `the partitions of ${changed.join(', ')} stay as they are until all nodes agree: kafka.partitions differs on node ${nodes}`,
      );
    return undefined;
  }

  #warn(message: string): void {
    if (message !== this.#lastWarning) this.#deps.logger.warn(message);
    this.#lastWarning = message;
  }
}
