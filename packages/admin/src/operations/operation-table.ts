// All operations. Each is a route of /api/v2, and needs a sample in test/operation-samples.ts.

import type { Operation } from './operation.js';
import { retainedMessageOperations } from './retained-messages.js';
import { storedMessageOperations } from './stored-messages.js';
import { watchedTopicOperations } from './watched-topics.js';

export const OPERATIONS: readonly Operation[] = [
  // one line for each resource
  ...retainedMessageOperations,
  ...storedMessageOperations,
  ...watchedTopicOperations,
];
