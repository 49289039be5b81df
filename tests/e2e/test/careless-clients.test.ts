// Every kind of careless client at once, against a small server with default settings.

import { mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, expect, it } from '@jest/globals';
import { connectEtcd } from '@robustmq/meta-raft/client';
import { labelledPayload } from '@robustmq/stdx/internal/payloads';
import { CARELESS, CARELESS_CLIENTS } from '../src/careless-clients.js';
import { cleanUp, cleanups, connect, DASHBOARD, resume } from '../src/clients.js';
import { eventually } from '../src/eventually.js';
import { generatedSecretOf, runCommand, ServerProcess } from '../src/server-process.js';

afterEach(cleanUp);

const LIMIT_MIB = 512;

/** Empty if the process has ended, which `exited` reports only once its output has been read. */
function statusOf(pid: number): string {
  try {
    return readFileSync(`/proc/${pid}/status`, 'utf8');
  } catch (error) {
    if (['ENOENT', 'ESRCH'].includes(Object(error).code)) return '';
    throw error;
  }
}

async function start(dataPath: string) {
  const server = new ServerProcess({ dataPath, env: { ROBUSTMQ_MEMORY_LIMIT_MIB: String(LIMIT_MIB) } });
  const peak = { mib: 0 };
  // What a container would count: the resident memory without mapped files.
  const sampling = setInterval(() => {
    const [, kib = 0] = /RssAnon:\s*(\d+)/.exec(statusOf(server.pid)) ?? [];
    peak.mib = Math.max(peak.mib, Number(kib) / 1024);
  }, 50);
  const died = server.exited.then(() => {
    clearInterval(sampling);
    throw new Error(`the server has ended:\n${server.text.slice(0, 3000)}`);
  });
  died.catch(() => {});
  cleanups.push(() => server.end('SIGKILL'));
  const { mqtt, grpc = '' } = await server.ready();
  const survives = <T>(work: Promise<T>) => Promise.race([work, died]);
  return { server, peak, url: `mqtt://${mqtt}`, grpc, secret: generatedSecretOf(dataPath), survives };
}

it('stays within its memory, serves a healthy client, restarts, and lets the operator delete what they left', async () => {
  const dataPath = mkdtempSync(join(tmpdir(), 'robustmq-careless-'));
  cleanups.push(async () => rmSync(dataPath, { recursive: true, force: true }));
  const first = await start(dataPath);
  const dashboard = await resume(first.url);
  await dashboard.client.subscribeAsync('orders', { qos: 2 });
  const shop = await connect(first.url, { clientId: 'shop', protocolVersion: 5, reconnectPeriod: 0 });
  shop.on('error', () => {}); // the server is killed
  const sent: string[] = [];
  const order = async () => {
    const payload = labelledPayload(`order ${sent.length}`, 100 + (sent.length % 7) * 3000);
    sent.push(payload);
    await shop.publishAsync('orders', payload, { qos: 2 });
  };

  const loads = [];
  for (const prepare of CARELESS_CLIENTS) loads.push(await prepare(first));
  let isLoaded = true;
  const ordering = (async () => {
    while (isLoaded) await order();
  })();
  await first.survives(Promise.race([ordering, Promise.all(loads.map((load) => load()))]));
  isLoaded = false;
  await first.survives(ordering);
  expect(sent.length).toBeGreaterThan(10);
  expect(await first.survives(dashboard.until(({ length }) => length >= sent.length))).toEqual(sent);
  const reached = first.server.lines.map(({ limit }) => limit);
  expect(reached).toEqual(expect.arrayContaining(['unreleased', 'node_subscriptions']));

  await dashboard.client.endAsync();
  const delivered = sent.length;
  for (let i = 0; i < 50; i++) await first.survives(order());
  expect(first.peak.mib).toBeGreaterThan(0);
  expect(first.peak.mib).toBeLessThan(LIMIT_MIB);
  await first.server.end('SIGKILL');

  const second = await start(dataPath);
  const resumed = await second.survives(resume(second.url, DASHBOARD));
  expect(await second.survives(resumed.until(({ length }) => length >= 50))).toEqual(sent.slice(delivered));

  for (const command of [
    ['clients', 'prune', '--id-pattern', `${CARELESS}-*`],
    ['retained', 'delete', `${CARELESS}/#`],
  ])
    expect(await runCommand([...command, '--yes', '--data-path', dataPath])).toMatchObject({ code: 0 });
  const meta = connectEtcd({ endpoints: [second.grpc], user: { name: 'any', password: second.secret } });
  cleanups.push(() => meta.close());
  await meta.delete({ prefix: `${CARELESS}/` });
  const isServed = async () => {
    const newcomer = await connect(second.url, { ...DASHBOARD, clientId: 'newcomer' });
    await newcomer.publishAsync('newcomer', 'online', { qos: 1, retain: true });
  };
  await second.survives(eventually(isServed, { intervalMs: 1000 }));
  expect(second.peak.mib).toBeLessThan(LIMIT_MIB);
}, 900_000);
