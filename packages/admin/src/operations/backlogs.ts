import { reportBacklogs } from '@robustmq/roles';
import * as z from 'zod';
import { BacklogSummary } from '../api-schemas/index.js';
import { defineOperation } from './operation.js';

const TIMEOUT_MS = 4_000;

export const getBacklogs = defineOperation({
  summary: 'Returns the sessions, queues and bridges with the largest and the oldest backlogs',
  method: 'GET',
  path: '/backlogs',
  role: 'view',
  needs: 'node',
  input: z.strictObject({}),
  output: BacklogSummary,
  run: async (_, { node }) => {
    const { items, unreachableNodes } = await reportBacklogs(node, TIMEOUT_MS);
    return { backlogs: items, unreachableNodes };
  },
});
