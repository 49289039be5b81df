// Checks that a broker can join its peers. Two brokers that cannot reach each other would evict each other. So a broker
// stands by until it can reach every broker that joined before it. It also stands by while its listener ports are in
// use.
//
//   mqtt/broker-arriving/<node>    a broker that has not opened its listeners yet, under a lease
//
// A broker writes its key before it checks its peers. So if two brokers join at once, the later one always checks the
// earlier one.

import { createServer } from 'node:net';
import { hostname } from 'node:os';
import { type KeyValue, LeaseRenewer, type MetaClient } from '@robustmq/meta-raft/client';
import { readAndWatch } from '@robustmq/meta-raft/internal';
import { type BrokerClusterOptions, BrokerPort } from '@robustmq/mqtt-broker';
import { BROKER_KEYS, decodeBroker, isDnsError } from '@robustmq/mqtt-broker/cluster';
import {
  advertisedBrokerAddress,
  brokersBind,
  type Config,
  formatAddress,
  limitedSignal,
  listenError,
  listNodes,
} from '@robustmq/node-runtime';
import { type BrokerSummary, NodeCalls } from '@robustmq/node-runtime/rpc-nodes';
import type { ClusterTls } from '@robustmq/node-runtime/tls';
import type { Clock } from '@robustmq/stdx/clock';
import { errorMessage } from '@robustmq/stdx/coded-error';
import type { Logger } from '@robustmq/stdx/logger';
import { onAbort } from '@robustmq/stdx/on-abort';
import { pause } from '@robustmq/stdx/pause';
import { nodeStateOf } from '../node-state/legacy-state.js';
import type { StandbyReason } from './election-attempt.js';
import { listenerBinds } from './listener-binds.js';

const JOIN_PREFIX = 'mqtt/broker-arriving/';
const LEASE_MS = 10_000;
const POLL_MS = 1_000;
/** Removing the key must not delay a start or a shutdown; its lease expires by itself. */
const REMOVE_MS_MAX = 500;

interface JoinRecord {
  /** `waiting`: the broker is blocked, and does not block others. */
  readonly state: 'arriving' | 'waiting';
  /** The address at which other brokers reach this one. */
  readonly address: string;
  readonly machine: string;
  /** The host:port of each MQTT listener. */
  readonly listeners: readonly string[];
  /** The nodes whose peer port this broker cannot reach. */
  readonly misses: readonly number[];
}

interface Blocker {
  readonly why: string;
  readonly misses: readonly number[];
}

interface Peer {
  readonly node: number;
  readonly address: string;
  /**
   * `listed` means that the broker is on the broker list. The entry may belong to the previous instance of a node that
   * has restarted.
   */
  readonly state: 'listed' | 'arriving';
}

type JoinStatus = Pick<JoinRecord, 'state' | 'misses'>;

interface JoiningNode {
  readonly config: Config;
  readonly tls: ClusterTls | undefined;
  readonly clock: Clock;
  readonly log: Logger;
}

interface ClusterJoinDeps {
  readonly meta: MetaClient;
  readonly port: Pick<BrokerPort, 'dial' | 'onTransport' | typeof Symbol.asyncDispose>;
  readonly address: string;
}

export class ClusterJoin implements AsyncDisposable {
  readonly #node: JoiningNode;
  readonly #deps: ClusterJoinDeps;
  readonly #lease: LeaseRenewer;
  readonly #closing = new AbortController();
  #following: Promise<unknown> | undefined;
  /** The state last written; undefined while that is unknown. */
  #status: JoinStatus | undefined;
  #isComplete = false;

  constructor(node: JoiningNode, deps: ClusterJoinDeps) {
    this.#node = node;
    this.#deps = deps;
    this.#lease = new LeaseRenewer({ ttlMs: LEASE_MS, renewEveryMs: POLL_MS }, { meta: deps.meta, clock: node.clock });
  }

