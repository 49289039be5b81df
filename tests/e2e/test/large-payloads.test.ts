// Firmware and pictures over each encrypted transport, on a node that could not hold a copy for each device.

import { execFileSync } from 'node:child_process';
import { randomBytes } from 'node:crypto';
import { mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, expect, it } from '@jest/globals';
import type { MqttClient } from 'mqtt';
import { until } from '../../../packages/storage-adapter/test/servers.js';
import { cleanUp, cleanups, connect } from '../src/clients.js';
import { freePort, ServerProcess } from '../src/server-process.js';

afterEach(cleanUp);

const MIB = 2 ** 20;
const LIMIT_MIB = 256;
const DEVICES = 40;
const IMAGE = randomBytes(5 * MIB);
const PICTURE = IMAGE.subarray(0, 1_000_000);

const receive = (client: MqttClient, expected: Buffer, count: number) =>
  new Promise<void>((resolve, reject) => {
    let missing = count;
    client.on('close', () => reject(new Error('a client was disconnected')));
    client.on('message', (_topic, payload) => {
      if (!payload.equals(expected)) reject(new Error('a payload has changed'));
      else if (--missing === 0) resolve();
    });
  });

it.each([
  ['tls', 'mqtts', '1'],
  ['wss', 'wss', 'auto'],
])(
  'completes every transfer over %s (%s) with processes = %s',
  async (listener, scheme, processes) => {
    const cwd = mkdtempSync(join(tmpdir(), 'robustmq-payloads-'));
    cleanups.push(async () => rmSync(cwd, { recursive: true, force: true }));
    const request =
      'req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=broker -keyout key -out cert';
    execFileSync('openssl', [...request.split(' '), '-addext', 'subjectAltName=IP:127.0.0.1'], {
      cwd,
      stdio: 'ignore',
    });
    const address = `127.0.0.1:${await freePort()}`;
    const server = new ServerProcess({
      dataPath: join(cwd, 'data'),
      env: { ROBUSTMQ_MEMORY_LIMIT_MIB: String(LIMIT_MIB) },
      set: {
        'mqtt.processes': processes,
        [`mqtt.listeners.${listener}.bind`]: address,
        [`mqtt.listeners.${listener}.cert`]: join(cwd, 'cert'),
        [`mqtt.listeners.${listener}.key`]: join(cwd, 'key'),
      },
    });
    cleanups.push(() => server.end('SIGKILL'));
    const { http } = await server.ready();
    const open = async (clientId: string, filter: string) => {
      const options = { clientId, clean: false, reconnectPeriod: 0, ca: readFileSync(join(cwd, 'cert')) };
      const client = await connect(`${scheme}://${address}/mqtt`, options);
      await client.subscribeAsync(filter, { qos: 1 });
      return client;
    };
    const backend = await open('backend', 'pictures');
    const devices = await Promise.all(Array.from({ length: DEVICES }, (_, i) => open(`device-${i}`, 'firmware')));

    const downloads = devices.map((device) => receive(device, IMAGE, 1));
    await Promise.all([...downloads, backend.publishAsync('firmware', IMAGE, { qos: 1 })]);
    const uploads = devices.map((device) => device.publishAsync('pictures', PICTURE, { qos: 1 }));
    await Promise.all([...uploads, receive(backend, PICTURE, DEVICES)]);

    const metrics = async () => (await fetch(`http://${http}/metrics`)).text();
    expect(Number(/^memory_resident_bytes\S* (.+)$/m.exec(await metrics())?.[1])).toBeLessThan(LIMIT_MIB * MIB);
    // The last PUBACK may be incomplete, because MQTT.js sends it in several WebSocket messages.
    await until(async () => (await metrics()).match(/^mqtt_waiting_bytes\S* 0$/gm)?.length === 3);
  },
  180_000,
);
