import { expect, it } from '@jest/globals';
import { Cluster } from '../support/cluster-fixture.js';
import { durable } from '../support/engine-fixture.js';

it.each([0, 1] as const)(
  'a peer gets a message at QoS %i before the one that a listener publishes for it',
  async (qos) => {
    const cluster = new Cluster();
    const [a, b] = [await cluster.start(1), await cluster.start(2)];
    const reader = await cluster.connect(b, { clientId: 'reader' });
    reader.subscribe('#');
    (await cluster.connect(a, durable('archive'))).subscribe('stored');
    const publisher = await cluster.connect(a, { clientId: 'publisher' });
    await cluster.pass(1000);
    a.engine.subscribe('#', ({ topicName }) => {
      if (topicName !== 'reply')
        void a.engine.publish({ topicName: 'reply', payload: Buffer.from(`to ${topicName}`), qos, retain: false });
    });
    for (const topic of ['unstored', 'stored']) {
      publisher.publish(topic, topic, { qos });
      await cluster.pass(200);
    }
    expect(reader.payloads).toEqual(['unstored', 'to unstored', 'stored', 'to stored']);
    await cluster.close();
  },
);
