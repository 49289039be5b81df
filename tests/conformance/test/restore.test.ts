// Restores a new cluster from a snapshot that etcdctl saved from three nodes.

import { execFile, spawnSync } from 'node:child_process';
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { expect, it } from '@jest/globals';
import { CLUSTER_ACCESS, PLAINTEXT, runCommand, SECRET, ServerProcess } from '@robustmq/e2e/server-process';
import { connectMeta } from '@robustmq/meta-raft/client';
import { MetaCluster } from '../src/meta-cluster.js';

const isInstalled = spawnSync('etcdctl', ['version']).error === undefined;
if (!isInstalled) process.stderr.write('skipped: etcdctl is not installed (apt-get install etcd-client)\n');

/** Runs asynchronously, because this process proxies the traffic between the nodes. */
async function save(endpoint: string, file: string): Promise<string> {
  const { stdout } = await promisify(execFile)(
    'etcdctl',
    ['--endpoints', endpoint, `--user=any:${SECRET}`, '--command-timeout=10s', 'snapshot', 'save', file],
    { env: { ...process.env, ETCDCTL_API: '3' }, timeout: 20_000 },
  );
  return stdout;
}

(isInstalled ? it : it.skip)(
  'meta restore creates a cluster from a snapshot that etcdctl saved',
  async () => {
    const directory = await mkdtemp(join(tmpdir(), 'robustmq-restore-'));
    const file = join(directory, 'snapshot.db');
    const cluster = await MetaCluster.start({ directory: join(directory, 'old'), set: PLAINTEXT });
    try {
      const client = connectMeta({ endpoints: cluster.endpoints, secret: SECRET });
      for (let i = 0; i < 100; i++) await client.put(`k/${i}`, Buffer.from(`v${i}`));
      await client.close();
      expect(await save(cluster.endpoint(2), file)).toContain(`Snapshot saved at ${file}`);
    } finally {
      await cluster.close();
    }
    const dataPath = join(directory, 'new');
    const place = ['--data-path', dataPath, '--set', 'node_id=9'];
    const restore = () => runCommand(['meta', 'restore', '--from', file, ...place], { app: 'meta-only' });
    expect(await restore()).toMatchObject({
      code: 0,
      stdout: expect.stringContaining('Node 9 is now a single-node cluster'),
    });
    expect(await restore()).toMatchObject({ code: 78, stderr: expect.stringContaining('not empty') });
    const server = new ServerProcess({ app: 'meta-only', dataPath, set: { node_id: '9' } });
    try {
      const { grpc = '' } = await server.ready();
      const client = connectMeta({ endpoints: [grpc], ...CLUSTER_ACCESS });
      const { kvs } = await client.range({ prefix: 'k/' });
      expect(kvs.map(({ value }) => value.toString()).sort()).toEqual(
        Array.from({ length: 100 }, (_, i) => `v${i}`).sort(),
      );
      await client.put('k/after', Buffer.from('1'));
      await client.close();
    } finally {
      await server.end();
      await rm(directory, { recursive: true, force: true });
    }
  },
  60_000,
);
