import { Duplex, PassThrough } from 'node:stream';
import { expect, it } from '@jest/globals';
import { TestBroker } from '@robustmq/mqtt-broker/testing';
import { nullLogger } from '@robustmq/stdx/logger';
import { createPrng } from '@robustmq/stdx/prng';
import { startBridges } from '../src/index.js';
import { MemoryRecords, TwoBrokers, taken } from './two-brokers.js';

const DELAY_MS = 100;
const ROUTES = { out: ['s/#'], in: ['s/#'] };
const SETTINGS = {
  url: ['mqtt://cloud'],
  path: true,
  published_at: false,
  preset: 'none',
  keep_alive_seconds: 60,
  notify: false,
} as const;
const TOPICS = Array.from({ length: 10 }, (_, n) => `s/${n}`);

async function pass(two: TwoBrokers, ms: number): Promise<void> {
  for (let left = ms; left > 0; left -= DELAY_MS) await two.advance(DELAY_MS);
}

/** Mirrors `s/#` over a link with a delay, from a broker that sends few messages per round trip. */
async function mirrored() {
  const two = await TwoBrokers.start({ cloud: { engine: { inflightMax: 2 } } });
  const lines: Duplex[] = [];
  const dial = async () => {
    if (!two.isLineUp) throw new TypeError('the network is down');
    const far = two.cloud.openStream();
    const [readable, writable] = [new PassThrough(), new PassThrough()];
    far.on('data', (bytes) => two.clock.setTimer(DELAY_MS, () => readable.destroyed || readable.write(bytes)));
    writable.on('data', (bytes) => two.clock.setTimer(DELAY_MS, () => far.writable && far.write(bytes)));
    const near = Duplex.from({ readable, writable }).on('error', () => {});
    lines.push(near, far);
    return near;
  };
  await two.startBridge(ROUTES, { dial });
  await pass(two, 5000);
  const cut = () => {
    for (const line of lines) line.destroy();
  };
  return Object.assign(two, { cut, dial });
}

async function set({ broker }: TestBroker, payload: string, qos: 0 | 1 = 1): Promise<void> {
  const properties = { contentType: payload, userProperties: [['by', payload] as const] };
  for (const topicName of TOPICS)
    await broker.publish({ topicName, payload, qos, retain: true, properties, messageExpiryInterval: 3600 });
}

/** Returns the distinct values as a new subscriber gets them. */
async function valuesAt(two: TwoBrokers, broker: TestBroker): Promise<string[]> {
  const client = await broker.connect();
  await client.subscribe('s/#');
  await two.idle();
  const all = taken(client).map(({ payload, properties = {} }) => {
    const { contentType, userProperties, messageExpiryInterval: seconds = 0 } = properties;
    return `${payload}, ${contentType}, ${userProperties?.[0]}, ${seconds > 3400 && seconds < 3600 ? 'ageing' : seconds}`;
  });
  expect(all).toHaveLength(TOPICS.length);
  return [...new Set(all)];
}

async function expectBoth(two: TwoBrokers, value: string): Promise<void> {
  const expected = [`${value}, ${value}, by,${value}, ageing`];
  expect([await valuesAt(two, two.edge), await valuesAt(two, two.cloud)]).toEqual([expected, expected]);
}

it.each([undefined, 1500, 3000, 4500, 6000, 7500])(
  'values that both sides set in an outage end as the latest remote one; second cut after %s ms',
  async (cutMs) => {
    await using two = await mirrored();
    two.isLineUp = false;
    two.cut();
    await two.idle();
    await set(two.edge, 'here');
    for (let n = 1; n <= 5; n++) await set(two.cloud, `there-${n}`);
    two.isLineUp = true;
    two.bridge.retryNow();
    if (cutMs !== undefined) {
      await pass(two, cutMs);
      two.cut();
    }
    await pass(two, 30_000);
    await expectBoth(two, 'there-5');
  },
  60_000,
);

