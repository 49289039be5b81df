// The `quotas` commands.

import { formatByteSize } from '@robustmq/stdx/byte-size';
import type { QuotaAccount, QuotaUsage } from '../api-schemas/index.js';
import { type AdminCommand, serverCommand } from './command-definition.js';
import { table, timeText } from './text-output.js';

export const quotaCommands: readonly AdminCommand[] = [
  serverCommand({
    typed: 'quotas list',
    about: 'list the accounts that are nearest to a limit of their quota',
    flags: {
      quota: { type: 'string', describe: 'only the accounts of this quota' },
      matching: { type: 'string', describe: 'only accounts whose name contains this text, with all their limits' },
      limit: { type: 'number', default: 20, describe: 'the number of accounts, up to 1,000' },
    },
    examples: [
      { typed: 'quotas list', does: 'show who is delayed or refused, or soon will be' },
      { typed: 'quotas list --matching pump-7', does: 'show what one account has used of each limit' },
    ],
    run: async ({ quota, matching, limit }, { client, result, remark, remarkEmpty }) => {
      const { listQuotaAccounts } = await import('../operations/quotas.js');
      const list = await client.call(listQuotaAccounts, { quota, search: matching, limit });
      const rows = list.items.flatMap((account) =>
        account.limits
          .filter(({ state }, rank) => rank === 0 || state !== 'ok' || matching !== undefined)
          .map((usage) => rowOf(account, usage)),
      );
      result(list.items, table(['QUOTA', 'ACCOUNT', 'NODE', 'LIMIT', 'USED', 'STATE'], rows));
      if (list.quotas.length === 0) remarkEmpty('no quotas', 'add a [quotas.NAME] table to the configuration');
      else if (list.total === 0) remarkEmpty(`no account is in use${matching === undefined ? '' : ' that matches'}`);
      else if (list.total > list.items.length)
        remark(`and ${list.total - list.items.length} more: see --matching and --limit`);
    },
  }),
];

function rowOf({ quota, per, account, nodeId }: QuotaAccount, usage: QuotaUsage) {
  const { limit, used, allowed, state, exceededSince } = usage;
  const amount = limit === 'stored_per_day' || limit === 'bytes_per_second' ? formatByteSize : String;
  const unnamed = per === 'all' ? '(all)' : per === 'user' ? '(anonymous)' : '(no claim)';
  return [
    quota,
    account || unnamed,
    nodeId,
    limit,
    `${Math.round((100 * used) / allowed)}% of ${amount(allowed)}`,
    exceededSince === undefined ? state : `${state} since ${timeText(exceededSince)}`,
  ];
}
