import type { JSX } from 'preact';
import { useState } from 'preact/hooks';
import { Confirm } from '../components/confirm-button.js';
import { Command } from '../components/copyable-command.js';
import { nowMs } from '../components/current-time.js';
import { type Column, DataTable } from '../components/data-table.js';
import { ErrorText } from '../components/error-text.js';
import { ChangeForm, fieldValue, Input, Select } from '../components/submit-form.js';
import { change, dryRun, post } from '../data/api-client.js';
import type { ApiToken, ApiTokenList, CreatedApiToken } from '../data/api-types.js';
import { ROLES } from '../data/login-state.js';
import { useWholeList } from '../data/use-polling.js';
import { calendarDate } from '../format.js';
import { RoleField } from './users.js';

const DAY_MS = 86_400_000;
const LIFETIMES = [
  [90, '90 days'],
  [365, '1 year'],
  [0, 'never'],
] as const;

function Expiry({ token: { expiresAt, expired } }: { token: ApiToken }): JSX.Element {
  if (expiresAt === undefined) return <>never</>;
  return <span class={expired ? 'lost-t' : ''}>{`${expired ? 'expired on ' : ''}${calendarDate(expiresAt)}`}</span>;
}

export function ApiTokens(): JSX.Element {
  const { data, error, refetch } = useWholeList<ApiTokenList>('/api-tokens');
  const [created, setCreated] = useState<CreatedApiToken>();
  const create = async (form: FormData): Promise<string> => {
    const days = Number(form.get('days'));
    const expiresAt = days > 0 ? new Date(nowMs.value + days * DAY_MS).toISOString() : undefined;
    const input = { name: fieldValue(form, 'name'), role: form.get('role'), expiresAt };
    setCreated(await post<CreatedApiToken>('/api-tokens', input).finally(refetch));
    return `Copy the token ${input.name} now. It cannot be shown again.`;
  };
  const revoke = ({ name }: ApiToken): JSX.Element => (
    <Confirm
      label="Revoke…"
      isPlain
      preview={() => dryRun('DELETE', '/api-tokens/{id}', { id: name })}
      verb="Revoke the token"
      act={() => change('DELETE', '/api-tokens/{id}', { id: name }).finally(refetch)}
      isDestructive
    />
  );
  const columns: Column<ApiToken>[] = [
    { name: 'Token', cell: ({ name }) => <b>{name}</b> },
    { name: 'Role', cell: ({ role }) => role },
    { name: 'Created', cell: ({ createdAt, createdBy }) => `${calendarDate(createdAt)} by ${createdBy}` },
    { name: 'Expires', cell: (token) => <Expiry token={token} /> },
    { cell: revoke },
  ];
  return (
    <>
      <p>
        Scripts send a token as <code>Authorization: Bearer …</code>, and commands use it with <code>--url</code>.
      </p>
      <ErrorText error={error} />
      <DataTable columns={columns} items={data?.items ?? []} keyOf={({ name }) => name} />
      {data?.items.length === 0 && <p class="dim">No tokens yet.</p>}
      <section>
        <h2>Create a token</h2>
        <ChangeForm verb="Create" act={create}>
          <Input label="Name" name="name" autocomplete="off" required />
          <RoleField roles={ROLES} initial="view" />
          <Select label="Expires" name="days" choices={LIFETIMES} />
        </ChangeForm>
        {created && <Command text={created.token} />}
      </section>
    </>
  );
}
