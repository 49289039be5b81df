import { expect, it } from '@jest/globals';
import { Cluster } from '../support/cluster-fixture.js';

it('A member on another broker skips a dead letter that it may not read, and gets its topic once it may', async () => {
  const cluster = new Cluster();
  const denied = new Set(['$refused/erp/secret']);
  cluster.permissions = {
    changes: 0,
    mayPublish: () => 'allow',
    maySubscribe: () => 'allow',
    mayRead: (_, topicName) => (denied.has(topicName) ? 'deny' : 'allow'),
    readsPart: () => true,
  };
  const [one, two] = [await cluster.start(1), await cluster.start(2)];
  const auditor = await cluster.connect(two, { clientId: 'auditor', expirySeconds: 600 });
  auditor.subscribe('$share/audit/$refused/#', { qos: 1 });
  await cluster.pass(500);
  const bridge = await cluster.connect(one, { clientId: 'bridge' });
  for (const round of [1, 2]) {
    for (const name of ['secret', 'open']) {
      bridge.publish(`$refused/erp/${name}`, `${name} ${round}`);
      for (let step = 0; step < 5; step++) await cluster.pass(100);
    }
    denied.clear();
  }
  expect(auditor.received.map(({ payload }) => payload)).toEqual(['open 1', 'secret 2', 'open 2']);
  await cluster.close();
});
