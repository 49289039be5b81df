// Mock API data for situations that are slow to set up with real servers, such as 100,000 clients, an unreachable node,
// or unusual names.
import type {
  Alarm,
  BrokerEvent,
  Client,
  ClientSummary,
  Diagnosis,
  MessageFlow,
  MetricsHistory,
  NodeSummary,
  Overview,
  Payload,
  SilentTopicList,
  StoredMessage,
  Topic,
  TopicHistory,
  TopicSummary,
  Trace,
  TraceEntry,
  WatchedTopic,
} from '@robustmq/admin/api';

export interface Scene {
  readonly overview: Overview;
  readonly clients: readonly ClientSummary[];
  /** Leaf topics only. */
  readonly topics: readonly TopicSummary[];
  readonly events: readonly BrokerEvent[];
  readonly flow: MessageFlow;
  readonly silent: SilentTopicList;
}

export type SceneName = 'garden' | 'crowd' | 'silent-node' | 'odd-names' | 'nobody';

export function sceneOf(name: SceneName, nowMs: number): Scene {
  const clients = CLIENTS[name];
  const topics = name === 'nobody' ? [] : topicsOf(name === 'odd-names' ? ODD_TOPICS : GARDEN_TOPICS, nowMs);
  const events = name === 'nobody' ? [] : eventsOf(nowMs);
  const [flow, silent] = [flowOf(name, clients, topics), silentOf(name, nowMs)];
  return { overview: overviewOf(name, clients, nowMs), clients, topics, events, flow, silent };
}

export const timeOf = (ms: number): string => new Date(ms).toISOString();

const textPayload = (data: string): Payload => ({
  data,
  encoding: 'utf8',
  sizeBytes: Buffer.byteLength(data),
  truncated: false,
});

const unreachableIn = (name: SceneName): Overview['unreachableNodes'] =>
  name === 'silent-node' ? [{ nodeId: 3, reason: 'no response within 2000 ms' }] : [];

// Clients

const client = (clientId: string, more: Partial<ClientSummary> = {}): ClientSummary => ({
  clientId,
  sessionNodeId: 1 + (clientId.length % 3),
  username: 'garden',
  remoteAddress: '10.1.0.17:51312',
  protocolVersion: '5.0',
  connected: more.deliveryState !== 'offline',
  deliveryState: 'caughtUp',
  publishedPerSecond: 0.8,
  deliveredPerSecond: 0,
  queuedMessages: 0,
  connectedAt: '2025-10-09T08:53:20.000Z',
  ...more,
});

const FEW = [
  client('app-9', { deliveryState: 'droppingMessages', queuedMessages: 10_000, deliveredPerSecond: 309 }),
  client('historian', { publishedPerSecond: 0, deliveredPerSecond: 18_214 }),
  client('hub', { publishedPerSecond: 1, deliveredPerSecond: 2102 }),
  client('logger', { deliveryState: 'offline', queuedMessages: 812 }),
  ...Array.from({ length: 8 }, (_, index) => client(`sensor-${index + 1}`)),
];

const ODD = [
  client('urn:uuid:7d1c0a52-94b7-4f0e-8f5e-1f0a7c2b9e11:living-room-tablet:with:a:very:long:name'.repeat(6)),
  client('مضخة-الحديقة', { deliveryState: 'offline', queuedMessages: 4 }),
  client('thermostat <b>7</b><script>alert(1)</script>'),
  client('..'),
  client('line\nend %2F & "quotes"'),
];

const CLIENTS: Readonly<Record<SceneName, readonly ClientSummary[]>> = {
  garden: FEW,
  'silent-node': FEW,
  'odd-names': ODD,
  crowd: [...FEW, ...Array.from({ length: 99_988 }, (_, index) => client(`meter-${String(index).padStart(6, '0')}`))],
  nobody: [],
};

export function clientOf(scene: Scene, id: string): Client | undefined {
  const row = scene.clients.find(({ clientId }) => clientId === id);
  if (!row) return undefined;
  return {
    ...row,
    keepAliveSeconds: 60,
    sessionExpirySeconds: 604_800,
    subscriptions: [
      { topicFilter: 'garden/#', qos: 1, noLocal: false },
      { topicFilter: '$share/workers/plant/+/state', qos: 0, noLocal: false },
    ],
    willMessage: { topic: `status/${id.slice(0, 20)}`, qos: 1, retain: true },
    recentEvents: scene.events.filter(({ clientId }) => clientId === id),
    unreachableNodes: [],
  };
}

// Topics