  /** Opens the port for other brokers. Errors: PORT_IN_USE. */
  static async open(node: JoiningNode, meta: MetaClient): Promise<ClusterJoin> {
    const port = await openPort(node);
    const address = formatAddress(advertisedBrokerAddress(node.config, port.port));
    const join = new ClusterJoin(node, { meta, port, address });
    const { tls } = node;
    if (tls) {
      port.renewTls(tls.pem); // the files may have changed while the port was opening
      onAbort(
        join.#closing.signal,
        tls.onRenewed((pem) => port.renewTls(pem)),
      );
    }
    return join;
  }

  /** How the broker connects to its peers. */
  get cluster(): Omit<BrokerClusterOptions, 'onLost'> {
    const { cluster_name: clusterName, node_id: nodeId, grpc, mqtt, join, roles } = this.#node.config;
    const { address, port: network } = this.#deps;
    const unconfirmedBytesMax = mqtt.cluster.max_unconfirmed_bytes;
    return {
      clusterName,
      nodeId,
      address,
      secret: grpc.secret ?? '',
      additionalSecret: grpc.additional_secret,
      network,
      unconfirmedBytesMax,
      ...(join && !roles.includes('meta') && { isEphemeral: true }),
    };
  }

  /** Returns why the broker cannot join yet, or undefined if it can. Errors: MetaError. */
  async check(signal: AbortSignal): Promise<StandbyReason | undefined> {
    if (this.#following === undefined) {
      // Remove this node's previous instance from the broker list. That instance has stopped, because this process
      // holds its data directory. The removal matters because a stream change waits for every listed broker
      // (stream-plan.ts in mqtt-broker).
      await this.#deps.meta.delete({ key: BROKER_KEYS.brokers + this.#node.config.node_id }, { signal });
      this.#following = Promise.all([this.#keepKey(), this.#warnOfStandbys()]);
    }
    let blocker =
      this.#status?.state === 'waiting' ? await this.#findBlocker(Number.POSITIVE_INFINITY, signal) : undefined;
    if (blocker === undefined) {
      this.#status = undefined; // unknown if the write fails
      blocker = await this.#findBlocker(await this.#write({ state: 'arriving', misses: [] }, signal), signal);
      if (blocker !== undefined) await this.#write({ state: 'waiting', misses: blocker.misses }, signal);
    }
    return blocker && { why: blocker.why, unreachable: blocker.misses, needs: 'help' };
  }

  /** Removes the key. To be called when the listeners are open. */
  async complete(): Promise<void> {
    const { clock, log } = this.#node;
    const { signal, end } = limitedSignal({ afterMs: REMOVE_MS_MAX, clock });
    this.#isComplete = true;
    await this.#lease
      .revoke({ signal })
      .catch((error: unknown) => log.debug(`the key of the joining broker was not removed: ${errorMessage(error)}`));
    end();
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.#closing.abort();
    await this.#following;
    await this.complete();
    await this.#deps.port[Symbol.asyncDispose]();
  }

  /** Restores the key if its lease has expired. */
  async #keepKey(): Promise<void> {
    const { clock, log } = this.#node;
    const { signal } = this.#closing;
    for (; !signal.aborted && !this.#isComplete; await pause(clock, POLL_MS, signal, 'aligned'))
      if (this.#status && this.#lease.id === undefined)
        await this.#write(this.#status, signal).catch((error: unknown) =>
          log.debug(`the key of the joining broker was not restored: ${errorMessage(error)}`),
        );
  }

