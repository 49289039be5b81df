// biome-ignore-all lint/suspicious/noTemplateCurlyInString: placeholders of rules are plain text
// Scenarios for docs/topics.md and docs/streams.md.

import { expect } from '@jest/globals';
import { systemClock } from '@robustmq/stdx/clock';
import type { Settings } from './deployment.js';
import type { Scenario } from './scenario.js';

export const STREAMS: Settings = { 'streams.readings.filter': 'readings/#', 'streams.readings.retention': '1d' };
export const REWRITE = 'publish old/+/state -> new/${1}/state';
export const AUTO_SUBSCRIBE = 'qos=1 commands/${clientid}';

export const TOPIC_SETTINGS: Settings = {
  'mqtt.topics.rewrite': REWRITE,
  'mqtt.topics.auto_subscribe': AUTO_SUBSCRIBE,
  ...STREAMS,
};

export const delayed: Scenario = {
  name: 'a delayed message is delivered when it is due, also to clients that subscribed in the meantime',
  async before({ client, deployment: { broker }, name }) {
    const session = { clientId: name, sessionSeconds: 3600, filters: [`${name}/valve`] };
    await (await client.listen(broker, session)).leave();
    await client.publish(broker, { topic: `$delayed/1/${name}/valve`, payloads: ['while all were away'] });
  },
  async run({ client, deployment: { broker }, name }) {
    const session = { clientId: name, sessionSeconds: 3600, filters: [`${name}/valve`] };
    const back = await client.listen(broker, session);
    expect(await back.inbox.count(1)).toMatchObject([{ topic: `${name}/valve`, payload: 'while all were away' }]);
    const published = systemClock.now();
    await client.publish(broker, { topic: `$delayed/5/${name}/door`, payloads: ['close'] });
    const listener = await client.listen(broker, { filters: [`${name}/door`] });
    expect(await listener.inbox.count(1)).toMatchObject([{ topic: `${name}/door`, payload: 'close' }]);
    expect(systemClock.now() - published).toBeGreaterThanOrEqual(5000);
    await Promise.all([back.leave(), listener.leave()]);
  },
};

const rewritten: Scenario = {
  name: 'a message is delivered under the topic that a rewrite rule gives it',
  async run({ client, deployment: { broker }, name }) {
    const listener = await client.listen(broker, { filters: [`new/${name}/#`] });
    await client.publish(broker, { topic: `old/${name}/state`, payloads: ['on'] });
    expect(await listener.inbox.count(1)).toMatchObject([{ topic: `new/${name}/state`, payload: 'on' }]);
    await listener.leave();
  },
};

const automatic: Scenario = {
  name: 'a client has its automatic subscriptions without sending SUBSCRIBE',
  async run({ client, deployment: { broker }, name }) {
    const listener = await client.listen(broker, { clientId: name, filters: [`${name}-none`] });
    await client.publish(broker, { topic: `commands/${name}`, payloads: ['restart'] });
    expect(await listener.inbox.count(1)).toMatchObject([{ topic: `commands/${name}`, payload: 'restart' }]);
    await listener.leave();
  },
};

const replayed: Scenario = {
  name: 'a stream is replayed from its start, and continues with new messages',
  async run({ client, deployment: { broker }, name }) {
    const topic = `readings/${name}`;
    await client.publish(broker, { topic, payloads: ['1', '2', '3'], qos: 1 });
    await client.publish(broker, { topic, payloads: ['4', '5'], qos: 2 });
    const reader = await client.listen(broker, { filters: [`$replay/earliest/${topic}`] });
    await reader.inbox.count(5);
    await client.publish(broker, { topic, payloads: ['6'], qos: 0 });
    const messages = await reader.inbox.count(6);
    expect(messages.map(({ payload }) => payload)).toEqual(['1', '2', '3', '4', '5', '6']);
    await reader.leave();
  },
};

export const CONFIGURED_TOPICS = [rewritten, automatic, replayed] satisfies readonly Scenario[];
