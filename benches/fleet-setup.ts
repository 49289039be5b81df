// Fills a cluster with devices. Connecting each one, or hashing its password, would take longer than all measurements,
// so the metadata of device 0 is copied.

import { connectMeta } from '@robustmq/meta-raft/client';
import { at } from '@robustmq/stdx/at';
import { expectGrpcLinks } from './broker-links.js';
import { ClusterNode } from './cluster-node.js';
import { CLUSTER_ACCESS, freePort, stop } from './processes.js';
import { concurrently, connectPacket, runClient, subscribePacket } from './raw-clients.js';

const KEYS_PER_TRANSACTION = 120;

export type Fleet = readonly [ClusterNode, ...ClusterNode[]];

export const deviceOf = (index: number): string => `device-${String(index).padStart(7, '0')}`;

export const filtersOf = (id: string): string[] => [`fleet/${id}/commands/#`, `fleet/${id}/config`, 'fleet/all'];

export const startAll = (nodes: readonly ClusterNode[]) => Promise.all(nodes.map((node) => node.start()));

export const stopAll = (nodes: readonly ClusterNode[], signal?: 'SIGTERM') =>
  Promise.all(nodes.map((node) => stop(node.process, signal)));

/** Starts nodes that run all roles. */
export async function startFleet(
  size: 1 | 3,
  settingsOf: (index: number) => string[] = () => [],
  launcher?: string,
): Promise<Fleet> {
  const voters = await Promise.all(Array.from({ length: size }, freePort));
  const create = (i: number) => ClusterNode.create(i + 1, voters, settingsOf(i), launcher);
  const nodes: Fleet = await Promise.all([create(0), ...voters.slice(1).map((_, i) => create(i + 1))]);
  await startAll(nodes);
  if (size > 1) await Promise.all(nodes.map(({ ports }) => expectGrpcLinks(ports.http)));
  return nodes;
}

/** Leaves the offline session of device 0. */
export const createDevice = (node: ClusterNode): Promise<void> =>
  runClient(node.ports.mqtt, [connectPacket(deviceOf(0)), ...filtersOf(deviceOf(0)).map(subscribePacket)]);

/** Copies the keys of device 0 in these folders, so that there are `count` devices. */
export async function copyDevice(nodes: Fleet, folders: readonly string[], count: number): Promise<void> {
  const meta = connectMeta({
    endpoints: nodes.map(({ ports }) => `127.0.0.1:${ports.grpc}`),
    requestTimeoutMs: 60_000,
    ...CLUSTER_ACCESS,
  });
  const pages = await Promise.all(folders.map((one) => meta.range({ prefix: `mqtt/default/${one}/${deviceOf(0)}` })));
  if (pages.some(({ kvs }) => kvs.length === 0)) throw new Error(`device 0 is not in all of ${folders.join(', ')}`);
  const model = pages.flatMap(({ kvs }) => kvs);
  const putsOf = (index: number) => {
    const rename = (text: string) => text.replaceAll(deviceOf(0), deviceOf(index));
    return model.map(({ key, value }) => ({ put: { key: rename(key), value: Buffer.from(rename(String(value))) } }));
  };
  const length = Math.floor(KEYS_PER_TRANSACTION / model.length);
  // Devices register in no particular order, and sorted keys would hide the cost of indexing them.
  const hashOf = (index: number) => Math.imul(index, 0x9e3779b1);
  const shuffled = Array.from({ length: count - 1 }, (_, i) => i + 1).sort((a, b) => hashOf(a) - hashOf(b));
  await concurrently(Math.ceil((count - 1) / length), 16, (batch) => {
    const indexes = shuffled.slice(batch * length, (batch + 1) * length);
    return meta.transact({ when: [], then: indexes.flatMap(putsOf) });
  });
  await meta.close();
}

/** Stores offline sessions, and kills the nodes, which load the sessions at their next start. */
export async function storeSessions(nodes: Fleet, count: number): Promise<void> {
  await createDevice(nodes[0]);
  await copyDevice(nodes, ['sessions', 'subs'], count);
  await stopAll(nodes);
}

/** Waits until every session has an owner. */
export function adoption(nodes: readonly ClusterNode[], count: number): Promise<void> {
  const counts = () => Promise.all(nodes.map((node) => node.metric('mqtt_sessions')));
  return at(nodes, 0).waitFor('all sessions', async () => (await counts()).reduce((a, b) => a + b) >= count, 1000);
}

/** Like a device, it tries again if the server closes the connection. */
export const retrying = (node: ClusterNode, client: (port: number) => Promise<unknown>): Promise<void> =>
  node.waitFor('a client', () => client(node.ports.mqtt).then(() => true));
