// Tests the client functions behind the `members` commands, with real sockets and disks.

import { afterAll, beforeAll, expect, it } from '@jest/globals';
import { systemClock as clock } from '@robustmq/stdx/clock';
import { until } from '@robustmq/stdx/internal/waits';
import {
  addLearner,
  fetchMemberIdentity,
  fetchMembership,
  transferLeadership,
  updateMember,
} from '../src/client/index.js';
import { type SocketNode, SocketNodes, voters } from './socket-nodes.js';

const groups = ['metadata', 'mqtt'] as const;
let nodes: SocketNodes;
let first: SocketNode;
let second: SocketNode;

const at = ({ port }: SocketNode) => ({ address: `127.0.0.1:${port}` });
const statusVia = (node: SocketNode) => fetchMembership({ endpoints: [at(node).address], groups }, { clock });

beforeAll(async () => {
  nodes = await SocketNodes.open();
  [first, second] = [await nodes.node(1), await nodes.node(7)];
  await nodes.start(first, [first], { groups: [...groups] });
}, 60_000);
afterAll(() => nodes.close(), 60_000);

it('keeps the quorum when a member is added at a wrong address, and tells that node how to correct it', async () => {
  await addLearner({ id: 7, address: '127.0.0.1:1' }, at(first), { clock });
  expect(await statusVia(first)).toMatchObject({
    leader: 1,
    members: [
      { id: 1, role: 'voter', progress: { leader: 1 } },
      { id: 7, role: 'learner', progress: undefined, error: expect.stringContaining('no connection') },
    ],
  });
  await expect(nodes.start(second, [first, second], { groups: [...groups], join: true })).rejects.toThrow(
    `members update 7 ${at(second).address}`,
  );
  second = await nodes.again(second);
  await updateMember({ id: 7, ...at(second) }, at(first), { clock });
  await nodes.start(second, [first, second], { groups: [...groups], join: true });
  await voters(first, [1, 7]);
  expect(await fetchMemberIdentity(at(second), { clock })).toEqual({
    id: 7,
    clusterId: (await statusVia(first)).clusterId,
  });
}, 60_000);

it('finds the leader through any member after a transfer', async () => {
  await transferLeadership(7, at(first), { clock });
  await until(() => second.service?.status().role === 'leader');
  expect(await statusVia(first)).toMatchObject({ leader: 7, members: [{ id: 1 }, { progress: { leader: 7 } }] });
}, 60_000);

it('names the endpoints if none responds', async () => {
  await expect(fetchMembership({ endpoints: ['127.0.0.1:1'] }, { clock })).rejects.toThrow(
    /No metadata node responds. 127.0.0.1:1: no connection/,
  );
});
