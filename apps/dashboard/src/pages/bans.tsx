import type { JSX } from 'preact';
import { Confirm } from '../components/confirm-button.js';
import { nowMs } from '../components/current-time.js';
import { type Column, DataTable } from '../components/data-table.js';
import { ErrorText } from '../components/error-text.js';
import { describeEmptyPage, ListPages, ListSearch } from '../components/list-controls.js';
import { ChangeForm, fieldValue, Input, Select } from '../components/submit-form.js';
import { change, dryRun } from '../data/api-client.js';
import type { Ban, BanList } from '../data/api-types.js';
import { useListPage } from '../data/use-list-page.js';
import { clockTime } from '../format.js';

const KINDS = { client: 'client id', user: 'user', address: 'address or network' };
const HOUR_SECONDS = 3600;
const LENGTHS = [
  [HOUR_SECONDS, '1 hour'],
  [12 * HOUR_SECONDS, '12 hours'],
  [168 * HOUR_SECONDS, '1 week'],
  [0, 'permanent'],
] as const;

const banIn = (form: FormData) => ({
  kind: form.get('kind'),
  value: fieldValue(form, 'value'),
  reason: fieldValue(form, 'reason'),
  durationSeconds: Number(form.get('duration')) || undefined,
});

export function Bans(): JSX.Element {
  const list = useListPage<BanList>('/bans');
  const { data, error, refetch } = list;
  const items = data?.items ?? [];
  const remove = ({ kind, value }: Ban): JSX.Element => (
    <Confirm
      label="Remove…"
      isPlain
      preview={() => dryRun('DELETE', '/bans/{kind}/{value}', { kind, value }).finally(refetch)}
      verb="Remove the ban"
      act={() => change('DELETE', '/bans/{kind}/{value}', { kind, value }).finally(refetch)}
    />
  );
  const columns: Column<Ban>[] = [
    {
      name: 'Banned',
      cell: ({ kind, value }) => (
        <>
          {kind} <b dir="auto">{value}</b>
        </>
      ),
    },
    { name: 'Expires', cell: ({ expiresAt }) => (expiresAt ? clockTime(expiresAt, nowMs.value) : 'permanent') },
    { name: 'Reason', cell: ({ reason }) => reason },
    { cell: remove },
  ];
  return (
    <>
      <p>Banned clients cannot connect. A ban disconnects matching clients immediately, on every node.</p>
      <ListSearch label="Find a ban" />
      <ErrorText error={error} />
      <DataTable class="stack" columns={columns} items={items} keyOf={({ kind, value }) => `${kind} ${value}`} />
      {data && items.length === 0 && (
        <p class="dim">{list.isFromStart ? 'No bans.' : describeEmptyPage('bans', list)}</p>
      )}
      <ListPages list={list} />
      <section>
        <h2>Add a ban</h2>
        <ChangeForm
          label="Ban…"
          verb="Add the ban"
          preview={(form) => dryRun('POST', '/bans', banIn(form))}
          act={(form) => change('POST', '/bans', banIn(form)).finally(refetch)}
        >
          <Select label="Type" name="kind" choices={Object.entries(KINDS)} />
          <Input label="Value" name="value" spellcheck={false} required />
          <Select label="Duration" name="duration" choices={LENGTHS} />
          <Input label="Reason" name="reason" />
        </ChangeForm>
      </section>
    </>
  );
}
