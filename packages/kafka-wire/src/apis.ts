// The schemas of all APIs. https://kafka.apache.org/protocol#protocol_messages

import { defineApi } from './codec.js';
import {
  array,
  between,
  bigint64,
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
  uuid,
} from './schema.js';

/** The value of an authorized-operations field that was not computed. */
const OPERATIONS_OMITTED = -(2 ** 31);

const ADDRESS = { nodeId: int32, host: string, port: int32 };
const MEMBER_IN_GENERATION = { groupId: string, generationId: int32, memberId: string };

export const ApiVersions = defineApi({
  name: 'ApiVersions',
  key: 18,
  versions: [0, 3],
  flexibleSince: 3,
  request: { clientSoftwareName: since(3, string), clientSoftwareVersion: since(3, string) },
  response: {
    errorCode: int16,
    apiKeys: structs({ apiKey: int16, minVersion: int16, maxVersion: int16 }),
    throttleTimeMs: since(1, int32),
  },
});

export const SaslHandshake = defineApi({
  name: 'SaslHandshake',
  key: 17,
  versions: [0, 1],
  request: { mechanism: string },
  response: { errorCode: int16, mechanisms: array(string) },
});

export const SaslAuthenticate = defineApi({
  name: 'SaslAuthenticate',
  key: 36,
  versions: [0, 2],
  flexibleSince: 2,
  request: { authBytes: bytes },
  response: { errorCode: int16, errorMessage: nullable(string), authBytes: bytes, sessionLifetimeMs: since(1, int64) },
});

export const Metadata = defineApi({
  name: 'Metadata',
  key: 3,
  versions: [0, 12],
  flexibleSince: 9,
  request: {
    /** Null requests all topics. In version 0, an empty array does. */
    topics: nullable(structs({ topicId: since(10, uuid), name: nullable(string) })),
    allowAutoTopicCreation: since(4, boolean, true),
    includeClusterAuthorizedOperations: between([8, 10], boolean),
    includeTopicAuthorizedOperations: since(8, boolean),
  },
  response: {
    throttleTimeMs: since(3, int32),
    brokers: structs({ ...ADDRESS, rack: since(1, nullable(string)) }),
    clusterId: since(2, nullable(string)),
    controllerId: since(1, int32, -1),
    topics: structs({
      errorCode: int16,
      /** Null for a topic that was requested by its id and is unknown or denied. */
      name: nullable(string),
      topicId: since(10, uuid),
      isInternal: since(1, boolean),
      partitions: structs({
        errorCode: int16,
        partitionIndex: int32,
        leaderId: int32,
        leaderEpoch: since(7, int32, -1),
        replicaNodes: array(int32),
        isrNodes: array(int32),
        offlineReplicas: since(5, array(int32)),
      }),
      topicAuthorizedOperations: since(8, int32, OPERATIONS_OMITTED),
    }),
    clusterAuthorizedOperations: between([8, 10], int32, OPERATIONS_OMITTED),
  },
});

/** Fetch names a topic by its id from version 13 on. */
const FETCHED_TOPIC = { topic: between([0, 12], string), topicId: since(13, uuid) };

export const Fetch = defineApi({
  name: 'Fetch',
  key: 1,
  versions: [4, 13],
  flexibleSince: 12,
  request: {
    replicaId: since(0, int32, -1),
    maxWaitMs: int32,
    minBytes: int32,
    maxBytes: int32,
    isolationLevel: since(4, int8),
    sessionId: since(7, int32),
    sessionEpoch: since(7, int32, -1),
    topics: structs({
      ...FETCHED_TOPIC,
      partitions: structs({
        partition: int32,
        currentLeaderEpoch: since(9, int32, -1),
        fetchOffset: int64,
        lastFetchedEpoch: since(12, int32, -1),
        logStartOffset: since(5, int64, -1),
        partitionMaxBytes: int32,
      }),
    }),
    forgottenTopicsData: since(7, structs({ ...FETCHED_TOPIC, partitions: array(int32) })),
    rackId: since(11, string),
  },
  response: {
    throttleTimeMs: since(1, int32),
    errorCode: since(7, int16),
    sessionId: since(7, int32),
    responses: structs({
      ...FETCHED_TOPIC,
      partitions: structs({
        partitionIndex: int32,
        errorCode: int16,
        highWatermark: int64,
        lastStableOffset: int64,
        logStartOffset: since(5, int64, -1),
        abortedTransactions: since(4, nullable(structs({ producerId: bigint64, firstOffset: int64 })), []),
        preferredReadReplica: since(11, int32, -1),
        records: nullable(bytes),
      }),
    }),
  },
});

