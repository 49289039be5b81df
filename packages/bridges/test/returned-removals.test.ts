import { describe, expect, it } from '@jest/globals';
import { TestBroker } from '@robustmq/mqtt-broker/testing';
import { TwoBrokers, taken } from './two-brokers.js';

const BOTH = { out: ['s/#'], in: ['s/#'] };
const retain = ({ broker }: TestBroker, payload: string, qos: 0 | 1, more: { messageExpiryInterval?: number } = {}) =>
  broker.publish({ topicName: 's/a', payload, qos, retain: true, ...more });
const valueAt = ({ running }: TestBroker) => String(running.admin.topic('s/a').retained?.payload ?? 'none');

/** Returns brokers whose link has failed after the bridge brought a value. */
async function afterValueArrived(more: { messageExpiryInterval?: number } = {}): Promise<TwoBrokers> {
  const two = await TwoBrokers.start();
  await two.startBridge(BOTH);
  await retain(two.cloud, 'old', 1, more);
  await two.advance(5_000);
  expect(valueAt(two.edge)).toBe('old');
  two.isLineUp = false;
  two.cut();
  await two.advance(1_000);
  return two;
}

async function reconnect(two: TwoBrokers): Promise<void> {
  two.isLineUp = true;
  two.bridge.retryNow();
  await two.advance(10_000);
}

it('a remote deletion in the backlog does not erase the newer remote value', async () => {
  await using two = await afterValueArrived();
  await retain(two.cloud, '', 1);
  await retain(two.cloud, 'new', 0);
  await reconnect(two);
  expect([valueAt(two.edge), valueAt(two.cloud)]).toEqual(['new', 'new']);
});

it.each([
  ['deletion at QoS 0', '', 0],
  ['deletion at QoS 1', '', 1],
] as const)('a remote %s does not return after a crash', async (_, payload, qos) => {
  await using two = await TwoBrokers.start();
  await retain(two.edge, 'old', 1);
  await two.startBridge(BOTH);
  await two.advance(5_000);
  await retain(two.cloud, payload, qos);
  await two.advance(6_000);
  two.isLineUp = false;
  await two.crashEdge(BOTH);
  expect(valueAt(two.edge)).toBe('none');
  await retain(two.cloud, 'new', 0);
  await reconnect(two);
  expect([valueAt(two.edge), valueAt(two.cloud)]).toEqual(['new', 'new']);
});

it.each(['stays up', 'crashes'])(
  'the expiry of a value that the bridge brought does not cross, while this broker %s',
  async (how) => {
    await using two = await afterValueArrived({ messageExpiryInterval: 10 });
    await two.advance(65_000);
    if (how === 'crashes') await two.crashEdge(BOTH);
    expect(valueAt(two.edge)).toBe('none');
    await retain(two.cloud, 'new', 0);
    await reconnect(two);
    expect([valueAt(two.edge), valueAt(two.cloud)]).toEqual(['new', 'new']);
  },
);

it.each([
  ['a client', (two: TwoBrokers) => retain(two.edge, '', 0)],
  ['an operator', (two: TwoBrokers) => two.edge.running.admin.retained.remove('s/a', 1)],
  [
    'another bridge',
    async (two: TwoBrokers) => {
      await two.bridge.close();
      await using third = await TestBroker.start({ clock: two.clock, auth: { anonymous: 'everywhere' } });
      await two.startBridge({ name: 'other', in: ['s/#'] }, { dial: async () => third.openStream() });
      await two.advance(5_000);
      await retain(third, '', 0);
      await two.advance(1_000);
    },
  ],
])('the removal by %s of a value that the bridge brought crosses after a crash', async (_, remove) => {
  await using two = await afterValueArrived();
  await remove(two);
  await two.advance(6_000);
  await two.crashEdge(BOTH);
  await reconnect(two);
  expect([valueAt(two.edge), valueAt(two.cloud)]).toEqual(['none', 'none']);
});

describe.each([[['']], [['', '']], [['remote', '']]])('after the remote broker has queued %j', (payloads) => {
  it.each([
    ['a client', (two: TwoBrokers) => retain(two.edge, '', 0)],
    ['an operator', (two: TwoBrokers) => two.edge.running.admin.retained.remove('s/a', 1)],
  ])('a queued value that %s has removed is retained by neither broker', async (_, remove) => {
    await using two = await afterValueArrived();
    for (const payload of payloads) await retain(two.cloud, payload, 1);
    await retain(two.edge, 'local', 1);
    await two.advance(1_000);
    await remove(two);
    await two.advance(6_000);
    await reconnect(two);
    expect([valueAt(two.edge), valueAt(two.cloud)]).toEqual(['none', 'none']);
  });
});

it('a local removal crosses although a remote deletion arrives first, and the link then fails again', async () => {
  await using two = await afterValueArrived();
  await retain(two.cloud, '', 1);
  await retain(two.edge, 'local', 1);
  await two.advance(1_000);
  await retain(two.edge, '', 0);
  await two.advance(6_000);
  two.isLineUp = true;
  two.bridge.retryNow();
  await two.advance(500); // the backlog has crossed, and the sync has not begun
  expect(valueAt(two.cloud)).toBe('local');
  two.cut();
  await reconnect(two);
  expect([valueAt(two.edge), valueAt(two.cloud)]).toEqual(['none', 'none']);
});

it('a remote broker that has lost its state gets its values back, but not its deletions', async () => {
  await using two = await TwoBrokers.start();
  await two.startBridge({ ...BOTH, protocol_version: '3.1.1' });
  await two.cloud.broker.publish({ topicName: 's/kept', payload: 'kept', qos: 1, retain: true });
  await retain(two.cloud, '', 1);
  await two.advance(5_000);
  two.isLineUp = false;
  two.cut();
  await two.advance(1_000);
  await two.cloud.broker.admin.disconnectClient('edge-cloud', 'session');
  await two.cloud.running.admin.retained.remove('s/kept', 1);
  const reader = await two.cloud.connect({ keepAlive: 0 });
  await reader.subscribe('s/#');
  await reconnect(two);
  expect(taken(reader).map(({ topicName }) => topicName)).toEqual(['s/kept']);
});
