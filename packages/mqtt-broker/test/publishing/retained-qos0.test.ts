// Retained QoS 0 messages are stored later and together, and QoS 0 does not wait for the appends of other publishers.

import { afterEach, beforeEach, describe, expect, it } from '@jest/globals';
import { createPrng } from '@robustmq/stdx/prng';
import { TestBroker, type TestClient } from '../../src/testing/index.js';

let test: TestBroker;
beforeEach(async () => {
  test = await TestBroker.start();
});
afterEach(() => test.close());

const payloads = (client: TestClient) =>
  client.take().flatMap((one) => (one.type === 'publish' ? `${one.payload}` : []));

async function retain(payload: string, qos: 0 | 1 = 0, topicName = 'home/state'): Promise<void> {
  (await test.connect()).publish({ topicName, payload, qos, retain: true });
  await test.idle();
}

async function retained(): Promise<string[]> {
  const client = await test.connect();
  await client.subscribe('home/#');
  await test.idle();
  return payloads(client);
}

describe('a retained QoS 0 message [alone: peers write at once]', () => {
  it('is visible at once, and only the last is stored after five seconds', async () => {
    for (const payload of 'abc') {
      await retain(payload);
      expect(await retained()).toEqual([payload]);
    }
    await test.advance('5s');
    await test.kill();
    expect(await retained()).toEqual(['c']);
    expect(await test.storage.describeShard('mqtt/default/retained')).toMatchObject({ end: 1 });
  });

  it('is stored once a full disk has space', async () => {
    test.failAppends('DISK_FULL');
    await retain('on');
    await test.advance('12s');
    test.failAppends(undefined);
    await test.advance('5s');
    await test.kill();
    expect(await retained()).toEqual(['on']);
  });

  it('is visible while the write of its predecessor stalls, and afterwards', async () => {
    const release = test.holdAppends();
    await retain('old');
    await test.advance('5s');
    await retain('new');
    const during = await retained();
    release();
    expect([during, await retained()]).toEqual([['new'], ['new']]);
  });

  it('never overwrites a later value or deletion, and survives a shutdown', async () => {
    const prng = createPrng('retained');
    for (let round = 0; round < 40; round++) {
      const release = prng.pick([() => test.holdAppends(), () => () => {}])();
      let last = '';
      for (let n = 0; n < 4; n++) {
        if (prng.between(0, 2) === 0) await test.advance('5s');
        last = prng.between(0, 3) === 0 ? '' : `${round}.${n}`;
        await retain(last, prng.pick([0, 0, 1]));
      }
      release();
      const before = await retained();
      await test.restart();
      expect([before.join(), (await retained()).join()]).toEqual([last, last]);
    }
  });
});

it('QoS 0 waits for a stalled append only behind its own publisher or retained topic', async () => {
  const recorder = await test.connect({ cleanStart: false, properties: { sessionExpiryInterval: 60 } });
  await recorder.subscribe('home/meter', { qos: 1 });
  const [lamp, meter, button] = [await test.connect(), await test.connect(), await test.connect()];
  await lamp.subscribe('home/#');
  await test.idle();
  const release = test.holdAppends();
  meter.publish({ topicName: 'home/meter', payload: 'stored', qos: 1, retain: true });
  meter.publish({ topicName: 'home/other', payload: 'same publisher' });
  await retain('same topic', 0, 'home/meter');
  button.publish({ topicName: 'home/state', payload: 'state', retain: true });
  button.publish({ topicName: 'home/event', payload: 'event' });
  await test.idle();
  void test.broker.publish({ topicName: 'home/app', payload: Buffer.from('app'), qos: 0 });
  await test.idle();
  const during = payloads(lamp);
  release();
  await test.idle();
  expect(during).toEqual(['state', 'event', 'app']);
  expect(payloads(lamp)).toEqual(['stored', 'same publisher', 'same topic']);
});