const GARDEN_TOPICS: readonly (readonly [string, string])[] = [
  ['garden/north/temperature', '21.4'],
  ['garden/north/humidity', '58'],
  ['garden/north/valve', 'open'],
  ['garden/south/temperature', '23.1'],
  ['plant/line-1/press-1/state', '{"temperature": 64.2, "pressure.bar": 4.1, "door": "closed"}'],
  ['plant/oven/zone-1', '180.5'],
  ['plant/oven/zone-2', '201.2'],
];

const ODD_TOPICS: readonly (readonly [string, string])[] = [
  ['/begins/with/nothing', '1'],
  ['invoice\u202efdp.exe', '12345678901234567890'],
  ['garden/مشتل/حرارة', '24.5'],
  [`${'urn:vendor:gateway:4f1c9a77:'.repeat(8)}/temperature`, '30.1'],
  ['<img src=x onerror=alert(1)>/%2F/..', '<script>alert(1)</script>'],
  [Array.from({ length: 40 }, (_, level) => level).join('/'), 'deep'],
];

const topicsOf = (topics: readonly (readonly [string, string])[], nowMs: number): TopicSummary[] =>
  topics.map(([topic, text], index) => ({
    topic,
    subtreeMessagesPerSecond: 0.5 + index / 4,
    estimatedSubtreeTopicCount: 1,
    hasSubtopics: false,
    lastPayload: textPayload(text),
    lastPublishedAt: timeOf(nowMs - 700 * (index + 1)),
    hasRetainedMessage: index % 2 === 0,
  }));

/** Returns the first level and the children of expanded branches, as the server would. */
export function expandedRows({ topics }: Scene, expanded: readonly string[]): TopicSummary[] {
  const rows = new Map<string, TopicSummary>();
  for (const leaf of topics) {
    const levels = leaf.topic.split('/');
    for (let depth = 1; depth <= levels.length; depth++) {
      if (depth > 1 && !expanded.includes(levels.slice(0, depth - 1).join('/'))) break;
      const topic = levels.slice(0, depth).join('/');
      const before = rows.get(topic);
      if (depth === levels.length) rows.set(topic, { ...leaf, hasSubtopics: before?.hasSubtopics ?? false });
      else {
        const subtreeMessagesPerSecond = (before?.subtreeMessagesPerSecond ?? 0) + leaf.subtreeMessagesPerSecond;
        const estimatedSubtreeTopicCount = (before?.estimatedSubtreeTopicCount ?? 0) + 1;
        rows.set(topic, {
          hasRetainedMessage: false,
          ...before,
          topic,
          subtreeMessagesPerSecond,
          estimatedSubtreeTopicCount,
          hasSubtopics: true,
        });
      }
    }
  }
  return [...rows.values()];
}

const lastMessages = ({ topics }: Scene): StoredMessage[] =>
  topics.flatMap(({ topic, lastPayload: payload, lastPublishedAt: publishedAt }) =>
    payload && publishedAt ? { topic, payload, publishedAt, publisherClientId: 'sensor-1', qos: 1, retain: true } : [],
  );

export function topicOf(scene: Scene, topic: string): Topic {
  const last = lastMessages(scene).find((message) => message.topic === topic);
  return { topic, messagesPerSecond: last ? 1 : 0, lastMessage: last, retainedMessage: last, unreachableNodes: [] };
}

/** The contents of every queue and stream: 60 messages, of which the first is binary and the second is truncated. */
export function storedMessagesOf(scene: Scene): StoredMessage[] {
  const special: Payload[] = [
    { data: '/wAQ/g==', encoding: 'base64', sizeBytes: 4, truncated: false },
    { data: 'x'.repeat(16_384), encoding: 'utf8', sizeBytes: 20_000, truncated: true },
  ];
  return Array.from({ length: 10 }, () => lastMessages(scene).slice(0, 6))
    .flat()
    .map((message, index) => ({ ...message, payload: special[index] ?? message.payload }));
}

export const watchedTopicsOf = ({ topics }: Scene): WatchedTopic[] =>
  topics.map(({ topic, lastPublishedAt }, index) =>
    index % 2 === 0
      ? { topic, state: 'watched', maxSilenceSeconds: 5400, limitSource: 'configured', lastPublishedAt }
      : { topic, state: 'learning', usualIntervalSeconds: 30, lastPublishedAt },
  );

