// `stop --when-safe` and `brokers remove` must not leave messages with too few replicas.

import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, beforeEach, describe, expect, it, jest } from '@jest/globals';
import { JOURNAL_KEYS, listJournalNodes } from '@robustmq/journal-engine/client';
import { META_SERVICES, type MetaService, startMeta } from '@robustmq/meta-raft';
import { LeaseRenewer, MetaError } from '@robustmq/meta-raft/client';
import { Health, type LoadedConfig, loadConfig, startRpcServer } from '@robustmq/node-runtime';
import type { NodeAnswers } from '@robustmq/node-runtime/rpc-nodes';
import { removeNode } from '../src/cli/remove-node.js';
import { whenSafe } from '../src/cli/stop-when-replicated.js';

const opened: (() => unknown)[] = [];
let meta: MetaService;
let loaded: LoadedConfig;
let address: string;

beforeAll(async () => {
  const directory = await mkdtemp(join(tmpdir(), 'robustmq-removal-'));
  opened.push(() => rm(directory, { recursive: true, force: true }));
  const broker = async () => ({ state: 'serves', runs: true, clients: 0, sessions: 0, unheard: [] });
  const rpc = await startRpcServer(
    { bind: { host: '127.0.0.1', port: 0 }, services: META_SERVICES },
    { health: new Health({ checks: [] }), answers: { broker } as unknown as NodeAnswers }, // nothing else is requested
  );
  opened.push(() => rpc.close());
  address = `127.0.0.1:${rpc.address.port}`;
  loaded = loadConfig({ set: [`data_path=${directory}`, `grpc.bind=${address}`, `meta.peers.1=${address}`] });
  const options = { nodeId: 1, clusterName: loaded.config.cluster_name, dataDirectory: join(directory, 'meta') };
  meta = await startMeta({ ...options, peers: { 1: address } }, { rpc });
  opened.push(() => meta.close());
}, 60_000);
beforeEach(async () => {
  for (const prefix of ['journal/', 'nodes/', 'stopping-node']) await meta.client.delete({ prefix });
});
afterAll(async () => {
  for (const close of opened.reverse()) await close();
});

const put = (key: string, value: object) => meta.client.put(key, Buffer.from(JSON.stringify(value)));

/** A journal of the nodes 1 to 3. Each shard is given by the nodes that have its replicas. */
async function journal({ live, shards }: { live: readonly number[]; shards: readonly (readonly number[])[] }) {
  for (const node of [1, 2, 3]) await put(JOURNAL_KEYS.node(node), { incarnation: `${node}` });
  for (const node of live) await put(JOURNAL_KEYS.liveNode(node), { incarnation: `${node}`, freeBytes: 1, leads: 0 });
  for (const [uid, nodes] of shards.entries()) {
    const name = `mqtt/default/messages/${uid}`;
    const shard = { name, uid, epoch: 1, logStart: 0, config: { cleanup: 'keep' }, replication: nodes.length };
    await put(JOURNAL_KEYS.shard(name), shard);
    const replicas = nodes.map((node) => ({ node, incarnation: `${node}` }));
    await put(JOURNAL_KEYS.segment(uid, 1), { epoch: 1, state: 'open', base: 0, generation: 0, replicas });
  }
}

/** Interrupts a command when it starts to wait. */
const interruptAt = (waiting: RegExp) => (line: string) => {
  if (waiting.test(line)) throw new Error(line);
};

describe('stop --when-safe', () => {
  const stop = () => whenSafe(loaded, interruptAt(/^waiting/), async () => 'stopped');

  it('proceeds when every shard has all of its replicas', async () => {
    await journal({ live: [1, 2, 3], shards: [[1], [1, 2, 3]] });
    await expect(stop()).resolves.toBe('stopped');
  });

  it('lets only one of three nodes that ask at the same time stop', async () => {
    await journal({ live: [1, 2, 3], shards: [[1, 2, 3]] });
    const outcomes = await Promise.all([1, 2, 3].map(() => stop().catch((error: Error) => error.message)));
    const waiting = expect.stringContaining('waiting: another node is stopping');
    expect(outcomes.sort()).toEqual(['stopped', waiting, waiting]);
  });

  it('lets the next node stop only after the lease of the previous one has expired', async () => {
    await journal({ live: [1, 2, 3], shards: [[1, 2, 3]] });
    await stop();
    await expect(stop()).rejects.toThrow('another node is stopping');
    await meta.client.revokeLease((await meta.client.get('stopping-node'))?.lease ?? '');
    await expect(stop()).resolves.toBe('stopped');
  });

  it('keeps waiting when a request fails because the node that serves it is stopping', async () => {
    await journal({ live: [1, 2, 3], shards: [[1, 2, 3]] });
    jest.spyOn(LeaseRenewer.prototype, 'acquire').mockRejectedValueOnce(new MetaError('CLOSED', 'The node is closed.'));
    await expect(stop()).rejects.toThrow('waiting: the metadata is unavailable');
  });

  it('takes no lock on a single node', async () => {
    expect([await stop(), await stop()]).toEqual(['stopped', 'stopped']);
  });

  it('waits while a replica is on a node that is offline', async () => {
    await journal({ live: [1, 2], shards: [[1, 2, 3]] });
    await expect(stop()).rejects.toThrow('messages have 2 of 3 replicas');
  });

  it.each([[[1]], [[1, 2]]])(
    'is not misled by a complete shard that was created on the nodes %j only',
    async (older) => {
      await journal({ live: [1, 2], shards: [older, [1, 2, 3]] });
      await expect(stop()).rejects.toThrow('messages have 2 of 3 replicas');
    },
  );
});

describe('brokers remove', () => {
  const remove = () => removeNode(loaded.config, 3, interruptAt(/replicas remaining$|does not respond/));

  it('rejects a node that responds', async () => {
    await journal({ live: [1, 2], shards: [] });
    const record = { nodeId: 3, incarnation: 'a', roles: ['broker'], version: '1', startedAt: '' };
    await put('nodes/3', { ...record, addresses: { grpc: address } });
    await expect(remove()).rejects.toThrow('node 3 is running: stop it');
  });

  it('does not drain a node that is unregistered, but still live in the journal', async () => {
    await journal({ live: [1, 2, 3], shards: [] });
    await expect(remove()).rejects.toThrow('does not respond: waiting');
    expect(await listJournalNodes(meta.client)).toMatchObject(Array(3).fill({ mode: 'serves' }));
  });

  it('reports success only when the replicas of the node were rebuilt', async () => {
    await journal({ live: [1, 2], shards: [[1, 2, 3]] });
    await expect(remove()).rejects.toThrow('1 replicas remaining');
    await journal({ live: [1, 2], shards: [[1, 2]] });
    await remove();
    expect((await listJournalNodes(meta.client)).map(({ node }) => node)).toEqual([1, 2]);
  });
});
