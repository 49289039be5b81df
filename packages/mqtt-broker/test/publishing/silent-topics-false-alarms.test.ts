// Events that must neither raise nor clear the alarm of a silent topic.

import { describe, expect, it } from '@jest/globals';
import { TestBroker } from '../../src/testing/index.js';

const topicName = 'freezer/1';
const silent = ({ broker }: TestBroker) => broker.stats.silence.silent;

async function start(limit: string): Promise<TestBroker> {
  const broker = await TestBroker.start({ engine: { watch: [`freezer/# silent=${limit}`] } });
  await broker.advance('3s');
  return broker;
}

/** Settles only at both ends, which is much faster than `advance()`. */
async function passMinutes(broker: TestBroker, minutes: number): Promise<void> {
  await broker.advance('3s');
  broker.clock.advance(minutes * 60_000 - 4000);
  await broker.advance('1s');
}

describe('[alone: advances the clock by minutes or hours]', () => {
  it('a will is no sign of life', async () => {
    await using broker = await start('10s');
    const will = { topicName, payload: Buffer.from('offline'), qos: 0, retain: false, properties: {} } as const;
    const device = await broker.connect({ keepAlive: 20, will });
    const observer = await broker.connect({ keepAlive: 0 });
    device.publish({ topicName, payload: 'online' });
    await broker.advance('20s');
    expect(silent(broker)).toBe(1);
    await observer.subscribe(topicName);
    await broker.advance('13s');
    expect(observer.take()).toMatchObject([{ payload: will.payload }]);
    expect(silent(broker)).toBe(1);
  });

  it('deleting a retained message does not start a watch', async () => {
    await using broker = await start('10s');
    await broker.broker.publish({ topicName, payload: '', retain: true, qos: 0 });
    await broker.advance('20s');
    expect(silent(broker)).toBe(0);
  });

  it('a message counts in the second in which its retained message was deleted', async () => {
    await using broker = await start('10s');
    await broker.broker.publish({ topicName, payload: '', retain: true, qos: 0 });
    await broker.broker.publish({ topicName, payload: '1', retain: true, qos: 0 });
    await broker.advance('20s');
    expect(silent(broker)).toBe(1);
  });

  it.each(['restart', 'kill'] as const)('a configured limit tolerates one message missed in a %s', async (stop) => {
    await using broker = await start('70m');
    for (const minutes of [60, 59]) {
      await broker.broker.publish({ topicName, payload: '1', qos: 0 });
      await passMinutes(broker, minutes);
    }
    await broker[stop]();
    await passMinutes(broker, 61);
    expect(silent(broker)).toBe(0);
    await passMinutes(broker, 20);
    expect(silent(broker)).toBe(1);
  });
});
