import { expect, it } from '@jest/globals';
import { TestBroker } from '../testing/index.js';

const DAY_SECONDS = 86_400;

it('A closed broker leaves no repeating or long timer [alone: it counts the timers of the clock]', async () => {
  const broker = await TestBroker.start({ sysIntervalMs: 1000, engine: { watch: ['sensors/#'] } });
  const { insight } = broker.broker;
  insight.traces.begin({ id: 't', of: 'topic', value: '#', payloads: false, forMs: DAY_SECONDS * 1000 });
  const payload = Buffer.from('1');
  const will = {
    topicName: 'w',
    payload,
    qos: 1,
    retain: false,
    properties: { willDelayInterval: DAY_SECONDS },
  } as const;
  const session = { cleanStart: false, keepAlive: 3600, will, properties: { sessionExpiryInterval: DAY_SECONDS } };
  await broker.connect(session);
  (await broker.connect(session)).link.cut();
  await broker.broker.publish({
    topicName: 'sensors/1',
    payload,
    qos: 1,
    retain: true,
    messageExpiryInterval: DAY_SECONDS,
  });
  await broker.broker.publish({ topicName: `$delayed/${DAY_SECONDS}/later`, payload, qos: 1 });
  await broker.advance(2000);

  await broker.close();
  await broker.advance(60_000); // one-shot timers may expire
  expect(broker.clock.pendingTimers).toBe(0);
});

it('A failed start leaves no timer [alone: it counts the timers of the clock]', async () => {
  const first = await TestBroker.start();
  const { clock, storage, meta } = first;
  await first.broker.publish({
    topicName: 'a',
    payload: '1',
    qos: 1,
    retain: true,
    messageExpiryInterval: DAY_SECONDS,
  });
  await first.close();
  const createShard = storage.createShard.bind(storage);
  storage.createShard = (name, options) =>
    name.includes('session') ? Promise.reject(new RangeError('disk full')) : createShard(name, options);

  await expect(TestBroker.start({ clock, storage, meta })).rejects.toThrow('disk full');
  await first.advance(60_000);
  expect(clock.pendingTimers).toBe(0);
});
