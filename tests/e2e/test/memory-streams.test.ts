// Storage by topic filter in the built server: sensors/# in memory, everything else in the journal.

import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, describe, expect, it } from '@jest/globals';
import mqtt from 'mqtt';
import { cleanUp, cleanups, connect, DASHBOARD } from '../src/clients.js';
import { freePort, runCommand, ServerProcess } from '../src/server-process.js';

afterEach(cleanUp);

/** Each stream has the topics under its name. */
const streamsOf = (stores: object): Record<string, string> =>
  Object.fromEntries(
    Object.entries(stores).flatMap(([name, store]) => [
      [`streams.${name}.filter`, `${name}/#`],
      [`streams.${name}.store`, store],
    ]),
  );

/** Connects as the dashboard, and resolves with the messages, sorted by topic, once all of `wanted` have arrived. */
function messagesUntil(url: string, wanted: readonly string[]): Promise<string[]> {
  const client = mqtt.connect(url, DASHBOARD);
  cleanups.push(() => client.endAsync(true).catch(() => {}));
  const received: string[] = [];
  return new Promise((resolve, reject) => {
    client.on('error', reject);
    client.on('message', (topic, payload) => {
      received.push(`${topic} ${payload}`);
      if (wanted.every((text) => received.includes(text))) resolve([...received].sort());
    });
  });
}

describe('streams with store=memory', () => {
  it('are lost after kill -9 while other messages survive, and the session continues for both', async () => {
    const dataPath = await mkdtemp(join(tmpdir(), 'robustmq-e2e-'));
    cleanups.push(() => rm(dataPath, { recursive: true, force: true }));
    const port = await freePort();
    const set = {
      'mqtt.listeners.tcp.bind': `127.0.0.1:${port}`,
      ...streamsOf({ sensors: 'memory', logs: 'relaxed' }),
    };
    const url = `mqtt://127.0.0.1:${port}`;
    const start = async () => {
      const server = new ServerProcess({ dataPath, set });
      cleanups.push(() => server.end('SIGKILL'));
      await server.ready();
      return server;
    };

    const first = await start();
    const dashboard = await connect(url, DASHBOARD);
    await dashboard.subscribeAsync('#', { qos: 1 });
    await dashboard.endAsync();
    const device = await connect(url, { clientId: 'device', reconnectPeriod: 0 });
    for (const topic of ['sensors/1', 'plant/1', 'sensors/2', 'plant/2'])
      await device.publishAsync(topic, 'before', { qos: 1 });
    await first.end('SIGKILL');

    await start();
    const again = await connect(url, { clientId: 'device', reconnectPeriod: 0 });
    await again.publishAsync('sensors/3', 'after', { qos: 1 });
    await again.publishAsync('plant/3', 'after', { qos: 1 });
    const wanted = ['plant/1 before', 'plant/2 before', 'plant/3 after', 'sensors/3 after'];
    expect(await messagesUntil(url, wanted)).toEqual(wanted);
  }, 60_000);

  it.each([streamsOf({ m: 'memory' }), streamsOf({ m: 'strict' }), { 'streams.other.filter': 'm/#' }, {}])(
    'have their lost backlog recorded after a restart with the streams %j',
    async (next) => {
      const dataPath = await mkdtemp(join(tmpdir(), 'robustmq-e2e-'));
      cleanups.push(() => rm(dataPath, { recursive: true, force: true }));
      const start = (set: Record<string, string>) => {
        const server = new ServerProcess({ dataPath, set });
        cleanups.push(() => server.end('SIGKILL'));
        return server;
      };
      const first = start(streamsOf({ m: 'memory' }));
      const url = `mqtt://${(await first.ready()).mqtt}`;
      const dashboard = await connect(url, DASHBOARD);
      await dashboard.subscribeAsync('#', { qos: 1 });
      await dashboard.endAsync();
      const device = await connect(url, { reconnectPeriod: 0 });
      for (let i = 0; i < 3; i++) await device.publishAsync('m/1', 'x', { qos: 1 });
      await first.end('SIGTERM');

      await start(next).ready();
      let listed = '';
      for (const deadlineMs = Date.now() + 40_000; !listed.includes('messages of') && Date.now() < deadlineMs; )
        listed = (await runCommand(['losses', 'list', '--data-path', dataPath])).stdout;
      expect(listed).toMatch(/3 messages of "dashboard".*did not survive a restart/);
    },
    60_000,
  );

  it('can be removed and moved to or from disk, and the server starts with all messages on disk', async () => {
    const dataPath = await mkdtemp(join(tmpdir(), 'robustmq-e2e-'));
    cleanups.push(() => rm(dataPath, { recursive: true, force: true }));
    const bind = `127.0.0.1:${await freePort()}`;
    const url = `mqtt://${bind}`;
    const steps = [
      { streams: { a: 'memory', b: 'memory', c: 'strict' }, surviving: 'c' },
      { streams: { b: 'memory', c: 'strict' }, surviving: 'ac' },
      { streams: { b: 'strict', c: 'memory' }, surviving: 'abc' },
      { streams: { a: 'memory', b: 'relaxed' }, surviving: 'abc' },
    ];
    const wanted: string[] = [];
    for (const [step, { streams, surviving }] of steps.entries()) {
      const set = { 'mqtt.listeners.tcp.bind': bind, ...streamsOf(streams) };
      const server = new ServerProcess({ dataPath, set });
      cleanups.push(() => server.end('SIGKILL'));
      await server.ready();
      if (step === 0) {
        const dashboard = await connect(url, DASHBOARD);
        await dashboard.subscribeAsync('#', { qos: 1 });
        await dashboard.endAsync();
      }
      const device = await connect(url, { clientId: 'device', reconnectPeriod: 0 });
      for (const name of 'abc') await device.publishAsync(`${name}/1`, `${step}`, { qos: 1 });
      wanted.push(...Array.from(surviving, (name) => `${name}/1 ${step}`));
      if (step < steps.length - 1) await server.end('SIGTERM');
    }
    expect(await messagesUntil(url, wanted)).toEqual(wanted.toSorted());
  }, 120_000);
});
