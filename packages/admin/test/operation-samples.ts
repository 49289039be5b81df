// A valid input for each operation, by name. operation-table.test.ts runs them against one shared node.

import { jest } from '@jest/globals';
import { AccessStore, BanStore, LossStore } from '@robustmq/mqtt-broker/access';
import { readStoredState, storeRevision } from '@robustmq/roles';
import type { DashboardFixture } from './dashboard-fixture.js';

interface Sample {
  readonly input: object;
  /** Replaces the effect, if that needs more than the fixture has, such as a Raft group. */
  readonly output?: object;
}

/** A function first creates what the operation needs. */
type Samples = Readonly<Record<string, Sample | ((api: DashboardFixture) => Promise<Sample>)>>;

const withRetained = (input: object) => async (api: DashboardFixture) => {
  await api.broker.broker.publish({ topicName: 'a/b', payload: Buffer.from('1'), qos: 1, retain: true });
  return { input };
};

const RETAINED_MESSAGES: Samples = {
  listRetainedMessages: withRetained({ limit: 1 }),
  getRetainedMessage: withRetained({ topic: 'a/b' }),
  deleteRetainedMessage: withRetained({ topic: 'a/b' }),
  deleteRetainedMessages: withRetained({ topicFilter: 'a/#' }),
};

const withStream = (input: object) => async (api: DashboardFixture) => {
  await api.whileTimePasses(api.broker.broker.streams.set(['logs logs/#']));
  await api.broker.broker.publish({ topicName: 'logs/1', payload: Buffer.from('1'), qos: 1 });
  return { input };
};

const STORED_MESSAGES: Samples = {
  listQueuedMessages: async (api) => {
    await api.broker.connect({ clientId: 'reader' });
    return { input: { clientId: 'reader' } };
  },
  listStreams: withStream({}),
  deleteMessages: async (api) => {
    const input = { topicFilter: 'gone/#' };
    const { body } = await api.call({ method: 'POST', path: '/messages/delete' }, input, { dryRun: true });
    return { input: { ...input, ...body.confirmWith } };
  },
  getStream: withStream({ name: 'logs' }),
  listStreamMessages: withStream({ name: 'logs', order: 'desc' }),
};

const withDeadLetter =
  (inputOf: (name: string, id: string | undefined) => Sample['input']) =>
  async ({ broker: test }: DashboardFixture): Promise<Sample> => {
    const worker = await test.broker.work('failing', 'bad', () => Promise.reject(new Error('bad')), {
      deliveriesMax: 1,
    });
    await test.broker.publish({ topicName: 'bad', payload: 'x', qos: 1 });
    await test.advance('1s');
    await worker.close();
    return { input: inputOf('failing', (await test.broker.queues.deadLetters('failing')).items[0]?.id) };
  };

async function withWatched(api: DashboardFixture, topicName: string): Promise<Sample> {
  api.broker.running.admin.silence.configure(['#']);
  await api.broker.broker.publish({ topicName, payload: Buffer.from('1'), qos: 0 });
  return { input: { topicFilter: topicName } };
}

const WATCHED_TOPICS: Samples = {
  listSilentTopics: { input: {} },
  listWatchedTopics: (api) => withWatched(api, 'watched/1'),
  getWatchedTopic: async (api) => {
    await withWatched(api, 'watched/1');
    return { input: { topic: 'watched/1' } };
  },
  forgetWatchedTopics: (api) => withWatched(api, 'watched/2'),
  resumeWatchedTopics: async (api) => {
    const sample = await withWatched(api, 'watched/3');
    await api.broker.running.admin.silence.forget('watched/3');
    return sample;
  },
};

/** The id has the characters that a URL must escape. */
const withClient =
  (input: object = {}) =>
  async ({ broker }: DashboardFixture) => {
    const clientId = `a/%ü ${broker.clock.wallTime()}`;
    const client = await broker.connect({ clientId, cleanStart: false, properties: { sessionExpiryInterval: 60 } });
    await client.subscribe('logs/#', { qos: 1 });
    return { input: { ...input, clientId } };
  };

async function withTrace(api: DashboardFixture): Promise<Sample> {
  const { body } = await api.call({ method: 'POST', path: '/traces' }, { type: 'topic', value: '#' });
  await api.broker.connect({ clientId: 'traced' });
  return { input: { traceId: body.id } };
}

