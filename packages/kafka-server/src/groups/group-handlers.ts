// Translates the consumer group APIs to requests for the coordinator, after authorizing the client.

import {
  DeleteGroups,
  DescribeGroups,
  ErrorCode,
  FindCoordinator,
  Heartbeat,
  JoinGroup,
  LeaveGroup,
  ListGroups,
  OffsetCommit,
  OffsetFetch,
  type RequestOf,
  type ResponseInput,
  SyncGroup,
} from '@robustmq/kafka-wire';
import type { StreamReader } from '@robustmq/mqtt-broker';
import type { Clock } from '@robustmq/stdx/clock';
import { nextTurn } from '@robustmq/stdx/pause';
import { type ApiHandler, type Client, handlerOf, type RequestContext } from '../api/handler.js';
import type { NodeDirectory } from '../cluster/node-directory.js';
import type { GroupTopic } from './committed-offsets.js';
import { PROTOCOL_TYPE, subscribedTopics } from './consumer-protocol.js';
import { GroupAccess } from './coordinator.js';
import type { ErrorName, GroupCall, GroupResult, RequestKind } from './group-requests.js';
import type { GroupRouter } from './group-router.js';
import type { GroupStore } from './group-store.js';
import type { Member, MemberInGeneration } from './membership.js';

/** The number of groups in one request. */
const BATCH_MAX = 1_000;
const PROTOCOLS_MAX = 32;
const GROUP_KEY_TYPE = 0;

export interface GroupHandlerDeps {
  readonly route: GroupRouter;
  readonly directory: Pick<NodeDirectory, 'brokerFor' | 'localBroker'>;
  readonly store: Pick<GroupStore, 'list'>;
  readonly reader: Pick<StreamReader, 'streams'>;
  readonly topics: () => readonly GroupTopic[];
  readonly clock: Clock;
}

type Deps = GroupHandlerDeps;

const codeOf = (error: ErrorName = 'NONE'): number => ErrorCode[error];
const fromBase64 = (text = ''): Buffer => Buffer.from(text, 'base64');
const subscriptionOf = ({ protocols }: Member, protocol: string): Buffer =>
  fromBase64(protocols.find(({ name }) => name === protocol)?.metadata);
const memberOf = (request: Omit<RequestOf<typeof Heartbeat>, 'groupId'>): MemberInGeneration => ({
  memberId: request.memberId,
  instanceId: request.groupInstanceId,
  generation: request.generationId,
});

export function groupHandlers(deps: Deps): ApiHandler[] {
  return [
    handlerOf(FindCoordinator, (request, context) => findCoordinator(request, context, deps)),
    handlerOf(JoinGroup, (request, context) => joinGroup(request, context, deps)),
    handlerOf(SyncGroup, async (request, { client }) => {
      const assignments = request.assignments.map((one) => [one.memberId, one.assignment.toString('base64')] as const);
      const call = { kind: 'sync', member: memberOf(request), assignments } as const;
      const { error, assignment } = await send(client, request.groupId, call, deps);
      return { errorCode: codeOf(error), assignment: fromBase64(assignment) };
    }),
    handlerOf(Heartbeat, async (request, { client }) => {
      const { error } = await send(client, request.groupId, { kind: 'heartbeat', member: memberOf(request) }, deps);
      return { errorCode: codeOf(error) };
    }),
    handlerOf(LeaveGroup, (request, context) => leaveGroup(request, context, deps)),
    handlerOf(OffsetCommit, (request, { client }) => commitOffsets(request, client, deps)),
    handlerOf(OffsetFetch, (request, context) => fetchOffsets(request, context, deps)),
    handlerOf(DescribeGroups, (request, { client }) => describeGroups(request, client, deps)),
    handlerOf(ListGroups, (request, { client }) => listGroups(request, client, deps)),
    handlerOf(DeleteGroups, async ({ groupsNames }, { client }) => {
      const results = await sendToEach(client, groupsNames, { kind: 'delete' }, deps);
      return { results: Array.from(results, ([groupId, { error }]) => ({ groupId, errorCode: codeOf(error) })) };
    }),
  ];
}

/** Returns the streams that the client may read as this group. A client that may read none has no use for a group. */
async function allowedStreams(client: Client, group: string, { reader }: Deps): Promise<string[] | ErrorName> {
  const streams = reader.streams();
  const decisions = await Promise.all(streams.map((stream) => client.reader.mayJoin(group, stream)));
  if (decisions.includes('undecided')) return 'COORDINATOR_NOT_AVAILABLE';
  const allowed = streams.filter((_, index) => decisions[index] === 'allow').map(({ name }) => name);
  return allowed.length === 0 && streams.length > 0 ? 'GROUP_AUTHORIZATION_FAILED' : allowed;
}

async function send<Kind extends RequestKind>(
  client: Client,
  group: string,
  call: GroupCall<Kind> & { readonly kind: Kind },
  deps: Deps,
): Promise<GroupResult<Kind>> {
  const allowed = await allowedStreams(client, group, deps);
  return typeof allowed === 'string' ? failure<Kind>(allowed) : await deps.route<Kind>({ group, allowed, call });
}

