// A will never follows what its client publishes after reconnecting.

import { afterEach, beforeEach, describe, expect, it, jest } from '@jest/globals';
import { type Cluster, type Life, threeBrokers } from '../support/cluster-fixture.js';
import { durable, will } from '../support/engine-fixture.js';
import type { ScriptedClient } from '../support/scripted-client.js';

let cluster: Cluster;
let a: Life;
let b: Life;
let c: Life;
let watcher: ScriptedClient;

beforeEach(async () => {
  [cluster, a, b, c] = await threeBrokers();
  watcher = await cluster.connect(c, durable('watcher'));
  watcher.subscribe('wills', { qos: 1 });
  await cluster.pass(50);
});

afterEach(() => cluster.close());

async function pass(seconds: number): Promise<void> {
  for (let second = 0; second < seconds; second++) await cluster.pass(1000);
}

async function retained(): Promise<readonly string[]> {
  const reader = await cluster.connect(c, { clientId: 'reader' });
  reader.subscribe('wills');
  await cluster.pass(50);
  return reader.payloads;
}

describe.each([
  ['clean', 'the same'],
  ['clean', 'another'],
  ['persistent', 'the same'],
  ['persistent', 'another'],
])('When a %s session reconnects to %s broker, its will', (kind, where) => {
  const device = kind === 'clean' ? { clientId: 'device' } : durable('device');
  const connect = () => cluster.connect(a, { ...device, will: { ...will('offline'), retain: true } });
  const reconnect = () => cluster.connect(where === 'another' ? b : a, device);
  const announce = async (client: ScriptedClient) => {
    client.publish('wills', 'online', { qos: 1, retain: true });
    await pass(7);
    expect(await retained()).toEqual(['online']);
  };

  it('comes first although a peer is slow', async () => {
    await connect();
    c.storage.appendsWaitFor = new Promise((resolve) => cluster.clock.setTimer(900, () => resolve()));
    watcher.publish('other', 'pending', { retain: true });
    let nowMs = cluster.clock.wallTime();
    const ticking = jest.spyOn(cluster.clock, 'wallTime').mockImplementation(() => ++nowMs);
    const client = await reconnect();
    ticking.mockRestore();
    await announce(client);
    expect(watcher.payloads).toEqual(['offline', 'online']);
  });

  it('comes first although it was waiting for a retry', async () => {
    const first = await connect();
    a.storage.failAppends = 'DISK_FULL';
    await cluster.during(first.drop());
    await pass(1);
    a.storage.failAppends = undefined;
    await announce(await reconnect());
    expect(watcher.payloads).toEqual(['offline', 'online']);
  });

  it('does not come last if storage rejects it during the reconnect', async () => {
    await connect();
    a.storage.failAppends = b.storage.failAppends = 'DISK_FULL';
    const client = await reconnect();
    await pass(1);
    a.storage.failAppends = b.storage.failAppends = undefined;
    await announce(client);
    expect(watcher.payloads).toEqual(['online']);
  });
});

it('A QoS 0 message does not overtake the will while that is being stored', async () => {
  const live = await cluster.connect(a, { clientId: 'live' });
  live.subscribe('wills');
  await cluster.connect(a, { clientId: 'device', will: will('offline') });
  a.storage.appendsWaitFor = new Promise((resolve) => cluster.clock.setTimer(900, () => resolve()));
  (await cluster.connect(a, { clientId: 'device' })).publish('wills', 'online', { qos: 0 });
  await pass(2);
  expect(live.payloads).toEqual(['offline', 'online']);
});
