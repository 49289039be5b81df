// The sections of the Nodes page about the metadata members and the replication of messages.

import type { JSX } from 'preact';
import { Confirm } from '../components/confirm-button.js';
import { type Column, DataTable } from '../components/data-table.js';
import { NodeName, withHost } from '../components/node-name.js';
import { PolledSection } from '../components/polled-section.js';
import { change } from '../data/api-client.js';
import type {
  JournalNode,
  JournalNodeList,
  JournalReplication,
  Member,
  MemberList,
  Quorum,
} from '../data/api-types.js';
import { hasRole } from '../data/login-state.js';
import { usePolling, useWholeList } from '../data/use-polling.js';
import { formatInteger, plural } from '../format.js';

const REFRESH_MS = 5000;
const STATUS_CLASSES = { healthy: 'st', lagging: 'st wait', disconnected: 'st lost', unreachable: 'st lost' } as const;

export function Members(): JSX.Element {
  const polled = useWholeList<MemberList>('/cluster/members', REFRESH_MS);
  const { data, staleSinceMs, refetch } = polled;
  const columns: Column<Member>[] = [
    { name: 'Member', cell: ({ nodeId }) => <b>node {nodeId}</b> },
    {
      name: 'State',
      cell: ({ status, error: reason }) => (
        <span class={STATUS_CLASSES[status]} title={reason}>
          {status}
        </span>
      ),
    },
    { name: 'Role', cell: ({ role }) => (role === 'leader' ? <b>leader</b> : role) },
    { name: 'Address', cell: ({ address }) => <code>{address}</code> },
    {
      name: 'Lag',
      isNumeric: true,
      cell: ({ role, raftLogLagEntries: lag }) =>
        lag === undefined || role === 'leader' ? '–' : plural(lag, 'entry', 'entries'),
    },
  ];
  const transfer = ({ nodeId, role, status }: Member): JSX.Element | false =>
    role === 'voter' &&
    status === 'healthy' && (
      <Confirm
        label="Make leader…"
        isPlain
        question={`Node ${withHost(nodeId)} will become the metadata leader. Clients stay connected.`}
        verb="Transfer leadership"
        act={() => change('POST', '/cluster/members/transfer-leadership', { nodeId }).finally(refetch)}
      />
    );
  if (hasRole('operate') && data?.quorum?.available && data.items.length > 1 && staleSinceMs === undefined)
    columns.push({ cell: transfer });
  return (
    <PolledSection title="Metadata" polled={polled}>
      {data && <p class={`summary ${quorumClass(data.quorum)}`}>{describeMembers(data)}</p>}
      <DataTable
        columns={staleSinceMs === undefined ? columns : withoutState(columns)}
        items={data?.items ?? []}
        keyOf={({ nodeId }) => nodeId}
      />
    </PolledSection>
  );
}

/** A node that has died since the last response must not appear healthy. */
function withoutState<Item>(columns: readonly Column<Item>[]): Column<Item>[] {
  return columns.map((one) =>
    one.name === 'State' ? { ...one, cell: () => <span class="st off">unknown</span> } : one,
  );
}

function describeMembers({ items, quorum, message }: MemberList): string {
  if (!quorum?.available) return message;
  if (items.length === 1) return 'The metadata is stored on one node.';
  return `The metadata has a quorum, with ${quorum.healthyVoterCount} of ${plural(quorum.voterCount, 'voter')}.`;
}

function quorumClass(quorum: Quorum | undefined): string {
  if (quorum === undefined) return '';
  if (!quorum.available) return 'st lost';
  return quorum.healthyVoterCount < quorum.voterCount ? 'st wait' : 'st';
}

function JournalState({ node: { online, draining, failedDisks } }: { node: JournalNode }): JSX.Element {
  if (!online) return <span class="st lost">offline</span>;
  if (failedDisks.length > 0) return <span class="st lost">failed disk: {failedDisks.join(', ')}</span>;
  return draining ? <span class="st wait">draining</span> : <span class="st">online</span>;
}

const JOURNAL_COLUMNS: readonly Column<JournalNode>[] = [
  { name: 'Journal node', cell: ({ nodeId }) => <NodeName id={nodeId} /> },
  { name: 'State', cell: (node) => <JournalState node={node} /> },
  { name: 'Segment replicas', isNumeric: true, cell: (node) => formatInteger(node.segmentReplicaCount) },
  { name: 'Shards led', isNumeric: true, cell: (node) => formatInteger(node.shardsLedCount) },
  { name: 'Unreplicated shards', isNumeric: true, cell: (node) => formatInteger(node.singleReplicaShardCount) },
];

/** Renders nothing if no node runs the journal. */
export function Replication(): JSX.Element | null {
  const list = useWholeList<JournalNodeList>('/journal/nodes', REFRESH_MS);
  const summary = usePolling<JournalReplication>('/journal/replication', {}, REFRESH_MS);
  if (list.data?.items.length === 0) return null;
  const polled = list.error || list.staleSinceMs !== undefined ? list : summary;
  return (
    <PolledSection title="Replication" polled={polled}>
      {summary.data && summary.staleSinceMs === undefined && <ReplicationSummary replication={summary.data} />}
      <DataTable
        columns={list.staleSinceMs === undefined ? JOURNAL_COLUMNS : withoutState(JOURNAL_COLUMNS)}
        items={list.data?.items ?? []}
        keyOf={({ nodeId }) => nodeId}
      />
    </PolledSection>
  );
}

function ReplicationSummary({ replication }: { replication: JournalReplication }): JSX.Element {
  const {
    highestReplicationFactor: factor,
    worstShardAvailableReplicas: available = factor,
    underReplicatedSegments: segments,
  } = replication;
  if (factor <= 1) return <p class="summary st off">Messages are not replicated: each is stored on one node.</p>;
  if (available >= factor && segments === 0)
    return <p class="summary st">Each stored message has {factor} replicas, and all are available.</p>;
  return (
    <p class={`summary st ${2 * available > factor ? 'wait' : 'lost'}`}>
      {available < factor && `Some messages have only ${available} of their ${factor} replicas available. `}
      {segments > 0 && `${plural(segments, 'segment is', 'segments are')} under-replicated.`}
    </p>
  );
}
