import { type Duplex, duplexPair } from 'node:stream';
import { expect, it } from '@jest/globals';
import type { TestBroker } from '@robustmq/mqtt-broker/testing';
import { TwoBrokers } from './two-brokers.js';

const statesAt = ({ running }: TestBroker) =>
  [1, 2, 3, 4, 5].map((n) => `${running.admin.topic(`s/${n}`).retained?.payload ?? 'none'}`);

it.each([
  [4, 0],
  [4, 1],
  [5, 0],
  [5, 1],
] as const)('retained changes of an outage survive a clean session of version %d at QoS %d', async (version, qos) => {
  await using two = await TwoBrokers.start();
  let isUp = true;
  let streams: Duplex[] = [];
  const dial = async () => {
    if (!isUp) throw new Error('the network is down');
    const [far, near] = duplexPair();
    far.once('data', (connect: Buffer) => {
      if (version === 4 && connect[8] === 5) return void far.end();
      const cloud = two.cloud.openStream();
      streams = [cloud, near];
      cloud.write(connect);
      far.pipe(cloud).pipe(far);
    });
    return near;
  };
  const retain = async ({ broker }: TestBroker, payload: string, topics: readonly number[]) => {
    for (const n of topics) await broker.publish({ topicName: `s/${n}`, payload, qos, retain: true });
  };
  await two.startBridge({ in: ['s/#'], out: ['s/#'], clean_session: true }, { dial });
  await two.advance(5000);
  await retain(two.cloud, 'old', [1, 4]);
  await retain(two.edge, 'old', [2, 3, 5]);
  await two.advance(5000);
  isUp = false;
  for (const stream of streams) stream.destroy();
  await two.advance(1000);
  await retain(two.edge, 'new', [1, 2]);
  await retain(two.cloud, 'new', [3]);
  await retain(two.edge, '', [4]);
  await retain(two.cloud, '', [5]); // as if the remote broker had lost it
  isUp = true;
  await two.advance(20_000);
  const states = ['new', 'new', 'new', 'none', 'old'];
  expect([two.edge, two.cloud].map(statesAt)).toEqual([states, states]);
});
