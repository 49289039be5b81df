// Runs the procedures of the manual on three nodes under traffic: TLS is enabled, then the secret and the CA rotate.

import { execSync } from 'node:child_process';
import { writeFile } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { afterEach, expect, it } from '@jest/globals';
import { cleanUp, connect } from '../src/clients.js';
import { blocksIn, commandsIn } from '../src/manual.js';
import { repositoryRoot, runCommand } from '../src/server-process.js';
import { ServingTogether } from '../src/serving-together.js';
import { SteadyFeed } from '../src/steady-feed.js';

const PAGE = 'docs/reference/rotate-credentials.md';
const NODES = [1, 2, 3];

afterEach(cleanUp);

/** Resolves when a message without a persistent subscriber has passed from one broker to the others. */
async function crossesBrokers(cluster: ServingTogether, from: number): Promise<void> {
  const clients = await Promise.all(NODES.map((node) => connect(cluster.urlOf(node), { reconnectPeriod: 0 })));
  await Promise.all(clients.map((client) => client.subscribeAsync('live', { qos: 1 })));
  const received = clients.map((client) => new Promise((resolve) => client.once('message', resolve)));
  await clients[from - 1]?.publishAsync('live', '', { qos: 1 });
  await Promise.all(received);
  await Promise.all(clients.map((client) => client.endAsync()));
}

it('a cluster gets TLS, keeps serving while its secret and CA rotate, and then refuses the old ones', async () => {
  await using cluster = await ServingTogether.prepare(NODES);
  const cwd = dirname(cluster.pathOf(1));
  const [bundle = '', ...create] = commandsIn(repositoryRoot, PAGE);
  const asOld = (text: string) => text.replaceAll('new-', 'old-');
  for (const command of [...create.map(asOld), ...create, bundle])
    execSync(command.replace('DNS:node1.example.net', 'IP:127.0.0.1'), { cwd, stdio: 'pipe' });
  const [accept = '', use = '', finish = '', enable = ''] = blocksIn(repositoryRoot, PAGE)
    .filter(({ language }) => language === 'toml')
    .map(({ text }) => text);
  const configure = async (node: number, text: string) => {
    const file = join(cwd, `${node}.toml`);
    await writeFile(
      file,
      text.replace(/[\w-]+\.(?:pem|key)/g, (name) => join(cwd, name)),
    );
    return ['--config', file];
  };
  const start = async (node: number, text: string) => cluster.run(node, {}, { args: await configure(node, text) });
  const command = async (node: number, text: string, words: readonly string[]) => {
    const settings = { ...cluster.peers, node_id: node, 'grpc.bind': cluster.grpcOf(node) };
    const flags = Object.entries(settings).flatMap((entry) => ['--set', entry.join('=')]);
    return runCommand([...words, ...flags, '--data-path', cluster.pathOf(node), ...(await configure(node, text))]);
  };

  await Promise.all(NODES.map((node) => start(node, enable.replace(/^tls.*/m, ''))));
  const feed = await SteadyFeed.start(cluster.addresses, 5);
  await Promise.all(NODES.map((node) => cluster.end(node, 'SIGTERM')));
  await Promise.all(NODES.map((node) => start(node, asOld(enable))));
  await feed.goesOn();

  for (const step of [accept, use, finish])
    for (const node of NODES) {
      // Without --when-safe, which would add half a minute to each restart.
      const stopped = await command(node, step, ['stop']);
      expect(stopped).toEqual({ code: 0, stdout: expect.any(String), stderr: expect.any(String) });
      await cluster.serverOf(node).exited;
      await feed.goesOn(); // without node 2, the quorum has one node from each step
      await start(node, step);
      await crossesBrokers(cluster, node);
    }
  await feed.endsWhole();

  const listUsers = (text: string) => command(1, text, ['users', 'list']);
  expect(await listUsers(finish)).toMatchObject({ code: 0 });
  expect((await listUsers(finish.replace('NEW', 'OLD'))).stderr).toContain('secret is wrong');
  expect((await listUsers(finish.replaceAll('new-node', 'old-node'))).code).not.toBe(0);
}, 600_000);
