// The number of message shards is raised twice on three nodes under load, while nodes are killed.

import { once } from 'node:events';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { text } from 'node:stream/consumers';
import { afterEach, expect, it } from '@jest/globals';
import { CheckedLoad } from '../src/checked-load.js';
import { cleanUp, connect, DASHBOARD, resume } from '../src/clients.js';
import { untilReplicated } from '../src/earlier-server.js';
import { configureShards, untilShards } from '../src/message-shards.js';
import { runCommand } from '../src/server-process.js';
import { ServingTogether } from '../src/serving-together.js';

const NODES = [1, 2, 3];

afterEach(cleanUp);

it("raises the message shards under load and kills, and keeps each publisher's order, also in a backup", async () => {
  const bridged = new Set<string>();
  await using target = createServer((request, response) => {
    const onBody = (body: string) => {
      for (const [payload] of body.matchAll(/message \d+/g)) bridged.add(payload);
      response.end();
      target.emit('bridged');
    };
    text(request).then(onBody, () => {}); // its node was killed
  });
  await once(target.listen(0, '127.0.0.1'), 'listening');
  const bridge = {
    'bridges.erp.url': `http://127.0.0.1:${(target.address() as AddressInfo).port}/`,
    'bridges.erp.out': '["plant/#"]',
    'bridges.erp.concurrency': '1',
  };
  await using cluster = await ServingTogether.prepare(NODES);
  const args = await configureShards(cluster, 1);
  const command = (...words: string[]) => runCommand([...words, '--data-path', cluster.pathOf(1)]);
  await Promise.all(NODES.map((node) => cluster.run(node, bridge, { args })));
  const offline = await connect(cluster.urlOf(3), DASHBOARD);
  await offline.subscribeAsync('plant/#', { qos: 2 });
  await offline.endAsync();
  const queued: string[] = [];
  const publishAt = async (...urls: string[]) => {
    for (const url of urls) {
      const client = await connect(url, { clientId: 'press', protocolVersion: 5, reconnectPeriod: 0 });
      queued.push(`message ${queued.length}`);
      await client.publishAsync(`plant/${queued.length}`, `${queued.at(-1)}`, { qos: 2 });
      await client.endAsync();
    }
  };
  const urls = NODES.map((node) => cluster.urlOf(node));
  await using load = await CheckedLoad.start(cluster.addresses, 1, { pauseMs: 100, window: 6 });
  await untilReplicated(cluster.http.values());
  await publishAt(...urls);

  const { reconnects } = load;
  await configureShards(cluster, 3);
  expect((await command('reload')).stdout).toMatch(/pending: mqtt.cluster.message_shards: node 2 is configured with 1/);
  expect(JSON.parse((await command('status')).stdout).messageShards).toMatchObject({ active: 1, configured: 3 });
  await configureShards(cluster, 3, [2, 3]);
  await untilShards(cluster, 3, NODES);
  await publishAt(...urls);
  await load.allGoOn();
  expect(load.reconnects).toEqual(reconnects);

  await configureShards(cluster, 2);
  expect((await command('reload')).stderr).toContain('cannot be lowered from 3 to 2');

  // Node 2 dies during the raise, and node 3 after it.
  await configureShards(cluster, 4, [2, 3]);
  await command('reload');
  for (const node of [2, 3]) {
    await cluster.end(node, 'SIGKILL');
    await load.allGoOn();
    await cluster.run(node, bridge, { args });
    await untilShards(cluster, 4, NODES);
    await untilReplicated(cluster.http.values());
    await publishAt(...urls);
  }
  const backups = cluster.pathOf(9);
  expect(await command('backups', 'add', '--to', backups)).toMatchObject({
    code: 0,
    stderr: expect.not.stringContaining('message_shards'),
  });
  await load.allGoOn();
  expect((await load.end()).faults).toEqual([]);
  const hasAll = (payloads: readonly string[]) => payloads.length >= queued.length;
  expect(await (await resume(cluster.urlOf(2))).until(hasAll)).toEqual(queued);
  while (bridged.size < queued.length) await once(target, 'bridged');
  expect([...bridged]).toEqual(queued);
  for (const node of NODES) await cluster.end(node, 'SIGKILL');

  // The restored node has the default setting, and keeps the four shards.
  await using restored = await ServingTogether.prepare([1]);
  const settings = ['--set', `meta.peers.1=${restored.grpcOf(1)}`, '--data-path', restored.pathOf(1)];
  expect(await runCommand(['restore', '--from', backups, ...settings])).toMatchObject({
    code: 0,
  });
  await restored.run(1);
  await untilShards(restored, 4, [1]);
  await publishAt(restored.urlOf(1));
  expect(await (await resume(restored.urlOf(1))).until(hasAll)).toEqual(queued);
}, 280_000);
