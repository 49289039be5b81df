// The bridge of three nodes is changed in rolling restarts, while its target is offline.

import { afterEach, expect, it } from '@jest/globals';
import { cleanUp, cleanups, connect } from '../src/clients.js';
import { eventually } from '../src/eventually.js';
import { freePort, runCommand, ServerProcess } from '../src/server-process.js';
import { ServingTogether } from '../src/serving-together.js';

const NODES = [1, 2, 3];
const EACH = 20;

afterEach(cleanUp);

it('a rolling change of the filter and the name loses no queued message', async () => {
  const target = `127.0.0.1:${await freePort()}`;
  const bridge = (name: string, out: string) => ({
    [`bridges.${name}.url`]: `mqtt://${target}`,
    [`bridges.${name}.out`]: out,
  });
  const cluster = await ServingTogether.start(NODES, bridge('cloud', 'plant/a/#'));
  cleanups.push(() => cluster[Symbol.asyncDispose]());
  let count = 0;
  const publishAt = async (node: number) => {
    const device = await connect(cluster.urlOf(node), { reconnectPeriod: 0 });
    await Promise.all(Array.from({ length: EACH }, () => device.publishAsync('plant/a/1', `${count++}`, { qos: 1 })));
    await device.endAsync();
  };
  await publishAt(1);
  for (const node of NODES) {
    await cluster.end(node, 'SIGTERM');
    await cluster.run(node, bridge('office', 'plant/#'));
    await publishAt(node);
  }
  const bridges = (...args: string[]) => runCommand(['bridges', ...args, '--data-path', cluster.pathOf(2)]);
  await eventually(async () => {
    const listed = JSON.parse((await bridges('list', '--json')).stdout);
    expect(listed[0]).toMatchObject({ name: 'cloud', topicFilters: ['plant/a/#'], stillReceivingMessages: false });
  });
  expect((await bridges('discard', 'office')).stderr).toContain('not the queue of a renamed or removed bridge');

  // A stream is needed, because the bridge may connect before the reader.
  const cloud = new ServerProcess({ set: { 'mqtt.listeners.tcp.bind': target, 'streams.all.filter': 'plant/#' } });
  cleanups.push(() => cloud.end('SIGKILL'));
  await cloud.ready();
  expect(await bridges('deliver', 'cloud', '--to', 'office')).toMatchObject({ code: 0 });
  await bridges('retry', 'office');
  const reader = await connect(`mqtt://${target}`, {});
  const arrived = new Set<string>();
  const all = new Promise<void>((resolve) =>
    reader.on('message', (_, payload) => arrived.add(String(payload)).size === count && resolve()),
  );
  await reader.subscribeAsync('$replay/earliest/plant/#', { qos: 1 });
  await all;
  expect(arrived.size).toBe(EACH * (1 + NODES.length));
}, 240_000);

it('a filter that the remote broker refuses is a health problem of a connected bridge', async () => {
  await using cloud = await ServingTogether.start([1], { 'mqtt.acl.rules': '["allow all a/#"]' });
  await using edge = await ServingTogether.start([1], { 'bridges.up.url': cloud.urlOf(1), 'bridges.up.in': 'b/#' });
  const run = async (...args: string[]) => (await runCommand([...args, '--data-path', edge.pathOf(1)])).stdout;
  await edge.serverOf(1).waitFor(({ msg }) => msg === 'a bridge is connected');
  expect(await run('bridges', 'list')).toMatch(/connected.*rejected the subscription to b/);
  expect(await run('status')).toContain('bridge up: the remote broker rejected');
}, 120_000);
