// Hooks and plug-ins can change a publisher's user properties, but not those that the server adds.

import { describe, expect, it } from '@jest/globals';
import type { PublishPacket as AedesPacket } from 'aedes';
import { byName, inOrder } from '../../src/api/aedes/property-conversion.js';
import type { WorkContext } from '../../src/client/index.js';
import type { BrokerHooks } from '../../src/connection/broker-hooks.js';
import { splitRejection, withRejection } from '../../src/protocol/dead-letter-format.js';
import type { UserProperties } from '../../src/protocol/packets.js';
import type { TestBroker, TestClient } from '../../src/testing/index.js';
import { assigning, start } from '../support/plugin-fixture.js';
import { connectTo, settled } from '../support/remote-client.js';

type Change = (given: UserProperties) => UserProperties;

const parse = (text: string): UserProperties =>
  text.split(' ').map((pair) => [pair.slice(0, pair.indexOf('=')), pair.slice(pair.indexOf('=') + 1)]);
const format = (all: UserProperties = []): string => all.map((pair) => pair.join('=')).join(' ');
const next = async (client: TestClient): Promise<string> =>
  format((await client.receive('publish')).properties?.userProperties);

const GIVEN = 'b=1 attempt=9 b=2';
/** Each change, and what it leaves of the publisher's properties. */
const CHANGES: readonly (readonly [string, Change, string])[] = [
  ['adds one', (all) => [...all, ['region', 'eu']], `${GIVEN} region=eu`],
  ['replaces all', () => [['region', 'eu']], 'region=eu'],
  ['removes a name', (all) => all.filter(([name]) => name !== 'attempt'), 'b=1 b=2'],
  ['changes every value', (all) => all.map(([name]) => [name, 'x']), 'b=x attempt=x b=x'],
];

function changeInPlace(packet: AedesPacket, change: Change): void {
  const userProperties = byName(change(inOrder(packet.properties?.userProperties ?? {})));
  packet.properties = { ...packet.properties, userProperties };
}

const INSTALLERS = {
  onDeliver: (change: Change): Promise<TestBroker> => {
    const onDeliver: BrokerHooks['onDeliver'] = ({ properties }) => ({
      properties: { userProperties: change(properties?.userProperties ?? []) },
    });
    return start([], { hooks: { onDeliver }, engine: { streams: ['events events/#'] } });
  },
  authorizeForward: (change: Change): Promise<TestBroker> => {
    const plugin = assigning({
      authorizeForward: (_client, packet) => {
        changeInPlace(packet, change);
        return packet;
      },
    });
    return start([plugin], { engine: { streams: ['events events/#'] } });
  },
};

async function publish(test: TestBroker, topicName: string, given = GIVEN): Promise<void> {
  const properties = { userProperties: parse(given) };
  await settled(test, test.broker.publish({ topicName, payload: topicName, qos: 1, properties }));
}

describe.each(['onDeliver', 'authorizeForward'] as const)('%s', (hook) => {
  describe.each(CHANGES)('%s', (_, change, left) => {
    it('and a worker still gets the id and the attempt of each job', async () => {
      await using test = await INSTALLERS[hook](change);
      await test.broker.queues.add('billing', { filter: 'orders/#' });
      const client = await connectTo(() => test);
      const jobs: (Pick<WorkContext, 'jobId' | 'attempt'> & { given: string })[] = [];
      await client.work('billing', 'orders/#', ({ properties }, { jobId, attempt }) => {
        jobs.push({ jobId, attempt, given: format(properties?.userProperties) });
      });
      for (const topic of ['orders/1', 'orders/2']) await publish(test, topic);
      await settled(test, client.close());
      expect(jobs).toMatchObject([1, 2].map(() => ({ attempt: 1, given: left })));
      expect(new Set(jobs.map(({ jobId }) => jobId)).size).toBe(2);
    });

    it('and a replay still ends with its offset, also when it is resent', async () => {
      await using test = await INSTALLERS[hook](change);
      await publish(test, 'events/1');
      const session = { clientId: 'reader', cleanStart: false, properties: { sessionExpiryInterval: 60 } };
      const reader = await test.connect(session);
      await reader.subscribe('$replay/earliest/events/#', { qos: 1 });
      const first = await next(reader);
      expect(first.replace(/\d+$/, 'N')).toBe(`${left} stream-offset=N`);
      expect(await next(await test.connect(session))).toBe(first);
    });

    it('and a dead letter still ends with its reason', async () => {
      await using test = await INSTALLERS[hook](change);
      await test.broker.queues.add('billing', { filter: 'orders/#', deliveriesMax: 1 });
      const reader = await test.connect();
      await reader.subscribe('$refused/#', { qos: 1 });
      await test.broker.work('billing', 'orders/#', () => Promise.reject(new Error('no-stock')));
      await publish(test, 'orders/1');
      const own = 'subscription=\\S+ publisher= attempts=1 accepted-at=\\d+ reason=.*no-stock job-id=\\S+';
      expect(await next(reader)).toMatch(new RegExp(`^${left} ${own}$`));
    });

    it('and a message keeps its path through bridges', async () => {
      await using test = await INSTALLERS[hook](change);
      const reader = await test.connect();
      await reader.subscribe('t');
      await publish(test, 't', `${GIVEN} bridge-path=site`);
      const received = (await next(reader)).split(' ');
      expect(received.filter((one) => one.startsWith('bridge-path'))).toEqual(['bridge-path=site']);
    });
  });

  it('cannot remove the idempotency key of a job', async () => {
    await using test = await INSTALLERS[hook](() => [['region', 'eu']]);
    await test.broker.queues.add('billing', { filter: 'orders/#' });
    const client = await connectTo(() => test);
    const keys: string[] = [];
    await client.work('billing', 'orders/#', (_, { idempotencyKey }) => void keys.push(idempotencyKey));
    await publish(test, 'orders/1', 'robustmq-idempotency-key=order-1');
    await settled(test, client.close());
    expect(keys).toEqual(['order-1']);
  });
});

it.each([
  ['b=1 a=2 b=3 7=4', (all) => all, 'b=1 a=2 b=3 7=4'],
  ['b=1 a=2 b=3', (all) => all.filter(([, value]) => value !== '1'), 'a=2 b=3'],
  ['b=1 a=2 b=3', (all) => all.map(([name, value]) => [name, value === '1' ? 'x' : value]), 'b=x a=2 b=3'],
  ['b=1 a=2 b=1', (all) => [['c', '0'], ...all, ['b', '4']], 'b=1 a=2 b=1 c=0 b=4'],
] satisfies [string, Change, string][])(
  'authorizePublish keeps the order of what it leaves alone in %s (%#) [MQTT-3.3.2-18]',
  async (given, change, expected) => {
    const plugin = assigning({
      authorizePublish: (_client, packet, done) => {
        changeInPlace(packet, change);
        packet.properties = { ...packet.properties, contentType: 'text/plain' };
        done();
      },
    });
    await using test = await start([plugin]);
    const client = await test.connect();
    await client.subscribe('t');
    client.publish({ topicName: 't', payload: given, properties: { userProperties: parse(given) } });
    expect(await next(client)).toBe(expected);
  },
);

it("A publisher's accepted-at does not pass for the unknown time of a dead letter", () => {
  const given = parse('accepted-at=5');
  expect(splitRejection(withRejection(given, 'why', Number.NaN))).toMatchObject({
    before: given,
    acceptedAt: undefined,
  });
});
