// The size of a webhook's batches under a rate limit.

import { expect, it } from '@jest/globals';
import { payloadOf, rateLimit, type Service, webhookTarget } from './slow-targets.js';
import { TwoBrokers } from './two-brokers.js';

/** Returns how many messages of a backlog arrive within the time, with `batch = 100`. */
async function sentOf(messages: number, seconds: number, serviceOf: (two: TwoBrokers) => Service): Promise<number> {
  await using two = await TwoBrokers.start();
  const { createSink } = webhookTarget(two.clock, serviceOf(two), { batch: 100 });
  const { stats } = await two.startBridge({ url: ['http://target'], out: ['t/# -> all'] }, { createSink });
  await Promise.all(
    Array.from({ length: messages }, (_, n) =>
      two.edge.broker.publish({ topicName: `t/${n % 500}`, payload: payloadOf(n), qos: 1 }),
    ),
  );
  for (let second = 0; second < seconds && stats.sent < messages; second++) await two.clock.advanceAndSettle(1000);
  return stats.sent;
}

it.each([1, 6])('a limit of one request a second, with a burst of %i, gets large batches', async (burst) => {
  expect(await sentOf(2000, 60, ({ clock }) => rateLimit(clock, () => 1, burst))).toBe(2000);
});

it.each([10, 50])('a limit of ten messages a second, with a burst of %i, gets batches that pass', async (burst) => {
  const limit = ({ clock }: TwoBrokers): Service => {
    let tokens = burst;
    let filledMs = clock.now();
    return async ({ ids }) => {
      tokens = Math.min(burst, tokens + (clock.now() - filledMs) / 100);
      filledMs = clock.now();
      if (tokens < ids.length) return { status: 429 };
      tokens -= ids.length;
      return {};
    };
  };
  expect(await sentOf(2000, 400, limit)).toBe(2000);
});
