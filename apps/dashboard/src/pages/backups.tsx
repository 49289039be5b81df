import type { JSX } from 'preact';
import { useEffect, useState } from 'preact/hooks';
import { Confirm } from '../components/confirm-button.js';
import { Command } from '../components/copyable-command.js';
import { nowMs } from '../components/current-time.js';
import { type Column, DataTable } from '../components/data-table.js';
import { ErrorText } from '../components/error-text.js';
import { withHost } from '../components/node-name.js';
import { PolledSection } from '../components/polled-section.js';
import { dryRun, post } from '../data/api-client.js';
import type { Backup, BackupList, BackupProgress, BackupRun } from '../data/api-types.js';
import { hasRole } from '../data/login-state.js';
import { usePolling } from '../data/use-polling.js';
import { ago, bytes, formatInteger } from '../format.js';

const PAGE_SIZE = 10;
const ROWS_MAX = 1000;

const COLUMNS: readonly Column<Backup>[] = [
  {
    name: 'Backup',
    cell: ({ name, problem }) => (
      <>
        <code>{name}</code>
        {problem && <div class="lost-t">{problem}</div>}
      </>
    ),
  },
  { name: 'Created', cell: ({ createdAt }) => ago(createdAt, nowMs.value) },
  { name: 'Sessions', isNumeric: true, cell: ({ counts }) => counts && formatInteger(counts.sessions) },
  { name: 'Messages', isNumeric: true, cell: ({ counts }) => counts && formatInteger(counts.messages) },
  { name: 'Size', isNumeric: true, cell: ({ sizeBytes }) => sizeBytes !== undefined && bytes(sizeBytes) },
];

export function Backups(): JSX.Element {
  const polled = usePolling<BackupProgress>('/backups/status', {}, 2000);
  const { data, refetch } = polled;
  return (
    <div class="backups">
      <h1 class="unseen">Backups</h1>
      <PolledSection title="Backups" polled={polled}>
        {data && <LatestRun progress={data} />}
      </PolledSection>
      {hasRole('admin') ? (
        <StoredBackups run={data?.latestRun} onStarted={refetch} />
      ) : (
        <p class="dim">Listing and starting backups requires the admin role.</p>
      )}
    </div>
  );
}

function LatestRun({ progress: { latestRun: run, lastSuccess } }: { progress: BackupProgress }): JSX.Element {
  const [state, text] =
    run?.status === 'running'
      ? ['wait', `A backup is running on ${run.host}: ${bytes(run.copiedBytes)} copied so far.`]
      : run?.status === 'failed'
        ? ['lost', `The backup that started ${ago(run.startedAt, nowMs.value)} failed: ${run.error}`]
        : lastSuccess
          ? ['', `The last backup was created ${ago(lastSuccess.createdAt, nowMs.value)}, in ${lastSuccess.location}.`]
          : ['off', 'This cluster has no backup.'];
  const notes = [...(run?.backup?.notIncluded ?? []), ...(run?.backup?.warnings ?? [])];
  return (
    <>
      <p class={`summary st ${state}`}>{text}</p>
      {notes.map((note) => (
        <p key={note} class="summary wait">
          {note}
        </p>
      ))}
    </>
  );
}

function StoredBackups({ run, onStarted }: { run: BackupRun | undefined; onStarted: () => void }): JSX.Element {
  const [limit, setLimit] = useState(PAGE_SIZE);
  const { data, error, refetch } = usePolling<BackupList>('/backups', { limit }, 60_000);
  useEffect(() => {
    if (run?.finishedAt !== undefined) refetch();
  }, [run?.finishedAt]);
  if (data && data.location === undefined) return <NoLocation nodeId={data.respondingNodeId} />;
  const start = async (): Promise<string> => {
    await post<BackupRun>('/backups').finally(onStarted);
    return ''; // the status line reports the progress
  };
  return (
    <>
      <ErrorText error={error} />
      <DataTable columns={COLUMNS} items={data?.items ?? []} keyOf={({ name }) => name} />
      {data && (
        <p class="dim after">
          {data.items.length === 0 ? 'There are no backups in' : 'Stored in'} <code>{data.location}</code>
          {!data.location?.includes('://') && ` on the machine of node ${withHost(data.respondingNodeId)}`}.{' '}
          {data.warnings.join(' ')}
        </p>
      )}
      <div class="row after">
        {(data || error) && run?.status !== 'running' && (
          <Confirm
            label="Back up now…"
            preview={() => dryRun('POST', '/backups')}
            verb="Start the backup"
            act={start}
          />
        )}
        {data?.nextCursor !== undefined && limit < ROWS_MAX && (
          <button type="button" class="plain" onClick={() => setLimit(10 * limit)}>
            Older backups
          </button>
        )}
      </div>
    </>
  );
}

function NoLocation({ nodeId }: { nodeId: number }): JSX.Element {
  return (
    <>
      <p class="summary">
        To list and start backups here, set a directory or an <code>s3://</code> URL in the configuration file of node{' '}
        {withHost(nodeId)}, and restart it:
      </p>
      <Command text={'[backup]\nlocation = "/var/backups/robustmq"'} />
    </>
  );
}
