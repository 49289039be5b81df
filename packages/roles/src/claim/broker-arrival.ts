// A broker that is about to serve beside others. Two that do not reach each other would take each other for dead, and
// each would send the other away: so it first looks whether it reaches all that came before it, and stands by while it
// does not. It also stands by while another broker of this machine has the ports that its clients are to use.
//
//   mqtt/broker-arriving/<node>    one that has not opened its listeners yet, under a lease
//
// Of two that arrive at the same time the one whose key was written later looks at the other: nobody looks before its
// own key is there.

import { createServer } from 'node:net';
import { hostname } from 'node:os';
import { type KeyValue, LeaseRenewer, type MetaClient } from '@robustmq/meta-raft/client';
import { BrokerPort, type ClusterPlace } from '@robustmq/mqtt-broker';
import { BROKER_KEYS, decodeBroker, isUnknownName } from '@robustmq/mqtt-broker/cluster';
import { brokersBind, type Config, formatAddress, limitedSignal, listenError, listNodes } from '@robustmq/node-runtime';
import { type BrokerSummary, NodeCalls } from '@robustmq/node-runtime/rpc-nodes';
import { errorMessage } from '@robustmq/stdx/coded-error';
import { pause } from '@robustmq/stdx/pause';
import type { StandByReason } from './claim-attempt.js';
import type { ClaimingNode } from './claiming-node.js';

const ARRIVING = 'mqtt/broker-arriving/';
const LEASE_MS = 10_000;
const POLL_MS = 1_000;
/** Removing the key must not delay a start or a shutdown; its lease expires by itself. */
const REMOVE_MS_MAX = 500;

interface Arriving {
  /** `waiting`: an obstacle keeps the broker from joining, and it keeps no other one from that. */
  readonly state: 'arriving' | 'waiting';
  /** The address at which other brokers reach this one. */
  readonly address: string;
  readonly machine: string;
  /** host:port, where its clients are to connect. */
  readonly listeners: readonly string[];
  /** Nodes whose port for brokers it does not reach. */
  readonly misses: readonly number[];
}

interface Obstacle {
  readonly why: string;
  readonly misses: readonly number[];
}

interface Earlier {
  readonly node: number;
  readonly address: string;
  /** `listed`: perhaps it is an earlier life of a node that has started again. */
  readonly state: 'listed' | 'arriving';
}

type Said = Pick<Arriving, 'state' | 'misses'>;

interface ArrivalDeps {
  readonly meta: MetaClient;
  readonly port: Pick<BrokerPort, 'dial' | 'onTransport' | typeof Symbol.asyncDispose>;
  readonly address: string;
}

export class BrokerArrival implements AsyncDisposable {
  readonly #node: ClaimingNode;
  readonly #deps: ArrivalDeps;
  readonly #lease: LeaseRenewer;
  readonly #closing = new AbortController();
  #polling: Promise<void> | undefined;
  /** The state last written; undefined while that is unknown. */
  #said: Said | undefined;
  #isComplete = false;

  constructor(node: ClaimingNode, deps: ArrivalDeps) {
    this.#node = node;
    this.#deps = deps;
    this.#lease = new LeaseRenewer({ ttlMs: LEASE_MS, renewEveryMs: POLL_MS }, { meta: deps.meta, clock: node.clock });
  }

  /** Opens the port for other brokers. Errors: PORT_IN_USE. */
  static async open(node: ClaimingNode, meta: MetaClient): Promise<BrokerArrival> {
    const port = await openPort(node);
    const address = formatAddress({ host: node.config.advertise_host, port: port.port });
    return new BrokerArrival(node, { meta, port, address });
  }

  /** How the broker connects to its peers. */
  get cluster(): Omit<ClusterPlace, 'onLost'> {
    const { cluster_name: clusterName, node_id: node, grpc, mqtt } = this.#node.config;
    const { address, port: network } = this.#deps;
    const unconfirmedBytesMax = mqtt.cluster.max_unconfirmed_bytes;
    return { clusterName, node, address, secret: grpc.secret ?? '', network, unconfirmedBytesMax };
  }

