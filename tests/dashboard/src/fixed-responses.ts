// The mock responses that are the same in every scene, by route. Each is validated against its schema.
import * as api from '@robustmq/admin/api';
import type { output, ZodType } from 'zod';
import { DIAGNOSIS, TRACE } from './scenes.js';

export const checked = <Schema extends ZodType<object>>(schema: Schema, body: output<Schema>): object =>
  schema.parse(body);

const AT = '2026-12-22T02:09:00.000Z';
const LOCATION = '/var/backups/robustmq';
const NODES = [1, 2, 3];

const QUEUE: api.Queue = {
  name: 'workers',
  state: 'active',
  subscription: '$share/workers/jobs/#',
  topicFilter: 'jobs/#',
  strategy: 'round_robin',
  maxDeliveries: 10,
  jobs: { waiting: 310, waitingIsEstimated: false, running: 16, retrying: 3 },
  deadLetters: 2,
  deadLettersIncomplete: false,
  oldestJobAgeMs: 90_000,
  acknowledgedPerSecond: 20,
  connectedWorkerCount: 1,
  workers: [{ clientId: 'worker-2', nodeId: 1, connected: true, inflightMessages: 16 }],
  warnings: [],
};

const RULE_PREVIEW = checked(api.RuleSetPreview, {
  dryRun: true,
  message: 'Clients would lose 1 permission.',
  wouldDelete: {},
  permissionChanges: [
    {
      clientId: 'hub',
      nodeId: 1,
      change: 'lost',
      action: 'subscribe',
      topic: 'garden/#',
      message: 'hub would no longer be allowed to read garden/#.',
    },
  ],
  omittedChangeCount: 0,
  unreachableNodes: [],
});

const REWIND: api.Rewind = {
  message: 'It is rewound.',
  rewound: true,
  sessionNodeId: 1,
  from: '2026-11-24T14:00:00+01:00',
  messageCount: 5030,
  messageCountIsExact: true,
  warnings: [`"<img src=x onerror=alert(1)>/${'x'.repeat(150)}" is not rewound: no stream stores its topics.`],
};

const preview = (message: string, wouldDelete: Record<string, number> = {}) =>
  checked(api.Preview, { dryRun: true, message, wouldDelete });
const DEAD_LETTER = {
  id: 'job-1',
  topic: 'jobs/mail',
  attempts: 10,
  failedAt: '2026-01-05T10:00:00.000Z',
  reason: '<b>no such address</b>',
};

const DONE = checked(api.Result, { message: 'Done.' });
const USER = checked(api.CurrentUser, { username: 'ann', role: 'admin', serverVersion: '1.4.0' });

export const RUNNING_BACKUP: api.BackupRun = {
  status: 'running',
  location: LOCATION,
  host: 'plant-1',
  startedAt: AT,
  copiedBytes: 2048,
};

const ACCESS = {
  'GET /whoami': USER,
  'POST /login': USER,
  'GET /users': checked(api.UserList, {
    items: ([['ann', 'admin'], ['مضخة'], ['meters'], ['tom', 'view']] as const).map(
      ([username, role]): api.User => ({
        username,
        role,
        scramStatus: 'enabled',
        hasPassword: true,
        claims: username === 'meters' ? { tenant: 'acme' } : {},
        revision: 1,
      }),
    ),
  }),
  'PUT /users/{username}': DONE,
  'GET /authorization/rules': checked(api.RuleSetList, {
    rulesFromConfigFile: ['allow all public/#'],
    items: [
      { name: '10-devices', rules: ['deny all plant/secret/#', 'allow publish user=garden garden/#'], revision: 7 },
      { name: '20-apps', rules: ['allow subscribe user=billing meter/#'], revision: 9 },
    ],
    decisionIfNoRuleMatches: 'deny',
    deniesOnceAnyRuleExists: false,
  }),
  'PUT /authorization/rules/{name}': DONE,
  'PUT /authorization/rules/{name} dryRun': RULE_PREVIEW,
  'GET /bans': checked(api.BanList, {
    items: [
      { kind: 'client', value: 'sensor-99', expiresAt: AT, reason: 'sends invalid packets' },
      { kind: 'address', value: '10.4.0.0/16', reason: '60 wrong passwords' },
    ],
  }),
  'GET /api-tokens': checked(api.ApiTokenList, {
    items: [{ id: 'grafana', name: 'grafana', role: 'view', createdAt: AT, createdBy: 'ann', expired: false }],
  }),
  'POST /api-tokens': checked(api.CreatedApiToken, {
    id: 'ci',
    name: 'ci',
    role: 'view',
    createdAt: AT,
    createdBy: 'ann',
    expired: false,
    token: 'the-secret',
  }),
  'GET /audit': checked(api.AuditEntryList, {
    items: [
      { id: '2', createdAt: AT, user: 'ann', sourceHost: '10.1.0.4', message: 'banned the address 10.4.0.0/16' },
      { id: '1', createdAt: AT, user: 'root', sourceHost: 'plant-2', message: 'drained node 2' },
    ],
  }),
};

