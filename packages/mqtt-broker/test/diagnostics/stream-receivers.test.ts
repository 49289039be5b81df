// `why` and `trace` count streams and their readers among the receivers of a message.

import { expect, it } from '@jest/globals';
import { TestBroker } from '../../src/testing/index.js';

it('names the stream and its replays, which also queue QoS 0 while they are offline', async () => {
  await using broker = await TestBroker.start({ engine: { streams: ['uns uns/#'] } });
  const { admin } = broker.running;
  const report = (topicName: string) => {
    const { stream, receivers } = admin.receivers({ topicName, qos: 0, payloadBytes: 1, publisherId: '' });
    return [stream, ...receivers.map(({ clientId, fate }) => `${clientId} ${fate}`)];
  };
  expect([report('uns/a'), report('other')]).toEqual([['uns'], [undefined]]);
  const reader = await broker.connect({
    clientId: 'lake',
    cleanStart: false,
    properties: { sessionExpiryInterval: 60 },
  });
  await reader.subscribe('$replay/latest/uns/a', { qos: 1 });
  await reader.subscribe('uns/a', { qos: 1 });
  expect([report('uns/a'), report('uns/b')]).toEqual([['uns', 'lake got'], ['uns']]);
  reader.disconnect();
  const device = await broker.connect({ clientId: 'press' });
  expect(report('uns/a')).toEqual(['uns', 'lake away']);

  admin.traces.begin({ id: 'x', of: 'client', value: 'press', payloads: false, forMs: 60_000 });
  for (const topicName of ['uns/a', 'uns/b']) device.publish({ topicName, payload: '1', qos: 0 });
  await broker.idle();
  const said = admin.traces.entriesOf('x', { behind: 0, limit: 10 }).filter(({ way }) => way === 'broker');
  expect(said.map(({ say }) => say)).toEqual(['for the stream uns, lake (away)', 'for the stream uns']);
});