  /** Returns why the broker cannot join yet, or undefined if it can. Errors: MetaError. */
  async check(signal: AbortSignal): Promise<StandByReason | undefined> {
    if (this.#polling === undefined) {
      // The previous instance on this node has ended, because this process holds its data directory. New streams take
      // effect only while the broker list is empty (shard-layout.ts in mqtt-broker).
      await this.#deps.meta.delete({ key: BROKER_KEYS.brokers + this.#node.config.node_id }, { signal });
      this.#polling = this.#poll();
    }
    let obstacle = this.#said?.state === 'waiting' ? await this.#find(Number.POSITIVE_INFINITY, signal) : undefined;
    if (obstacle === undefined) {
      this.#said = undefined; // unknown if the write fails
      obstacle = await this.#find(await this.#write({ state: 'arriving', misses: [] }, signal), signal);
      if (obstacle !== undefined) await this.#write({ state: 'waiting', misses: obstacle.misses }, signal);
    }
    return obstacle && { why: obstacle.why, needs: 'help' };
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
    await this.#polling;
    await this.complete();
    await this.#deps.port[Symbol.asyncDispose]();
  }

  /** Restores the key if its lease has expired, and warns once about each node that cannot reach this one. */
  async #poll(): Promise<void> {
    const { meta, address } = this.#deps;
    const { clock, log, config } = this.#node;
    const { signal } = this.#closing;
    const warned = new Set<number>();
    while (!signal.aborted) {
      try {
        if (!this.#isComplete && this.#said && this.#lease.id === undefined) await this.#write(this.#said, signal);
        const { kvs } = await meta.range({ prefix: ARRIVING }, { signal, consistency: 'serializable' });
        for (const { node, misses } of kvs.map(decodeArriving)) {
          if (warned.has(node) || !misses.includes(config.node_id)) continue;
          warned.add(node);
          const text = `node ${node} stands by, because it does not reach the port for brokers of this node, ${address}: let it through (mqtt.cluster.bind)`;
          log.warn({ part: 'broker' }, text);
        }
      } catch (error) {
        log.debug(`the joining brokers could not be checked: ${errorMessage(error)}`);
      }
      await pause(clock, POLL_MS, signal);
    }
  }

