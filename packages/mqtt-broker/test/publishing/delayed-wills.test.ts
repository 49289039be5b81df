// A will for a `$delayed/` topic becomes a delayed message when it is due.

import { describe, expect, it } from '@jest/globals';
import { createMemoryMeta } from '@robustmq/meta-raft/testing';
import { AccessStore } from '../../src/index.js';
import type { Will } from '../../src/protocol/packets.js';
import { TestBroker, type TestClient } from '../../src/testing/index.js';
import { durable, settle, useEngine } from '../support/engine-fixture.js';
import { start } from '../support/plugin-fixture.js';

const offline = (topicName: string, properties?: Will['properties']): Will => ({
  topicName,
  payload: Buffer.from('offline'),
  qos: 1,
  retain: true,
  properties,
});

const payloadsOf = (client: TestClient): string[] =>
  client.take().flatMap((packet) => (packet.type === 'publish' ? String(packet.payload) : []));

async function watcherOf(broker: TestBroker): Promise<TestClient> {
  const watcher = await broker.connect({ keepAlive: 0 });
  await watcher.subscribe('state');
  await broker.idle();
  return watcher;
}

it("follows its client's messages through a rule that delays them, and precedes those after a reconnect", async () => {
  await using broker = await TestBroker.start({ rewrite: [`publish soon/# -> $delayed/3/\${1}`] });
  const watcher = await watcherOf(broker);
  for (const payload of ['online', 'online again']) {
    const device = await broker.connect({ clientId: 'device', will: offline('soon/state') });
    device.publish({ topicName: 'soon/state', payload, qos: 1, retain: true });
    await device.receive('puback');
    device.link.cut();
    await broker.idle();
  }
  expect(payloadsOf(watcher)).toEqual([]);
  await broker.advance('3s');
  expect(payloadsOf(watcher)).toEqual(['online', 'offline', 'online again', 'offline']);
  expect(payloadsOf(await watcherOf(broker))).toEqual(['offline']);
});

it('waits for room among the delayed messages, and keeps its due time', async () => {
  await using broker = await TestBroker.start({ engine: { delayedMessagesMax: 1 } });
  const watcher = await watcherOf(broker);
  await broker.broker.publish({ topicName: '$delayed/2/state', payload: 'first', qos: 1 });
  (await broker.connect({ will: offline('$delayed/10/state') })).link.cut();
  await broker.idle();
  for (let second = 0; second < 9; second++) await broker.advance('1s');
  expect(payloadsOf(watcher)).toEqual(['first']);
  await broker.advance('1s');
  expect(payloadsOf(watcher)).toEqual(['offline']);
});

it.each(['$delayed/1/state', 'state'])(
  'does not follow what its client publishes to %s while it waits for room',
  async (topicName) => {
    await using broker = await TestBroker.start({ engine: { delayedMessagesMax: 1 } });
    const watcher = await watcherOf(broker);
    await broker.broker.publish({ topicName: '$delayed/2/other', payload: 'other', qos: 1 });
    (await broker.connect({ clientId: 'device', will: offline('$delayed/1/state') })).link.cut();
    await broker.idle();
    const device = await broker.connect({ clientId: 'device' });
    await broker.advance('2s');
    device.publish({ topicName, payload: 'online', qos: 1, retain: true });
    await device.receive('puback');
    for (let second = 0; second < 12; second++) await broker.advance('1s');
    expect(payloadsOf(watcher)).toEqual(['online']);
  },
);

it('is not published if its client loses the permission during the delay', async () => {
  const meta = createMemoryMeta();
  await using broker = await TestBroker.start({ meta });
  const watcher = await watcherOf(broker);
  (await broker.connect({ will: offline('$delayed/10/state') })).link.cut();
  await broker.idle();
  await new AccessStore(meta).setRules('state', ['deny publish state', 'allow all #']);
  await broker.idle();
  await broker.advance('10s');
  expect([payloadsOf(watcher), broker.broker.stats.delayedMessages]).toEqual([[], 0]);
});

it('The event publish has the expiry of a will, a delayed message and a message of the plug-in [alone: a peer may publish the delayed one]', async () => {
  const seen: Record<string, unknown> = {};
  await using broker = await start([
    (aedes) =>
      aedes.on('publish', ({ topic, properties }) => {
        if (!topic.startsWith('$')) seen[topic] = properties?.messageExpiryInterval;
      }),
  ]);
  const client = await broker.connect({ will: offline('will', { messageExpiryInterval: 30 }) });
  client.publish({ topicName: '$delayed/1/delayed', qos: 1, properties: { messageExpiryInterval: 40 } });
  await client.receive('puback');
  client.link.cut();
  broker.broker.aedes.publish({ topic: 'own', properties: { messageExpiryInterval: 50 } }, () => {});
  await broker.idle();
  await broker.advance('1s');
  expect(seen).toEqual({ will: 30, delayed: 40, own: 50 });
});

describe('after kill -9', () => {
  const fixture = useEngine();

  it.each(['connected', 'lost'] as const)(
    'the will of a %s client is published once, after its delay',
    async (state) => {
      (await fixture.connect(durable('reader'))).subscribe('state');
      const device = await fixture.connect(durable('device', { will: { ...offline('state'), delaySeconds: 10 } }));
      if (state === 'lost') {
        fixture.metaClient.kill(); // the session record keeps the will, although it is stored as a delayed message
        void device.drop();
        await settle();
        expect(fixture.engine.stats.delayedMessages).toBe(1);
      }
      await fixture.killAndRestart();
      const reader = await fixture.connect(durable('reader'));
      for (const expected of [[], ['offline'], ['offline']]) {
        await fixture.clock.advanceAndSettle(8000);
        await settle();
        expect(reader.payloads).toEqual(expected);
      }
    },
  );
});
