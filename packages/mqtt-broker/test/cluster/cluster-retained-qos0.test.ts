import { expect, it } from '@jest/globals';
import { Cluster, type Life } from '../support/cluster-fixture.js';

it('a deferred retained message reaches a joining broker, and does not overwrite its changes', async () => {
  const cluster = new Cluster();
  const retain = async (life: Life, messages: Record<string, string>) => {
    const client = await cluster.connect(life, { clientId: `publisher-${life.node}` });
    for (const [topic, payload] of Object.entries(messages)) client.publish(topic, payload, { qos: 0, retain: true });
    await cluster.pass(50);
  };
  const a = await cluster.start(1);
  await retain(a, { kept: 'kept', replaced: 'old', deleted: 'old' });
  const b = await cluster.start(2);
  await retain(a, { later: 'old' });
  await retain(b, { replaced: 'new', deleted: '', later: '' });
  for (const waitMs of [0, 6000]) {
    await cluster.pass(waitMs);
    for (const life of [a, b]) {
      const client = await cluster.connect(life, { clientId: 'reader' });
      client.subscribe('+');
      await cluster.pass(50);
      expect(client.payloads.toSorted()).toEqual(['kept', 'new']);
    }
  }
  await cluster.close();
});
