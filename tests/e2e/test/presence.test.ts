// Presence on the built server. The broker's own tests cover the order of events, the limits and expiry.

import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, expect, it } from '@jest/globals';
import { systemClock } from '@robustmq/stdx/clock';
import mqtt, { type MqttClient } from 'mqtt';
import { cleanUp, cleanups, connect } from '../src/clients.js';
import { eventually } from '../src/eventually.js';
import { runCommand, ServerProcess } from '../src/server-process.js';
import { ServingTogether } from '../src/serving-together.js';

const PRESENCE = { 'mqtt.presence.enabled': 'true' };
const NODES = [1, 2, 3];
const DEVICES = 1000;

afterEach(cleanUp);

const expectEventually = (actual: () => unknown, expected: () => unknown) =>
  eventually(async () => expect(await actual()).toEqual(expected()), { intervalMs: 250 });

/** Subscribes, and returns the last state of each device. Reconnects if the node is not serving yet. */
function watchPresence(url: string, filter = '$presence/+') {
  const states: Record<string, string> = {};
  const client = mqtt.connect(url, { reconnectPeriod: 500, resubscribe: false }).on('error', () => {});
  cleanups.push(() => client.endAsync(true));
  client.on('connect', () => client.subscribe(filter, { qos: 1 }));
  client.on('message', (_, payload) => {
    const { clientId, state, node } = JSON.parse(payload.toString());
    if (clientId.startsWith('device')) states[clientId] = state === 'online' ? `node ${node}` : 'offline';
  });
  return { client, states };
}

/** A device that moves to the next node whenever it loses its connection, unless it is switched off. */
class Device {
  readonly id: string;
  node: number;
  isOn = true;
  readonly #cluster: ServingTogether;
  readonly #clean: boolean;
  #client: MqttClient | undefined;

  constructor(cluster: ServingTogether, index: number) {
    this.id = `device/${index}`;
    this.node = (index % NODES.length) + 1;
    this.#cluster = cluster;
    this.#clean = index % 2 === 0;
    this.#connect();
  }

  get state(): string {
    if (this.#client?.connected) return `node ${this.node}`;
    return this.isOn ? 'connecting' : 'offline';
  }

  cut(): void {
    this.#client?.stream.destroy();
  }

  #connect(): void {
    if (!this.isOn) return;
    const options = { clientId: this.id, clean: this.#clean, keepalive: 0, reconnectPeriod: 0 };
    const client = mqtt.connect(this.#cluster.urlOf(this.node), options).on('error', () => client.stream.destroy());
    this.#client = client.once('close', () => {
      this.node = (this.node % NODES.length) + 1;
      systemClock.setTimer(500, () => this.#connect());
    });
  }
}

it('after 1,000 devices reconnect through kills and a pause, the retained presence equals the connections', async () => {
  await using cluster = await ServingTogether.start(NODES, PRESENCE);
  const devices = Array.from({ length: DEVICES }, (_, i) => new Device(cluster, i));
  cleanups.push(async () => {
    for (const device of devices) device.isOn = false;
  });
  const connections = () => Object.fromEntries(devices.map(({ id, state }) => [id, state]));
  /** Each subscriber but the first starts after the changes, and so depends on the retained messages. */
  const expectPresence = async (...nodes: number[]) => {
    for (const node of nodes) {
      const { client, states } = watchPresence(cluster.urlOf(node));
      await expectEventually(() => states, connections);
      await client.endAsync(true);
    }
  };
  /** Returns the devices of a node. A tenth of them will not reconnect. */
  const strand = (node: number) => {
    const affected = devices.filter(({ state }) => state === `node ${node}`);
    expect(affected.length).toBeGreaterThan(100);
    for (const [i, device] of affected.entries()) device.isOn = i % 10 !== 0;
    return affected;
  };
  await expectPresence(1);

  // Each node fails once, so one of the failures hits the broker that publishes the events.
  for (const node of [1, 2]) {
    strand(node);
    await cluster.end(node, 'SIGKILL');
    await expectEventually(
      () => devices.some(({ state }) => state === `node ${node}`),
      () => false,
    );
    await expectPresence(3, 3 - node);
    await cluster.run(node, PRESENCE);
  }

  cluster.serverOf(3).signal('SIGSTOP');
  for (const device of strand(3)) device.cut();
  await expectPresence(1, 2);
  cluster.serverOf(3).signal('SIGCONT'); // it finds closed sockets of devices that are online elsewhere
  await expectPresence(3, 1, 2);

  strand(1);
  await Promise.all(NODES.map((node) => cluster.end(node, 'SIGKILL')));
  await Promise.all(NODES.map((node) => cluster.run(node, PRESENCE)));
  await expectPresence(1, 2, 3);
}, 400_000);

it('a bridge forwards presence, and clients are offline after kill -9 and after a restore', async () => {
  const directory = await mkdtemp(join(tmpdir(), 'robustmq-presence-'));
  cleanups.push(() => rm(directory, { recursive: true, force: true }));
  const start = async (name: string, set: Record<string, string>) => {
    const server = new ServerProcess({ dataPath: join(directory, name), set });
    cleanups.push(() => server.end('SIGKILL'));
    return { server, url: `mqtt://${(await server.ready()).mqtt}` };
  };
  const run = async (name: string, ...args: string[]) =>
    expect(await runCommand([...args, '--data-path', join(directory, name)])).toMatchObject({ code: 0 });
  const cloud = await start('cloud', {});
  const settings = {
    ...PRESENCE,
    'bridges.cloud.url': cloud.url,
    'bridges.cloud.out': `["$presence/# -> site1/presence/\${1}"]`,
  };
  const forwarded = watchPresence(cloud.url, 'site1/presence/+').states;
  const expectState = (states: object, device: string) =>
    expectEventually(
      () => states,
      () => ({ device }),
    );

  const site = await start('site', settings);
  (await connect(site.url, { clientId: 'device', reconnectPeriod: 0 })).on('error', () => {});
  await expectState(forwarded, 'node 1');
  await run('site', 'backups', 'add', '--to', join(directory, 'backup'));
  await site.server.end('SIGKILL');
  const restarted = await start('site', settings);
  await expectState(forwarded, 'offline');
  await restarted.server.end('SIGKILL');

  await run('restored', 'restore', '--take-over', '--from', join(directory, 'backup'));
  const { url } = await start('restored', settings);
  const { states } = watchPresence(url);
  await expectState(states, 'offline');
  await connect(url, { clientId: 'device', reconnectPeriod: 0 });
  await expectState(states, 'node 1');
}, 180_000);