export const ListOffsets = defineApi({
  name: 'ListOffsets',
  key: 2,
  versions: [1, 8],
  flexibleSince: 6,
  request: {
    replicaId: since(0, int32, -1),
    isolationLevel: since(2, int8),
    topics: structs({
      name: string,
      partitions: structs({ partitionIndex: int32, currentLeaderEpoch: since(4, int32, -1), timestamp: int64 }),
    }),
  },
  response: {
    throttleTimeMs: since(2, int32),
    topics: structs({
      name: string,
      partitions: structs({
        partitionIndex: int32,
        errorCode: int16,
        timestamp: since(1, int64, -1),
        offset: since(1, int64, -1),
        leaderEpoch: since(4, int32, -1),
      }),
    }),
  },
});

export const Produce = defineApi({
  name: 'Produce',
  key: 0,
  versions: [3, 9],
  flexibleSince: 9,
  request: {
    transactionalId: since(3, nullable(string)),
    acks: int16,
    timeoutMs: int32,
    topicData: structs({ name: string, partitionData: structs({ index: int32, records: nullable(bytes) }) }),
  },
  response: {
    responses: structs({
      name: string,
      partitionResponses: structs({
        index: int32,
        errorCode: int16,
        baseOffset: int64,
        logAppendTimeMs: since(2, int64, -1),
        logStartOffset: since(5, int64, -1),
        recordErrors: since(8, structs({ batchIndex: int32, batchIndexErrorMessage: nullable(string) })),
        errorMessage: since(8, nullable(string)),
      }),
    }),
    throttleTimeMs: since(1, int32),
  },
});

export const InitProducerId = defineApi({
  name: 'InitProducerId',
  key: 22,
  versions: [0, 4],
  flexibleSince: 2,
  request: {
    transactionalId: nullable(string),
    transactionTimeoutMs: int32,
    producerId: since(3, bigint64, -1n),
    producerEpoch: since(3, int16, -1),
  },
  response: { throttleTimeMs: since(0, int32), errorCode: int16, producerId: bigint64, producerEpoch: int16 },
});

export const DescribeConfigs = defineApi({
  name: 'DescribeConfigs',
  key: 32,
  versions: [1, 4],
  flexibleSince: 4,
  request: {
    resources: structs({ resourceType: int8, resourceName: string, configurationKeys: nullable(array(string)) }),
    includeSynonyms: since(1, boolean),
    includeDocumentation: since(3, boolean),
  },
  response: {
    throttleTimeMs: since(0, int32),
    results: structs({
      errorCode: int16,
      errorMessage: since(0, nullable(string)),
      resourceType: int8,
      resourceName: string,
      configs: structs({
        name: string,
        value: nullable(string),
        readOnly: boolean,
        configSource: int8,
        isSensitive: since(0, boolean),
        synonyms: since(1, structs({ name: string, value: nullable(string), source: int8 })),
        configType: since(3, int8),
        documentation: since(3, nullable(string)),
      }),
    }),
  },
});

export const DescribeLogDirs = defineApi({
  name: 'DescribeLogDirs',
  key: 35,
  versions: [1, 2],
  flexibleSince: 2,
  request: { topics: nullable(structs({ topic: string, partitions: array(int32) })) },
  response: {
    throttleTimeMs: since(0, int32),
    /** The server lists no topics, so their fields are left out. */
    results: structs({ errorCode: int16, logDir: string, topics: structs({ name: string }) }),
  },
});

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
    coordinators: since(4, structs({ key: string, ...ADDRESS, errorCode: int16, errorMessage: nullable(string) })),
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
    ...MEMBER_IN_GENERATION,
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
  request: { ...MEMBER_IN_GENERATION, groupInstanceId: since(3, nullable(string)) },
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
    ...MEMBER_IN_GENERATION,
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

export const OffsetDelete = defineApi({
  name: 'OffsetDelete',
  key: 47,
  versions: [0, 0],
  request: { groupId: string, topics: structs({ name: string, partitions: structs({ partitionIndex: int32 }) }) },
  response: {
    errorCode: int16,
    throttleTimeMs: since(0, int32),
    topics: structs({ name: string, partitions: structs({ partitionIndex: int32, errorCode: int16 }) }),
  },
});

export const DescribeGroups = defineApi({
  name: 'DescribeGroups',
  key: 15,
  versions: [0, 6],
  flexibleSince: 5,
  request: { groups: array(string), includeAuthorizedOperations: since(3, boolean) },
  response: {
    throttleTimeMs: since(1, int32),
    groups: structs({
      errorCode: int16,
      errorMessage: since(6, nullable(string)),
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
      authorizedOperations: since(3, int32, OPERATIONS_OMITTED),
    }),
  },
});

export const ListGroups = defineApi({
  name: 'ListGroups',
  key: 16,
  versions: [0, 5],
  flexibleSince: 3,
  request: { statesFilter: since(4, array(string)), typesFilter: since(5, array(string)) },
  response: {
    throttleTimeMs: since(1, int32),
    errorCode: int16,
    groups: structs({
      groupId: string,
      protocolType: string,
      groupState: since(4, string),
      groupType: since(5, string),
    }),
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
