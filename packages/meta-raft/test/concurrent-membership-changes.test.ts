// Tests the etcd member API while changes are blocked, with the real driver and a manual clock.

import { EventEmitter } from 'node:events';
import { Metadata } from '@grpc/grpc-js';
import { expect, it } from '@jest/globals';
import { until } from '@robustmq/stdx/internal/waits';
import { createPrng } from '@robustmq/stdx/prng';
import { fromRpcFailure } from '../src/client/rpc-status.js';
import { isVoter } from '../src/core/membership.js';
import { MetaError } from '../src/errors.js';
import type { ClusterServer, MemberAddResponse } from '../src/gen/etcdserverpb/rpc.js';
import { createMemberApi } from '../src/service/etcd-member-api.js';
import type { ClusterAccess } from '../src/service/membership-operations-interface.js';
import type { ServiceContext } from '../src/service/service-context.js';
import { type ClusterNode, DriverTestCluster } from '../src/testing/driver-test-cluster.js';

/** The service of a node that gets its peers' addresses from the membership. `special` overrides its methods. */
function serviceOf(node: ClusterNode, cluster: DriverTestCluster, special: Partial<ClusterAccess> = {}): ClusterServer {
  const status = () => node.group.status();
  const access: ClusterAccess = {
    membership: () => status().membership,
    change: (steps, timeoutMs) => node.alignment.change(steps, timeoutMs),
    confirm: (timeoutMs) => node.group.readBarrier({ timeoutMs }),
    stepDown: async () => 'here',
    demoteStoppingVoter: async () => {},
    progressOf: () => 'caught-up',
    leader: () => (status().role === 'leader' ? 'here' : undefined),
    leaderMaintenance: () => undefined,
    ...special,
  };
  const members = () =>
    (status().membership.addresses ?? []).map(({ node: id, address }) => ({
      id,
      address,
      role: isVoter(status().membership, id) ? 'voter' : 'learner',
    }));
  const context = {
    cluster: access,
    view: () => ({ members: members() }),
    stamp: () => ({ clusterId: '1', memberId: node.id, term: status().term }),
    clock: cluster.clock,
    prng: createPrng('service'),
  };
  return createMemberApi(context as unknown as ServiceContext); // the Cluster service uses nothing else
}

type Handler = (call: unknown, answer: (failure: unknown, response: unknown) => void) => void;

function ask(service: ClusterServer, method: keyof ClusterServer & string, request: object): Promise<unknown> {
  const call = Object.assign(new EventEmitter(), {
    request,
    metadata: new Metadata(),
    getDeadline: () => Number.POSITIVE_INFINITY,
  });
  return new Promise((resolve, reject) => {
    (service[method] as unknown as Handler)(call, (failure, response) => {
      if (failure) reject(fromRpcFailure(failure as Parameters<typeof fromRpcFailure>[0], 'the node'));
      else resolve(response);
    });
  });
}

const add = (service: ClusterServer, port: number) =>
  ask(service, 'memberAdd', { peerURLs: [`http://127.0.0.1:${port}`], isLearner: true }) as Promise<MemberAddResponse>;

it('concurrently added members each get their own id', async () => {
  const cluster = await DriverTestCluster.start([1]);
  const node = await cluster.leader();
  const service = serviceOf(node, cluster);
  const ports = [1, 2, 3, 4, 5, 6, 7, 8];
  const added = await cluster.settled(Promise.all(ports.map((port) => add(service, port))));
  expect(added.map(({ member }) => member?.ID).sort()).toEqual(['2', '3', '4', '5', '6', '7', '8', '9']);
  const removals = added.map(({ member }) => ask(service, 'memberRemove', { ID: member?.ID }));
  await cluster.settled(Promise.all(removals));
  expect(node.group.status().membership).toMatchObject({ voters: [1], learners: [] });
});

