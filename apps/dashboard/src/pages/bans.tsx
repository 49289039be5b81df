import type { JSX } from 'preact';
import { useState } from 'preact/hooks';
import { Confirm, deletesData } from '../components/confirm-button.js';
import { nowMs } from '../components/current-time.js';
import { type Column, DataTable } from '../components/data-table.js';
import { ErrorText, Warnings } from '../components/error-text.js';
import { describeEmptyPage, ListPages, ListSearch } from '../components/list-controls.js';
import { ChangeForm, fieldValue, Input, Select } from '../components/submit-form.js';
import { change, dryRun } from '../data/api-client.js';
import type { Ban, BanList, Preview } from '../data/api-types.js';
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

export function Bans(): JSX.Element {
  const list = useListPage<BanList>('/bans');
  const { data, error, refetch } = list;
  const items = data?.items ?? [];
  // A ban that deletes messages is added by a second submit.
  const [asked, setAsked] = useState<{ readonly target: string; readonly preview: Preview }>();
  const add = async (form: FormData): Promise<string | undefined> => {
    const kind = form.get('kind');
    const value = fieldValue(form, 'value');
    const reason = fieldValue(form, 'reason');
    const durationSeconds = Number(form.get('duration')) || undefined;
    const ban = { kind, value, reason, durationSeconds };
    const target = `${kind} ${value}`;
    const preview = asked?.target === target ? undefined : await dryRun('POST', '/bans', ban);
    if (preview && deletesData(preview)) return void setAsked({ target, preview });
    setAsked(undefined);
    return change('POST', '/bans', ban).finally(refetch);
  };
  const remove = ({ kind, value }: Ban): JSX.Element => (
    <Confirm
      label="Remove…"
      isPlain
      question={`The ${kind} ${value} will be able to connect again.`}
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
        <ChangeForm verb={asked ? 'Ban anyway' : 'Ban'} act={add}>
          <Select label="Type" name="kind" choices={Object.entries(KINDS)} />
          <Input label="Value" name="value" spellcheck={false} required onInput={() => setAsked(undefined)} />
          <Select label="Duration" name="duration" choices={LENGTHS} />
          <Input label="Reason" name="reason" />
        </ChangeForm>
        {asked && (
          <p class="lost-t" role="status">
            {asked.preview.message}
          </p>
        )}
        <Warnings warnings={asked?.preview.warnings} />
      </section>
    </>
  );
}
