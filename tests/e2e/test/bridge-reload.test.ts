// Bridges are added, changed and removed by reloading, while a client publishes.

import { once } from 'node:events';
import { writeFile } from 'node:fs/promises';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { hostname } from 'node:os';
import { afterEach, expect, it } from '@jest/globals';
import { systemClock } from '@robustmq/stdx/clock';
import { pause } from '@robustmq/stdx/pause';
import { cleanUp, cleanups, connect } from '../src/clients.js';
import { eventually, until } from '../src/eventually.js';
import { runCommand } from '../src/server-process.js';
import { ServingTogether } from '../src/serving-together.js';

const INTERVAL_MS = 10;

afterEach(cleanUp);

/** A webhook that records the payloads by path. `/down` fails. */
async function webhook() {
  const received = new Map<string, number[]>();
  const at = (path: string) => received.get(path) ?? [];
  const server = createServer(async (request, response) => {
    const body = (await request.toArray().catch(() => [])).join('');
    const path = String(request.url).slice(1);
    if (path !== 'down' && body !== '') received.set(path, [...at(path), Number(body)]);
    response.writeHead(path === 'down' ? 503 : 200).end();
  });
  await once(server.listen(0, '127.0.0.1'), 'listening');
  cleanups.push(async () => server.close().closeAllConnections());
  const bridge = (name: string, path: string, more = '') =>
    `[bridges.${name}]\nurl = "http://127.0.0.1:${(server.address() as AddressInfo).port}/${path}"\nout = ["orders/#"]\n${more}\n`;
  return { at, bridge };
}

const range = (from: number, to: number) => Array.from({ length: to - from }, (_, n) => from + n);

it('a cluster adds, changes and removes bridges under traffic, beside a broker without a file', async () => {
  const { at, bridge } = await webhook();
  await using cluster = await ServingTogether.prepare([1, 2, 3]);
  const file = `${cluster.directory}/shared.toml`;
  await writeFile(file, '');
  await Promise.all([1, 2, 3].map((node) => cluster.run(node, {}, node === 3 ? {} : { args: ['--config', file] })));
  const run = (...args: string[]) => runCommand([...args, '--data-path', cluster.pathOf(1)]);
  const list = async () => JSON.parse((await run('bridges', 'list', '--json')).stdout);
  const device = await connect(cluster.urlOf(3), { reconnectPeriod: 0 });
  let sent = 0;
  const stop = new AbortController();
  const publishing = (async () => {
    for (; !stop.signal.aborted; await pause(systemClock, INTERVAL_MS))
      await device.publishAsync('orders/1', String(sent++), { qos: 1 });
  })();
  const reload = async (...tables: string[]) => {
    await writeFile(file, tables.join(''));
    const result = await run('reload', '--all', '--no-json');
    expect(result).toMatchObject({ code: 0, stdout: expect.not.stringMatching(/restart required/) });
    return sent;
  };

  const steady = bridge('steady', 'steady');
  const first = await reload(steady, bridge('erp', 'down'), bridge('old', 'down'));
  await until(() => at('steady').includes(first));
  const pinned = bridge('erp', 'erp', `nodes = ["${hostname()}"]`);
  await writeFile(file, steady + pinned);
  expect((await run('reload', '--dry-run', '--no-json')).stdout).toMatch(
    /The queue of the bridge old would close once node 2 has dropped it too, and keep (up to )?\d+ queued messages/,
  );
  await reload(steady, pinned, bridge('lost', 'lost', 'nodes = ["elsewhere"]'));
  stop.abort();
  await publishing;
  await until(() => at('erp').includes(sent - 1) && at('steady').includes(sent - 1));
  expect(at('steady').filter((n) => n >= first)).toEqual(range(first, sent)); // it was never interrupted
  expect([...new Set(at('erp'))].filter((n) => n >= first)).toEqual(range(first, sent));
  await eventually(
    async () =>
      expect(await list()).toMatchObject([
        { name: 'erp', status: 'connected' },
        { name: 'lost', message: expect.stringContaining('On nodes 1, 2, bridges.lost.nodes does not admit it') },
        { name: 'old', stillReceivingMessages: false },
        { name: 'steady', status: 'connected' },
      ]),
    { intervalMs: 1000, timeoutMs: 30_000 },
  );
  // Each node has its own grace period, so node 3 may report the bridge after node 1.
  const health = async () => (await fetch(`http://${cluster.http.get(3)}/health/ready`)).text();
  await eventually(async () => expect(await health()).toContain('no node runs the bridge lost'), { timeoutMs: 30_000 });
}, 120_000);

it('a rename that would abandon an inbound queue waits for a confirmation', async () => {
  await using cluster = await ServingTogether.prepare([1]);
  const file = `${cluster.directory}/own.toml`;
  const table = (name: string) => `[bridges.${name}]\nurl = "mqtt://127.0.0.1:1"\nin = ["down/#"]\n`;
  await writeFile(file, table('old'));
  await cluster.run(1, {}, { args: ['--config', file] });
  const run = (...args: string[]) => runCommand([...args, '--data-path', cluster.pathOf(1)]);
  const names = async () =>
    JSON.parse((await run('bridges', 'list', '--json')).stdout).map(({ name }: { name: string }) => name);
  await writeFile(file, table('new'));
  expect(await run('reload')).toMatchObject({
    code: 78,
    stderr: expect.stringContaining('the edit of bridges.old, bridges.new may delete messages'),
  });
  expect(await names()).toEqual(['old']);
  await run('reload', '--yes');
  await eventually(async () => expect(await names()).toEqual(['new']));
}, 60_000);