it('a change waits for a joint configuration to be left, and reports a timeout', async () => {
  const cluster = await DriverTestCluster.start([1]);
  const node = await cluster.leader();
  const service = serviceOf(node, cluster);
  await cluster.pass(10);
  const enter = () =>
    cluster.settled(
      node.group.changeMembership({ kind: 'joint', leave: 'explicit', steps: [{ change: 'add-learner', node: 2 }] }),
    );
  await enter();
  const waiting = add(service, 1);
  await cluster.pass(1_000);
  await cluster.settled(node.group.changeMembership({ kind: 'leave' }));
  expect(await cluster.settled(waiting)).toMatchObject({ member: { ID: '3' } });

  await enter();
  const sinceMs = cluster.clock.now();
  await expect(cluster.settled(add(service, 2))).rejects.toMatchObject({
    code: 'UNAVAILABLE',
    message: expect.stringMatching(/joint configuration .*Nothing was done; try again/),
  });
  expect(cluster.clock.now() - sinceMs).toBeGreaterThan(3_000);
  expect(cluster.clock.now() - sinceMs).toBeLessThan(5_000);
});

it('a leader with an outdated membership rejects no member', async () => {
  const cluster = await DriverTestCluster.start([1, 2, 3]);
  const leader = await cluster.leader();
  await cluster.pass(500);
  const followers = cluster.nodes.filter((node) => node !== leader);
  // They have the change in their logs, but do not learn that it is committed.
  const { commitIndex: known } = leader.group.status();
  cluster.wires.loses = ({ message }) => 'commitIndex' in message && message.commitIndex > known;
  const { member } = await cluster.settled(add(serviceOf(leader, cluster), 1));
  await leader.kill();
  const leads = (node: ClusterNode) => node.group.status().role === 'leader';
  await until(() => followers.some(leads), { step: () => cluster.pass(1) });
  const next = followers.find(leads) as ClusterNode; // as of the line before
  expect(next.group.status().membership.learners).toEqual([]);
  const removal = ask(serviceOf(next, cluster), 'memberRemove', { ID: member?.ID });
  cluster.wires.loses = () => false;
  await cluster.settled(removal);
  expect(next.group.status().membership).toMatchObject({ learners: [], retired: [Number(member?.ID)] });
});

it('a change whose outcome was lost with its leader is made once, and acknowledged', async () => {
  const cluster = await DriverTestCluster.start([1]);
  const node = await cluster.leader();
  let losses = 0;
  const service = serviceOf(node, cluster, {
    change: async (steps, timeoutMs) => {
      await node.alignment.change(steps, timeoutMs);
      losses++;
      throw new MetaError('OUTCOME_UNKNOWN', 'The leader was lost.');
    },
  });
  const { member } = await cluster.settled(add(service, 1));
  expect(member?.ID).toBe('2');
  const learner = await cluster.add(2);
  await cluster.until('it has the log', () => learner.group.status().appliedIndex > 0);
  await cluster.settled(ask(service, 'memberPromote', { ID: '2' }));
  expect(node.group.status().membership.voters).toEqual([1, 2]);
  await cluster.settled(ask(service, 'memberRemove', { ID: '2' }));
  expect(node.group.status().membership).toMatchObject({ voters: [1], learners: [], retired: [2] });
  // Three changes, each applied once, and no call reports the success of another call.
  expect(losses).toBe(3);
  await expect(cluster.settled(ask(service, 'memberRemove', { ID: '2' }))).rejects.toMatchObject({
    code: 'MEMBER_NOT_FOUND',
  });
});

it('a retried change gets only the remaining time', async () => {
  const cluster = await DriverTestCluster.start([1]);
  const node = await cluster.leader();
  const given: number[] = [];
  const service = serviceOf(node, cluster, {
    change: async (_steps, timeoutMs) => {
      given.push(timeoutMs);
      await new Promise<void>((resolve) => cluster.clock.setTimer(Math.min(3_000, timeoutMs), resolve));
      throw new MetaError('UNAVAILABLE', 'Another group is in the way.');
    },
  });
  const sinceMs = cluster.clock.now();
  await expect(cluster.settled(add(service, 1))).rejects.toMatchObject({ code: 'UNAVAILABLE' });
  expect(given).toEqual([4_000, expect.any(Number)]);
  expect(given[1]).toBeLessThanOrEqual(1_000);
  // Within the timeout of etcdctl.
  expect(cluster.clock.now() - sinceMs).toBeLessThan(5_000);
});
