// Events that must neither raise nor clear the alarm of a silent topic.

import { describe, expect, it } from '@jest/globals';
import { TestBroker } from '../src/testing/index.js';

const topicName = 'freezer/1';
const silent = ({ broker }: TestBroker) => broker.stats.silence.silent;

async function start(limit: string): Promise<TestBroker> {
  const broker = await TestBroker.start({ engine: { watch: [`freezer/# silent=${limit}`] } });
  await broker.advance('3s');
  return broker;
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
});
