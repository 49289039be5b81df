import type { JSX } from 'preact';
import { Absence } from '../components/absence.js';
import { Command } from '../components/copyable-command.js';
import { type Column, DataTable } from '../components/data-table.js';
import { withHost } from '../components/node-name.js';
import { PolledSection } from '../components/polled-section.js';
import type { Bridge, BridgeList, OrphanedBridgeQueue } from '../data/api-types.js';
import { hasRole } from '../data/login-state.js';
import { useWholeList } from '../data/use-polling.js';
import { duration, formatInteger } from '../format.js';
import { BridgeActions, WaitingDeadLetters } from './bridge-actions.js';

const COLUMNS: readonly Column<Bridge | OrphanedBridgeQueue>[] = [
  { name: 'Bridge', cell: ({ name }) => <b>{name}</b> },
  { name: 'State', cell: (row) => ('status' in row ? <BridgeState bridge={row} /> : <OrphanState queue={row} />) },
  {
    name: 'Lag',
    cell: ({ oldestQueuedMessageAgeMs }) =>
      oldestQueuedMessageAgeMs < 1000 ? 'none' : duration(oldestQueuedMessageAgeMs),
  },
  { name: 'Dead letters', cell: (row) => 'status' in row && <WaitingDeadLetters bridge={row} /> },
  { name: 'Node', cell: ({ nodeId }) => withHost(nodeId) },
];

export function Bridges(): JSX.Element {
  const polled = useWholeList<BridgeList>('/bridges', 2_000);
  const { items = [], orphanedQueues = [], problems = [] } = polled.data ?? {};
  const rows = [...items, ...orphanedQueues];
  const actions: (typeof COLUMNS)[number] = {
    cell: (row) => 'status' in row && <BridgeActions bridge={row} onChange={polled.refetch} />,
  };
  return (
    <>
      <h1 class="unseen">Bridges</h1>
      <PolledSection title="Bridges" polled={polled}>
        <DataTable
          columns={hasRole('operate') ? [...COLUMNS, actions] : COLUMNS}
          items={rows}
          keyOf={({ name }) => name}
        />
        {problems.map(({ message }) => (
          <p key={message} class="after lost-t">
            <Message text={message} />
          </p>
        ))}
        {polled.data && rows.length + problems.length === 0 && (
          <Absence of="bridges">
            <NoBridge />
          </Absence>
        )}
      </PolledSection>
    </>
  );
}

const NoBridge = (): JSX.Element => (
  <div class="summary">
    <p class="summary">
      No bridge is running. To forward messages to another broker, a webhook, PostgreSQL or Kafka, add one to the
      configuration file:
    </p>
    <Command text={'[bridges.cloud]\nurl = "mqtts://broker.example.com"\nout = ["sensors/#"]'} />
  </div>
);

function BridgeState({ bridge }: { bridge: Bridge }): JSX.Element {
  const { status, retryInMs = 0, lastError, busyTopic } = bridge;
  const counts = [
    ['Held', bridge.heldMessages],
    ['Rejected since the start', bridge.rejectedMessagesSinceStart],
    ['Waiting at QoS 0', bridge.waitingQos0Messages],
    ['Dropped at QoS 0', bridge.droppedQos0MessagesSinceStart],
    ['Repeats skipped', bridge.duplicateMessagesSinceStart],
    ['Dropped as loops', bridge.loopedMessagesSinceStart],
    ['Expired', bridge.expiredMessagesSinceStart],
    ['Skipped retained topics', bridge.skippedRetainedTopicCount],
  ] as const;
  const retry = `retrying in ${duration(retryInMs)}`;
  return (
    <div>
      <span class={`st${lastError === undefined ? '' : ' lost lost-t'}`}>
        {status === 'retrying' ? retry : status === 'rejectedByTarget' ? `configuration error, ${retry}` : status}
      </span>
      {lastError !== undefined && (
        <div class="dim">
          <bdi>{lastError}</bdi>
        </div>
      )}
      {busyTopic !== undefined && (
        <div class="dim">
          Other topics wait behind <bdi>{busyTopic}</bdi>
        </div>
      )}
      {counts.map(
        ([label, count = 0]) =>
          count > 0 && (
            <div key={label} class="dim">
              {label}: {formatInteger(count)}
            </div>
          ),
      )}
    </div>
  );
}

const Message = ({ text }: { text: string }): JSX.Element => (
  <bdi>{text.split('`').map((part, at) => (at % 2 === 0 ? part : <code key={part}>{part}</code>))}</bdi>
);

function OrphanState({ queue: { message } }: { queue: OrphanedBridgeQueue }): JSX.Element {
  return (
    <div>
      <span class="st lost lost-t">not configured</span>
      <div class="dim">
        <Message text={message} />
      </div>
    </div>
  );
}
