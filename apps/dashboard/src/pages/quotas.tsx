import type { JSX } from 'preact';
import { Absence } from '../components/absence.js';
import { nowMs } from '../components/current-time.js';
import { type Column, DataTable } from '../components/data-table.js';
import { ErrorText } from '../components/error-text.js';
import { hostOf } from '../components/node-name.js';
import { NameLink } from '../components/truncated-name.js';
import type { QuotaAccount, QuotaAccountList, QuotaUsage } from '../data/api-types.js';
import { link } from '../data/router.js';
import { usePolling } from '../data/use-polling.js';
import { bytes, clockTime, formatInteger, truncateMiddle } from '../format.js';

const ACCOUNTS_MAX = 100;
const REFRESH_MS = 3000;

type Row = Omit<QuotaAccount, 'limits'> & QuotaUsage;

function Account({ per, account }: Row): JSX.Element {
  if (account === '')
    return <span class="dim">{per === 'all' ? 'all clients' : per === 'user' ? 'anonymous' : 'no claim'}</span>;
  if (per === 'client') return <NameLink text={account} href={link('clients', { id: account })} />;
  if (per === 'user')
    return <NameLink text={account} href={link('clients', { q: account, sort: 'publishedPerSecond' })} />;
  return <bdi title={account}>{truncateMiddle(account, 36)}</bdi>;
}

function State({ state, exceededSince }: Row): JSX.Element {
  if (exceededSince === undefined) return <span class="dim">{state}</span>;
  const color = state === 'refused' ? 'lost' : 'wait';
  return (
    <span class={`st ${color} ${color}-t`}>
      {state} since {clockTime(exceededSince, nowMs.value)}
    </span>
  );
}

const amountOf = ({ limit, allowed }: Row): string =>
  limit === 'stored_per_day' || limit === 'bytes_per_second' ? bytes(allowed) : formatInteger(allowed);

const COLUMNS: readonly Column<Row>[] = [
  { name: 'Account', cell: (row) => <Account {...row} /> },
  { name: 'Quota', cell: ({ quota }) => quota },
  { name: 'Node', cell: ({ nodeId }) => <span title={hostOf(nodeId)}>{nodeId}</span> },
  { name: 'Limit', cell: ({ limit }) => <code>{limit}</code> },
  { name: 'Used', cell: (row) => `${Math.round((100 * row.used) / row.allowed)} % of ${amountOf(row)}` },
  { name: 'State', cell: (row) => <State {...row} /> },
];

export function Quotas(): JSX.Element {
  const { data, error } = usePolling<QuotaAccountList>('/quotas', { limit: ACCOUNTS_MAX }, REFRESH_MS);
  const { items = [], total = 0 } = data ?? {};
  const rows = items.flatMap(({ limits, ...account }) =>
    limits.filter(({ state }, rank) => rank === 0 || state !== 'ok').map((usage) => ({ ...account, ...usage })),
  );
  return (
    <>
      <div class="title">
        <h1>Quotas</h1>
      </div>
      <p>The accounts that are nearest to a limit. Each node counts its own clients.</p>
      <ErrorText error={error} />
      {data?.quotas.length === 0 && (
        <p class="dim">
          <Absence of="quotas">
            There are no quotas. To limit users or customers, add a <code>[quotas.NAME]</code> table to the
            configuration.
          </Absence>
        </p>
      )}
      {data && data.quotas.length > 0 && total === 0 && (
        <p class="dim">
          <Absence of="accounts in use">No account is in use.</Absence>
        </p>
      )}
      <DataTable
        columns={COLUMNS}
        items={rows}
        keyOf={({ quota, nodeId, limit, account }) => `${quota} ${nodeId} ${limit} ${account}`}
      />
      {total > items.length && (
        <p class="dim after">
          And {formatInteger(total - items.length)} more. <code>quotas list --matching NAME</code> finds an account.
        </p>
      )}
    </>
  );
}
