// Tests a broker that joins the wrong cluster, or has the id or a copied data directory of another node. Both that
// broker and the node that it contacts must report a remedy.

import { afterEach, expect, it } from '@jest/globals';
import { Health, loadConfig, type NodeRecord, type RpcServer, startRpcServer } from '@robustmq/node-runtime';
import { systemClock } from '@robustmq/stdx/clock';
import { nullLogger } from '@robustmq/stdx/logger';
import type { Node } from '../../src/node/node.js';
import { assertNotCopiedDirectory, checkAgainstRegisteredNodes } from '../../src/start/meta/identity-conflicts.js';

const servers: RpcServer[] = [];
afterEach(async () => {
  for (const server of servers.splice(0)) await server.close();
});

/** Starts node 3 of the cluster "ours", and captures its log. */
async function nodeThere() {
  const said: string[] = [];
  const log = { ...nullLogger, warn: (_fields: object | string, text = '') => void said.push(text) };
  const server = await startRpcServer(
    {
      bind: { host: '127.0.0.1', port: 0 },
      services: [],
      processId: 'there',
      directoryId: 'disk-3',
      node: { clusterName: 'ours', nodeId: 3 },
    },
    { health: new Health({ checks: [] }), log, activity: () => 'ready' },
  );
  servers.push(server);
  const grpc = `127.0.0.1:${server.address.port}`;
  const record = { nodeId: 3, cluster: 'ours', dataDirectoryId: 'disk-3', roles: ['meta'], addresses: { grpc } };
  return { said, grpc, record: record as unknown as NodeRecord }; // no other member is read
}

function newcomer(settings: readonly string[], directoryId = 'disk-new'): Node {
  const { config } = loadConfig({ set: [...settings, 'roles=broker', 'meta.peers.3=127.0.0.1:1'] });
  // Request deadlines derive from this clock. A busy machine may pause for longer than their one second.
  const clock = { ...systemClock, wallTime: () => Date.now() + 60_000 };
  const directory = { id: directoryId, path: '/data' };
  return { config, clock, tls: undefined, directory, processId: 'here' } as unknown as Node; // as above
}

it('a node of another cluster does not start', async () => {
  const { said, record } = await nodeThere();
  await expect(checkAgainstRegisteredNodes(newcomer(['node_id=4', 'cluster_name=theirs']), [record])).rejects.toThrow(
    'the nodes of meta.peers belong to the cluster "ours", and this one to "theirs": correct cluster_name or meta.peers',
  );
  expect(said).toEqual([expect.stringContaining('rejected a node of another cluster')]);
});

it('names join instead of meta.peers on a node that was started with it', async () => {
  const { record } = await nodeThere();
  const node = newcomer(['join=127.0.0.1:1', 'cluster_name=theirs', 'data_path=/nonexistent']);
  await expect(checkAgainstRegisteredNodes(node, [record])).rejects.toThrow('correct cluster_name or join');
});

it('a node with a duplicate id waits for the other node, which is notified', async () => {
  const { said, record } = await nodeThere();
  await checkAgainstRegisteredNodes(newcomer(['node_id=3', 'cluster_name=ours']), [record]);
  expect(said).toEqual([expect.stringContaining('another process was started with the node_id of this node')]);
});

it("a node does not start on a copy of a running node's data directory", async () => {
  const { said, grpc } = await nodeThere();
  await expect(assertNotCopiedDirectory(newcomer(['node_id=3'], 'disk-3'), grpc)).rejects.toThrow(
    `node 3 runs at ${grpc}, and /data is a copy of its data directory`,
  );
  expect(said).toHaveLength(1);
});
