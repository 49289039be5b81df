// A TLS fleet that is too large for the memory limit of its node.

import { execFileSync } from 'node:child_process';
import { mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { connect as connectTls, createSecureContext } from 'node:tls';
import { afterEach, expect, it } from '@jest/globals';
import { labelledPayload, labelOf } from '@robustmq/stdx/internal/payloads';
import { MqttClient } from 'mqtt';
import { cleanUp, cleanups, connect } from '../src/clients.js';
import { freePort, ServerProcess } from '../src/server-process.js';

afterEach(cleanUp);

const LIMIT_MIB = 256;
const WAVE = 200;

it('turns devices away before the handshake, stays below the limit, and serves the admitted ones', async () => {
  const cwd = mkdtempSync(join(tmpdir(), 'robustmq-resident-'));
  cleanups.push(async () => rmSync(cwd, { recursive: true, force: true }));
  const request =
    'req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=localhost -keyout key -out cert';
  execFileSync('openssl', request.split(' '), { cwd, stdio: 'ignore' });
  const port = await freePort();
  const server = new ServerProcess({
    dataPath: join(cwd, 'data'),
    env: { ROBUSTMQ_MEMORY_LIMIT_MIB: String(LIMIT_MIB) },
    set: {
      'mqtt.listeners.tls.bind': `127.0.0.1:${port}`,
      'mqtt.listeners.tls.cert': join(cwd, 'cert'),
      'mqtt.listeners.tls.key': join(cwd, 'key'),
    },
  });
  cleanups.push(() => server.end('SIGKILL'));
  const { mqtt, http } = await server.ready();
  const get = async (path: string) => (await fetch(`http://${http}${path}`)).text();
  const metric = async (name: string) => Number(new RegExp(`^${name}\\S* (.+)$`, 'm').exec(await get('/metrics'))?.[1]);
  const backend = await connect(`mqtt://${mqtt}`, { clientId: 'backend', clean: false, reconnectPeriod: 0 });
  await backend.subscribeAsync('readings/#', { qos: 1 });

  const secureContext = createSecureContext({ ca: readFileSync(join(cwd, 'cert')) });
  const devices: MqttClient[] = [];
  cleanups.push(() => Promise.all(devices.map((device) => device.endAsync(true))));
  let handshakes = 0;
  const open = () =>
    connectTls({ host: '127.0.0.1', servername: 'localhost', port, secureContext }, () => handshakes++);
  const isAdmitted = () =>
    new Promise<boolean>((resolve) => {
      const device = new MqttClient(open, { reconnectPeriod: 0, keepalive: 0 });
      device.on('error', () => {}).on('close', () => resolve(false));
      device.on('connect', () => resolve(devices.push(device) > 0));
    });
  const admitWave = async () => (await Promise.all(Array.from({ length: WAVE }, isAdmitted))).filter(Boolean).length;

  while (!(await get('/health/ready')).includes('turns new connections away')) {
    await admitWave();
    expect(await metric('memory_resident_bytes')).toBeLessThan(LIMIT_MIB * 2 ** 20);
  }
  while ((await admitWave()) === WAVE) expect(devices.length).toBeLessThan(10_000);
  expect(handshakes).toBe(devices.length);

  const missing = new Set(devices.map((_, i) => `readings/${i}`));
  const received = new Promise<void>((resolve) =>
    backend.on('message', (_topic, payload) => missing.delete(labelOf(payload)) && missing.size === 0 && resolve()),
  );
  await Promise.all(
    devices.map((device, i) =>
      device.publishAsync(`readings/${i}`, labelledPayload(`readings/${i}`, 1000), { qos: 1 }),
    ),
  );
  await received;
  expect(await metric('memory_resident_bytes')).toBeLessThan(await metric('memory_limit_bytes'));
  expect(await metric('memory_live_ratio')).toBeLessThan(0.6);

  // The pages of closed connections stay resident.
  await Promise.all(devices.splice(0).map((device) => device.endAsync()));
  while (devices.length < WAVE) await admitWave();
}, 240_000);
