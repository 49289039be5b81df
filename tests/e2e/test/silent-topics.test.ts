// Silent topics on the built server, with limits of a few seconds. The broker's own tests cover learned limits.

import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, expect, it } from '@jest/globals';
import type { MqttClient } from 'mqtt';
import { cleanUp, cleanups, connect } from '../src/clients.js';
import { until } from '../src/eventually.js';
import { itWith } from '../src/it-with.js';
import { Reader } from '../src/manual.js';
import { freePort, repositoryRoot, runCommand, ServerProcess } from '../src/server-process.js';
import { ServingTogether } from '../src/serving-together.js';

/** Topics that must not be reported are published every 100 ms, so a busy machine has a wide margin. */
const WATCH = { 'mqtt.topics.watch': '["cellar/# silent=5s"]', 'mqtt.cluster.drain_delay': '0s' };
const [FREEZER, DOOR] = ['cellar/freezer/temperature', 'cellar/door'];
const TIMEOUT_MS = 180_000;

afterEach(cleanUp);

const device = (url: string, clientId: string) => connect(url, { clientId, protocolVersion: 5, reconnectPeriod: 0 });

/** Publishes until the client disconnects. */
function publishRegularly(client: MqttClient, topic: string): void {
  const timer = setInterval(() => client.publish(topic, 'ok'), 100);
  client.once('close', () => clearInterval(timer));
}

/** Subscribes, and returns the last payload of each topic. */
async function latestOf(url: string, filter: string): Promise<Map<string, string>> {
  const latest = new Map<string, string>();
  const client = await connect(url, { reconnectPeriod: 0 });
  client.on('message', (topic, payload) => latest.set(topic, payload.toString()));
  await client.subscribeAsync(filter, { qos: 1 });
  return latest;
}

async function output(dataPath: string, ...args: string[]): Promise<string> {
  const { code, stdout, stderr } = await runCommand([...args, '--data-path', dataPath]);
  if (code !== 0) throw new Error(`${args.join(' ')} exited with ${code}: ${stderr}`);
  return stdout + stderr;
}

async function silentAt(dataPath: string) {
  const { stdout } = await runCommand(['silent', '--json', '--data-path', dataPath]);
  return JSON.parse(stdout);
}

