// Sends the requests that the Java client never sends, or whose errors it hides by retrying.

import { connect } from 'node:net';
import {
  type AnyApi,
  decodeResponse,
  encodeRequest,
  errorName,
  FrameSplitter,
  type RequestInput,
  type ResponseOf,
} from '@robustmq/kafka-wire';
import * as api from '@robustmq/kafka-wire/apis';

type Send = <A extends AnyApi>(name: string, api: [A, number], body: RequestInput<A>) => Promise<ResponseOf<A>>;

/** Version 0 of a subscription to no topics. */
const SUBSCRIPTION = Buffer.alloc(10);

/** Resolves with the errors in each response, by the name of the request. */
export async function sendInvalidRequests(address: string): Promise<Record<string, string>> {
  const results: Record<string, string> = {};
  const send: Send = async (name, [one, version], body) => {
    const request = encodeRequest(one, { version, correlationId: 0, clientId: 'test' }, body);
    const response = decodeResponse(one, version, await exchange(address, request));
    results[`${one.name}: ${name}`] = [...new Set(errorsIn(response))].join() || 'NONE';
    return response;
  };
  await partitionRequests(send);
  await groupRequests(send);
  return results;
}

async function exchange(address: string, request: Buffer): Promise<Buffer> {
  const socket = connect(Number(address.split(':')[1]), '127.0.0.1');
  const frames = new FrameSplitter();
  socket.write(request);
  for await (const chunk of socket) {
    frames.push(chunk);
    const frame = frames.next(1 << 20);
    if (frame !== undefined) return frame;
  }
  throw new Error(`${address} closed the connection`);
}

const errorsIn = (value: unknown): string[] =>
  Object.entries(typeof value === 'object' ? (value ?? {}) : {}).flatMap(([key, field]) =>
    key === 'errorCode' && field !== 0 ? [errorName(Number(field))] : errorsIn(field),
  );

const commitOf = (name: string, partitionIndex: number) => [
  { name, partitions: [{ partitionIndex, committedOffset: 1, committedMetadata: null }] },
];

const fetchOf = (topic: string, partition: number, fetchOffset: number) => ({
  maxWaitMs: 0,
  minBytes: 0,
  maxBytes: 1000,
  topics: [{ topic, topicId: '7'.repeat(32), partitions: [{ partition, fetchOffset, partitionMaxBytes: 1000 }] }],
});

async function partitionRequests(send: Send): Promise<void> {
  const outsider = { groupId: 'manual', generationId: -1, memberId: '' };
  for (const [name, partitionIndex] of Object.entries({ idle: 0, sensors: 9, missing: 0, secret: 0 })) {
    const label = `${name}-${partitionIndex}`;
    const topics = [{ name, partitions: [{ partitionIndex, timestamp: -1 }], partitionIndexes: [partitionIndex] }];
    await send(label, [api.Fetch, 12], fetchOf(name, partitionIndex, 0));
    await send(label, [api.ListOffsets, 6], { topics });
    await send(label, [api.OffsetCommit, 8], { ...outsider, topics: commitOf(name, partitionIndex) });
    await send(label, [api.OffsetFetch, 7], { groupId: 'manual', topics });
  }
  for (const offset of [-1, 5, 6]) await send(`offset ${offset}`, [api.Fetch, 12], fetchOf('sensors', 0, offset));
  await send('unknown topic id', [api.Fetch, 13], fetchOf('', 0, 0));
  await send('unknown session', [api.Fetch, 12], { ...fetchOf('sensors', 0, 0), sessionId: 7, sessionEpoch: 1 });
}

async function groupRequests(send: Send): Promise<void> {
  const join = (name: string, changes: Partial<RequestInput<typeof api.JoinGroup>>) =>
    send(name, [api.JoinGroup, 6], {
      groupId: 'raw',
      memberId: '',
      groupInstanceId: 'one',
      sessionTimeoutMs: 120_000,
      rebalanceTimeoutMs: 120_000,
      protocolType: 'consumer',
      protocols: [{ name: 'range', metadata: SUBSCRIPTION }],
      ...changes,
    });
  for (const version of [5, 6])
    await send(`missing group in version ${version}`, [api.DescribeGroups, version], { groups: ['missing'] });
  await join('no member id', { groupId: 'dynamic', groupInstanceId: null });
  await join('no protocols', { protocols: [] });
  await join('long session', { sessionTimeoutMs: 1_800_001 });
  await join('Connect worker', { groupId: 'workers', protocolType: 'connect' });
  const { memberId, generationId } = await join('static member', {});
  const member = { groupId: 'raw', memberId, generationId, groupInstanceId: 'one' };
  const topics = commitOf('sensors', 0);
  await send('before the assignment', [api.Heartbeat, 4], member);
  await send('before the assignment', [api.OffsetCommit, 8], { ...member, topics });
  for (const [name, changes] of Object.entries({
    member: {},
    'wrong generation': { generationId: 9 },
    'unknown member': { memberId: 'other', groupInstanceId: null },
    'fenced instance': { memberId: 'other' },
    'missing group': { groupId: 'missing' },
    'empty group id': { groupId: '' },
  })) {
    const sender = { ...member, ...changes };
    await send(name, [api.SyncGroup, 4], { ...sender, assignments: [] });
    await send(name, [api.Heartbeat, 4], sender);
    await send(name, [api.OffsetCommit, 8], { ...sender, topics });
    if (sender.groupId === member.groupId && sender.memberId === memberId) continue;
    await join(name, sender);
    await send(name, [api.LeaveGroup, 4], { groupId: sender.groupId, members: [sender] });
  }
}