const failure = <Kind extends RequestKind>(error: ErrorName) => ({ error }) as GroupResult<Kind>; // all else is optional

/** Sends the call once for each distinct group. After an outage, the remaining groups fail without waiting. */
async function sendToEach<Kind extends RequestKind>(
  client: Client,
  groups: readonly string[],
  call: GroupCall<Kind> & { readonly kind: Kind },
  deps: Deps,
): Promise<Map<string, GroupResult<Kind>>> {
  const results = new Map<string, GroupResult<Kind>>();
  let error: ErrorName | undefined = groups.length > BATCH_MAX ? 'INVALID_REQUEST' : undefined;
  for (const group of new Set(groups)) {
    if (results.size > 0 && error === undefined) await nextTurn(deps.clock);
    const result = error === undefined ? await send<Kind>(client, group, call, deps) : failure<Kind>(error);
    if (result.error === 'COORDINATOR_NOT_AVAILABLE' || client.signal.aborted) error = 'COORDINATOR_NOT_AVAILABLE';
    results.set(group, result);
  }
  return results;
}

function findCoordinator(
  { key, keyType, coordinatorKeys }: RequestOf<typeof FindCoordinator>,
  { client }: RequestContext,
  { directory }: Deps,
): ResponseInput<typeof FindCoordinator> {
  const find = (name: string) => {
    if (keyType === GROUP_KEY_TYPE)
      return { ...directory.brokerFor(name, client.endpoint), key: name, errorCode: 0, errorMessage: null };
    const errorCode = ErrorCode.TRANSACTIONAL_ID_AUTHORIZATION_FAILED;
    return { key: name, nodeId: -1, host: '', port: -1, errorCode, errorMessage: 'transactions are not supported' };
  };
  return { ...find(key), coordinators: coordinatorKeys.slice(0, BATCH_MAX).map(find) };
}

async function joinGroup(
  request: RequestOf<typeof JoinGroup>,
  { client, clientId, version }: RequestContext,
  deps: Deps,
): Promise<ResponseInput<typeof JoinGroup>> {
  const { groupId, memberId, protocolType, protocols } = request;
  const isConsumer = protocolType === PROTOCOL_TYPE && protocols.length <= PROTOCOLS_MAX;
  const subscriptions = isConsumer ? protocols.map(({ metadata }) => subscribedTopics(metadata)) : [undefined];
  const member = {
    memberId,
    instanceId: request.groupInstanceId,
    clientId,
    host: client.reader.peer.address,
    sessionTimeoutMs: request.sessionTimeoutMs,
    rebalanceTimeoutMs: request.rebalanceTimeoutMs,
    protocols: protocols.map(({ name, metadata }) => ({ name, metadata: metadata.toString('base64') })),
    topics: [...new Set(subscriptions.flatMap((topics) => topics ?? []))],
  };
  const result = subscriptions.includes(undefined)
    ? failure<'join'>('INCONSISTENT_GROUP_PROTOCOL')
    : await send(client, groupId, { kind: 'join', member, isIdRequired: version >= 4 }, deps);
  if (result.error === 'GROUP_AUTHORIZATION_FAILED')
    client.reader.reportRefused(
      `the access rules deny joining the consumer group ${JSON.stringify(groupId.slice(0, 100))}`,
    );
  const { generation = -1, protocol = '', leader = '', members = [] } = result.joined ?? {};
  return {
    errorCode: codeOf(result.error),
    generationId: generation,
    protocolName: protocol,
    leader,
    memberId: result.memberId ?? memberId,
    members: members.map((one) => ({
      memberId: one.memberId,
      groupInstanceId: one.instanceId,
      metadata: subscriptionOf(one, protocol),
    })),
  };
}

async function leaveGroup(
  request: RequestOf<typeof LeaveGroup>,
  { client, version }: RequestContext,
  deps: Deps,
): Promise<ResponseInput<typeof LeaveGroup>> {
  const leaving = version >= 3 ? request.members : [{ memberId: request.memberId, groupInstanceId: null }];
  if (leaving.length > BATCH_MAX) return { errorCode: ErrorCode.INVALID_REQUEST };
  const members = leaving.map(({ memberId, groupInstanceId }) => ({ memberId, instanceId: groupInstanceId }));
  const { error, errors = [] } = await send(client, request.groupId, { kind: 'leave', members }, deps);
  if (error || version < 3) return { errorCode: codeOf(error ?? errors[0]) };
  return { errorCode: 0, members: leaving.map((member, index) => ({ ...member, errorCode: codeOf(errors[index]) })) };
}

