import { expect, it } from '@jest/globals';
import { lifeOf, SimulatedNodes } from './simulated-nodes.js';

/** Appends 100 records in a second, and counts the messages between the nodes. */
async function underLoad() {
  const cluster = new SimulatedNodes();
  await cluster.pass(1_000, () => {
    for (const node of cluster.nodes) node.start();
  });
  const { storage } = lifeOf(cluster.nodes[0]);
  await cluster.pass(1_000, () => storage.createShard('s', { cleanup: 'keep' }));
  const append = () => storage.append('s', [{ payload: 'a' }]);
  const before = cluster.network.messages;
  for (let i = 0; i < 100; i++) await cluster.pass(10, append);
  return { cluster, append, messages: cluster.network.messages - before };
}

it('sends few messages to the replica that the quorum does not need', async () => {
  expect((await underLoad()).messages).toBeLessThan(360); // a push and a response for both followers would be 400
});

it.each([2, 3])('commits long before the delay of the spare ends if node %i falls silent', async (silent) => {
  const { cluster, append } = await underLoad();
  // Which follower is the spare, if any, varies with the simulated latencies.
  for (let round = 0; round < 8; round++) {
    cluster.network.cut((from) => from === silent);
    expect(await cluster.pass(45, append)).toBeDefined();
    cluster.network.heal();
    for (let i = 0; i < 30; i++) await cluster.pass(20, append);
  }
});