const TRAFFIC: Samples = {
  getOverview: { input: {} },
  listAlarms: { input: {} },
  getStats: { input: {} },
  listListeners: { input: {} },
  getMetrics: { input: {} },
  getMetricsHistory: { input: { range: '24h' } },
  listClients: { input: { connected: true } },
  listQuotaAccounts: { input: {} },
  getClient: withClient(),
  listSessions: { input: { connected: true } },
  getSession: withClient(),
  disconnectClient: withClient(),
  deleteSession: withClient(),
  deleteSessions: { input: { clientIdPattern: 'retired-*' } },
  releaseSessions: { input: { usernamePattern: 'retired-*' } },
  rewindSession: async (api) => {
    await withStream({})(api);
    const sample = await withClient({ from: 'earliest' })(api);
    await withStream({})(api);
    return sample;
  },
  listSubscriptions: withClient({ matchTopic: 'logs/1' }),
  listClientSubscriptions: withClient(),
  listTopics: withRetained({}),
  listSubtopics: withRetained({ parent: 'a' }),
  getTopic: withRetained({ topic: 'a/b' }),
  getTopicHistory: { input: { topic: 'a/b' } },
  listLiveMessages: { input: { topicFilter: 'a/#' } },
  getMessageFlow: { input: {} },
  publish: { input: { topic: 'a/b', payload: '1' } },
  listTraces: { input: {} },
  startTrace: { input: { type: 'client', value: 'a' } },
  getTrace: withTrace,
  downloadTrace: withTrace,
  stopTrace: withTrace,
  deleteTrace: withTrace,
  listTraceEntries: withTrace,
  listEvents: { input: { limit: 2 } },
  getDiagnosis: withClient({ action: 'publish', topic: 'a' }),
};

const withUser = (input: object) => async (api: DashboardFixture) => {
  await new AccessStore(api.meta).setUser('ann', 'secret', { scram: 'none' });
  return { input };
};

async function withRuleSet({ meta }: DashboardFixture): Promise<Sample> {
  await new AccessStore(meta).setRules('open', ['allow all #']);
  return { input: { name: 'open' } };
}

async function withBan({ meta, broker: { clock } }: DashboardFixture): Promise<Sample> {
  const input = { kind: 'address', value: '10.0.0.0/8' } as const;
  await new BanStore(meta, clock).add({ ...input, reason: '', untilMs: undefined });
  return { input };
}

const ACCESS_CONTROL: Samples = {
  listUsers: { input: {} },
  createUser: { input: { username: 'bob', password: 'secret', scram: false } },
  getUser: withUser({ username: 'ann' }),
  setUser: withUser({ username: 'ann', role: 'view' }),
  generatePassword: { input: { username: 'pump' } },
  createUserBatch: { input: { usernames: ['pump-1', 'pump-2'] } },
  deleteUser: withUser({ username: 'ann' }),
  listRuleSets: { input: {} },
  createRuleSet: { input: { name: 'new', rules: ['allow all #'] } },
  setRuleSet: { input: { name: 'open', rules: ['allow all #'] } },
  getRuleSet: withRuleSet,
  deleteRuleSet: withRuleSet,
  listBans: { input: {} },
  createBan: { input: { kind: 'client', value: 'spammer', durationSeconds: 60 } },
  getBan: withBan,
  deleteBan: withBan,
  listAuditEntries: { input: { limit: 1 } },
  listLosses: { input: {} },
  confirmLosses: async ({ meta, broker: { clock } }) => {
    const loss = new LossStore(meta, clock).recording({ kind: 'metadata', why: 'a damaged log', atMs: 1 });
    await meta.transact({ when: [], then: [loss] });
    return { input: {} };
  },
  reloadConfiguration: { input: {} },
  reloadCluster: { input: {} },
  stopNode: async () => {
    jest.spyOn(process, 'kill').mockReturnValueOnce(true);
    return { input: { nodeId: 1 } };
  },
};

const withToken = (name: string) => async (api: DashboardFixture) => {
  await api.call({ method: 'POST', path: '/api-tokens' }, { name, role: 'view' });
  return { input: { id: name } };
};

const message = 'Done.';
const ofNode = (output: object = { message }) => ({ input: { nodeId: 2 }, output });
const ofBridge = { input: { name: 'cloud' }, output: { message } };
const member = { input: { nodeId: 4, address: 'node4:1228' }, output: { message } };

const STARTED_REASSIGNMENT = {
  message: 'Started.',
  reassignment: {
    message: 'All replicas are in place.',
    done: true,
    replicationFactor: 3,
    rebalancing: false,
    shardsToUpdate: 0,
    replicasToCopy: 0,
    bytesToCopy: 0,
    replicasToDelete: 0,
    blockedSegments: 0,
    unavailableNodeIds: [],
    nodes: [],
  },
};

