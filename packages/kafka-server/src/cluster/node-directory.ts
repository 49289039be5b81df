// The nodes that serve Kafka, and the partition counts on which they agree. Both are JSON in the metadata:
//
//   mqtt/<tenant>/kafka/cluster/nodes/<node>    a NodeEntry, under a lease. A standalone broker writes none
//   mqtt/<tenant>/kafka/cluster/partitions      a list of PartitionCount. A stream that is not listed has one partition
//
// Every node serves the stored counts, not its own settings. They change once all listed nodes have the same settings,
// so a rolling restart switches at its last node. Each node then reports that it serves the new counts.

import { type Compare, type LeaseRenewer, type MetaClient, unchanged } from '@robustmq/meta-raft/client';
import { errorMessage } from '@robustmq/stdx/coded-error';
import { hash32 } from '@robustmq/stdx/hash32';
import { waitAtMost } from '@robustmq/stdx/pause';
import { chosenFor } from '@robustmq/stdx/rendezvous-hash';
import { retryUntilAborted } from '@robustmq/stdx/retry';
import { type Address, distinct, type Endpoint } from '../api/handler.js';
import { METADATA_PREFIX, type Runtime } from '../api/runtime.js';

const PREFIX = `${METADATA_PREFIX}cluster/`;
const COUNTS_KEY = `${PREFIX}partitions`;
const RETRY_MS = 1_000;
/** Removing the entry must not delay a shutdown; its lease expires by itself. */
const REMOVE_MS_MAX = 500;
/** Broker ids that derive from an address start here, above the usual node ids. */
const FIRST_DERIVED_ID = 1_000_000_000;

export interface NodeEntry {
  readonly node: number;
  /** The gRPC address, to which group requests are forwarded. */
  readonly rpc: string;
  /** By the kind of listener. Several nodes may share an address that comes from an `advertise` setting. */
  readonly addresses: Readonly<Record<string, Address & { readonly isConfigured: boolean }>>;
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

type KafkaBroker = Address & { readonly nodeId: number };

export interface NodeOptions extends Pick<NodeEntry, 'node' | 'rpc'> {
  /** By stream name. Default: 1. */
  readonly partitions: ReadonlyMap<string, number>;
}

export interface NodeDirectoryDeps extends Pick<Runtime, 'clock' | 'logger'> {
  readonly meta: MetaClient;
  /** An argument, because it compares error classes, of which this package's bundle would have its own copies. */
  readonly lease: LeaseRenewer;
  /** The broker list by node id, undefined for a standalone broker. This node cannot reach those that are silent. */
  readonly broker: { readonly cluster?: Record<'nodes' | 'drained' | 'silent', readonly number[]> | undefined };
  /** Must end every fetch that began under the old counts. */
  readonly onPartitionsChanged: () => void;
}

export class NodeDirectory {
  /** Holds while the stored counts are those that this node serves. Another object after each change. */
  partitionsUnchanged: Compare = unchanged(COUNTS_KEY, undefined);
  /** Whether the stored counts have been read. */
  isLoaded = false;
  readonly #deps: NodeDirectoryDeps;
  readonly #closing = new AbortController();
  #own: NodeEntry;
  #entries: readonly NodeEntry[] = [];
  #counts: readonly PartitionCount[] = [];
  #lastWarning = '';
  #following: Promise<void> | undefined;