function silentOf(name: SceneName, nowMs: number): SilentTopicList {
  const [clients, topics] = name === 'odd-names' ? [ODD, ODD_TOPICS] : [FEW.slice(2, 4), GARDEN_TOPICS.slice(0, 3)];
  const rows = topics.map(([topic], index) => ({
    topic,
    lastPublishedAt: timeOf(nowMs - 18_720_000),
    silentSeconds: 18_720,
    maxSilenceSeconds: 240,
    message: `silent for 5 h 12 min; usual interval 30 s, ${index === 1 ? 'configured limit 4' : 'longest gap 2'} min`,
  }));
  const items = clients.map(({ clientId }, index) => {
    const own = rows.filter((_, at) => at % clients.length === index);
    return { publisherClientId: clientId, topicCount: own.length, topics: own };
  });
  return {
    message: `${rows.length} of 212 watched topics are silent`,
    notes: ['31 topics are not watched yet.'],
    items,
    silentWatchedTopicCount: rows.length,
    state: 'watching',
    unreachableNodes: unreachableIn(name),
  };
}

// Events

const eventsOf = (nowMs: number): BrokerEvent[] =>
  (
    [
      ['dropped', 'app-9', 'garden/north/temperature', '3 messages were dropped for app-9: its queue is full.'],
      [
        'refused',
        'sensor-8',
        'plant/secret/recipe',
        'sensor-8 may not publish to plant/secret/recipe: rule 2 of 10-devices denies it.',
      ],
      ['connected', 'app-9', undefined, 'app-9 connected from 10.2.7.31 to node 1.'],
      [
        'disconnectedByBroker',
        'greenhouse-controller-building-7-floor-2-row-14-soil-sensor-0042',
        undefined,
        'It was closed.',
      ],
      ['topicSilent', 'hub', 'garden/north/valve', 'garden/north/valve of hub is silent: no message for 4 min.'],
      ['disconnected', 'logger', undefined, 'logger disconnected. It has a session, so its messages are queued.'],
    ] as const
  ).map(([type, clientId, topic, message], index) => {
    const at = timeOf(nowMs - 60_000 * index);
    return {
      id: `1-${index}`,
      firstOccurredAt: at,
      lastOccurredAt: at,
      occurrences: 1,
      type,
      nodeId: 1,
      clientId,
      topic,
      message,
    };
  });

export const DIAGNOSIS: Diagnosis = {
  message: 'Its queue is full. app-9 reads more slowly than its topics are published.',
  recentEvents: eventsOf(Date.UTC(2026, 11, 22, 2, 16)).slice(0, 1),
  checks: [
    { result: 'passed', name: 'app-9 is connected', message: 'To node 1, as user app, from 10.2.7.31.' },
    { result: 'passed', name: 'Rule 5 allows it', message: 'allow subscribe user=app garden/# in 20-apps' },
    {
      result: 'failed',
      name: 'Its queue is full',
      message: '10,000 of 10,000 messages wait. The next one is dropped.',
    },
  ],
  recommendations: [
    { message: 'For short bursts a longer queue is enough:', command: 'mqtt.limits.max_queued_messages = 50000' },
  ],
  unreachableNodes: [],
};

// History and traces

/** Returns a history with a daily cycle. */
export function historyBetween(sinceMs: number, nowMs: number): TopicHistory {
  const points = Array.from({ length: 200 }, (_, index) => {
    const mean = 20 + 4 * Math.sin(index / 32);
    return { time: timeOf(nowMs - ((199 - index) * (nowMs - sinceMs)) / 200), mean, min: mean - 0.4, max: mean + 0.4 };
  });
  return { points, messageCount: 86_400, sampled: false };
}

export const TRACE: Trace = {
  id: 'trace-1',
  type: 'client',
  value: 'sensor-1',
  includePayloads: true,
  expiresAt: timeOf(Date.now() + 3_000_000),
};

export const traceOf = (nowMs: number): TraceEntry[] =>
  (
    [
      ['inbound', 'CONNECT, MQTT 5.0, clean start, keep alive 60 s'],
      ['internal', 'user garden is allowed by 10-devices'],
      ['outbound', 'CONNACK, success'],
      ['inbound', 'PUBLISH garden/north/temperature, QoS 1, 4 bytes'],
    ] as const
  ).map(([direction, message], index) => ({
    id: `1-${index}`,
    time: timeOf(nowMs - 100 * (4 - index)),
    nodeId: 1,
    direction,
    clientId: 'sensor-1',
    message,
    payload: index === 3 ? textPayload('21.4') : undefined,
  }));

// The overview

