// Scenarios for the storage and delivery guarantees of the README.

import { expect } from '@jest/globals';
import type { Listener, Qos } from './client.js';
import { MqttJsClient } from './mqttjs-client.js';
import { numbered, type Scenario, speaksFive } from './scenario.js';

export const everyQos: Scenario = {
  name: 'messages of QoS 0, 1 and 2 arrive once and in order',
  async run({ client, deployment: { broker }, name }) {
    const listener = await client.listen(broker, { filters: [`${name}/#`], qos: 2 });
    const levels: readonly Qos[] = [0, 1, 2];
    for (const qos of levels)
      await client.publish(broker, { topic: `${name}/${qos}`, payloads: numbered(`QoS ${qos}`, 10), qos });
    const messages = await listener.inbox.count(30);
    for (const qos of levels) {
      const arrived = messages.filter(({ topic }) => topic === `${name}/${qos}`);
      expect(arrived.map(({ payload }) => payload)).toEqual(numbered(`QoS ${qos}`, 10));
      expect(new Set(arrived.map((message) => message.qos))).toEqual(new Set([qos]));
    }
    await listener.leave();
  },
};

export const retained: Scenario = {
  name: 'a later subscriber receives the latest retained message, until it is cleared',
  async before({ client, deployment: { broker }, name }) {
    await client.publish(broker, { topic: `${name}/state`, payloads: ['old', 'new'], retain: true });
  },
  async run({ client, deployment: { broker }, name }) {
    const topic = `${name}/state`;
    const late = await client.listen(broker, { filters: [`${name}/#`] });
    expect(await late.inbox.count(1)).toMatchObject([{ topic, payload: 'new', qos: 1, retain: true }]);
    await client.publish(broker, { topic, payloads: ['newest'], retain: true });
    // If storage is slow, the retained messages of a new subscription are sent again once all of them are loaded.
    await late.inbox.until((messages) => messages.some(({ payload, retain }) => payload === 'newest' && !retain));
    await client.publish(broker, { topic, payloads: [''], retain: true });
    const later = await client.listen(broker, { filters: [`${name}/#`] });
    await client.publish(broker, { topic, payloads: ['the end'] });
    expect(await later.inbox.before('the end')).toEqual([]);
    await Promise.all([late.leave(), later.leave()]);
  },
};

export const waiting: Scenario = {
  name: 'messages are queued for an offline session',
  async before({ client, deployment: { broker }, name }) {
    const session = { clientId: name, sessionSeconds: 3600, filters: [`${name}/#`], qos: 2 } as const;
    await (await client.listen(broker, session)).leave();
    for (const qos of [1, 2] as const)
      await client.publish(broker, { topic: `${name}/${qos}`, payloads: numbered(`QoS ${qos}`, 10), qos });
  },
  async run({ client, deployment: { broker }, name }) {
    const session = { clientId: name, sessionSeconds: 3600, filters: [`${name}/#`], qos: 2 } as const;
    const back = await client.listen(broker, session);
    await client.publish(broker, { topic: `${name}/1`, payloads: ['QoS 1 10'] });
    const messages = await back.inbox.count(21);
    const arrivedAt = (topic: string) => messages.filter((message) => message.topic === topic);
    expect(arrivedAt(`${name}/1`).map(({ payload }) => payload)).toEqual(numbered('QoS 1', 11));
    expect(arrivedAt(`${name}/2`).map(({ payload }) => payload)).toEqual(numbered('QoS 2', 10));
    await back.leave();
  },
};

const takeover: Scenario = {
  name: 'a client that connects with a client id in use takes over the session, and the old connection is closed',
  async run({ client, deployment: { broker }, name }) {
    const watcher = await client.listen(broker, { filters: [`${name}/will`] });
    const session = { clientId: name, sessionSeconds: 3600, filters: [`${name}/messages`] };
    const will = { topic: `${name}/will`, payload: 'taken over', qos: 1 } as const;
    // mosquitto_sub would reconnect automatically and take the session back.
    const first = await new MqttJsClient(client.version).listen(broker, { ...session, will });
    await client.publish(broker, { topic: `${name}/messages`, payloads: ['to the first'] });
    await first.inbox.count(1);
    const second = await client.listen(broker, session);
    await first.closed;
    await watcher.inbox.count(1);
    await client.publish(broker, { topic: `${name}/messages`, payloads: ['to the second'] });
    // The acknowledgement of the first client may have been in flight when its connection closed.
    expect([[], ['to the first']]).toContainEqual(await second.inbox.before('to the second'));
    expect(first.inbox.messages).toHaveLength(1);
    await Promise.all([watcher.leave(), second.leave()]);
  },
};

