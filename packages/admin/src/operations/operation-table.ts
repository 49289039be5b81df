// All operations. Each is a route of /api/v2, and needs a sample in test/operation-samples.ts.

import { accessRuleOperations } from './access-rules.js';
import { listAuditEntries } from './audit-entries.js';
import { backupOperations } from './backups.js';
import { banOperations } from './bans.js';
import { bridgeOperations } from './bridges.js';
import { lossOperations } from './data-losses.js';
import { journalOperations } from './journal.js';
import { memberOperations } from './members.js';
import { nodeLifecycleOperations } from './node-lifecycle.js';
import { nodeOperations } from './nodes.js';
import type { Operation } from './operation.js';
import { retainedMessageOperations } from './retained-messages.js';
import { storedMessageOperations } from './stored-messages.js';
import { tokenOperations } from './tokens.js';
import { userOperations } from './users.js';
import { watchedTopicOperations } from './watched-topics.js';

export const OPERATIONS: readonly Operation[] = [
  // one line for each resource
  ...retainedMessageOperations,
  ...storedMessageOperations,
  ...watchedTopicOperations,
  ...userOperations,
  ...accessRuleOperations,
  ...banOperations,
  listAuditEntries,
  ...lossOperations,
  ...nodeLifecycleOperations,
  ...bridgeOperations,
  ...nodeOperations,
  ...memberOperations,
  ...journalOperations,
  ...backupOperations,
  ...tokenOperations,
];