function overviewOf(name: SceneName, clients: readonly ClientSummary[], nowMs: number): Overview {
  const connected = clients.filter((one) => one.connected).length;
  const roles = ['meta', 'journal', 'broker'];
  const ready = (nodeId: number): NodeSummary => ({
    nodeId,
    status: 'ready',
    roles,
    version: '1.4.0',
    connectedClients: Math.ceil(connected / 3),
    cpuUsageCores: nodeId / 8,
    residentMemoryBytes: 200 * 2 ** 20,
    fullestDiskUsageRatio: 0.4 + nodeId / 100,
  });
  const unreachable: NodeSummary = { nodeId: 3, status: 'unreachable', message: 'unreachable', roles };
  return {
    measuredAt: timeOf(nowMs),
    alarms: name === 'silent-node' ? ALARMS : [],
    metrics: {
      connectedClients: connected,
      publishedPerSecond: clients.length && 18_214,
      deliveredPerSecond: clients.length && 41_030,
      slowestNodeMeanPubackLatencyMs: clients.length ? 2.9 : null,
    },
    offlineSessions: clients.length - connected,
    silentWatchedTopicCount: name === 'silent-node' ? 3 : undefined,
    nodes: name === 'nobody' ? [ready(1)] : [ready(1), ready(2), name === 'silent-node' ? unreachable : ready(3)],
    unreachableNodes: unreachableIn(name),
    respondingNodeId: 1,
    clusterName: 'robustmq',
    respondingNodeListeners: ['mqtt://127.0.0.1:1883'],
    respondingNodeCommandFlags: '--config /etc/robustmq/robust-server.toml',
    clientAuthenticationSummary: 'anonymous from this machine; remote clients need a user',
  };
}

export const metricsHistoryOf = ({ overview: { metrics, measuredAt } }: Scene): MetricsHistory => ({
  intervalSeconds: 5,
  points: Array.from({ length: 180 }, (_, index) => ({
    ...metrics,
    time: timeOf(Date.parse(measuredAt) - 5000 * (179 - index)),
    publishedPerSecond: (metrics.publishedPerSecond ?? 0) * (1 + Math.sin(index / 9) / 20),
    deliveredPerSecond: (metrics.deliveredPerSecond ?? 0) * (1 + Math.sin(index / 7) / 20),
  })),
  recentlyStartedNodes: [],
  unreachableNodes: [],
});

const ALARMS: Alarm[] = [
  {
    id: 'node-3-unreachable',
    severity: 'critical',
    message: 'Node 3 is unreachable since 02:14',
    details:
      'Its clients moved to nodes 1 and 2, and no data is lost. If one more node fails, the cluster loses its quorum.',
    recommendations: [
      { message: 'Check that its machine is running.', command: 'ssh 10.1.0.13 systemctl status robustmq' },
      { message: 'If it is not running, start it. It catches up automatically.' },
    ],
  },
  {
    id: 'client-app-9-dropping',
    severity: 'warning',
    message: 'app-9 loses 3 messages a second',
    details: 'It reads more slowly than its topics are published.',
    recommendations: [],
    clientId: 'app-9',
  },
  { id: 'silent-topics', severity: 'warning', message: '3 topics are silent', recommendations: [] },
];

function flowOf(name: SceneName, clients: readonly ClientSummary[], topics: readonly TopicSummary[]): MessageFlow {
  const firstLevels = [...new Set(topics.map(({ topic }) => topic.split('/')[0] ?? ''))].slice(0, 4);
  const publishers = clients.filter((one) => one.publishedPerSecond && one.deliveryState === 'caughtUp').slice(0, 6);
  const subscribers = clients.filter((one) => one.deliveredPerSecond || one.deliveryState !== 'caughtUp').slice(0, 5);
  const firstCaughtUp = subscribers.findIndex(({ deliveryState }) => deliveryState === 'caughtUp');
  const edges = (ends: readonly ClientSummary[], messagesPerSecond: number) =>
    ends.map(({ clientId }, index) => ({
      clientId,
      topic: firstLevels[index % firstLevels.length] ?? '',
      messagesPerSecond,
    }));
  return {
    topicFilter: '#',
    publishers: publishers.map(({ clientId }) => ({ clientId, messagesPerSecond: 400 })),
    otherPublishers: { clientCount: Math.max(0, clients.length - publishers.length), messagesPerSecond: 100 },
    topics: firstLevels.map((topic) => ({ topic, messagesPerSecond: 600 })),
    subscribers: subscribers.map(({ clientId, deliveryState, queuedMessages }, index) => ({
      clientId,
      ...(index === firstCaughtUp && { shareGroup: { queue: 'workers', memberCount: 12 } }),
      messagesPerSecond: 300,
      deliveryState,
      queuedMessages,
      droppedWhileOffline: false,
    })),
    otherSubscribers: { clientCount: 0, messagesPerSecond: 0 },
    publishEdges: edges(publishers, 400),
    deliveryEdges: edges(subscribers, 300),
    unreachableNodes: unreachableIn(name),
  };
}
