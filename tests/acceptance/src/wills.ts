// Scenarios for will messages.

import { expect } from '@jest/globals';
import type { Qos } from './client.js';
import { type Scenario, speaksFive } from './scenario.js';

export const lostClient: Scenario = {
  name: 'the will of a lost client reaches connected subscribers, persistent sessions and clients that reconnect',
  async before({ client, deployment: { broker }, name }) {
    const away = { clientId: `${name}-away`, sessionSeconds: 3600, filters: [`${name}/#`], qos: 2 } as const;
    await (await client.listen(broker, away)).leave();
  },
  async run({ client, deployment: { broker }, name }) {
    const filters = [`${name}/#`];
    const plain = await client.listen(broker, { filters, qos: 2 });
    const session = { sessionSeconds: 3600, filters, qos: 2 } as const;
    const durable = await client.listen(broker, { ...session, clientId: `${name}-durable` });
    const levels: readonly Qos[] = [0, 1, 2];
    for (const qos of levels) {
      const will = { topic: `${name}/${qos}`, payload: 'lost', qos };
      const device = await client.listen(broker, { clientId: `${name}-${qos}`, filters: [`${name}-none`], will });
      await device.vanish();
    }
    const topics = (messages: readonly { topic: string }[]) => messages.map(({ topic }) => topic).sort();
    const all = levels.map((qos) => `${name}/${qos}`);
    expect(topics(await plain.inbox.count(3))).toEqual(all);
    expect(topics(await durable.inbox.count(3))).toEqual(all);
    const back = await client.listen(broker, { ...session, clientId: `${name}-away` });
    expect(topics(await back.inbox.count(2))).toEqual(all.slice(1)); // QoS 0 is not queued
    await Promise.all([plain.leave(), durable.leave(), back.leave()]);
  },
};

const retainedWill: Scenario = {
  name: 'a later subscriber receives a retained will',
  async before({ client, deployment: { broker }, name }) {
    const will = { topic: `${name}/will`, payload: 'offline', qos: 1, retain: true } as const;
    const watcher = await client.listen(broker, { filters: [`${name}/#`] });
    await (await client.listen(broker, { filters: [`${name}-none`], will })).vanish();
    await watcher.inbox.count(1);
    await watcher.leave();
  },
  async run({ client, deployment: { broker }, name }) {
    const late = await client.listen(broker, { filters: [`${name}/#`] });
    expect(await late.inbox.count(1)).toMatchObject([{ topic: `${name}/will`, payload: 'offline', retain: true }]);
    await late.leave();
  },
};

const goodbye: Scenario = {
  name: 'no will is published after DISCONNECT',
  async run({ client, deployment: { broker }, name }) {
    const watcher = await client.listen(broker, { filters: [`${name}/#`] });
    const will = { topic: `${name}/will`, payload: 'lost', qos: 1 } as const;
    await client.publish(broker, { topic: `${name}/will`, payloads: ['a reading'], will });
    await client.publish(broker, { topic: `${name}/will`, payloads: ['the end'] });
    expect(await watcher.inbox.before('the end')).toEqual(['a reading']);
    await watcher.leave();
  },
};

const delayedWill: Scenario = {
  name: 'a delayed will is published when it is due, unless the client reconnects first',
  isFor: speaksFive,
  async run({ client, deployment: { broker }, name }) {
    const watcher = await client.listen(broker, { filters: [`${name}/#`] });
    const device = (clientId: string, delaySeconds: number) => ({
      clientId: `${name}-${clientId}`,
      sessionSeconds: 3600,
      filters: [`${name}-none`],
      will: { topic: `${name}/will`, payload: `${clientId} is gone`, qos: 1, delaySeconds } as const,
    });
    await (await client.listen(broker, device('lost', 1))).vanish();
    await (await client.listen(broker, device('hasty', 5))).vanish();
    const back = await client.listen(broker, device('hasty', 5));
    await client.publish(broker, { topic: `$delayed/6/${name}/will`, payloads: ['six seconds are over'] });
    expect(await watcher.inbox.before('six seconds are over')).toEqual(['lost is gone']);
    await Promise.all([watcher.leave(), back.leave()]);
  },
};

export const WILLS = [lostClient, retainedWill, goodbye, delayedWill] satisfies readonly Scenario[];
