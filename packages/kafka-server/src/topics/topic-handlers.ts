// Serves the requests that describe topics, and refuses those that write to them.

import {
  DescribeConfigs,
  DescribeLogDirs,
  ErrorCode,
  InitProducerId,
  ListOffsets,
  Metadata,
  Produce,
  type RequestOf,
  type ResponseInput,
} from '@robustmq/kafka-wire';
import type { StreamReader } from '@robustmq/mqtt-broker';
import type { ClusterView } from '../api/cluster-view.js';
import { type ApiHandler, type Client, handlerOf, type RequestContext } from '../api/handler.js';
import { distinct, openTopic, RETRIABLE, type Topic, type TopicDirectory } from './topic-directory.js';

interface TopicHandlerDeps {
  readonly topics: TopicDirectory;
  readonly streams: StreamReader;
  readonly cluster: ClusterView;
  readonly clusterId: string;
}

export const topicHandlers = (deps: TopicHandlerDeps): ApiHandler[] => [
  handlerOf(Metadata, (request, context) => metadata(request, context, deps)),
  handlerOf(ListOffsets, (request, { client }) => listOffsets(request, client, deps)),
  handlerOf(DescribeConfigs, (request, { client }) => describeConfigs(request, client, deps)),
  // Some consoles need this API. The Java client reports a response without any directory as an authorization failure.
  handlerOf(DescribeLogDirs, () => ({ results: [{ errorCode: ErrorCode.NONE, logDir: 'streams', topics: [] }] })),
  // librdkafka fetches only from a broker that advertises Produce.
  handlerOf(Produce, refuseProduce),
  // The Java producer shows the error of Produce only if this request succeeds.
  handlerOf(InitProducerId, ({ transactionalId }) =>
    transactionalId === null
      ? { errorCode: ErrorCode.NONE, producerId: 1n, producerEpoch: 0 }
      : { errorCode: ErrorCode.TRANSACTIONAL_ID_AUTHORIZATION_FAILED, producerId: -1n, producerEpoch: -1 },
  ),
];

/** Returns 0 if the topic exists and the client may read it. */
async function errorOf({ reader }: Client, topic: Topic | undefined): Promise<number> {
  const filter = topic === undefined ? ErrorCode.UNKNOWN_TOPIC_OR_PARTITION : await openTopic(reader, topic);
  return typeof filter === 'number' ? filter : ErrorCode.NONE;
}

/** The bits of the ACL operations READ, DESCRIBE and DESCRIBE_CONFIGS. */
const TOPIC_OPERATIONS = (1 << 3) | (1 << 8) | (1 << 10);

async function metadata(
  request: RequestOf<typeof Metadata>,
  { client, version }: RequestContext,
  { topics, cluster, clusterId }: TopicHandlerDeps,
): Promise<ResponseInput<typeof Metadata>> {
  const { reader, endpoint } = client;
  const describe = (topic: Topic) => {
    const leaderId = cluster.leaderOf(topic.name, endpoint);
    const partitions = Array.from({ length: cluster.partitionsOf(topic.name) }, (_, partitionIndex) => ({
      errorCode: ErrorCode.NONE,
      partitionIndex,
      leaderId,
      replicaNodes: [leaderId],
      isrNodes: [leaderId],
    }));
    const topicAuthorizedOperations = request.includeTopicAuthorizedOperations ? TOPIC_OPERATIONS : undefined;
    return {
      errorCode: ErrorCode.NONE,
      name: topic.name,
      topicId: topic.topicId,
      partitions,
      topicAuthorizedOperations,
    };
  };
  const failed = (name: string, errorCode: number) => ({
    errorCode: errorCode === RETRIABLE ? ErrorCode.LEADER_NOT_AVAILABLE : errorCode,
    name,
    partitions: [],
  });
  await topics.refresh();
  const described: ResponseInput<typeof Metadata>['topics'][number][] = [];
  if (request.topics === null || (version === 0 && request.topics.length === 0)) {
    for (const topic of topics.list()) {
      const filter = await reader.authorize(topic);
      if (filter !== 'deny') described.push(filter === 'undecided' ? failed(topic.name, RETRIABLE) : describe(topic));
    }
  } else {
    const byKey = topics.byKey();
    for (const { name } of distinct(request.topics, (one) => one.name)) {
      const topic = byKey.get(name ?? '');
      const errorCode = await errorOf(client, topic);
      described.push(topic !== undefined && errorCode === 0 ? describe(topic) : failed(name ?? '', errorCode));
    }
  }
  const brokers = cluster.brokers(endpoint);
  return { brokers, clusterId, controllerId: brokers[0]?.nodeId, topics: described };
}

const LATEST = -1;
const EARLIEST = -2;

interface FoundOffset {
  readonly errorCode: number;
  readonly offset?: number | undefined;
  readonly timestamp?: number | undefined;
}