  /** Warns once about each node that cannot reach this one. */
  async #warnOfStandbys(): Promise<void> {
    const { meta, address } = this.#deps;
    const { clock, log, config } = this.#node;
    const warned = new Set<number>();
    for await (const update of readAndWatch(meta, { prefix: JOIN_PREFIX }, { clock, signal: this.#closing.signal })) {
      if (update.kind === 'failure') continue; // the metadata has its own health check
      const written =
        update.kind === 'read'
          ? [...update.entries.values()]
          : update.events.flatMap((event) => (event.type === 'put' ? event.kv : []));
      try {
        for (const { node, misses } of written.map(decodeJoinRecord)) {
          if (warned.has(node) || !misses.includes(config.node_id)) continue;
          warned.add(node);
          const text = `node ${node} is on standby, because it cannot reach the broker port of this node, ${address}: allow that port in the firewall (mqtt.cluster.bind)`;
          log.warn({ part: 'broker' }, text);
        }
      } catch (error) {
        log.debug(`the key of a joining broker is malformed: ${errorMessage(error)}`);
      }
    }
  }

  /** Returns the revision of the key. */
  async #write(status: JoinStatus, signal: AbortSignal): Promise<number> {
    const { meta, address } = this.#deps;
    const { config } = this.#node;
    const written: JoinRecord = { ...status, address, machine: hostname(), listeners: portsOf(config) };
    const value = Buffer.from(JSON.stringify(written));
    for (;;) {
      const lease = await this.#lease.acquire({ signal });
      try {
        const { revision } = await meta.put(JOIN_PREFIX + config.node_id, value, { lease, signal });
        this.#status = status;
        return revision;
      } catch (error) {
        if (!this.#lease.handleExpiry(lease, error) || this.#isComplete) throw error;
      } finally {
        if (this.#isComplete) await this.complete(); // complete() ran during the lease grant
      }
    }
  }

  /**
   * Checks the brokers on the broker list. Also checks joining brokers that wrote their key at or before `revision`.
   */
  async #findBlocker(revision: number, signal: AbortSignal): Promise<Blocker | undefined> {
    const { meta } = this.#deps;
    const { config } = this.#node;
    const [listed, arriving] = await Promise.all([
      meta.range({ prefix: BROKER_KEYS.brokers }, { signal }),
      meta.range({ prefix: JOIN_PREFIX }, { signal }),
    ]);
    const peers = new Map<number, Peer>();
    for (const { key, value } of listed.kvs) {
      const node = Number(key.slice(BROKER_KEYS.brokers.length));
      const other = decodeBroker(node, value);
      if (other === undefined)
        return { why: `the broker version of node ${node} is not supported by this node`, misses: [] };
      peers.set(node, { node, address: other.address, state: 'listed' });
    }
    peers.delete(config.node_id); // the previous instance on this node
    const own = portsOf(config);
    for (const { node, modRevision, ...other } of arriving.kvs.map(decodeJoinRecord)) {
      if (node === config.node_id || other.state === 'waiting' || modRevision > revision) continue;
      peers.set(node, { node, address: other.address, state: 'arriving' });
      const taken = other.machine === hostname() && other.listeners.find((listener) => own.includes(listener));
      if (taken)
        return {
          why: `node ${node}, which has the same host name (${hostname()}), is also about to listen on ${taken}`,
          misses: [],
        };
    }
    if (peers.size === 0) return undefined;
    return (await this.#findUnreachable([...peers.values()])) ?? (await findUnavailablePort(config));
  }

  /**
   * Finds running brokers that are unreachable, including drained brokers and brokers with a full disk. Stopped brokers
   * are ignored, because their peers remove them. If a node does not respond at all, it is assumed to be running as
   * long as it is registered. A refused connection does not prove that it has stopped.
   */
  async #findUnreachable(peers: readonly Peer[]): Promise<Blocker | undefined> {
    const { config, tls } = this.#node;
    const dialed = await Promise.all(peers.map(async (other) => ({ ...other, error: await this.#dial(other) })));
    const unreachable = dialed.filter(({ error }) => error !== undefined);
    if (unreachable.length === 0) return undefined;
    const nodes = await listNodes(this.#deps.meta);
    const calls = new NodeCalls({ secret: config.grpc.secret, credentials: tls?.client });
    const alive: typeof unreachable = [];
    for (const one of unreachable) {
      const registered = nodes.find(({ nodeId }) => nodeId === one.node);
      const grpc = registered?.addresses['grpc'];
      const summary = grpc === undefined ? undefined : await calls.broker(grpc, one.node).catch(() => undefined);
      const isAlive = summary ? one.state === 'arriving' || runsBroker(summary) : registered !== undefined;
      if (isAlive) alive.push(one);
    }
    if (alive.length === 0) return undefined;
    const each = alive.map(({ node, address, error }) => `node ${node} at ${address} (${errorMessage(error)})`);
    const needs = alive.some(({ error }) => isDnsError(error))
      ? 'if it is running, set its advertise_host to a name or address that all nodes can reach'
      : 'nodes must be able to reach each other at mqtt.cluster.bind, by default port 1229, or at mqtt.cluster.advertise if that port is mapped';
    const why = `this node cannot reach the broker port of ${each.join(', ')}: ${needs}`;
    return { why, misses: alive.map(({ node }) => node) };
  }

  /** Connects to the peer port of a broker. Returns the error, or undefined on success. */
  async #dial({ address }: Pick<Peer, 'address'>): Promise<unknown> {
    try {
      if (address === this.#deps.address) return new Error('which is also the address of this node');
      const transport = await this.#deps.port.dial(address);
      if (transport === 'refused') return new Error('connection refused');
      transport.open({ onBytes: () => {}, onDrain: () => {}, onEnd: () => {}, onClose: () => {} });
      transport.destroy();
      return undefined;
    } catch (error) {
      return error;
    }
  }
}

/** Earlier versions do not report `runs`. */
const runsBroker = (summary: BrokerSummary) => summary.runs || nodeStateOf(summary).acceptsClients;

function decodeJoinRecord({ key, value, modRevision }: KeyValue): JoinRecord & { node: number; modRevision: number } {
  return { ...JSON.parse(value.toString()), node: Number(key.slice(JOIN_PREFIX.length)), modRevision };
}

/**
 * Opens the peer port. If the default port is in use, any free port will do, because peers look the port up in the
 * metadata. Errors: PORT_IN_USE.
 */
async function openPort({ config, tls, log, clock }: JoiningNode): Promise<BrokerPort> {
  const bind = brokersBind(config);
  const open = (port: number) =>
    BrokerPort.open({ host: bind.host, port, tls: tls?.pem, checksHostName: tls?.checksHostName, clock });
  try {
    return await open(bind.port);
  } catch (error) {
    const isTaken = error instanceof Error && 'code' in error && error.code === 'EADDRINUSE';
    if (!isTaken || config.mqtt.cluster.bind !== undefined || config.mqtt.cluster.advertise !== undefined)
      throw listenError(error, { what: 'the broker port', address: bind, setting: 'mqtt.cluster.bind' });
  }
  const fallback = await open(0);
  log.info(
    { part: 'broker' },
    `${formatAddress(bind)} is in use by another process, so peers reach this broker at port ${fallback.port} until it stops. For a fixed port, set mqtt.cluster.bind`,
  );
  return fallback;
}

const portsOf = (config: Config): string[] => listenerBinds(config).map(({ bind }) => formatAddress(bind));

/** Finds a listener address that cannot be bound, typically because a peer on the same machine uses it. */
async function findUnavailablePort(config: Config): Promise<Blocker | undefined> {
  for (const { setting, bind } of listenerBinds(config)) {
    const server = createServer();
    const code = await new Promise<string | undefined>((resolve) => {
      server.once('error', (error: NodeJS.ErrnoException) => resolve(error.code));
      server.listen({ ...bind, exclusive: true }, () => server.close(() => resolve(undefined)));
    });
    if (code !== 'EADDRINUSE' && code !== 'EADDRNOTAVAIL') continue;
    const state =
      code === 'EADDRINUSE' ? 'is in use by another process' : 'is currently not an address of this machine';
    return {
      why: `${formatAddress(bind)} (${setting}) ${state}, and other nodes are serving clients`,
      misses: [],
    };
  }
  return undefined;
}
