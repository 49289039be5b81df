import { once } from 'node:events';
import { type AddressInfo, createServer } from 'node:net';
import { expect, it } from '@jest/globals';
import { createMemoryMeta } from '@robustmq/meta-raft/testing';
import { loadConfig } from '@robustmq/node-runtime';
import { assertOwnBridges, readRestoreRecord, storageNamespaces } from '@robustmq/roles';
import { readTierPrefix } from '@robustmq/roles/testing';
import { ManualClock } from '@robustmq/stdx/clock';
import { type SeparationOptions, separateCluster } from './separate-cluster.js';

const configWith = (...set: string[]) => loadConfig({ set }).config;
const BRIDGE = ['bridges.cloud.url=mqtt://127.0.0.1:1', 'bridges.cloud.out=plant/#'];
const COPY: SeparationOptions = { takeOver: false, isMetadataOnly: true, nowMs: 1_000 };
const TAKE_OVER = { ...COPY, takeOver: true };

/** Returns the metadata of a running cluster, in which node 2 is registered at `grpc`. */
async function original(grpc?: string) {
  const meta = createMemoryMeta({ clock: new ManualClock() });
  const node = { nodeId: 2, incarnation: 'i', roles: ['meta'], addresses: { grpc }, version: '0.2.0', startedAt: '' };
  const keys = {
    'nodes/2': JSON.stringify(node),
    'mqtt/brokers/2': '{}',
    'mqtt/broker-arriving/3': '{}',
    'mqtt/bridges-id': 'original',
    'mqtt/bridges/nodes/2': 'cloud',
    'backup/id': '0000000a',
    'stopping-node': '{}',
  };
  for (const [key, value] of Object.entries(keys)) await meta.put(key, Buffer.from(value));
  const placesOf = async () => [
    ...Object.values(storageNamespaces(configWith(), await readRestoreRecord(meta))),
    await readTierPrefix(meta, configWith()),
  ];
  return { meta, placesOf, keysOf: async () => (await meta.range({ prefix: '' })).kvs.map(({ key }) => key) };
}

it('a copy shares no storage with the original or another copy, and knows none of their nodes and ids', async () => {
  const { meta, placesOf, keysOf } = await original();
  const places = await placesOf();
  expect(places).toEqual(['robustmq:robustmq:', 'robustmq', 'robustmq/robustmq/', 'robustmq/robustmq/journal/']);
  for (let copy = 0; copy < 2; copy++) {
    await separateCluster(configWith(), meta, COPY);
    places.push(...(await placesOf()));
  }
  expect(new Set(places).size).toBe(12);
  expect(await keysOf()).toEqual(['restore/id', 'restore/record']);
  expect(await readRestoreRecord(meta)).toMatchObject({ firstOffset: 1_000_000 });
});

it('a takeover inherits the storage and bridges of the backup, even of a restored cluster, but not its backups', async () => {
  const { meta, placesOf, keysOf } = await original();
  const places = await placesOf();
  await separateCluster(configWith(...BRIDGE), meta, TAKE_OVER);
  expect(await placesOf()).toEqual(places);
  expect(await keysOf()).toEqual(['mqtt/bridges-id', 'mqtt/bridges/nodes/2', 'restore/record']);
  await separateCluster(configWith(), meta, COPY);
  const ofCopy = await placesOf();
  await separateCluster(configWith(), meta, TAKE_OVER);
  expect(await placesOf()).toEqual(ofCopy);
});

it("a copy refuses the original's bridges, at the restore and at every start", async () => {
  await expect(separateCluster(configWith(...BRIDGE), (await original()).meta, COPY)).rejects.toThrow('bridges.cloud');
  const record = await separateCluster(configWith(), (await original()).meta, COPY);
  expect(() => assertOwnBridges(configWith(...BRIDGE), record)).toThrow('--take-over');
  assertOwnBridges(configWith(...BRIDGE.map((setting) => setting.replace('cloud', 'staging'))), record);
});

it('a copy may not list a node of the original in meta.peers or join, and a takeover needs that node stopped', async () => {
  await using node = createServer((socket) => socket.destroy()).listen(0, '127.0.0.1');
  await once(node, 'listening');
  const address = `127.0.0.1:${(node.address() as AddressInfo).port}`;
  const { meta } = await original(address);
  const config = configWith('meta.peers.1=127.0.0.1:1228', `meta.peers.7=${address}`);
  await expect(separateCluster(config, meta, COPY)).rejects.toThrow('an address of the original cluster');
  await expect(separateCluster(configWith(), meta, TAKE_OVER)).rejects.toThrow(`node 2 responds at ${address}`);
  const joining = configWith(`join=127.0.0.1:1,${address}`);
  await expect(separateCluster(joining, meta, COPY)).rejects.toThrow(`join lists ${address}, where node 2`);
  await separateCluster(configWith('join=127.0.0.1:1,127.0.0.1:2'), meta, COPY);
});

it('a copy may not have the address of a running node of the original on another host', async () => {
  await using node = createServer((socket) => socket.destroy()).listen(0, '127.0.0.1');
  await once(node, 'listening');
  const { port } = node.address() as AddressInfo;
  const copy = async (host: string, ...set: string[]) =>
    separateCluster(configWith(...set), (await original(`${host}:${port}`)).meta, COPY);
  const remote = 'LOCALHOST'; // reaches the server, but does not count as a loopback address
  const refusal = `${remote}:${port}, where a node of the original cluster responds`;
  await expect(copy(remote, `meta.peers.1=${remote}:${port}`)).rejects.toThrow(refusal);
  await expect(copy(remote, `advertise_host=${remote}`, `grpc.bind=127.0.0.1:${port}`)).rejects.toThrow(refusal);
  await copy(remote, `advertise_host=${remote}`, 'grpc.bind=127.0.0.1:0');
  await copy('127.0.0.1', `meta.peers.1=127.0.0.1:${port}`, `grpc.bind=127.0.0.1:${port}`);
  await once(node.close(), 'close');
  await copy(remote, `meta.peers.1=${remote}:${port}`);
  await once(node.listen(0, '127.0.0.1'), 'listening'); // disposal fails for a closed server
});

it('the longest PostgreSQL schema still gets its suffix', () => {
  const record = { firstOffset: 0, storageId: '0123456789abcdef', foreignBridges: [] };
  const { postgres } = storageNamespaces(configWith(`storage.postgres.schema=${'s'.repeat(63)}`), record);
  expect(postgres).toBe(`${'s'.repeat(46)}_0123456789abcdef`);
});