itWith('mosquitto', 'forwarding alarms to Mosquitto')(
  'a dead sensor behind a connected gateway is reported and forwarded, also after a restore, until it is forgotten',
  async () => {
    const directory = await mkdtemp(join(tmpdir(), 'robustmq-silent-'));
    cleanups.push(() => rm(directory, { recursive: true, force: true }));
    const [dataPath, port] = [join(directory, 'data'), await freePort()];
    await writeFile(join(directory, 'mosquitto.conf'), `listener ${port} 127.0.0.1\nallow_anonymous true\n`);
    const shell = new Reader({ root: repositoryRoot, directory, env: { PATH: process.env['PATH'] ?? '' } });
    const mosquitto = shell.run('exec mosquitto -c mosquitto.conf');
    cleanups.push(() => mosquitto.end());
    await mosquitto.until(/ running/);
    const phone = await latestOf(`mqtt://127.0.0.1:${port}`, '$silent/#');
    const start = async () => {
      const bridge = { 'bridges.phone.url': `mqtt://127.0.0.1:${port}`, 'bridges.phone.out': '["$silent/#"]' };
      const server = new ServerProcess({ dataPath, set: { ...WATCH, ...bridge } });
      cleanups.push(() => server.end('SIGKILL'));
      const { mqtt, http } = await server.ready();
      return { server, url: `mqtt://${mqtt}`, http };
    };

    const { server, url, http } = await start();
    const everything = await latestOf(url, '#');
    const gateway = await device(url, 'gateway');
    publishRegularly(gateway, DOOR);
    await gateway.publishAsync(FREEZER, '-18.6', { qos: 1 });
    await until(() => phone.has(`$silent/${FREEZER}`));
    expect(JSON.parse(phone.get(`$silent/${FREEZER}`) ?? '')).toMatchObject({ silent: FREEZER, client: 'gateway' });
    expect(await output(dataPath, 'silent')).toMatch(
      /^1 of 2 watched topics is silent\.\n\nClient gateway: 1 silent topic\n {2}cellar\/freezer\/temperature {2}silent for \d+ s; .*configured limit 5 s\n/,
    );
    expect(await output(dataPath, 'events', 'gateway')).toContain(`${FREEZER} of gateway is silent`);
    expect(await (await fetch(`http://${http}/metrics`)).text()).toMatch(/^mqtt_silent_topics\{.*\} 1$/m);
    expect([gateway.connected, ...[...everything.keys()].sort()]).toEqual([true, DOOR, FREEZER]);

    await output(dataPath, 'backups', 'add', '--to', join(directory, 'backup'));
    expect(await server.end()).toBe(0);
    await rm(dataPath, { recursive: true });
    await output(dataPath, 'restore', '--take-over', '--from', join(directory, 'backup'));
    const restarted = await start();
    publishRegularly(await device(restarted.url, 'gateway'), DOOR);
    await until(async () => (await silentAt(dataPath)).silentWatchedTopicCount > 0);
    expect((await silentAt(dataPath)).items).toMatchObject([
      { publisherClientId: 'gateway', topics: [{ topic: FREEZER }] },
    ]);
    expect(await output(dataPath, 'silent', 'forget', 'cellar/freezer/#')).toContain('Forgot 1 topic.');
    await until(() => phone.get(`$silent/${FREEZER}`) === '');
    // The door counts as watched from the next sweep.
    await until(async () => (await output(dataPath, 'silent')).includes('No topic is silent'));
    expect(await output(dataPath, 'audit')).toContain('forgot the watched topics of cellar/freezer/#');
    expect([...phone.keys()]).toEqual([`$silent/${FREEZER}`]);
  },
  TIMEOUT_MS,
);

it(
  'on three nodes, a device that moves is not reported, and a dead one is reported once until it publishes anywhere',
  async () => {
    await using cluster = await ServingTogether.start([1, 2, 3], WATCH);
    const alarms = await latestOf(cluster.urlOf(3), '$silent/#');
    const everything = await latestOf(cluster.urlOf(3), '#');
    const before = await device(cluster.urlOf(1), 'door');
    await before.publishAsync(DOOR, 'ok', { qos: 1 });
    await before.endAsync();
    publishRegularly(await device(cluster.urlOf(2), 'door'), DOOR);
    // Node 1 last receives the freezer after the door, so a false alarm for the door would come first.
    for (const node of [2, 1]) {
      const gateway = await device(cluster.urlOf(node), 'gateway');
      await gateway.publishAsync(FREEZER, '-18.6', { qos: 1 });
    }
    await until(() => alarms.has(`$silent/${FREEZER}`));
    const reported = {
      silentWatchedTopicCount: 1,
      items: [{ publisherClientId: 'gateway', topicCount: 1, topics: [{ topic: FREEZER }] }],
      unreachableNodes: [],
    };
    for (const node of [1, 3]) expect(await silentAt(cluster.pathOf(node))).toMatchObject(reported);
    expect([...alarms.keys()]).toEqual([`$silent/${FREEZER}`]);

    await cluster.end(1, 'SIGKILL');
    // The command fails while the metadata service elects a leader.
    const warnings = async () => (await runCommand(['silent', '--data-path', cluster.pathOf(3)])).stderr;
    await until(async () => (await warnings()).includes('node 1 did not respond'));
    await cluster.run(1, WATCH);
    publishRegularly(await device(cluster.urlOf(3), 'gateway'), FREEZER);
    await until(() => alarms.get(`$silent/${FREEZER}`) === '');
    await until(async () => (await silentAt(cluster.pathOf(2))).silentWatchedTopicCount === 0);
    expect([...everything.keys()].sort()).toEqual([DOOR, FREEZER]);
  },
  TIMEOUT_MS,
);
