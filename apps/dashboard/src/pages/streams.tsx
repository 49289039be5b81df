import type { JSX } from 'preact';
import { Command, ServerCommand } from '../components/copyable-command.js';
import { nowMs } from '../components/current-time.js';
import { type Column, DataTable } from '../components/data-table.js';
import { ErrorText } from '../components/error-text.js';
import { withHost } from '../components/node-name.js';
import type { PendingStreamChange, Stream, StreamList } from '../data/api-types.js';
import { hasRole } from '../data/login-state.js';
import { link, route } from '../data/router.js';
import { useWholeList } from '../data/use-polling.js';
import { ago, bytes, exactDuration, formatInteger } from '../format.js';
import { KafkaGroups } from './kafka-groups.js';
import { StreamBrowser } from './stream-browser.js';

export function Streams(): JSX.Element {
  const { data, error } = useWholeList<StreamList>('/streams', 3000);
  const name = route.value.query.get('name');
  const chosen = name === null ? defaultStream(data?.items ?? []) : data?.items.find((one) => one.name === name);
  return (
    <>
      <h1 class="unseen">Streams</h1>
      <ErrorText error={error} />
      {!data && !error && <p class="dim">Loading…</p>}
      {data && <PendingChanges changes={data.pendingConfigChanges} />}
      {data?.items.length === 0 && <NoStream />}
      <DataTable columns={columnsFor(chosen)} items={data?.items ?? []} keyOf={(stream) => stream.name} />
      {data?.items.some(({ state }) => state === 'removed') && (
        <p class="dim after">A removed stream receives no messages, and is listed until its last one expires.</p>
      )}
      {data && name !== null && !chosen && <p class="after">There is no stream “{name}”.</p>}
      {hasRole('read') && <KafkaGroups />}
      {chosen &&
        (hasRole('read') ? (
          <StreamBrowser key={chosen.name} stream={chosen} />
        ) : (
          <p class="dim after">Viewing messages requires the read role.</p>
        ))}
    </>
  );
}

/** Prefers a stream that still receives the user's messages to a removed one, or to that of the dead letters. */
function defaultStream(streams: readonly Stream[]): Stream | undefined {
  const own = streams.filter(({ topicFilter }) => !topicFilter.startsWith('$refused/'));
  return own.find(({ state }) => state === 'active') ?? own[0] ?? streams[0];
}

const STORAGE_TYPES = new Map([
  ['strict', 'disk, synced before PUBACK'],
  ['relaxed', 'disk, synced later'],
]);

const columnsFor = (chosen: Stream | undefined): Column<Stream>[] => [
  {
    name: 'Stream',
    cell: ({ name, state }) => (
      <>
        <a href={link('streams', { name })} aria-current={name === chosen?.name ? 'true' : undefined}>
          {name}
        </a>
        {state === 'removed' && <span class="dim"> removed</span>}
      </>
    ),
  },
  { name: 'Topics', cell: ({ topicFilter }) => <code>{topicFilter}</code> },
  { name: 'Messages', isNumeric: true, cell: ({ messageCount }) => formatInteger(messageCount) },
  { name: 'Size', isNumeric: true, cell: describeSize },
  { name: 'Oldest', cell: ({ oldestMessageAt }) => (oldestMessageAt ? ago(oldestMessageAt, nowMs.value) : '–') },
  { name: 'Retention', cell: describeRetention },
  { name: 'Storage', cell: ({ storageType }) => STORAGE_TYPES.get(storageType) ?? storageType },
];

function describeSize({ sizeBytes, sizeIsEstimated }: Stream): string {
  return sizeBytes === undefined ? '–' : `${sizeIsEstimated ? 'about ' : ''}${bytes(sizeBytes)}`;
}

function describeRetention({ retentionSeconds, retentionBytes }: Stream): string {
  const limits = [retentionSeconds && exactDuration(retentionSeconds), retentionBytes && bytes(retentionBytes)];
  return limits.filter(Boolean).join(' or ') || 'unlimited';
}

/** A node that has no change of its own only reports that others differ, so it is shown only if no node has one. */
function PendingChanges({ changes }: { changes: readonly PendingStreamChange[] }): JSX.Element | null {
  const own = changes.filter((change) => change.changes.length > 0);
  if (changes.length === 0) return null;
  return (
    <section class="problems" aria-label="Pending changes">
      {(own.length > 0 ? own : changes.slice(0, 1)).map(({ nodeId, changes: list, message }) => (
        <div key={nodeId} class="problem soft">
          <span class="st wait" />
          <p>
            <b>
              A change is pending on node {withHost(nodeId)}
              {list.length > 0 && ` (${list.join(', ')})`}:
            </b>{' '}
            {message}.
          </p>
        </div>
      ))}
    </section>
  );
}

function NoStream(): JSX.Element {
  return (
    <div class="first">
      <h2>No stream is configured</h2>
      <p>
        A stream stores every message on its topics for a retention period, so that you can browse and replay them. Add
        one to the configuration file of each node, and reload it:
      </p>
      <Command text={'[streams.sensors]\nfilter = "sensors/#"\nretention = "30d"'} />
      <ServerCommand text="robust-server reload" />
    </div>
  );
}
