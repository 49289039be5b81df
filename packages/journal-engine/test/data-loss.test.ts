// Tests a shard whose committed records are on none of the reachable disks.

import { expect, it, jest } from '@jest/globals';
import { parseShardId } from '@robustmq/storage-adapter';
import type { ReplicaRequest, ReplicaService } from '../src/model/replica-transport.js';
import { lifeOf, SimulatedNodes } from './simulated-nodes.js';

const SHARD = parseShardId('s');

it('a shard resumes when the disk that has its committed records returns', async () => {
  const cluster = new SimulatedNodes();
  const [writer, ...others] = cluster.nodes;
  await cluster.pass(1_000, () => {
    for (const node of cluster.nodes) node.start();
  });
  await cluster.pass(1_000, () => lifeOf(writer).storage.createShard(SHARD, { cleanup: 'keep' }));
  await cluster.pass(1_000, () => lifeOf(writer).storage.append(SHARD, [{ payload: Buffer.from('a') }]));
  const [second, third] = others.map(({ id }) => losing(cluster.network.service(id)));
  writer.crash('process');
  await cluster.pass(20_000, () => {});
  const lost = () => others.map((node) => lifeOf(node).engine.replication.queue.lost.size);
  expect(lost().toSorted()).toEqual([0, 1]);
  second?.mockRestore();
  third?.mockRestore();
  await cluster.pass(90_000, () => {});
  expect(lost()).toEqual([0, 0]);
  expect(others.flatMap((node) => lifeOf(node).engine.listShards(''))).toEqual([SHARD]);
});

/** Votes as if more had been committed than the disk has. */
function losing(service: ReplicaService | undefined) {
  if (!service) throw new Error('the node is down');
  const handle = service.handle.bind(service);
  return jest.spyOn(service, 'handle').mockImplementation(async (to, request: ReplicaRequest) => {
    const answer = await handle(to, request);
    return answer.kind === 'vote' ? { ...answer, committedBytes: answer.bytes + 1 } : answer;
  });
}