const CLUSTER = {
  'GET /cluster/members': checked(api.MemberList, {
    items: NODES.map(
      (nodeId): api.Member => ({
        nodeId,
        address: `10.1.0.1${nodeId}:1228`,
        role: nodeId === 2 ? 'leader' : 'voter',
        status: 'healthy',
        raftLogLagEntries: 0,
      }),
    ),
    metadataBackend: 'embedded',
    leaderNodeId: 2,
    quorum: { available: true, voterCount: 3, requiredVoterCount: 2, healthyVoterCount: 3, toleratedVoterFailures: 1 },
    message: 'Node 2 is the leader. 3 of 3 voters are healthy.',
  }),
  'GET /cluster/fault-tolerance': checked(api.FaultTolerance, {
    toleratedNodeFailures: 0,
    limitedBy: ['messages'],
    message: 'The cluster tolerates no node failure, limited by message replicas.',
    components: [
      { name: 'metadata', available: true, toleratedNodeFailures: 1, message: '3 of 3 voters are available.' },
      { name: 'messages', available: true, toleratedNodeFailures: 0, message: 'Messages have 1 replica.' },
    ],
    zones: [{ zone: 'east', nodeIds: NODES, survivesLoss: false }],
    recommendations: [{ message: 'Raise the factor.', command: 'robust-server journal set-replication-factor 3' }],
    measuredAt: '2026-01-01T00:00:00.000Z',
    stale: false,
  }),
  'GET /journal/nodes': checked(api.JournalNodeList, {
    items: NODES.map((nodeId) => ({
      nodeId,
      online: nodeId < 3,
      draining: false,
      segmentReplicaCount: 41,
      shardsLedCount: 3,
      singleReplicaShardCount: 0,
      fullyReplicatedOnOtherNodes: true,
      filesAwaitingDeletion: 0,
      failedDisks: [],
    })),
  }),
  'GET /journal/replication': checked(api.JournalReplication, {
    highestReplicationFactor: 3,
    worstShardAvailableReplicas: 2,
    underReplicatedSegments: 4,
  }),
  'GET /bridges': checked(api.BridgeList, {
    items: [
      {
        name: 'head-office',
        nodeId: 1,
        status: 'connected',
        oldestQueuedMessageAgeMs: 0,
        rejectedMessagesSinceStart: 0,
      },
      {
        name: 'weather',
        nodeId: 2,
        status: 'retrying',
        retryInMs: 12_000,
        oldestQueuedMessageAgeMs: 184_000,
        rejectedMessagesSinceStart: 3,
        lastError: 'connect ECONNREFUSED 192.0.2.7:8883',
      },
    ],
    orphanedQueues: [],
    unreachableNodes: [],
  }),
  'GET /quotas': checked(api.QuotaAccountList, {
    items: [
      {
        quota: 'devices',
        per: 'user',
        account: 'pump <b>7</b>',
        nodeId: 1,
        limits: [{ limit: 'stored_per_day', allowed: 2 ** 20, used: 2 ** 20, state: 'refused', exceededSince: AT }],
      },
    ],
    quotas: ['devices'],
    total: 1,
    unreachableNodes: [],
  }),
  'GET /losses': checked(api.DataLossList, {
    items: [
      {
        type: 'deletedMessages',
        detectedAt: AT,
        message: '500 messages of "$share/workers/jobs/#": the session expired',
        details: 'the session expired',
        cause: 'sessionExpired',
        messageCount: 500,
        messageCountIsExact: true,
        queues: [{ name: '$share/workers/jobs/#', messageCount: 500 }],
      },
    ],
  }),
  'GET /backups': checked(api.BackupList, {
    items: [{ name: '2026-12-22T02-09-00Z', createdAt: AT, clusterId: '7f', sizeBytes: 5_000_000 }],
    location: LOCATION,
    respondingNodeId: 1,
    warnings: [],
  }),
  'GET /backups/status': checked(api.BackupProgress, {}),
  'POST /backups dryRun': preview(`A backup would be created in ${LOCATION}.`),
  'POST /backups': checked(api.BackupRun, RUNNING_BACKUP),
  'GET /configs/revisions': checked(api.ConfigHistory, {
    currentRevision: 3,
    items: [
      { revision: 3, createdAt: AT, user: 'ann', changedSettings: ['mqtt.auth.order'], rollbackTo: 1 },
      { revision: 2, createdAt: '2026-01-05T09:30:00.000Z', user: 'root', changedSettings: ['mqtt.auth.order'] },
      {
        revision: 1,
        createdAt: '2026-01-02T08:00:00.000Z',
        user: 'root',
        changedSettings: ['mqtt.acl.rules', 'bridges.cloud'],
      },
    ],
    brokers: [
      { nodeId: 1, source: 'stored', revision: 3, restartRequired: [], withheldBridges: {} },
      { nodeId: 2, source: 'stored', revision: 3, restartRequired: ['mqtt.auth.order'], withheldBridges: {} },
      { nodeId: 4, source: 'stored', revision: 2, restartRequired: [], withheldBridges: {} },
    ],
    unreachableNodes: [],
  }),
  'GET /configs': checked(api.SettingList, {
    respondingNodeId: 1,
    items: [
      { key: 'data_path', value: '"/var/lib/robustmq"', source: 'robust-server.toml, line 1' },
      { key: 'mqtt.acl.default', value: '"deny"', source: 'ROBUSTMQ_MQTT_ACL_DEFAULT' },
    ],
  }),
};

