// The extra time for large messages. failover-history.ts checks that a target that hangs does not get it.

import { afterEach, beforeEach, expect, it, jest } from '@jest/globals';
import { SendQueue } from '../src/sinks/send-queue.js';
import { MemoryKafka } from './memory-kafka.js';
import { payloadOf } from './payload-ids.js';
import { behind, kafkaTarget, type Target, Uplink, webhookTarget } from './slow-targets.js';
import { TwoBrokers } from './two-brokers.js';

let two: TwoBrokers;
beforeEach(async () => {
  two = await TwoBrokers.start();
});
afterEach(async () => {
  await Promise.all([two[Symbol.asyncDispose](), two.clock.advanceAndSettle(10_000)]);
});

const start = ({ createSink }: Target) =>
  two.startBridge({ url: ['http://target'], out: ['t/# -> all'] }, { createSink });

async function publish(id: string, bytes: number, seconds = 0) {
  await two.edge.broker.publish({ topicName: `t/${id[0]}`, payload: payloadOf(id, bytes), qos: 1 });
  await two.idle();
  for (let second = 0; second < seconds; second++) await two.clock.advanceAndSettle(1000);
}

it.each([
  ['a webhook', (link: Uplink) => webhookTarget(two.clock, behind(link))],
  ['Kafka', (link: Uplink) => kafkaTarget(two.clock, link, new MemoryKafka())],
])('%s on a slow link loses one attempt, also across sessions and quick smaller messages', async (_, create) => {
  const { stats } = await start(create(new Uplink(two.clock, 2000)));
  await publish('a1', 100_000, 90);
  await publish('a2', 20_000, 20);
  await two.bridge.resendDeadLetters(); // replaces the session
  await publish('a3', 10, 5);
  await publish('a4', 100_000, 60);
  expect(stats).toMatchObject({ sent: 4, repeated: 1, refused: 0 });
});

it('a sink learns that its bridge carries QoS 0', async () => {
  const { createSink } = webhookTarget(two.clock, async () => ({}));
  const seen: boolean[] = [];
  await start({
    createSink: (...args) => {
      const sink = createSink(...args);
      const write = sink.write.bind(sink);
      sink.write = (batch, work) => {
        seen.push(work.allowance.carriesQos0);
        return write(batch, work);
      };
      return sink;
    },
  } as Target);
  await publish('a1', 10, 1);
  await two.edge.broker.publish({ topicName: 't/a', payload: payloadOf('a2', 10), qos: 0 });
  await two.advance(1000);
  await publish('a3', 10, 1);
  expect(seen).toEqual([false, true, true]);
});

it('the attempt without extra time counts against no message', async () => {
  using settle = jest.spyOn(SendQueue.prototype, 'settle');
  await start(webhookTarget(two.clock, async ({ bytes }) => (bytes > 0 ? new Promise(() => {}) : {})));
  await publish('a', 26 * 1024, 75);
  expect(settle.mock.contexts[0]).toMatchObject({ worst: { attempts: 2, failures: 1 } });
});

it('a large message that hangs becomes a dead letter, although others as large are quick', async () => {
  const { stats } = await start(
    webhookTarget(two.clock, async ({ ids }) => (ids[0] === 'a1' ? new Promise(() => {}) : {})),
  );
  await publish('a1', 17_000);
  await publish('a2', 10);
  for (let round = 0; round < 70; round++) await publish(`z${round}`, 17_000, 10);
  expect(stats).toMatchObject({ sent: 71, refused: 1 });
});
