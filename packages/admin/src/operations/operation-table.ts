// All operations, by their id in OpenAPI. Each is a route of /api/v2, and needs a sample in test/operation-samples.ts.

import { accessRuleOperations } from './access-rules.js';
import { listAuditEntries } from './audit-entries.js';
import { getBacklogs } from './backlogs.js';
import { backupOperations } from './backups.js';
import { banOperations } from './bans.js';
import { bridgeOperations } from './bridges.js';
import { clientOperations } from './clients.js';
import { lossOperations } from './data-losses.js';
import { deadLetterOperations } from './dead-letters.js';
import { decommissionNode } from './decommission.js';
import { getDiagnosis } from './diagnosis.js';
import { deleteMessages } from './erasure.js';
import { listEvents } from './events.js';
import { getFaultTolerance } from './fault-tolerance.js';
import { journalOperations } from './journal.js';
import { kafkaGroupOperations } from './kafka-groups.js';
import { memberOperations } from './members.js';
import { getMessageFlow } from './message-flow.js';
import { nodeLifecycleOperations } from './node-lifecycle.js';
import { nodeOperations } from './nodes.js';
import type { Operation } from './operation.js';
import { overviewOperations } from './overview.js';
import { publish } from './publish.js';
import { queueStatusOperations } from './queue-status.js';
import { queueOperations } from './queues.js';
import { listQuotaAccounts } from './quotas.js';
import { replicationOperations } from './replication.js';
import { retainedMessageOperations } from './retained-messages.js';
import { rewindSession } from './rewind.js';
import { shareGroupOperations } from './share-groups.js';
import { storedSettingsOperations } from './stored-config-operations.js';
import { storedMessageOperations } from './stored-messages.js';
import { subscriptionOperations } from './subscriptions.js';
import { tokenOperations } from './tokens.js';
import { getTopicHistory } from './topic-history.js';
import { topicOperations } from './topics.js';
import { traceOperations } from './traces.js';
import { userOperations } from './users.js';
import { watchedTopicOperations } from './watched-topics.js';

export const OPERATIONS: Readonly<Record<string, Operation>> = {
  ...overviewOperations,
  ...clientOperations,
  rewindSession,
  listQuotaAccounts,
  ...subscriptionOperations,
  ...shareGroupOperations,
  ...queueStatusOperations,
  ...queueOperations,
  ...deadLetterOperations,
  getBacklogs,
  ...topicOperations,
  getTopicHistory,
  getMessageFlow,
  publish,
  ...traceOperations,
  listEvents,
  getDiagnosis,
  ...retainedMessageOperations,
  ...storedMessageOperations,
  deleteMessages,
  ...watchedTopicOperations,
  ...userOperations,
  ...accessRuleOperations,
  ...banOperations,
  listAuditEntries,
  ...lossOperations,
  ...nodeLifecycleOperations,
  ...storedSettingsOperations,
  ...bridgeOperations,
  ...kafkaGroupOperations,
  ...nodeOperations,
  decommissionNode,
  getFaultTolerance,
  ...memberOperations,
  ...journalOperations,
  ...replicationOperations,
  ...backupOperations,
  ...tokenOperations,
};
