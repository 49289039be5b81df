// The size of a webhook's batches under a rate limit.

import { expect, it } from '@jest/globals';
import { pause } from '@robustmq/stdx/pause';
import { payloadOf } from './payload-ids.js';
import { rateLimit, type Service, webhookTarget } from './slow-targets.js';
import { TwoBrokers } from './two-brokers.js';

/** Returns how many messages of a backlog arrive within the time. */
async function sentOf(
  messages: number,
  seconds: number,
  serviceOf: (two: TwoBrokers) => Service,
  { batch = 100, topics = 500 } = {},
): Promise<number> {
  await using two = await TwoBrokers.start();
  const { createSink } = webhookTarget(two.clock, serviceOf(two), { batch });
  const { stats } = await two.startBridge({ url: ['http://target'], out: ['t/# -> all'] }, { createSink });
  await Promise.all(
    Array.from({ length: messages }, (_, n) =>
      two.edge.broker.publish({ topicName: `t/${n % topics}`, payload: payloadOf(n), qos: 1 }),
    ),
  );
  for (let second = 0; second < seconds && stats.sent < messages; second++) await two.clock.advanceAndSettle(1000);
  return stats.sent;
}

it.each([1, 6])('a limit of one request a second, with a burst of %i, gets large batches', async (burst) => {
  expect(await sentOf(2000, 60, ({ clock }) => rateLimit(clock, () => 1, burst))).toBe(2000);
});

/** Allows ten messages a second. */
function messageLimit({ clock }: TwoBrokers, burst: number): Service {
  let tokens = burst;
  let filledMs = clock.now();
  return async ({ ids }) => {
    tokens = Math.min(burst, tokens + (clock.now() - filledMs) / 100);
    filledMs = clock.now();
    if (tokens < ids.length) return { status: 429 };
    tokens -= ids.length;
    return {};
  };
}

it.each([10, 50])('a limit of ten messages a second, with a burst of %i, gets batches that pass', async (burst) => {
  expect(await sentOf(2000, 400, (two) => messageLimit(two, burst))).toBe(2000);
});

it("a topic's batch shrinks to a limit on messages, although the requests of another topic pass", async () => {
  await using two = await TwoBrokers.start();
  const { createSink, stored } = webhookTarget(two.clock, messageLimit(two, 20), { batch: 100 });
  await two.startBridge({ url: ['http://target'], out: ['t/#'] }, { createSink });
  const publish = (topicName: string, id: number | string) =>
    two.edge.broker.publish({ topicName, payload: payloadOf(id), qos: 1 });
  await Promise.all(Array.from({ length: 300 }, (_, n) => publish('t/log', n)));
  for (let second = 0; second < 150; second++)
    await Promise.all([second % 5 === 0 && publish('t/heartbeat', 'beat'), two.clock.advanceAndSettle(1000)]);
  expect(stored().filter((id) => id !== 'beat')).toHaveLength(300);
});

it('a limit on messages per minute gets a batch that passes within minutes', async () => {
  const perMinute = ({ clock }: TwoBrokers): Service => {
    const used = new Map<number, number>();
    return async ({ ids }) => {
      const minute = Math.floor(clock.now() / 60_000);
      const total = (used.get(minute) ?? 0) + ids.length;
      if (total > 60) return { status: 429, retryAfter: String(Math.ceil(60 - ((clock.now() / 1000) % 60))) };
      used.set(minute, total);
      return {};
    };
  };
  expect(await sentOf(200, 420, perMinute, { topics: 1 })).toBe(200);
});

it('a target that has asked for pauses during its maintenance then gets its backlog at full speed', async () => {
  const withMaintenance = ({ clock }: TwoBrokers): Service => {
    let accepted = 0;
    let endMs: number | undefined;
    return async ({ ids, signal }) => {
      if (accepted >= 200) endMs ??= clock.now() + 45_000;
      if (clock.now() < (endMs ?? 0)) return { status: 429, retryAfter: '5' };
      accepted += ids.length;
      await pause(clock, 200, signal);
      return {};
    };
  };
  expect(await sentOf(3000, 70, withMaintenance, { batch: 10 })).toBe(3000);
});

it('a limit on requests gets full batches again after a maintenance', async () => {
  const sizes: number[] = [];
  const withMaintenance = ({ clock }: TwoBrokers): Service => {
    const limited = rateLimit(clock, () => 1, 6);
    let endMs: number | undefined;
    return async (request) => {
      if (request.ids.length === 100) endMs ??= clock.now() + 45_000;
      if (clock.now() < (endMs ?? 0)) return { status: 429, retryAfter: '5' };
      if (endMs !== undefined) sizes.push(request.ids.length);
      return await limited(request);
    };
  };
  expect(await sentOf(4000, 150, withMaintenance)).toBe(4000);
  expect(sizes).toContain(100);
});