const MESSAGES = {
  'GET /streams': checked(api.StreamList, {
    items: ['garden', 'plant'].map(
      (name): api.Stream => ({
        name,
        topicFilter: `${name}/#`,
        state: 'active',
        storageType: 'strict',
        retentionSeconds: 30 * 86_400,
        retentionBytes: 2 ** 30,
        messageCount: 60,
        sizeBytes: 24_000,
        sizeIsEstimated: name === 'plant',
        firstOffset: 0,
        nextOffset: 60,
        oldestMessageAt: AT,
      }),
    ),
    pendingConfigChanges: [
      { nodeId: 1, changes: ['add logs'], message: 'node 3 has a different stream configuration' },
    ],
    unreachableNodes: [],
  }),
  'GET /queues': checked(api.QueueList, { items: [QUEUE], unreachableNodes: [] }),
  'GET /queues/{name}': checked(api.Queue, QUEUE),
  'GET /queue-problems': checked(api.QueueProblems, {
    withoutWorkers: { queues: [], hasMore: false },
    withDeadLetters: { queueCount: 1, firstQueue: 'workers', deadLetters: 2 },
    unreachableNodes: [],
  }),
  'GET /queues/{name}/dead-letters': checked(api.DeadLetterList, {
    items: [DEAD_LETTER, { ...DEAD_LETTER, id: 'job-2' }],
    total: 2,
  }),
  'GET /queues/{name}/dead-letters/{id}': checked(api.DeadLetter, {
    ...DEAD_LETTER,
    payload: { data: '<img src=x onerror=alert(1)>', encoding: 'utf8', sizeBytes: 28, truncated: false },
  }),
  'POST /queues/{name}/retry dryRun': preview('1 dead letter would return to the queue workers.'),
  'POST /queues/{name}/retry': DONE,
  'POST /queues/{name}/dismiss dryRun': {
    ...preview('2 dead letters of the queue workers would be deleted.'),
    confirmWith: { beforeOffset: 7 },
  },
  'GET /queues/{name}/retrying': checked(api.RetryingJobList, {
    items: [
      { id: 'job-3', topic: 'jobs/mail', attempt: 4, dueAt: DEAD_LETTER.failedAt, lastError: '<i>timed out</i>' },
    ],
    total: 1,
  }),
  'POST /queues/{name}/dismiss': DONE,
  'GET /share-groups': checked(api.ShareGroupList, {
    items: [
      {
        subscription: '$share/audit/jobs/#',
        group: 'audit',
        topicFilter: 'jobs/#',
        strategy: 'hash_topic',
        ackTimeoutMs: 30_000,
        maxDeliveries: 5,
        memberCount: 1,
        connectedMemberCount: 0,
        members: [{ clientId: 'worker-1', nodeId: 1, connected: false, inflightMessages: 0 }],
        backlogMessages: 12_400,
        backlogIsEstimated: true,
        oldestMessageAgeMs: 90_000,
        declared: false,
        acknowledgedPerSecond: 0,
        deadLetters: 5,
        resendingDeadLetters: false,
      },
    ],
    unreachableNodes: [],
  }),
  'GET /kafka/groups': checked(api.KafkaGroupList, {
    enabled: true,
    items: [
      {
        groupId: `<b>clickhouse</b>-${'x'.repeat(60)}`,
        state: 'Stable',
        lagSeconds: 0,
        members: [{ memberId: 'm', clientId: 'ClickHouse', host: '10.0.0.7' }],
        partitions: [
          { stream: 'garden', partition: 0, memberId: 'm', committedOffset: 60, endOffset: 60, lagSeconds: 0 },
        ],
      },
      {
        groupId: 'lake',
        state: 'Empty',
        lagSeconds: 754,
        members: [],
        partitions: [
          { stream: 'plant', partition: 0, committedOffset: 12, endOffset: 60, offsetLag: 48, lagSeconds: 754 },
          { stream: 'plant', partition: 1, endOffset: 60 },
        ],
      },
    ],
  }),
  'POST /kafka/groups/{groupId}/reset dryRun': preview(
    'The group lake would resume at offset 7 of plant (2 partitions).',
  ),
  'POST /kafka/groups/{groupId}/reset': DONE,
  'DELETE /kafka/groups/{groupId} dryRun': preview('The group lake and its 1 committed offset would be deleted.'),
  'DELETE /kafka/groups/{groupId}': DONE,
  'GET /retained-messages': checked(api.RetainedMessageList, { items: [], total: 812 }),
  'POST /publish': checked(api.PublishResult, {
    message: 'Delivered to 1 client, queued for 1.',
    delivered: 1,
    queued: 1,
    dropped: 0,
    subscribers: [
      { clientId: 'logger', nodeId: 2, outcome: 'queued', details: 'it is offline' },
      { clientId: 'hub', nodeId: 1, outcome: 'delivered' },
    ],
    unreachableNodes: [],
  }),
  'DELETE /watched-topics dryRun': preview('The alarms and learned limits of 1 topic would be deleted.'),
  'DELETE /watched-topics': DONE,
  'DELETE /sessions/{clientId} dryRun': preview('812 queued messages would be deleted.', { queuedMessages: 812 }),
  'DELETE /sessions/{clientId}': DONE,
  'DELETE /clients/{clientId} dryRun': preview('This would delete 40 queued messages.', { queuedMessages: 40 }),
  'POST /bans dryRun': preview('This would delete 41 queued messages.', { queuedMessages: 41 }),
  'POST /bans': DONE,
  'POST /configs/reload dryRun': preview('This would expire 42 stored messages.', { streamMessages: 42 }),
  'POST /sessions/{clientId}/rewind dryRun': checked(api.RewindPreview, {
    ...REWIND,
    dryRun: true,
    rewound: false,
    wouldDelete: {},
    message: '"hub" would receive 5,030 messages of invoice\u202efdp/<b>/#.',
  }),
  'POST /sessions/{clientId}/rewind': checked(api.Rewind, REWIND),
  'GET /diagnosis': checked(api.Diagnosis, DIAGNOSIS),
  'GET /traces': checked(api.TraceList, { items: [TRACE], unreachableNodes: [] }),
};

export const FIXED_RESPONSES: Readonly<Record<string, object>> = Object.assign({}, ACCESS, CLUSTER, MESSAGES);