/** The effects are tested in node-removal.test.ts, api-tokens.test.ts and end to end. */
const CLUSTER: Samples = {
  listBridges: { input: {} },
  getBridge: {
    input: { name: 'cloud' },
    output: {
      name: 'cloud',
      nodeId: 1,
      status: 'connected',
      oldestQueuedMessageAgeMs: 0,
      rejectedMessagesSinceStart: 0,
    },
  },
  retryBridge: ofBridge,
  resendDeadLetters: ofBridge,
  rejectHeldMessages: ofBridge,
  getBacklogs: { input: {} },
  listShareGroups: { input: {} },
  declareQueue: { input: { group: 'workers', topicFilter: 'jobs/#', consumers: ['*'] } },
  deleteQueue: async (api) => {
    await api.broker.broker.admin.shareGroups.declare({ group: 'unused', filter: 'jobs/#', consumers: [] });
    return { input: { group: 'unused' } };
  },
  listQueues: withDeadLetter(() => ({})),
  getQueueProblems: withDeadLetter(() => ({})),
  getQueueHistory: withDeadLetter((name) => ({ name })),
  getQueue: withDeadLetter((name) => ({ name })),
  addQueue: { input: { name: 'mail', topicFilter: 'mail/#', consumers: ['*'] } },
  removeQueue: withDeadLetter((name) => ({ name })),
  listRetryingJobs: withDeadLetter((name) => ({ name })),
  listDeadLetters: withDeadLetter((name) => ({ name })),
  getDeadLetter: withDeadLetter((name, id) => ({ name, id })),
  retryDeadLetters: withDeadLetter((name, id) => ({ name, ids: [id] })),
  dismissDeadLetters: withDeadLetter((name) => ({ name, all: true })),
  dismissAllDeadLetters: withDeadLetter(() => ({})),
  resendGroupDeadLetters: { input: { group: 'workers' }, output: { message } },
  assignBridgeQueue: { input: { name: 'old', to: 'cloud' }, output: { message } },
  deleteBridgeQueue: ofBridge,
  listNodes: { input: {} },
  getNode: { input: { nodeId: 1 } },
  drainNode: ofNode(),
  resumeNode: ofNode(),
  forgetNode: ofNode(),
  removeNode: ofNode({ message, done: true, removedFromMetadata: true }),
  decommissionNode: ofNode({ message, done: true, phase: 'done', segmentsLeftToMove: 0 }),
  getFaultTolerance: {
    input: {},
    output: {
      toleratedNodeFailures: 1,
      limitedBy: ['messages'],
      message,
      components: [],
      zones: [],
      recommendations: [],
      measuredAt: '2026-01-01T00:00:00Z',
      stale: false,
    },
  },
  rebalanceClients: { input: {}, output: { message, nodes: [{ nodeId: 1, disconnectedClients: 2 }] } },
  listSettings: { input: {} },
  getConfigHistory: { input: {} },
  getConfigRevision: async ({ meta }) => {
    await storeRevision(meta, await readStoredState(meta), {
      createdAtMs: 0,
      user: 'root',
      text: '',
      secrets: [],
      changed: [],
    });
    return { input: { revision: 1 } };
  },
  listMembers: { input: {}, output: { items: [], metadataBackend: 'etcd', message } },
  getMember: ofNode({ nodeId: 2, address: 'node2:1228', role: 'voter', status: 'healthy' }),
  addMember: member,
  updateMember: member,
  removeMember: ofNode(),
  transferLeadership: ofNode({ message, leaderNodeId: 2, changed: true }),
  getSnapshot: { input: {}, output: { filename: 'metadata.snapshot', content: [Buffer.from('1')] } },
  listJournalNodes: { input: {} },
  listJournalShards: { input: {} },
  getJournalNode: ofNode({
    nodeId: 2,
    online: true,
    draining: false,
    segmentReplicaCount: 0,
    shardsLedCount: 0,
    singleReplicaShardCount: 0,
    fullyReplicatedOnOtherNodes: true,
    filesAwaitingDeletion: 0,
    failedDisks: [],
  }),
  getJournalReplication: { input: {} },
  drainJournalNode: ofNode(),
  resumeJournalNode: ofNode(),
  removeJournalNode: ofNode(),
  getReassignment: { input: {} },
  setReplicationFactor: { input: { replicationFactor: 3 }, output: STARTED_REASSIGNMENT },
  rebalanceReplicas: { input: {}, output: STARTED_REASSIGNMENT },
  cancelReplicaRebalance: { input: {} },
  listBackups: { input: {} },
  getBackup: { input: { name: 'a' }, output: { name: 'a', createdAt: '2026-01-01T00:00:00Z', clusterId: '7f' } },
  getBackupStatus: { input: {} },
  startBackup: {
    input: {},
    output: { status: 'running', location: '/backup', host: 'a', startedAt: '2026-01-01T00:00:00Z', copiedBytes: 0 },
  },
  listTokens: { input: {} },
  createToken: { input: { name: 'deploy', role: 'view' } },
  getToken: withToken('current'),
  revokeToken: withToken('old'),
};

/** The fixture has no Kafka listener. tests/e2e/test/kafka-cluster.test.ts runs these operations. */
const KAFKA_GROUPS: Samples = {
  listKafkaGroups: { input: {} },
  getKafkaGroup: { input: { groupId: 'a' }, output: { groupId: 'a', state: 'Empty', members: [], partitions: [] } },
  resetKafkaGroup: { input: { groupId: 'a', to: 'earliest' }, output: { message: 'Done.', changes: [] } },
  deleteKafkaGroup: { input: { groupId: 'a' }, output: { message: 'Done.' } },
};

export const SAMPLES: Samples = {
  // one line for each resource
  ...ACCESS_CONTROL,
  ...CLUSTER,
  ...KAFKA_GROUPS,
  ...RETAINED_MESSAGES,
  ...STORED_MESSAGES,
  ...TRAFFIC,
  ...WATCHED_TOPICS,
};