/** All partitions of a topic have the same answer, because a fetch skips the records of other partitions. */
async function findOffset(
  topic: Topic,
  timestamp: number,
  { topics, streams }: TopicHandlerDeps,
): Promise<FoundOffset> {
  const errorCode = ErrorCode.NONE;
  if (timestamp < EARLIEST) return { errorCode: ErrorCode.UNSUPPORTED_VERSION }; // defined by later versions
  try {
    const { start, end } = await topics.bounds(topic);
    if (timestamp < 0) return { errorCode, offset: timestamp === LATEST ? end : start };
    const offset = await streams.offsetAtTime(topic, timestamp);
    if (offset >= end) return { errorCode };
    const [first] = (await streams.read(topic, offset, 1)).records;
    return { errorCode, offset: first?.offset ?? offset, timestamp: first?.appendedAtMs ?? timestamp };
  } catch (error) {
    return { errorCode: topics.failed(topic, error) };
  }
}

async function listOffsets(
  request: RequestOf<typeof ListOffsets>,
  client: Client,
  deps: TopicHandlerDeps,
): Promise<ResponseInput<typeof ListOffsets>> {
  const byKey = deps.topics.byKey();
  const seen = new Set<string>();
  const topics = [];
  for (const { name, partitions: wanted } of request.topics) {
    const topic = byKey.get(name);
    const errorCode = await errorOf(client, topic);
    const found = new Map<number, FoundOffset>();
    const partitions = [];
    for (const { partitionIndex, timestamp } of wanted) {
      if (topic === undefined || errorCode !== 0) partitions.push({ partitionIndex, errorCode });
      else if (partitionIndex < 0 || partitionIndex >= deps.cluster.partitionsOf(name))
        partitions.push({ partitionIndex, errorCode: ErrorCode.UNKNOWN_TOPIC_OR_PARTITION });
      else if (seen.has(`${name} ${partitionIndex}`))
        partitions.push({ partitionIndex, errorCode: ErrorCode.INVALID_REQUEST });
      else {
        seen.add(`${name} ${partitionIndex}`);
        const offset = found.get(timestamp) ?? (await findOffset(topic, timestamp, deps));
        found.set(timestamp, offset);
        partitions.push({ ...offset, partitionIndex });
      }
    }
    topics.push({ name, partitions });
  }
  return { topics };
}

const TOPIC_RESOURCE = 2;
const DYNAMIC_TOPIC_CONFIG = 1;
const ConfigType = { string: 2, long: 5, list: 7 } as const;

const configsOf = ({ retentionMs, retentionBytes }: Topic) => [
  { name: 'cleanup.policy', value: 'delete', configType: ConfigType.list },
  { name: 'compression.type', value: 'uncompressed', configType: ConfigType.string },
  { name: 'message.timestamp.type', value: 'CreateTime', configType: ConfigType.string },
  { name: 'retention.bytes', value: String(retentionBytes || -1), configType: ConfigType.long },
  { name: 'retention.ms', value: String(retentionMs || -1), configType: ConfigType.long },
];

/** Resources other than topics have no settings. */
async function describeConfigs(
  { resources }: RequestOf<typeof DescribeConfigs>,
  client: Client,
  { topics }: TopicHandlerDeps,
): Promise<ResponseInput<typeof DescribeConfigs>> {
  const byKey = topics.byKey();
  const results = [];
  for (const { resourceType, resourceName, configurationKeys: keys } of distinct(
    resources,
    (one) => `${one.resourceType} ${one.resourceName}`,
  )) {
    const topic = resourceType === TOPIC_RESOURCE ? byKey.get(resourceName) : undefined;
    const errorCode = resourceType === TOPIC_RESOURCE ? await errorOf(client, topic) : ErrorCode.NONE;
    const configs = (topic !== undefined && errorCode === 0 ? configsOf(topic) : [])
      .filter(({ name }) => !keys?.length || keys.includes(name))
      .map((config) => ({ ...config, readOnly: true, configSource: DYNAMIC_TOPIC_CONFIG }));
    results.push({ errorCode, resourceType, resourceName, configs });
  }
  return { results };
}

const READ_ONLY = 'RobustMQ streams are read-only for Kafka clients: publish over MQTT';

function refuseProduce(
  { acks, topicData }: RequestOf<typeof Produce>,
  { client }: RequestContext,
): ResponseInput<typeof Produce> | undefined {
  client.reader.reportRefused(`a Kafka client tried to produce. ${READ_ONLY}`);
  if (acks === 0) {
    client.reader.close(); // the only way to tell a producer that expects no response
    return undefined;
  }
  const refusal = ({ index }: { readonly index: number }) => ({
    index,
    errorCode: ErrorCode.POLICY_VIOLATION,
    baseOffset: -1,
    errorMessage: READ_ONLY,
  });
  return {
    responses: topicData.map(({ name, partitionData }) => ({ name, partitionResponses: partitionData.map(refusal) })),
  };
}
