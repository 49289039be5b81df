// Stores the state of bridges in the metadata:
//
//   mqtt/bridges/nodes/<node id>    the bridges that the node has (node-bridges.ts)
//   mqtt/bridges/queues/<name>      the routes that the bridge's queue is subscribed to
//   mqtt/bridges/assigned/<name>    the bridge that delivers the queue of a removed bridge
//   mqtt/bridges/retained/<name>    the time up to which the bridge has forwarded retained messages
//   mqtt/bridges/lock               held, under a lease, by the node that opens or closes queues
//   mqtt/bridges-id                 the id from which bridges derive their client ids and checkpoints

import type { QueueRecord, QueueRecords, RetainedRecord } from '@robustmq/bridges';
import { LeaseRenewer, type MetaClient, MetaError, unchanged } from '@robustmq/meta-raft/client';
import { BRIDGE_QUEUES_PREFIX as QUEUES } from '@robustmq/mqtt-broker/client/internal';
import type { Clock } from '@robustmq/stdx/clock';
import { pause } from '@robustmq/stdx/pause';
import { type BridgesOfNode, decodeBridges, encodeBridges } from '../node-table/node-bridges.js';
import { NODE_KEYS } from '../node-table/node-keys.js';

const BRIDGE_NODES = NODE_KEYS.bridges.prefix;
const BRIDGES_ID = 'mqtt/bridges-id';
const ASSIGNED = 'mqtt/bridges/assigned/';
const RETAINED = 'mqtt/bridges/retained/';
const LOCK = 'mqtt/bridges/lock';
const LOCK_LEASE = { ttlMs: 10_000, renewEveryMs: 2000 } as const;
/** Longer than the lease, so that the wait outlasts a holder that has crashed. */
const LOCK_WAIT = { msMax: 12_000, pollMs: 100 } as const;

/** All methods reject with MetaError. */
export class BridgeMetadataStore implements QueueRecords {
  readonly #meta: MetaClient;

  constructor(meta: MetaClient) {
    this.#meta = meta;
  }

  async get(name: string): Promise<QueueRecord | undefined> {
    const found = await this.#meta.get(`${QUEUES}${name}`);
    return found && JSON.parse(String(found.value));
  }

  async put(name: string, record: QueueRecord): Promise<void> {
    await this.#meta.put(`${QUEUES}${name}`, Buffer.from(JSON.stringify(record)));
  }

  async delete(name: string): Promise<void> {
    const then = [QUEUES, ASSIGNED, RETAINED].map((prefix) => ({ delete: { key: `${prefix}${name}` } }));
    await this.#meta.transact({ when: [], then });
  }

  async getRetained(name: string): Promise<RetainedRecord | undefined> {
    const found = await this.#meta.get(`${RETAINED}${name}`);
    return found && JSON.parse(String(found.value));
  }

  async putRetained(name: string, record: RetainedRecord): Promise<void> {
    await this.#meta.put(`${RETAINED}${name}`, Buffer.from(JSON.stringify(record)));
  }

  /** Returns the names of all recorded queues, open or closed. */
  async names(): Promise<string[]> {
    return [...(await this.#readPrefix(QUEUES)).keys()];
  }

  /**
   * Returns the names of the queues that are open. The record of a closed queue has no filters, and no `target` (the
   * hash of the settings of the bridge's destination).
   */
  async openQueues(): Promise<string[]> {
    return [...(await this.#readPrefix(QUEUES))].flatMap(([name, value]) => {
      const { target, filters }: QueueRecord = JSON.parse(value);
      return target !== undefined || filters.length > 0 ? name : [];
    });
  }

  /** Keeps other nodes from opening and closing queues. Also rejects if the lock stays busy. */
  async lock(clock: Clock): Promise<AsyncDisposable> {
    const meta = this.#meta;
    const lease = new LeaseRenewer(LOCK_LEASE, { meta, clock });
    const unlock = () => lease.revoke().catch(() => {}); // or the lease expires
    try {
      const put = { key: LOCK, value: Buffer.alloc(0), lease: await lease.acquire() };
      for (const untilMs = clock.now() + LOCK_WAIT.msMax; clock.now() < untilMs; await pause(clock, LOCK_WAIT.pollMs))
        if ((await meta.transact({ when: [unchanged(LOCK, undefined)], then: [{ put }] })).succeeded)
          return { [Symbol.asyncDispose]: unlock };
      throw new MetaError('UNAVAILABLE', 'another node is changing the bridge queues; retry later');
    } catch (error) {
      await unlock();
      throw error;
    }
  }

  /** Makes the bridge `to` deliver the queue of the bridge `removed`. */
  async assign(removed: string, to: string): Promise<void> {
    await this.#meta.put(`${ASSIGNED}${removed}`, Buffer.from(to));
  }

  /** Maps the name of each removed bridge to the bridge that delivers its queue. */
  assignments(): Promise<ReadonlyMap<string, string>> {
    return this.#readPrefix(ASSIGNED);
  }

  /** Returns the removed bridges whose queues this bridge delivers. */
  async assignedTo(name: string): Promise<string[]> {
    return [...(await this.assignments())].flatMap(([removed, to]) => (to === name ? removed : []));
  }

  /** Maps each node id to its bridges. */
  async configured(): Promise<ReadonlyMap<number, BridgesOfNode>> {
    return new Map(
      Array.from(await this.#readPrefix(BRIDGE_NODES), ([node, value]) => [Number(node), decodeBridges(value)]),
    );
  }

  /**
   * Stores the bridges of a node. If a removed bridge is configured again, it takes its queue back. With `keepsOthers`,
   * this node's former bridges stay on record as `unconfigured` (see BridgeEligibility), which keeps their queues open.
   */
  async configure(node: number, bridges: BridgesOfNode, { keepsOthers = false } = {}): Promise<void> {
    const key = `${BRIDGE_NODES}${node}`;
    const before = String((await this.#meta.get(key))?.value ?? '');
    const formerNames = [...decodeBridges(before).keys()].filter((name) => keepsOthers && !bridges.has(name));
    const value = encodeBridges(new Map([...bridges, ...formerNames.map((name) => [name, 'unconfigured'] as const)]));
    if (value === before) return;
    await (value === '' ? this.#meta.delete({ key }) : this.#meta.put(key, Buffer.from(value)));
    for (const name of (await this.assignments()).keys())
      if (bridges.has(name)) await this.#meta.delete({ key: `${ASSIGNED}${name}` });
  }

  /**
   * Detaches copied metadata from the bridges of the cluster that it came from. Forgets which nodes have bridges, and
   * the id from which bridges derive their client ids and checkpoints (mqtt-broker/src/storage/metadata/cluster-id.ts). Returns
   * the names of all known bridges.
   */
  async disown(): Promise<string[]> {
    const names = [...(await this.configured()).values()].flatMap((bridges) => [...bridges.keys()]);
    names.push(...(await this.names()));
    await this.#meta.transact({
      when: [],
      then: [{ delete: { prefix: BRIDGE_NODES } }, { delete: { key: BRIDGES_ID } }],
    });
    return names;
  }

  async #readPrefix(prefix: string): Promise<ReadonlyMap<string, string>> {
    const { kvs } = await this.#meta.range({ prefix });
    return new Map(kvs.map(({ key, value }) => [key.slice(prefix.length), String(value)]));
  }
}