  constructor({ node, rpc, partitions }: NodeOptions, deps: NodeDirectoryDeps) {
    const wanted = [...partitions].filter(([, count]) => count > 1).sort(([one], [other]) => (one < other ? -1 : 1));
    this.#deps = deps;
    this.#own = { node, rpc, addresses: {}, wanted, served: 0 };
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
    await waitAtMost(this.#deps.clock, REMOVE_MS_MAX, this.#deps.lease.revoke()).catch(() => {});
  }

  get isDrained(): boolean {
    return this.#deps.broker.cluster?.drained.includes(this.#own.node) ?? false;
  }

  /** Whether every node serves the current partition counts. Until then, a commit could cover skipped records. */
  get isSettled(): boolean {
    return this.#listed.every(({ served }) => served === this.#own.served);
  }

  countOf(stream: string): PartitionCount {
    return this.#counts.find((one) => one.stream === stream) ?? { stream, count: 1, epoch: 0 };
  }

  /** All nodes agree, because they use the same lists. */
  coordinatorOf(group: string): NodeEntry {
    return this.#choose(group, this.#serving);
  }

  isCoordinator(group: string): boolean {
    return this.isLoaded && this.coordinatorOf(group) === this.#own;
  }

  /** The brokers for a Metadata response. Nodes that advertise the same address are one broker. */
  brokers(endpoint: Endpoint): KafkaBroker[] {
    const brokers = this.#reachable(endpoint).map((entry) => this.brokerOf(endpoint, entry));
    return distinct(brokers, ({ nodeId }) => nodeId);
  }

  /** The broker to which a client should send the requests for a partition or a group. Any other would do. */
  brokerFor(name: string, endpoint: Endpoint): KafkaBroker {
    return this.brokerOf(endpoint, this.#choose(name, this.#reachable(endpoint)));
  }

  /** A node as the client of an endpoint reaches it. Default: this node. */
  brokerOf(endpoint: Endpoint, { node, addresses } = this.#own): KafkaBroker {
    const address = addresses[endpoint.kind];
    const { host, port } = address && (address.isConfigured || this.#deps.broker.cluster) ? address : endpoint;
    const nodeId = address?.isConfigured ? FIRST_DERIVED_ID + (hash32(`${host}:${port}`) % FIRST_DERIVED_ID) : node;
    return { nodeId, host, port };
  }

  /** An entry outlives a crashed node by the rest of its lease, whereas the broker list drops the node at once. */
  get #listed(): NodeEntry[] {
    const nodes = this.#deps.broker.cluster?.nodes ?? [];
    const peers = this.#entries.filter(({ node }) => node !== this.#own.node && nodes.includes(node));
    return [this.#own, ...peers].sort((one, other) => one.node - other.node);
  }

  get #serving(): NodeEntry[] {
    const drained = this.#deps.broker.cluster?.drained ?? [];
    const serving = this.#listed.filter(({ node }) => !drained.includes(node));
    return serving.length > 0 ? serving : this.#listed;
  }

  #reachable({ kind }: Endpoint): NodeEntry[] {
    const silent = this.#deps.broker.cluster?.silent ?? [];
    const entries = this.#serving.filter(({ node, addresses }) => addresses[kind] && !silent.includes(node));
    return entries.length > 0 ? entries : [this.#own];
  }

  #choose(name: string, entries: readonly NodeEntry[]): NodeEntry {
    const nodes = entries.map(({ node }) => node);
    const chosen = chosenFor(name, nodes);
    return entries.find(({ node }) => node === chosen) ?? this.#own;
  }

  async #follow(onAttempt: () => void): Promise<void> {
    const { meta, clock } = this.#deps;
    const { signal } = this.#closing;
    const untilChanged = async (): Promise<void> => {
      const revision = await this.#synchronize(signal).finally(onAttempt);
      for await (const _ of meta.watch({ prefix: PREFIX }, { fromRevision: revision + 1, signal })) break;
    };
    const onRetry = (error: unknown): void =>
      this.#warn(`the Kafka listener cannot update the metadata: ${errorMessage(error)}`);
    while (!signal.aborted) await retryUntilAborted(untilChanged, { clock, delays: RETRY_MS, signal, onRetry });
  }

  /** Reads the directory and writes what is due, until nothing is. Returns the revision of the last read. */
  async #synchronize(signal: AbortSignal): Promise<number> {
    const { meta, broker, lease: renewer } = this.#deps;
    const key = `${PREFIX}nodes/${this.#own.node}`;
    for (;;) {
      const { kvs, revision } = await meta.range({ prefix: PREFIX }, { signal });
      const counts = kvs.find((one) => one.key === COUNTS_KEY);
      this.#entries = kvs.filter((one) => one !== counts).map(({ value }) => JSON.parse(value.toString()));
      if ((counts?.modRevision ?? 0) !== this.#own.served) {
        this.#counts = JSON.parse(counts?.value.toString() ?? '[]');
        this.#own = { ...this.#own, served: counts?.modRevision ?? 0 };
        this.partitionsUnchanged = unchanged(COUNTS_KEY, counts);
        this.#deps.onPartitionsChanged();
      }
      this.isLoaded = true;
      const entry = Buffer.from(JSON.stringify(this.#own));
      const stored = kvs.find((one) => one.key === key);
      if (broker.cluster && !(stored?.value.equals(entry) && stored.lease === renewer.id)) {
        const lease = await renewer.acquire({ signal });
        await meta.put(key, entry, { lease, signal }).catch((error: unknown) => {
          if (!renewer.handleExpiry(lease, error)) throw error;
        });
        continue;
      }
      const next = this.#nextCounts();
      if (next === undefined) return revision;
      const put = { key: COUNTS_KEY, value: Buffer.from(JSON.stringify(next)) };
      await meta.transact({ when: [this.partitionsUnchanged], then: [{ put }] }, { signal });
    }
  }

  /** Returns the counts to store, if all nodes want a change. */
  #nextCounts(): PartitionCount[] | undefined {
    const wanted = new Map(this.#own.wanted);
    const streams = [...new Set([...this.#counts.map(({ stream }) => stream), ...wanted.keys()])];
    const changed = streams.filter((stream) => this.countOf(stream).count !== (wanted.get(stream) ?? 1));
    const others = this.#listed.filter((entry) => String(entry.wanted) !== String(this.#own.wanted));
    const nodes = others.map(({ node }) => `node ${node}`).join(' and ');
    const until = `stay as they are until all nodes agree: kafka.topics differs on ${nodes}`;
    if (changed.length === 0) this.#lastWarning = '';
    else if (others.length > 0) this.#warn(`the partitions of ${changed.join(', ')} ${until}`);
    if (changed.length === 0 || others.length > 0) return undefined;
    const next = changed.map((stream) => ({
      stream,
      count: wanted.get(stream) ?? 1,
      epoch: this.countOf(stream).epoch + 1,
    }));
    return distinct([...this.#counts, ...next], ({ stream }) => stream);
  }

  #warn(message: string): void {
    if (message !== this.#lastWarning) this.#deps.logger.warn(message);
    this.#lastWarning = message;
  }
}
