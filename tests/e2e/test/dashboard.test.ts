// First use of the dashboard on the built server: the link in the startup banner logs in, a message is published, and
// the page shows its recipients.

import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, it } from '@jest/globals';
import mqtt from 'mqtt';
import { runCommand } from '../src/server-process.js';
import { Terminal } from '../src/terminal.js';

const SERVER = 'apps/robust-server/dist/bin/robust-server';
const ANY_PORTS = ['grpc', 'http', 'mqtt.listeners.tcp', 'mqtt.listeners.ws'].map(
  (key) => `--set ${key}.bind=127.0.0.1:0`,
);

it('one click logs in, and a published message shows its recipients', async () => {
  const dataPath = await mkdtemp(join(tmpdir(), 'robustmq-dashboard-'));
  const server = new Terminal(`${SERVER} start --data-path ${dataPath} ${ANY_PORTS.join(' ')}`);
  let client: mqtt.MqttClient | undefined;
  try {
    await server.shows('it works');
    const link = new URL(/Dashboard {3}(\S+)/.exec(server.lines.join('\n'))?.[1] ?? '');
    const page = await fetch(link);
    expect(page.headers.get('content-security-policy')).toMatch(/^default-src 'self'/);
    const files = Array.from((await page.text()).matchAll(/(?:src|href)="(\/[^"#]+)"/g), ([, path = '']) => path);
    expect(files.length).toBeGreaterThan(0);
    for (const path of files) {
      const file = await fetch(new URL(path, link));
      expect([path, file.status, file.headers.get('cache-control')]).toEqual([
        path,
        200,
        expect.stringMatching(/immutable/),
      ]);
      expect((await file.text()).length).toBeGreaterThan(0);
    }

    let cookie = '';
    const ask = async (path: string, body?: object) => {
      const answer = await fetch(new URL(`/api/v2${path}`, link), {
        headers: { cookie, 'content-type': 'application/json' },
        ...(body ? { method: 'POST', body: JSON.stringify(body) } : {}),
      });
      cookie = answer.headers.get('set-cookie')?.split(';')[0] ?? cookie;
      // biome-ignore lint/suspicious/noExplicitAny: each route answers something else, which is compared below
      return (await answer.json()) as any;
    };
    expect(await ask('/login', { code: link.hash.replace('#in=', '') })).toMatchObject({ role: 'admin' });
    const overview = await ask('/overview');
    expect(overview).toMatchObject({ alarms: [], nodes: [{ nodeId: 1, state: { phase: 'running' } }] });

    client = await mqtt.connectAsync(overview.respondingNodeListeners[0], { clientId: 'hub' });
    await client.subscribeAsync('hello/#', { qos: 1 });
    expect(await ask('/publish', { topic: 'hello/world', payload: 'it works' })).toMatchObject({
      message: 'Delivered to 1 client.',
      subscribers: [{ clientId: 'hub', outcome: 'delivered' }],
    });
    expect((await ask('/topic-tree?parent=hello')).items).toMatchObject([{ lastPayload: { data: 'it works' } }]);

    const another = await runCommand(['dashboard', '--data-path', dataPath]);
    expect(await ask('/login', { code: another.stdout.trim().split('#in=')[1] })).toMatchObject({ role: 'admin' });
  } finally {
    await client?.endAsync();
    server.type('\x03');
    await server.ended();
    await rm(dataPath, { recursive: true, force: true });
  }
}, 60_000);
