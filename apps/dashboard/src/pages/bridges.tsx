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

type BridgeColumn = Column<Bridge | OrphanedBridgeQueue>;

/** The cell is empty for an orphaned queue, and for a count that the node's release does not report. */
const countColumn = (name: string, countOf: (bridge: Bridge) => number | undefined): BridgeColumn => ({
  name,
  isNumeric: true,
  cell: (row) => {
    const count = 'status' in row ? countOf(row) : undefined;
    return count !== undefined && formatInteger(count);
  },
});

const COLUMNS: readonly BridgeColumn[] = [
  { name: 'Bridge', cell: ({ name }) => <b>{name}</b> },
  { name: 'State', cell: (row) => ('status' in row ? <BridgeState bridge={row} /> : <OrphanState queue={row} />) },
  {
    name: 'Lag',
    cell: ({ oldestQueuedMessageAgeMs }) =>
      oldestQueuedMessageAgeMs < 1000 ? 'none' : duration(oldestQueuedMessageAgeMs),
  },
  countColumn('Sent', (bridge) => bridge.sentMessagesSinceStart),
  countColumn('Skipped', (bridge) => bridge.skippedMessagesSinceStart),
  countColumn('Refused', (bridge) => bridge.rejectedMessagesSinceStart),
  { name: 'Dead letters', cell: (row) => 'status' in row && <WaitingDeadLetters bridge={row} /> },
  { name: 'Node', cell: ({ nodeId }) => withHost(nodeId) },
];

export function Bridges(): JSX.Element {
  const polled = useWholeList<BridgeList>('/bridges', 2_000);
  const { items = [], orphanedQueues = [], problems = [] } = polled.data ?? {};
  const rows = [...items, ...orphanedQueues];
  const actions: BridgeColumn = {
    cell: (row) => 'status' in row && <BridgeActions bridge={row} onChange={polled.refetch} />,
  };
  return (
    <>
      <h1 class="unseen">Bridges</h1>
      <PolledSection title="Bridges" polled={polled}>
        <DataTable
          class="stack data bridges"
          columns={hasRole('operate') ? [...COLUMNS, actions] : COLUMNS}
          items={rows}
          keyOf={({ name }) => name}
        />
        {items.length > 0 && (
          <p class="after dim">
            The counts begin when the node starts. Skipped messages were left out by <code>when</code>,{' '}
            <code>changed</code> or <code>decode</code>. Refused ones became dead letters.
          </p>
        )}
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
    ['Waiting at QoS 0', bridge.waitingQos0Messages],
    ['Dropped at QoS 0', bridge.droppedQos0MessagesSinceStart],
    ['Repeats not inserted', bridge.duplicateMessagesSinceStart],
    ['Dropped as loops', bridge.loopedMessagesSinceStart],
    ['Expired', bridge.expiredMessagesSinceStart],
    ['Retained topics not synchronized', bridge.skippedRetainedTopicCount],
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
