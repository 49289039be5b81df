// A client that may read plant/# and subscribes to # gets plant/#, on every delivery path.

import { expect, it } from '@jest/globals';
import { createMemoryMeta } from '@robustmq/meta-raft/testing';
import { AccessStore } from '../../src/index.js';
import { TestBroker, type TestClient } from '../../src/testing/index.js';

const durable = { clientId: 'reader', cleanStart: false, properties: { sessionExpiryInterval: 3600 } } as const;

/** Acknowledges the received messages, and returns their topics. */
async function topicsOf(broker: TestBroker, client: TestClient): Promise<string[]> {
  await broker.idle();
  const topics = client.take().flatMap((packet) => {
    if (packet.type !== 'publish') return [];
    if (packet.qos > 0) client.puback(packet.packetId);
    return [packet.topicName];
  });
  await broker.idle(); // the acknowledgements have arrived
  return topics;
}

it("A subscription wider than the client's permissions delivers only the readable topics", async () => {
  const meta = createMemoryMeta();
  const rules = new AccessStore(meta);
  await rules.setRules('10', [
    'allow subscribe client=reader plant/#',
    'allow publish #',
    'allow subscribe client=all #',
  ]);
  await using broker = await TestBroker.start({ meta });
  const publishAll = async (name: string) => {
    for (const qos of [0, 1] as const)
      for (const place of ['plant', 'secret'])
        await broker.broker.publish({
          topicName: `${place}/${name}${qos}`,
          payload: 'x',
          qos,
          retain: name === 'kept',
        });
  };
  await publishAll('kept');
  const reader = await broker.connect(durable);
  const others = await Promise.all(
    Array.from({ length: 8 }, (_, i) => broker.connect({ clientId: i ? `${i}` : 'all' })),
  );
  await others[0]?.subscribe('#');
  await others[0]?.receive('publish');
  expect((await reader.subscribe('#', { qos: 1 })).reasonCodes).toEqual([1]);
  expect(await topicsOf(broker, reader)).toEqual(['plant/kept0', 'plant/kept1']);
  await publishAll('live');
  expect(await topicsOf(broker, reader)).toEqual(['plant/live0', 'plant/live1']);

  reader.link.cut();
  await broker.idle();
  await publishAll('away');
  const back = await broker.connect(durable);
  expect(await topicsOf(broker, back)).toEqual(['plant/away1']);
  await publishAll('back');
  expect(await topicsOf(broker, back)).toEqual(['plant/back0', 'plant/back1']);

  await rules.setRules('10', ['allow all secret/#']);
  await broker.idle();
  await publishAll('changed');
  expect(await topicsOf(broker, back)).toEqual(['secret/changed0', 'secret/changed1']);
  await rules.setRules('10', ['allow all #']);
  await broker.idle();
  await publishAll('open');
  expect(await topicsOf(broker, back)).toHaveLength(4);
  expect(broker.broker.stats.messagesDropped.revoked).toBe(0);
});
