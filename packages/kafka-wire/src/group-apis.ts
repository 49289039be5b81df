// The schemas of the consumer group APIs. https://kafka.apache.org/protocol#protocol_messages

import { defineApi } from './codec.js';
import {
  array,
  between,
  boolean,
  bytes,
  int8,
  int16,
  int32,
  int64,
  nullable,
  since,
  string,
  structs,
} from './schema.js';

export const FindCoordinator = defineApi({
  name: 'FindCoordinator',
  key: 10,
  versions: [0, 4],
  flexibleSince: 3,
  request: {
    key: between([0, 3], string),
    /** 0 for a group, 1 for a transaction. */
    keyType: since(1, int8),
    coordinatorKeys: since(4, array(string)),
  },
  response: {
    throttleTimeMs: since(1, int32),
    errorCode: between([0, 3], int16),
    errorMessage: between([1, 3], nullable(string)),
    nodeId: between([0, 3], int32),
    host: between([0, 3], string),
    port: between([0, 3], int32),
    coordinators: since(
      4,
      structs({
        key: string,
        nodeId: int32,
        host: string,
        port: int32,
        errorCode: int16,
        errorMessage: nullable(string),
      }),
    ),
  },
});

export const JoinGroup = defineApi({
  name: 'JoinGroup',
  key: 11,
  versions: [0, 6],
  flexibleSince: 6,
  request: {
    groupId: string,
    sessionTimeoutMs: int32,
    rebalanceTimeoutMs: since(1, int32, -1),
    memberId: string,
    groupInstanceId: since(5, nullable(string)),
    protocolType: string,
    protocols: structs({ name: string, metadata: bytes }),
  },
  response: {
    throttleTimeMs: since(2, int32),
    errorCode: int16,
    generationId: int32,
    protocolName: string,
    leader: string,
    memberId: string,
    members: structs({ memberId: string, groupInstanceId: since(5, nullable(string)), metadata: bytes }),
  },
});

export const SyncGroup = defineApi({
  name: 'SyncGroup',
  key: 14,
  versions: [0, 4],
  flexibleSince: 4,
  request: {
    groupId: string,
    generationId: int32,
    memberId: string,
    groupInstanceId: since(3, nullable(string)),
    assignments: structs({ memberId: string, assignment: bytes }),
  },
  response: { throttleTimeMs: since(1, int32), errorCode: int16, assignment: bytes },
});

export const Heartbeat = defineApi({
  name: 'Heartbeat',
  key: 12,
  versions: [0, 4],
  flexibleSince: 4,
  request: { groupId: string, generationId: int32, memberId: string, groupInstanceId: since(3, nullable(string)) },
  response: { throttleTimeMs: since(1, int32), errorCode: int16 },
});

export const LeaveGroup = defineApi({
  name: 'LeaveGroup',
  key: 13,
  versions: [0, 4],
  flexibleSince: 4,
  request: {
    groupId: string,
    memberId: between([0, 2], string),
    members: since(3, structs({ memberId: string, groupInstanceId: nullable(string) })),
  },
  response: {
    throttleTimeMs: since(1, int32),
    errorCode: int16,
    members: since(3, structs({ memberId: string, groupInstanceId: nullable(string), errorCode: int16 })),
  },
});

export const OffsetCommit = defineApi({
  name: 'OffsetCommit',
  key: 8,
  versions: [1, 8],
  flexibleSince: 8,
  request: {
    groupId: string,
    generationId: int32,
    memberId: string,
    groupInstanceId: since(7, nullable(string)),
    retentionTimeMs: between([2, 4], int64, -1),
    topics: structs({
      name: string,
      partitions: structs({
        partitionIndex: int32,
        committedOffset: int64,
        committedLeaderEpoch: since(6, int32, -1),
        commitTimestamp: between([1, 1], int64, -1),
        committedMetadata: nullable(string),
      }),
    }),
  },
  response: {
    throttleTimeMs: since(3, int32),
    topics: structs({ name: string, partitions: structs({ partitionIndex: int32, errorCode: int16 }) }),
  },
});

/** Null requests all committed offsets. */
const requestedPartitions = nullable(structs({ name: string, partitionIndexes: array(int32) }));

const committedOffsets = structs({
  name: string,
  partitions: structs({
    partitionIndex: int32,
    committedOffset: int64,
    committedLeaderEpoch: since(5, int32, -1),
    metadata: nullable(string),
    errorCode: int16,
  }),
});

export const OffsetFetch = defineApi({
  name: 'OffsetFetch',
  key: 9,
  versions: [1, 8],
  flexibleSince: 6,
  request: {
    groupId: between([1, 7], string),
    topics: between([1, 7], requestedPartitions),
    groups: since(8, structs({ groupId: string, topics: requestedPartitions })),
    requireStable: since(7, boolean),
  },
  response: {
    throttleTimeMs: since(3, int32),
    topics: between([1, 7], committedOffsets),
    errorCode: between([2, 7], int16),
    groups: since(8, structs({ groupId: string, topics: committedOffsets, errorCode: int16 })),
  },
});

export const DescribeGroups = defineApi({
  name: 'DescribeGroups',
  key: 15,
  versions: [0, 5],
  flexibleSince: 5,
  request: { groups: array(string), includeAuthorizedOperations: since(3, boolean) },
  response: {
    throttleTimeMs: since(1, int32),
    groups: structs({
      errorCode: int16,
      groupId: string,
      groupState: string,
      protocolType: string,
      protocolData: string,
      members: structs({
        memberId: string,
        groupInstanceId: since(4, nullable(string)),
        clientId: string,
        clientHost: string,
        memberMetadata: bytes,
        memberAssignment: bytes,
      }),
      /** The default means that they were not computed. */
      authorizedOperations: since(3, int32, -(2 ** 31)),
    }),
  },
});

export const ListGroups = defineApi({
  name: 'ListGroups',
  key: 16,
  versions: [0, 4],
  flexibleSince: 3,
  request: { statesFilter: since(4, array(string)) },
  response: {
    throttleTimeMs: since(1, int32),
    errorCode: int16,
    groups: structs({ groupId: string, protocolType: string, groupState: since(4, string) }),
  },
});

export const DeleteGroups = defineApi({
  name: 'DeleteGroups',
  key: 42,
  versions: [0, 2],
  flexibleSince: 2,
  request: { groupsNames: array(string) },
  response: { throttleTimeMs: since(0, int32), results: structs({ groupId: string, errorCode: int16 }) },
});
