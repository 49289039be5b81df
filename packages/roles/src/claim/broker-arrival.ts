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
import { LeaseRenewer, type MetaClient } from '@robustmq/meta-raft/client';
import type { BrokerPort } from '@robustmq/mqtt-broker';
import { BROKER_KEYS, decodeBroker, isUnknownName } from '@robustmq/mqtt-broker/cluster';
import { type Config, formatAddress, listNodes } from '@robustmq/node-runtime';
import { type BrokerSummary, NodeCalls } from '@robustmq/node-runtime/rpc-nodes';
import { errorMessage } from '@robustmq/stdx/coded-error';
import { pause } from '@robustmq/stdx/pause';
import type { ClaimingNode } from './claiming-node.js';

const ARRIVING = 'mqtt/broker-arriving/';
const LEASE_MS = 10_000;
const RENEW_MS = 1_000;
const AGAIN_MS = 500;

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

export interface ArrivalDeps {
  readonly meta: MetaClient;
  readonly port: Pick<BrokerPort, 'dial'>;
  readonly address: string;
}

export class BrokerArrival {
  readonly #node: ClaimingNode;
  readonly #deps: ArrivalDeps;
  readonly #lease: LeaseRenewer;
  /** Undefined before the key is written, and after end(). */
  #said: Said | undefined;

  constructor(node: ClaimingNode, deps: ArrivalDeps) {
    this.#node = node;
    this.#deps = deps;
    this.#lease = new LeaseRenewer({ ttlMs: LEASE_MS, renewEveryMs: RENEW_MS }, { meta: deps.meta, clock: node.clock });
  }

  /** Resolves when nothing stands in the way, or the signal aborts. Errors: MetaError. */
  async wait(onStandBy: (why: string) => void, signal: AbortSignal): Promise<void> {
    // An earlier life of this broker has ended: its directory is ours. New streams begin when nobody is on the list
    // (shard-layout.ts of the broker).
    await this.#deps.meta.delete({ key: BROKER_KEYS.brokers + this.#node.config.node_id }, { signal });
    while (!signal.aborted) {
      const own = await this.#write({ state: 'arriving', misses: [] }, signal);
      let obstacle = await this.#find(own, signal);
      if (obstacle === undefined) return;
      await this.#write({ state: 'waiting', misses: obstacle.misses }, signal);
      while (obstacle !== undefined && !signal.aborted) {
        onStandBy(obstacle.why);
        await pause(this.#node.clock, AGAIN_MS, signal);
        await this.keep(signal);
        obstacle = await this.#find(Number.POSITIVE_INFINITY, signal);
      }
    }
  }

  /**
   * Writes the key again if its lease has expired. To be called periodically until the listeners are open. Errors:
   * MetaError.
   */
  async keep(signal: AbortSignal): Promise<void> {
    if (this.#said !== undefined && this.#lease.id === undefined) await this.#write(this.#said, signal);
  }

  /** Removes the key when the broker has arrived, or does not come. Errors: MetaError; the key then runs out. */
  async end(signal: AbortSignal): Promise<void> {
    this.#said = undefined;
    await this.#lease.revoke({ signal });
  }

  /** Returns the revision of the key. */
  async #write(said: Said, signal: AbortSignal): Promise<number> {
    const { meta, address } = this.#deps;
    const { config } = this.#node;
    this.#said = said;
    const written: Arriving = { ...said, address, machine: hostname(), listeners: portsOf(config) };
    const value = Buffer.from(JSON.stringify(written));
    while (!signal.aborted) {
      const lease = await this.#lease.acquire({ signal });
      if (this.#said === undefined) return await this.end(signal).then(() => 0); // it has arrived meanwhile
      try {
        return (await meta.put(ARRIVING + config.node_id, value, { lease, signal })).revision;
      } catch (error) {
        if (!this.#lease.noteExpiry(lease, error)) throw error;
      }
    }
    throw signal.reason;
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
    for (const { key, value, modRevision } of arriving.kvs) {
      const node = Number(key.slice(ARRIVING.length));
      const other = JSON.parse(value.toString()) as Arriving; // written above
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

/** The nodes that stand by because they do not reach the port for brokers of this one. Errors: MetaError. */
export async function whoMisses(node: number, meta: MetaClient, signal: AbortSignal): Promise<readonly number[]> {
  // it is looked at every second
  const { kvs } = await meta.range({ prefix: ARRIVING }, { signal, consistency: 'serializable' });
  return kvs.flatMap(({ key, value }) => {
    const { misses } = JSON.parse(value.toString()) as Arriving; // written above
    return misses.includes(node) ? [Number(key.slice(ARRIVING.length))] : [];
  });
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
