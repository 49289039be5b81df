// Streams are added, changed and removed on three nodes under load, by a rolling restart and by reloads. One node runs
// the last release at first.

import { once } from 'node:events';
import { writeFile } from 'node:fs/promises';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { setTimeout } from 'node:timers/promises';
import { afterEach, expect, it } from '@jest/globals';
import { CheckedLoad, LIGHT } from '../src/checked-load.js';
import { cleanUp, connect, DASHBOARD, resume } from '../src/clients.js';
import { launcherOf, PREVIOUS_RELEASE, untilReplicated, untilUpdated } from '../src/earlier-server.js';
import { eventually } from '../src/eventually.js';
import { fetchAsAdmin } from '../src/node-report.js';
import { PLAINTEXT } from '../src/server-process.js';
import { ServingTogether } from '../src/serving-together.js';

interface StreamsStatus {
  readonly active: readonly { readonly name: string; readonly sinceMs: number }[];
  readonly pending?: { readonly reason: string };
}

const NODES = [1, 2, 3];
const SETTINGS = { 'mqtt.cluster.drain_delay': '0s' };

const launcher = launcherOf(PREVIOUS_RELEASE);

afterEach(cleanUp);

(launcher === undefined ? it.skip : it)(
  'streams change by a rolling restart and by a reload, and no message is lost or doubled',
  async () => {
    await using cluster = await ServingTogether.prepare(NODES);
    const file = `${cluster.pathOf(0)}.toml`;
    const configure = (...lines: string[]) => writeFile(file, lines.map((line) => `streams.${line}\n`).join(''));
    const run = (node: number, program = {}) =>
      cluster.run(node, { ...SETTINGS, ...PLAINTEXT }, { args: ['--config', file], ...program });
    const restart = async (node: number, program = {}) => {
      expect(await cluster.end(node, 'SIGTERM')).toBe(0);
      await run(node, program);
      await untilUpdated(cluster.http.get(node) ?? '', cluster.http.values());
    };
    const reload = (nodes: readonly number[]) => {
      for (const node of nodes) cluster.serverOf(node).signal('SIGHUP');
    };
    /** Resolves when the node's status, written as `names | reason`, matches. */
    const until = async (node: number, wanted: RegExp) => {
      for (;;) {
        const response = await fetchAsAdmin(cluster.pathOf(node), `http://${cluster.http.get(node)}/status`);
        const { active, pending } = ((await response.json()) as { streams: StreamsStatus }).streams;
        if (wanted.test(`${active.map(({ name }) => name)} | ${pending?.reason ?? ''}`)) return active;
        await setTimeout(50);
      }
    };
    const queued: string[] = [];
    const publishAtEachNode = async () => {
      for (const node of NODES) {
        const client = await connect(cluster.urlOf(node), { protocolVersion: 5, reconnectPeriod: 0 });
        queued.push(`message ${queued.length}`);
        await client.publishAsync('plant/press', `${queued.at(-1)}`, { qos: 2 });
        await client.endAsync();
      }
      return queued.slice(-NODES.length);
    };

    await configure();
    await Promise.all(NODES.map((node) => run(node, node === 3 ? { launcher } : {})));
    const offline = await connect(cluster.urlOf(3), DASHBOARD);
    await offline.subscribeAsync('plant/#', { qos: 2 });
    await offline.endAsync();
    await using load = await CheckedLoad.start(cluster.addresses, 1, LIGHT);
    await untilReplicated(cluster.http.values());

    await configure('load.filter = "load/#"', 'plant.filter = "plant/#"');
    await restart(1);
    reload([2]);
    await until(1, /^ \| node 3 has a different stream configuration[^;]*$/);
    await publishAtEachNode();
    await restart(3);
    for (const node of NODES) expect((await until(node, /^load,plant \| $/))[1]?.sinceMs).toBeLessThan(Date.now());
    const streamed = await publishAtEachNode();
    await load.allGoOn();

    // An invalid file changes nothing, and a valid one disconnects no client.
    const { reconnects } = load;
    await configure('load.filter = "load/#"', 'overlapping.filter = "load/1/#"');
    reload([1]);
    await cluster.serverOf(1).waitFor(({ msg }) => /not reloaded: .* overlap/.test(msg));
    await configure('plant = { filter = "plant/#", retention = "30d" }', 'some.filter = "load/1/p1q2/#"');
    reload(NODES);
    for (const node of NODES) await until(node, /^plant,some \| $/);
    await load.allGoOn();
    expect(load.reconnects).toEqual(reconnects);

    // The last release can rejoin after the change.
    await restart(3, { launcher });
    streamed.push(...(await publishAtEachNode()));
    await load.allGoOn();

    // Messages may be reordered across a change of their stream.
    expect((await load.end()).faults.filter((fault) => !fault.includes(' came after '))).toEqual([]);
    const hasAll = (wanted: readonly string[]) => (payloads: readonly string[]) => payloads.length >= wanted.length;
    expect(await (await resume(cluster.urlOf(2))).until(hasAll(queued))).toEqual(queued);
    const replay = await connect(cluster.urlOf(1), { protocolVersion: 5, reconnectPeriod: 0 });
    const replayed: string[] = [];
    replay.on('message', (_, payload) => replayed.push(`${payload}`));
    await replay.subscribeAsync('$replay/earliest/plant/#', { qos: 1 });
    await eventually(() => expect(hasAll(streamed)(replayed)).toBe(true));
    expect(replayed).toEqual(streamed);
  },
  180_000,
);

it('the first bridge keeps its dead letters before the other nodes have been restarted', async () => {
  await using cluster = await ServingTogether.prepare(NODES);
  await using target = createServer((request, response) =>
    request.resume().on('end', () => response.writeHead(400).end()),
  );
  await once(target.listen(0, '127.0.0.1'), 'listening');
  await Promise.all(NODES.map((node) => cluster.run(node, SETTINGS)));
  await untilReplicated(cluster.http.values());
  expect(await cluster.end(1, 'SIGTERM')).toBe(0);
  await cluster.run(1, {
    ...SETTINGS,
    'bridges.erp.url': `http://127.0.0.1:${(target.address() as AddressInfo).port}/`,
    'bridges.erp.out': '["orders/#"]',
    'bridges.erp.nodes': '[1]',
  });
  const client = await connect(cluster.urlOf(1), { protocolVersion: 5, reconnectPeriod: 0 });
  const next = () => new Promise((resolve) => client.once('message', (topic, body) => resolve(`${topic} ${body}`)));
  await client.subscribeAsync('$refused/#', { qos: 1 });
  const rejected = next();
  await client.publishAsync('orders/1', 'invalid', { qos: 1 });
  await rejected;
  const stored = next();
  await client.subscribeAsync('$replay/earliest/$refused/#', { qos: 1 });
  expect(await stored).toBe('$refused/erp/orders/1 invalid');
}, 90_000);
