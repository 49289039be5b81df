// Scenarios for features that users of other brokers expect.

import { expect } from '@jest/globals';
import type { Message } from './inbox.js';
import { numbered, type Scenario } from './scenario.js';

/** The number of rounds of ten jobs within which each worker must receive one. */
const ROUNDS_MAX = 10;

const queue: Scenario = {
  name: 'workers that subscribe to $queue/ share the messages',
  async run({ client, deployment: { broker }, name }) {
    const join = () => client.listen(broker, { filters: [`$queue/${name}/jobs`] });
    const [first, second] = await Promise.all([join(), join()]);
    const done = () => [first, second].map(({ inbox }) => inbox.messages.map(({ payload }) => payload));
    const jobs: string[] = [];
    // On a busy machine a node may be unresponsive for two seconds. Its worker is then skipped until a later round.
    for (let round = 0; round < ROUNDS_MAX && done().some(({ length }) => length === 0); round++) {
      const payloads = numbered(`round ${round}, job`, 10);
      await client.publish(broker, { topic: `${name}/jobs`, payloads });
      jobs.push(...payloads);
      await first.inbox.until(() => done().flat().length >= jobs.length, [second.inbox]);
    }
    expect(done()).not.toContainEqual([]);
    expect(done().flat().sort()).toEqual(jobs);
    await Promise.all([first.leave(), second.leave()]);
  },
};

const manySubscriptions: Scenario = {
  name: 'a controller has 4,000 subscriptions',
  async run({ client, deployment: { broker }, name }) {
    const filters = numbered(`${name}/entity`, 4000);
    const controller = await client.listen(broker, { filters, qos: 0 });
    expect(controller.granted).toEqual(filters.map(() => 0));
    const payloads = ['on'];
    await client.publish(broker, { topic: filters.at(-1) ?? '', payloads });
    expect(await controller.inbox.count(1)).toMatchObject([{ topic: filters.at(-1), payload: 'on' }]);
    await controller.leave();
  },
};

/** The topics that dashboards and exporters for other brokers read. */
const NUMBERS = [
  'clients/connected',
  'clients/disconnected',
  'clients/maximum',
  'clients/total',
  'subscriptions/count',
  'bytes/received',
  'bytes/sent',
  'messages/received',
  'messages/sent',
  'retained messages/count',
  'publish/messages/received',
  'publish/messages/sent',
  'publish/messages/dropped',
  'publish/bytes/received',
  'publish/bytes/sent',
  'store/messages/count',
  'store/messages/bytes',
];

const sysNames: Scenario = {
  name: '$SYS has the statistics that tools for other brokers read',
  async run({ client, deployment: { broker } }) {
    const listener = await client.listen(broker, { filters: ['$SYS/#'] });
    const hasAll = (messages: readonly Message[]) => {
      const numbers = new Set(messages.filter(({ payload }) => /^\d+$/.test(payload)).map(({ topic }) => topic));
      return NUMBERS.every((name) => numbers.has(`$SYS/broker/${name}`));
    };
    expect(hasAll(await listener.inbox.until(hasAll))).toBe(true);
    await listener.leave();
  },
};

export const NEWCOMERS = [queue, manySubscriptions, sysNames] satisfies readonly Scenario[];
