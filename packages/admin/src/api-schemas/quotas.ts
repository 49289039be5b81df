import * as z from 'zod';
import { listOf, nodeId, timestamp, total, unreachableNodes } from './common-fields.js';

export const QuotaUsage = z.object({
  limit: z.string().describe('The setting, such as `messages_per_second` or `stored_per_day`.'),
  allowed: z.number().describe('Its value. A size is in bytes.'),
  used: z.number().describe('In the same unit. A rate is the mean of the last 10 to 20 seconds.'),
  state: z
    .enum(['ok', 'delayed', 'refused'])
    .describe('Whether the limit has delayed or refused a request in the last 30 seconds.'),
  exceededSince: timestamp.optional().describe('Absent in the state `ok`.'),
});
export type QuotaUsage = z.infer<typeof QuotaUsage>;

export const QuotaAccount = z.object({
  quota: z.string(),
  per: z.string().describe('Who shares the account: `user`, `client`, `all` or `claim.NAME`.'),
  account: z
    .string()
    .describe('The user name, client id or value of the claim. Empty for `all`, and for clients that have none.'),
  nodeId: nodeId.describe('Each broker has its own accounts.'),
  limits: z.array(QuotaUsage).describe('The limit that is exceeded, or else nearest, comes first.'),
});
export type QuotaAccount = z.infer<typeof QuotaAccount>;

export const QuotaAccountList = listOf(QuotaAccount).extend({
  quotas: z.array(z.string()).describe('The names of all quotas.'),
  total,
  unreachableNodes,
});
export type QuotaAccountList = z.infer<typeof QuotaAccountList>;
