import * as z from 'zod';
import { PAGE, toUnreachableNodes } from '../api-schemas/common-fields.js';
import { type QuotaAccount, QuotaAccountList } from '../api-schemas/index.js';
import { defineOperation } from './operation.js';
import { invalidField } from './operation-error.js';

export const listQuotaAccounts = defineOperation({
  summary: 'Returns one page with the accounts that are nearest to a limit of their quota',
  method: 'GET',
  path: '/quotas',
  role: 'view',
  needs: 'cluster',
  input: z.strictObject({
    quota: z.string().max(64).optional().describe('The name of a quota. Default: all.'),
    search: z
      .string()
      .max(1024)
      .default('')
      .describe('A part of the name of the account, or of its quota if all share one.'),
    limit: PAGE.limit,
  }),
  output: QuotaAccountList,
  run: async ({ quota, search, limit }, { cluster }) => {
    const { answers, missing } = await cluster.query('quota accounts', { quota, matching: search, limit });
    const quotas = [...new Set(answers.flatMap((one) => one.quotas))].sort();
    if (quota !== undefined && !quotas.includes(quota) && missing.length === 0)
      throw invalidField('quota', `is not one of the quotas: ${quotas.join(', ') || 'there are none'}`);
    const accounts = answers.flatMap(({ node, accounts }) => accounts.map((one) => ({ ...one, nodeId: node })));
    return {
      items: accounts.sort(byUrgency).slice(0, limit),
      quotas,
      total: answers.reduce((sum, { total }) => sum + total, 0),
      unreachableNodes: toUnreachableNodes(missing),
    };
  },
});

function byUrgency({ limits: [one] }: QuotaAccount, { limits: [other] }: QuotaAccount): number {
  if (one === undefined || other === undefined) return 0;
  const byState = Number(one.state === 'ok') - Number(other.state === 'ok');
  return byState || other.used / other.allowed - one.used / one.allowed;
}