const sessionExpiry: Scenario = {
  name: 'a session ends when it expires, and its will is published then',
  isFor: speaksFive,
  async run({ client, deployment: { broker }, name }) {
    const watcher = await client.listen(broker, { filters: [`${name}/will`] });
    const will = { topic: `${name}/will`, payload: 'the session is over', qos: 1, delaySeconds: 3600 } as const;
    const session = { clientId: name, filters: [`${name}/messages`] };
    const short = await client.listen(broker, { ...session, sessionSeconds: 1, will });
    await short.vanish();
    await client.publish(broker, { topic: `${name}/messages`, payloads: ['missed'] });
    await watcher.inbox.count(1);
    // Another filter, because in a cluster a new subscription may receive a message that was published just before it.
    const back = await client.listen(broker, { clientId: name, sessionSeconds: 3600, filters: [`${name}/end`] });
    await client.publish(broker, { topic: `${name}/end`, payloads: ['the end'] });
    expect(await back.inbox.before('the end')).toEqual([]);
    await Promise.all([watcher.leave(), back.leave()]);
  },
};

const messageExpiry: Scenario = {
  name: 'an expired queued message is dropped, and the others carry their remaining expiry interval',
  isFor: speaksFive,
  async before({ client, deployment: { broker }, name }) {
    for (const session of ['session', 'clock']) {
      const clientId = `${name}-${session}`;
      await (await client.listen(broker, { clientId, sessionSeconds: 3600, filters: [`${name}/${session}`] })).leave();
    }
    await client.publish(broker, { topic: `${name}/session`, payloads: ['short'], expirySeconds: 1 });
    await client.publish(broker, { topic: `${name}/session`, payloads: ['long'], expirySeconds: 3600 });
    await client.publish(broker, { topic: `$delayed/2/${name}/clock`, payloads: ['two seconds are over'] });
  },
  async run({ client, deployment: { broker }, name }) {
    const back = (session: string) =>
      client.listen(broker, {
        clientId: `${name}-${session}`,
        sessionSeconds: 3600,
        filters: [`${name}/${session}`],
      });
    const clock = await back('clock');
    await clock.inbox.count(1);
    const session = await back('session');
    const [message, ...others] = await session.inbox.count(1);
    expect(others).toEqual([]);
    expect(message).toMatchObject({ payload: 'long' });
    expect(message?.expirySeconds).toBeLessThan(3600);
    expect(message?.expirySeconds).toBeGreaterThan(3000);
    await Promise.all([clock.leave(), session.leave()]);
  },
};

const sharedGroup: Scenario = {
  name: 'each message goes to one member of a share group, and to the remaining members when one leaves',
  async run({ client, deployment: { broker }, name }) {
    const join = () => client.listen(broker, { filters: [`$share/${name}/${name}/jobs`] });
    const members = await Promise.all([join(), join(), join()]);
    const [first, ...others] = members;
    const payloadsOf = (some: readonly Listener[]) =>
      some.flatMap(({ inbox }) => inbox.messages.map((one) => one.payload));
    const all = numbered('job', 30);
    await client.publish(broker, { topic: `${name}/jobs`, payloads: all });
    await Promise.all(members.map(({ inbox }) => inbox.count(1)));
    await Promise.any(members.map(({ inbox }) => inbox.until(() => payloadsOf(members).length >= all.length)));
    expect(payloadsOf(members).sort()).toEqual([...all].sort());
    await first?.leave();
    const more = numbered('later job', 10);
    await client.publish(broker, { topic: `${name}/jobs`, payloads: more });
    // They also receive any earlier job that the first member left unacknowledged.
    const later = () => payloadsOf(others).filter((payload) => payload.startsWith('later'));
    await Promise.any(others.map(({ inbox }) => inbox.until(() => later().length >= more.length)));
    expect(later().sort()).toEqual(more);
    await Promise.all(others.map((member) => member.leave()));
  },
};

const severalTopics: Scenario = {
  name: 'messages of one publisher arrive in order across topics, also after the subscriber was offline',
  async before({ client, deployment: { broker }, name }) {
    await (await client.listen(broker, houseOf(name))).leave();
    for (const [i, topic] of EVENTS.entries())
      await client.publish(broker, { topic: `${name}/${topic}`, payloads: [String(i)], clientId: `${name}-house` });
  },
  async run({ client, deployment: { broker }, name }) {
    const back = await client.listen(broker, houseOf(name));
    const messages = await back.inbox.count(EVENTS.length);
    expect(messages.map(({ payload }) => payload)).toEqual(EVENTS.map((_, i) => String(i)));
    await back.leave();
  },
};

const EVENTS = ['door', 'hall', 'alarm', 'door', 'light', 'alarm', 'light', 'door'];
const houseOf = (name: string) => ({ clientId: name, sessionSeconds: 3600, filters: [`${name}/#`] });

export const DELIVERY = [
  everyQos,
  retained,
  waiting,
  takeover,
  sessionExpiry,
  messageExpiry,
  sharedGroup,
  severalTopics,
] satisfies readonly Scenario[];
