import { expect, it } from '@jest/globals';
import { texts } from './simulated-journal.js';
import { lifeOf, SimulatedNodes } from './simulated-nodes.js';

it('Corruption that a peer finds in a closed segment is repaired without waiting for a scrub', async () => {
  const cluster = new SimulatedNodes({ segmentBytes: 512, flushIntervalMs: 10 });
  await cluster.pass(10_000, () => {
    for (const node of cluster.nodes) node.start();
  });
  const [first, second] = cluster.nodes;
  await cluster.pass(20_000, async () => {
    const { storage } = lifeOf(first);
    const shard = await storage.createShard('s', { cleanup: 'keep' });
    for (let n = 0; n < 20; n++) await storage.append(shard, texts('x'.repeat(100)));
  });
  const [segment] = await cluster.segments();
  const replica = segment?.replicas.find(({ node }) => node === second.id);
  const [mount] = second.disks;
  if (segment?.state !== 'closed' || !replica || !mount) throw new Error('the first segment is closed on all nodes');
  const [file] = (await mount.disk.list(`${mount.path}/segments`)).filter((name) => name.endsWith('.log')).sort();
  const path = `${mount.path}/segments/${file}`;
  const bytes = () => mount.disk.contentOf(path)?.toString('latin1', 0, segment.bytes);
  const whole = bytes();
  mount.disk.flipBit(path, 300, 1);
  expect(bytes()).not.toBe(whole);

  const { epoch, generation } = segment;
  const shardUid = Number(file?.split('-')[0]);
  const request = { kind: 'read', shardUid, epoch, generation, from: { position: 0 }, maxBytes: 4096 } as const;
  await cluster.pass(11_000, () => cluster.network.service(second.id)?.handle(replica, request));
  expect(lifeOf(second).engine.segmentRepair.repaired).toBe(1);
  expect(bytes()).toBe(whole);
});
