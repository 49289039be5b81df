import { afterEach, expect, it, jest } from '@jest/globals';
import { ManualClock } from '@robustmq/stdx/clock';
import { createPrng } from '@robustmq/stdx/prng';
import { MemoryShardStorage } from '@robustmq/storage-adapter';
import { NodeConnectionPool } from '../src/client/node-connection-pool.js';
import { resolveRemoteStorageOptions } from '../src/client/remote-options.js';
import { RemoteShardStorage } from '../src/client/remote-shard-storage.js';
import { WriterLookup } from '../src/client/writer-lookup.js';
import { CLUSTER, createMemoryMeta, JournalServer } from './rpc-server.js';

const clock = new ManualClock();
const opened: { close(): unknown }[] = [];
afterEach(async () => {
  for (const one of opened.splice(0).reverse()) await one.close();
});

async function serve(node: number) {
  const storage = new MemoryShardStorage({ clock });
  const server = await JournalServer.start(storage, { clock, node });
  opened.push(server);
  return { storage, node: server.node };
}

it.each([
  { nodeId: 2, name: 'session-log', writers: [2] },
  { nodeId: 2, name: 'streams', writers: [1, 2, 3] },
  { nodeId: 4, name: 'session-log', writers: [1, 2, 3] },
])('node $nodeId creates $name/<n> on the nodes $writers', async ({ nodeId, name, writers }) => {
  const servers = await Promise.all([1, 2, 3].map(serve));
  const findNodes = async () => servers.map(({ node }) => node);
  const meta = createMemoryMeta({ clock }).connect();
  const client = await RemoteShardStorage.open({ clusterName: CLUSTER }, { clock, meta, findNodes, nodeId });
  opened.push(client);
  for (let n = 1; n <= 12; n++) await client.createShard(`mqtt/default/${name}/${n}`);
  const shards = await Promise.all(servers.map(({ storage }) => storage.listShards('')));
  expect([1, 2, 3].filter((node) => shards[node - 1]?.length)).toEqual(writers);
});

it('a client calls a node that it tails without a lookup, until it learns that the node has left', async () => {
  const { storage, node } = await serve(1);
  const shard = await storage.createShard('retained');
  const findNodes = jest.fn(async () => [node]);
  const options = resolveRemoteStorageOptions({ clusterName: CLUSTER });
  const pool = new NodeConnectionPool(options, { clock, prng: createPrng('pool'), findNodes });
  opened.push(pool);
  const { tail } = await pool.connection(1);
  await new Promise((onEnd, onError) => tail.subscribe({ shard, onEnd, onError }));
  clock.advance(1000);
  await pool.connection(1);
  expect(findNodes).toHaveBeenCalledTimes(1);

  findNodes.mockResolvedValue([]);
  await pool.ids();
  await expect(pool.connection(1)).rejects.toMatchObject({ code: 'UNAVAILABLE' });
});

it('a client watches the metadata, which keeps its process alive, only once it listens to a shard', async () => {
  const { storage, node } = await serve(1);
  const shard = await storage.createShard('orders');
  const meta = createMemoryMeta({ clock }).connect();
  const watchMoves = jest.spyOn(WriterLookup.prototype, 'watchMoves');
  const client = await RemoteShardStorage.open(
    { clusterName: CLUSTER },
    { clock, meta, findNodes: async () => [node] },
  );
  opened.push(client, { close: () => watchMoves.mockRestore() });
  await client.listShards('');
  expect(watchMoves).not.toHaveBeenCalled();

  client.onEnd(shard, () => {});
  client.onEnd(shard, () => {});
  expect(watchMoves).toHaveBeenCalledTimes(1);
});
