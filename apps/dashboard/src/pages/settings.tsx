import type { JSX } from 'preact';
import { Confirm } from '../components/confirm-button.js';
import { withServerFlags } from '../components/copyable-command.js';
import { type Column, DataTable } from '../components/data-table.js';
import { ErrorText } from '../components/error-text.js';
import { withHost } from '../components/node-name.js';
import { change, dryRun } from '../data/api-client.js';
import type { SettingList } from '../data/api-types.js';
import { usePolling } from '../data/use-polling.js';

const COLUMNS: readonly Column<SettingList['items'][number]>[] = [
  { name: 'Setting', class: 'setting-name', cell: ({ key }) => <code>{key}</code> },
  { name: 'Value', cell: ({ value }) => <code dir="auto">{value}</code> },
  { name: 'Source', class: 'dim', cell: ({ source }) => source },
];

/** The explicit settings of the node that serves the dashboard. */
export function Settings(): JSX.Element {
  const { data, error, refetch } = usePolling<SettingList>('/configs');
  return (
    <section>
      <h2>Settings{data && ` of node ${withHost(data.respondingNodeId)}`}</h2>
      <div class="row">
        <Confirm
          label="Reload configuration…"
          preview={() => dryRun('POST', '/configs/reload')}
          verb="Reload"
          act={(_, preview) => change('POST', '/configs/reload', preview?.confirmWith).finally(refetch)}
        />
      </div>
      <ErrorText error={error} />
      {data?.items.length === 0 && <p class="dim">All settings have their default values.</p>}
      <DataTable class="stack after" columns={COLUMNS} items={data?.items ?? []} keyOf={({ key }) => key} />
      {data?.pendingRestart?.map(({ key, value }) => (
        <p key={key}>
          After a restart, <code>{key}</code> is {value === undefined ? 'not set' : <code dir="auto">{value}</code>}.
        </p>
      ))}
      <p class="dim">
        To list all settings, including defaults: <code>{withServerFlags('robust-server config print')}</code>
      </p>
    </section>
  );
}