it.each([0, 1] as const)('values at QoS %i that cross on a working link end equal', async (qos) => {
  await using two = await mirrored();
  await Promise.all([set(two.edge, 'here', qos), set(two.cloud, 'there', qos)]);
  await pass(two, 10_000);
  await expectBoth(two, 'there');
});

it('the winner returns at QoS 1, so that a persistent session gets it after the loser', async () => {
  await using two = await mirrored();
  const reader = await two.cloud.connect({ keepAlive: 0 });
  await reader.subscribe('s/0', { qos: 1 });
  await Promise.all([set(two.edge, 'here'), set(two.cloud, 'there')]);
  await pass(two, 10_000);
  const window = taken(reader);
  await two.idle();
  const all = [...window, ...taken(reader)];
  expect(all.map(({ payload, qos }) => `${payload} ${qos}`)).toEqual(['there 1', 'here 1', 'there 1']);
});

it('queued messages arrive once and in order while winners are in flight', async () => {
  await using two = await mirrored();
  const reader = await two.cloud.connect({ keepAlive: 0 });
  await reader.subscribe('s/log', { qos: 0 });
  await Promise.all([set(two.edge, 'here'), set(two.cloud, 'there')]);
  await pass(two, 3 * DELAY_MS);
  const hasReturned = () => String(two.cloud.running.admin.topic('s/0').retained?.payload) === 'there';
  for (let left = 100; left > 0 && !hasReturned(); left--) await two.advance(DELAY_MS);
  const { sent } = two.bridge.stats;
  const payloads = Array.from({ length: 30 }, (_, n) => `${n}`);
  for (const payload of payloads) await two.edge.broker.publish({ topicName: 's/log', payload, qos: 1 });
  await pass(two, 10_000);
  expect([sent, taken(reader).map(({ payload }) => String(payload))]).toEqual([TOPICS.length, payloads]);
  expect(two.bridge.stats).toMatchObject({ sent: 2 * TOPICS.length + payloads.length, repeated: 0 });
});

it('a value that follows the other side’s is not sent back', async () => {
  await using two = await mirrored();
  const reader = await two.cloud.connect({ keepAlive: 0 });
  await reader.subscribe('s/0');
  await set(two.edge, 'here');
  await pass(two, 3 * DELAY_MS);
  await set(two.cloud, 'there');
  await pass(two, 10_000);
  expect(taken(reader).map(({ payload }) => String(payload))).toEqual(['here', 'there']);
  await expectBoth(two, 'there');
});

it('two sites that cross at one broker, in step, end equal and then stay quiet', async () => {
  await using two = await mirrored();
  const other = await TestBroker.start({ clock: two.clock });
  const bridges = startBridges(
    { cloud: { ...SETTINGS, ...ROUTES } },
    {
      clock: two.clock,
      prng: createPrng('other'),
      logger: nullLogger,
      clusterId: 'other',
      isOwner: () => true,
      broker: other.running,
      records: new MemoryRecords(other),
      dial: two.dial,
    },
  );
  two.cut();
  await pass(two, 10_000);
  await Promise.all([set(two.edge, 'here'), set(other, 'there')]);
  await pass(two, 30_000);
  const { sent } = two.bridge.stats;
  await pass(two, 10_000);
  const valuesOf = ({ running }: TestBroker) =>
    TOPICS.map((topic) => String(running.admin.topic(topic).retained?.payload));
  const expected = valuesOf(two.cloud);
  expect([valuesOf(two.edge), valuesOf(other), two.bridge.stats.sent]).toEqual([expected, expected, sent]);
  await Promise.all(bridges.map((bridge) => bridge.close()));
  await other.close();
}, 60_000);

it.each([200, 400, 1000])('values that cross end equal, if the bridge is restarted %i ms later', async (ms) => {
  await using two = await mirrored();
  await Promise.all([set(two.edge, 'here'), set(two.cloud, 'there')]);
  await pass(two, ms);
  await two.bridge.close();
  await two.edge.restart();
  await two.startBridge(ROUTES, { dial: two.dial });
  await pass(two, 15_000);
  await expectBoth(two, 'there');
});