async function commitOffsets(
  request: RequestOf<typeof OffsetCommit>,
  client: Client,
  deps: Deps,
): Promise<ResponseInput<typeof OffsetCommit>> {
  const topics = request.topics.map(({ name, partitions }) => ({
    name,
    commits: partitions.map(({ partitionIndex, committedOffset, committedMetadata }) => ({
      partition: partitionIndex,
      offset: committedOffset,
      metadata: committedMetadata ?? '',
    })),
  }));
  const call = { kind: 'commit', member: memberOf(request), topics } as const;
  const { error, errors = [] } = await send(client, request.groupId, call, deps);
  let index = 0;
  return {
    topics: request.topics.map(({ name, partitions }) => ({
      name,
      partitions: partitions.map(({ partitionIndex }) => ({
        partitionIndex,
        errorCode: codeOf(error ?? errors[index++]),
      })),
    })),
  };
}

async function fetchOffsets(
  request: RequestOf<typeof OffsetFetch>,
  { client, version }: RequestContext,
  deps: Deps,
): Promise<ResponseInput<typeof OffsetFetch>> {
  const requested = new Map((version >= 8 ? request.groups : [request]).map((one) => [one.groupId, one.topics]));
  const results = await sendToEach(client, [...requested.keys()], { kind: 'offsets' }, deps);
  const groups = Array.from(results, ([groupId, { error, topics = [], denied = [] }]) => {
    const wanted =
      requested.get(groupId) ??
      topics.map(({ name, commits }) => ({
        name,
        partitionIndexes: commits.flatMap((commit, partition) => (commit === null ? [] : [partition])),
      }));
    const distinct = new Map<string, Set<number>>();
    for (const { name, partitionIndexes } of wanted) {
      const partitions = distinct.get(name) ?? new Set();
      for (const partition of partitionIndexes) partitions.add(partition);
      distinct.set(name, partitions);
    }
    const found = Array.from(distinct, ([name, partitions]) => {
      const commits = topics.find((topic) => topic.name === name)?.commits ?? [];
      const errorCode = codeOf(error ?? (denied.includes(name) ? 'TOPIC_AUTHORIZATION_FAILED' : 'NONE'));
      return {
        name,
        partitions: Array.from(partitions, (partitionIndex) => {
          const { offset = -1, metadata = '' } = commits[partitionIndex] ?? {};
          return { partitionIndex, committedOffset: offset, metadata, errorCode };
        }),
      };
    });
    return { groupId, topics: found, errorCode: codeOf(error) };
  });
  return { topics: groups[0]?.topics, errorCode: groups[0]?.errorCode, groups };
}

async function describeGroups(
  request: RequestOf<typeof DescribeGroups>,
  client: Client,
  deps: Deps,
): Promise<ResponseInput<typeof DescribeGroups>> {
  const results = await sendToEach(client, request.groups, { kind: 'describe' }, deps);
  const groups = Array.from(results, ([groupId, { error, state, current }]) => {
    const isMissing = error === 'GROUP_ID_NOT_FOUND';
    // During a rebalance, the protocol and the assignments are outdated.
    const protocol = state === 'Stable' ? current?.protocol : undefined;
    return {
      errorCode: isMissing ? 0 : codeOf(error),
      groupId,
      groupState: state ?? (isMissing ? 'Dead' : ''),
      protocolType: state === undefined ? '' : PROTOCOL_TYPE,
      protocolData: protocol ?? '',
      members: (current?.members ?? []).map((member) => ({
        memberId: member.memberId,
        groupInstanceId: member.instanceId,
        clientId: member.clientId,
        clientHost: `/${member.host}`,
        memberMetadata: protocol === undefined ? fromBase64() : subscriptionOf(member, protocol),
        memberAssignment: fromBase64(protocol === undefined ? '' : member.assignment),
      })),
    };
  });
  return { groups };
}

/** Clients ask every broker and concatenate the results, so each broker lists only its own groups. */
async function listGroups(
  { statesFilter }: RequestOf<typeof ListGroups>,
  client: Client,
  deps: Deps,
): Promise<ResponseInput<typeof ListGroups>> {
  const { store, directory, topics, clock } = deps;
  const stored = await store.list().catch(() => undefined);
  if (stored === undefined) return { errorCode: ErrorCode.COORDINATOR_NOT_AVAILABLE, groups: [] };
  const states = new Set(statesFilter.map((state) => state.toLowerCase()));
  const groups = [];
  for (const { id, members, offsets } of stored) {
    const groupState = members.members.length === 0 ? 'Empty' : 'Stable';
    if (states.size > 0 && !states.has(groupState.toLowerCase())) continue;
    if (directory.brokerFor(id, client.endpoint).nodeId !== directory.localBroker(client.endpoint).nodeId) continue;
    await nextTurn(clock);
    const allowed = await allowedStreams(client, id, deps);
    if (allowed === 'COORDINATOR_NOT_AVAILABLE') return { errorCode: codeOf(allowed), groups: [] };
    if (typeof allowed !== 'string' && new GroupAccess(topics(), allowed).maySee(members.members, offsets))
      groups.push({ groupId: id, protocolType: PROTOCOL_TYPE, groupState });
  }
  return { errorCode: 0, groups };
}
