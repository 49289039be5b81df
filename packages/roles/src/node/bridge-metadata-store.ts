// Stores the state of bridges in the metadata:
//
//   mqtt/bridges/nodes/<node id>    the names of the bridges configured on the node
//   mqtt/bridges/queues/<name>      the routes that the bridge's queue is subscribed to
//   mqtt/bridges/assigned/<name>    the bridge that delivers the queue of a removed bridge
//   mqtt/bridges/retained/<name>    the time up to which the bridge has forwarded retained messages

import type { QueueRecord, QueueRecords, RetainedRecord } from '@robustmq/bridges';
import type { MetaClient } from '@robustmq/meta-raft/client';
import { BRIDGE_QUEUES_PREFIX as QUEUES } from '@robustmq/mqtt-broker/client';
import { NODE_KEYS } from '../node-table/node-keys.js';

const BRIDGE_NODES = NODE_KEYS.bridges.prefix;
const CLUSTER_ID = 'mqtt/bridges-id';
const ASSIGNED = 'mqtt/bridges/assigned/';
const RETAINED = 'mqtt/bridges/retained/';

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

  async names(): Promise<string[]> {
    return [...(await this.#readPrefix(QUEUES)).keys()];
  }

  async assign(removed: string, to: string): Promise<void> {
    await this.#meta.put(`${ASSIGNED}${removed}`, Buffer.from(to));
  }

  /** Maps the name of each removed bridge to the bridge that delivers its queue. */
  assignments(): Promise<ReadonlyMap<string, string>> {
    return this.#readPrefix(ASSIGNED);
  }

  async assignedTo(name: string): Promise<string[]> {
    return [...(await this.assignments())].flatMap(([removed, to]) => (to === name ? removed : []));
  }

  /** Maps each node id to the bridges that the node was last started with. */
  async configured(): Promise<ReadonlyMap<number, readonly string[]>> {
    return new Map(
      Array.from(await this.#readPrefix(BRIDGE_NODES), ([node, names]) => [Number(node), names.split(',')]),
    );
  }

  /** Stores the bridge names of a node. If a removed bridge is configured again, it takes its queue back. */
  async configure(node: number, names: readonly string[]): Promise<void> {
    const [key, value] = [`${BRIDGE_NODES}${node}`, names.join()];
    if (String((await this.#meta.get(key))?.value ?? '') === value) return;
    await (names.length === 0 ? this.#meta.delete({ key }) : this.#meta.put(key, Buffer.from(value)));
    for (const name of (await this.assignments()).keys())
      if (names.includes(name)) await this.#meta.delete({ key: `${ASSIGNED}${name}` });
  }

  /**
   * Forgets which nodes have bridges, and the cluster id from which bridges derive their client ids and checkpoints
   * (mqtt-broker/src/metadata/cluster-id.ts). Returns the names of all known bridges.
   */
  async disown(): Promise<string[]> {
    const names = [...(await this.configured()).values(), await this.names()].flat();
    await this.#meta.transact({
      when: [],
      then: [{ delete: { prefix: BRIDGE_NODES } }, { delete: { key: CLUSTER_ID } }],
    });
    return names;
  }

  async #readPrefix(prefix: string): Promise<ReadonlyMap<string, string>> {
    const { kvs } = await this.#meta.range({ prefix });
    return new Map(kvs.map(({ key, value }) => [key.slice(prefix.length), String(value)]));
  }
}
