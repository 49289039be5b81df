import { expect, it } from '@jest/globals';
import { type Clock, ManualClock } from '@robustmq/stdx/clock';
import { nullLogger } from '@robustmq/stdx/logger';
import { createPrng } from '@robustmq/stdx/prng';
import { prepareQueues, type Sink } from '../src/index.js';
import { TwoBrokers } from './two-brokers.js';

const BEHIND_MS = 1_800_000;
const SETTINGS = { url: ['mqtt://cloud'], out: ['s/#'] };

const retain = (two: TwoBrokers, topicName: string, payload: string, qos: 0 | 1 = 0) =>
  two.edge.broker.publish({ topicName, payload, qos, retain: true });
const remoteValue = (two: TwoBrokers, topic: string) =>
  String(two.cloud.running.admin.topic(topic).retained?.payload ?? 'none');

/** Starts the bridge as a new process does, which has seen no step of the clock. */
async function boot(two: TwoBrokers, { byMs, preset = 'none' }: { byMs: number; preset?: 'none' | 'aws-iot' }) {
  await two.bridge.close();
  two.clock.setWallTime(two.clock.wallTime() + byMs);
  const clock: Clock = {
    now: () => two.clock.now(),
    wallTime: () => two.clock.wallTime(),
    setTimer: (...all) => two.clock.setTimer(...all),
    setImmediate: (fire) => two.clock.setImmediate(fire),
  };
  const deps = { ...two.queueDeps, clock, logger: nullLogger, prng: createPrng(1) };
  await prepareQueues({ configured: { cloud: SETTINGS }, removed: [] }, deps);
  await two.startBridge({ ...SETTINGS, preset }, { clock });
}

async function startOffline(): Promise<TwoBrokers> {
  const two = await TwoBrokers.start();
  two.clock.setWallTime(Date.UTC(2026, 5));
  await two.startBridge(SETTINGS);
  for (const topic of ['s/door', 's/gone']) await retain(two, topic, 'closed');
  await two.advance(5_000);
  two.isLineUp = false;
  two.cut();
  await two.advance(1_000);
  return two;
}

it.each(['stays behind', 'is corrected', 'is correct at a second boot'])(
  'the retained changes after a boot behind are sent, if the clock %s',
  async (how) => {
    await using two = await startOffline();
    await boot(two, { byMs: -BEHIND_MS });
    await retain(two, 's/door', 'open');
    await retain(two, 's/gone', '');
    if (how === 'is corrected') two.clock.setWallTime(two.clock.wallTime() + BEHIND_MS);
    if (how === 'is correct at a second boot') await boot(two, { byMs: 2 * BEHIND_MS });
    two.isLineUp = true;
    for (let round = 0; round < 4; round++) await two.advance(5_000);
    expect([remoteValue(two, 's/door'), remoteValue(two, 's/gone')]).toEqual(['open', 'none']);
  },
);

it('a node that returns after days, with a correct clock, leaves the time of the last sync alone', async () => {
  await using two = await startOffline();
  const synced = await two.queueDeps.records.getRetained('cloud');
  const { steps, run } = new ManualClock({ wallTimeMs: two.clock.wallTime() - 5 * 86_400_000 }).steps.snapshot();
  const clock = new ManualClock({ wallTimeMs: two.clock.wallTime() });
  clock.steps.restore(steps, [], run);
  const deps = { ...two.queueDeps, clock, logger: nullLogger, prng: createPrng(1) };
  await prepareQueues({ configured: { cloud: SETTINGS }, removed: [] }, deps);
  expect((await deps.records.getRetained('cloud'))?.syncedMs).toBe(synced?.syncedMs ?? 0);
});

it('a backlog from before a boot behind does not replace a newer retained value', async () => {
  await using two = await startOffline();
  for (let n = 0; n < 1500; n++) await retain(two, 's/door', `queued ${n}`, 1);
  await boot(two, { byMs: -BEHIND_MS, preset: 'aws-iot' }); // its rate limit makes the backlog last
  await retain(two, 's/door', 'open');
  two.isLineUp = true;
  for (let round = 0; round < 6; round++) await two.advance(5_000);
  expect([two.bridge.stats.sent >= 1500, remoteValue(two, 's/door')]).toEqual([true, 'open']);
});

it('correcting the clock expires no dead letter', async () => {
  await using two = await TwoBrokers.start({ edge: { engine: { streams: ['refused $refused/#'] } } });
  const accepted: string[] = [];
  let isRefusing = true;
  const sink: Sink = {
    batchMax: 1,
    write: async ([message], { storeRejected }) => {
      if (isRefusing) await storeRejected(new Map([[0, { why: 'no' }]]));
      else accepted.push(String(message?.payload));
    },
    close: async () => {},
  };
  await two.startBridge({ url: ['http://erp'], out: ['a'] }, { createSink: () => sink });
  await two.edge.broker.publish({ topicName: 'a', payload: 'job', qos: 1, messageExpiryInterval: 60 });
  await two.advance(5_000);
  two.clock.setWallTime(two.clock.wallTime() + BEHIND_MS);
  isRefusing = false;
  expect(await two.bridge.resendDeadLetters()).toMatchObject({ letters: 1, expired: 0 });
  for (let round = 0; round < 4; round++) await two.advance(1_000);
  expect(accepted).toEqual(['job']);
});
