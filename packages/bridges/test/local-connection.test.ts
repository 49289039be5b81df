import { expect, it } from '@jest/globals';
import { nullLogger } from '@robustmq/stdx/logger';
import { createPrng } from '@robustmq/stdx/prng';
import { prepareQueues } from '../src/index.js';
import { TwoBrokers, texts } from './two-brokers.js';

it('access rules do not apply to a bridge, and no client can take over its session', async () => {
  const auth = { anonymous: 'nowhere', acl: { default: 'deny' } } as const;
  await using two = await TwoBrokers.start({
    edge: {
      auth,
      rewrite: ['both sensors/# -> elsewhere/x'],
      autoSubscribe: ['other'],
      limits: { messagesPerSecond: 1 },
    },
  });
  const reader = await two.cloud.connect();
  await reader.subscribe('#');
  await two.startBridge({ out: ['#'] });
  const open = two.edge.open();
  expect(await open.connect({ clientId: '$bridge/cloud' })).toMatchObject({ reasonCode: 0x85 });
  for (const topic of ['sensors/1', 'other', 'sensors/2'])
    await two.edge.broker.publish({ topicName: topic, payload: 'x', qos: 1 });
  await two.idle();
  const topics = reader.take().flatMap((packet) => (packet.type === 'publish' ? packet.topicName : []));
  expect(topics).toEqual(['sensors/1', 'other', 'sensors/2']);
});

it('messages are queued from startup, before the bridge has connected', async () => {
  await using two = await TwoBrokers.start();
  const configured = { cloud: { url: ['mqtt://cloud'], out: ['x'] } };
  const begun = prepareQueues(
    { configured, removed: [] },
    { ...two.queueDeps, logger: nullLogger, prng: createPrng(1) },
  );
  await two.idle();
  await begun;
  await two.edge.broker.publish({ topicName: 'x', payload: 'early', qos: 1 });
  const reader = await two.cloud.connect();
  await reader.subscribe('x', { qos: 1 });
  await two.startBridge({ out: ['x'] });
  expect(texts(reader)).toEqual(['early']);
});
