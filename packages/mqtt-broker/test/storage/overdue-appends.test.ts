// An append has an unknown outcome for as long as an outage of the storage lasts.

import { afterEach, describe, expect, it } from '@jest/globals';
import { ManualClock } from '@robustmq/stdx/clock';
import { TestBroker, type TestClient } from '../../src/testing/index.js';
import { type Trouble, TroubledStorage } from '../support/troubled-storage.js';

let broker: TestBroker;
let storage: TroubledStorage;
afterEach(() => broker.close());

const durable = (clientId: string) => ({
  clientId,
  cleanStart: false,
  keepAlive: 0,
  properties: { sessionExpiryInterval: 1000 },
});
const once = { topicName: 't', payload: 'once', qos: 2, packetId: 7 } as const;
const payloads = (client: TestClient) =>
  client.take().flatMap((packet) => (packet.type === 'publish' ? [String(packet.payload)] : []));

describe('A publisher whose message has had an unknown outcome for 30 seconds', () => {
  const typesOf = (client: TestClient) => client.take().map(({ type }) => type);

  async function stall(trouble: Trouble = 'stored, answer lost', shards = '/messages'): Promise<TestClient> {
    storage = new TroubledStorage({ clock: new ManualClock() });
    broker = await TestBroker.start({ storage });
    const seen = await broker.connect(durable('seen'));
    await seen.subscribe('t', { qos: 1 });
    Object.assign(storage, { trouble, shards, reads: 'refused' });
    return seen;
  }

  async function recover(): Promise<void> {
    storage.reads = 'answered';
    await broker.advance('2s');
  }

  it.each(['stored, answer lost', 'not stored, answer lost'] as const)(
    'is disconnected without a response, and its QoS 2 message is delivered once: %s',
    async (trouble) => {
      const seen = await stall(trouble);
      const first = await broker.connect(durable('p'));
      first.publish(once);
      await broker.advance('29s');
      expect([first.isOpen, typesOf(first)]).toEqual([true, []]);
      await broker.advance('2s');
      expect(typesOf(first)).toEqual(['disconnect']);

      const second = await broker.connect(durable('p'));
      second.publish({ ...once, dup: true });
      await broker.advance('30s');
      expect(typesOf(second)).toEqual(['disconnect']);

      await recover();
      const third = await broker.connect(durable('p'));
      third.publish({ ...once, dup: true });
      await broker.idle();
      expect([typesOf(third), payloads(seen)]).toEqual([['pubrec'], ['once']]);
    },
  );

  it.each(['/messages', '/retained'])('is disconnected at QoS 1, also without a session: %s', async (shards) => {
    await stall('stored, answer lost', shards);
    const publisher = await broker.connect({ keepAlive: 0 });
    publisher.publish({ topicName: 't', payload: 'x', qos: 1, retain: true });
    await broker.advance('31s');
    expect(typesOf(publisher)).toEqual(['disconnect']);
    await recover();
  });

  it('stays connected at QoS 2 without a session, which could not recognize the repeated packet', async () => {
    const seen = await stall();
    const publisher = await broker.connect({ keepAlive: 0 });
    publisher.publish(once);
    await broker.advance('40s');
    await recover();
    expect([typesOf(publisher), payloads(seen)]).toEqual([['pubrec'], ['once']]);
  });

  it('stays connected if the outcome became known in time', async () => {
    await stall();
    const publisher = await broker.connect({ keepAlive: 0 });
    publisher.publish({ topicName: 't', payload: 'x', qos: 1 });
    await broker.advance('10s');
    await recover();
    await broker.advance('40s');
    expect(typesOf(publisher)).toEqual(['puback']);
  });
});