  /** Returns the revision of the key. */
  async #write(said: Said, signal: AbortSignal): Promise<number> {
    const { meta, address } = this.#deps;
    const { config } = this.#node;
    const written: Arriving = { ...said, address, machine: hostname(), listeners: portsOf(config) };
    const value = Buffer.from(JSON.stringify(written));
    for (;;) {
      const lease = await this.#lease.acquire({ signal });
      try {
        const { revision } = await meta.put(ARRIVING + config.node_id, value, { lease, signal });
        this.#said = said;
        return revision;
      } catch (error) {
        if (!this.#lease.noteExpiry(lease, error) || this.#isComplete) throw error;
      } finally {
        if (this.#isComplete) await this.complete(); // it was called while the lease was being granted
      }
    }
  }

  /** Looks at those on the list, and at those that arrive and were written before that revision. */
  async #find(revision: number, signal: AbortSignal): Promise<Obstacle | undefined> {
    const { meta } = this.#deps;
    const { config } = this.#node;
    const [listed, arriving] = await Promise.all([
      meta.range({ prefix: BROKER_KEYS.brokers }, { signal }),
      meta.range({ prefix: ARRIVING }, { signal }),
    ]);
    const earlier = new Map<number, Earlier>();
    for (const { key, value } of listed.kvs) {
      const node = Number(key.slice(BROKER_KEYS.brokers.length));
      const other = decodeBroker(node, value);
      if (other === undefined)
        return { why: `the version of the broker on node ${node} is not known here`, misses: [] };
      earlier.set(node, { node, address: other.address, state: 'listed' });
    }
    earlier.delete(config.node_id); // an earlier life of this one
    const own = portsOf(config);
    for (const { node, modRevision, ...other } of arriving.kvs.map(decodeArriving)) {
      if (node === config.node_id || other.state === 'waiting' || modRevision > revision) continue;
      earlier.set(node, { node, address: other.address, state: 'arriving' });
      const taken = other.machine === hostname() && other.listeners.find((listener) => own.includes(listener));
      if (taken)
        return {
          why: `node ${node}, whose machine has the same name (${hostname()}), is about to listen on ${taken} as well`,
          misses: [],
        };
    }
    if (earlier.size === 0) return undefined;
    return (await this.#findMissed([...earlier.values()])) ?? (await findTakenPort(config));
  }

  /**
   * Looks for brokers that keep this one from joining. A broker that has ended does not: the others take it off the
   * list. A broker that runs counts, also while it takes no clients because it is drained or its disk is full. A broker
   * that answers nowhere counts for as long as it is registered: refused connections do not say that it has ended.
   */
  async #findMissed(earlier: readonly Earlier[]): Promise<Obstacle | undefined> {
    const { config, tls } = this.#node;
    const troubles = await Promise.all(earlier.map(async (other) => ({ ...other, trouble: await this.#dial(other) })));
    const missed = troubles.filter(({ trouble }) => trouble !== undefined);
    if (missed.length === 0) return undefined;
    const nodes = await listNodes(this.#deps.meta);
    const calls = new NodeCalls({ secret: config.grpc.secret, credentials: tls?.client });
    const alive: typeof missed = [];
    for (const one of missed) {
      const registered = nodes.find(({ nodeId }) => nodeId === one.node);
      const grpc = registered?.addresses['grpc'];
      const answer = grpc === undefined ? undefined : await calls.broker(grpc, one.node).catch(() => undefined);
      const isAlive = answer ? one.state === 'arriving' || runsBroker(answer) : registered !== undefined;
      if (isAlive) alive.push(one);
    }
    if (alive.length === 0) return undefined;
    const each = alive.map(({ node, address, trouble }) => `node ${node} at ${address} (${errorMessage(trouble)})`);
    const needs = alive.some(({ trouble }) => isUnknownName(trouble))
      ? 'if it runs, set advertise_host there to a name or an address that all nodes know'
      : "nodes need each other's mqtt.cluster.bind, by default port 1229";
    const why = `this node does not reach the port for brokers of ${each.join(', ')}: ${needs}`;
    return { why, misses: alive.map(({ node }) => node) };
  }

  /** Connects to the port of a broker. Undefined when it is reached, and the error otherwise. */
  async #dial({ address }: Pick<Earlier, 'address'>): Promise<unknown> {
    try {
      if (address === this.#deps.address) return new Error('which is the address of this node as well');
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

/** Earlier versions say it only of one that takes clients. */
const runsBroker = ({ runs, state }: BrokerSummary) => runs || state === 'serves';

function decodeArriving({ key, value, modRevision }: KeyValue): Arriving & { node: number; modRevision: number } {
  return { ...JSON.parse(value.toString()), node: Number(key.slice(ARRIVING.length)), modRevision };
}

/** Falls back to any free port if the default one is in use: peers look it up in the metadata. Errors: PORT_IN_USE. */
async function openPort({ config, tls, log, clock }: ClaimingNode): Promise<BrokerPort> {
  const bind = brokersBind(config);
  const open = (port: number) => BrokerPort.open({ host: bind.host, port, tls: tls?.pem, clock });
  try {
    return await open(bind.port);
  } catch (error) {
    const isTaken = error instanceof Error && 'code' in error && error.code === 'EADDRINUSE';
    if (!isTaken || config.mqtt.cluster.bind !== undefined)
      throw listenError(error, { what: 'the port for other brokers', address: bind, setting: 'mqtt.cluster.bind' });
  }
  const elsewhere = await open(0);
  log.info(
    { part: 'broker' },
    `another program listens on ${formatAddress(bind)}, so other brokers reach this one at port ${elsewhere.port} until it stops. For one that stays, set mqtt.cluster.bind`,
  );
  return elsewhere;
}

function bindsOf({ mqtt: { listeners } }: Config) {
  const { quic: _ofUdp, ...others } = listeners;
  return Object.entries(others).flatMap(([kind, { bind }]) =>
    bind === 'off' || bind.port === 0 ? [] : [{ kind, bind }],
  );
}

const portsOf = (config: Config): string[] => bindsOf(config).map(({ bind }) => formatAddress(bind));

/** Looks for a port or an address of this node that is taken: on the other nodes it may be taken as well. */
async function findTakenPort(config: Config): Promise<Obstacle | undefined> {
  for (const { kind, bind } of bindsOf(config)) {
    const server = createServer();
    const code = await new Promise<string | undefined>((resolve) => {
      server.once('error', (error: NodeJS.ErrnoException) => resolve(error.code));
      server.listen({ ...bind, exclusive: true }, () => server.close(() => resolve(undefined)));
    });
    if (code !== 'EADDRINUSE' && code !== 'EADDRNOTAVAIL') continue;
    const state = code === 'EADDRINUSE' ? 'is taken by another program' : 'is no address of this machine now';
    return { why: `${formatAddress(bind)} (mqtt.listeners.${kind}.bind) ${state}, and other nodes serve`, misses: [] };
  }
  return undefined;
}
