import type { JSX } from 'preact';
import { useEffect, useRef } from 'preact/hooks';
import { Confirm } from '../components/confirm-button.js';
import { type Column, DataTable } from '../components/data-table.js';
import { ListPages } from '../components/list-controls.js';
import { PolledSection } from '../components/polled-section.js';
import { change } from '../data/api-client.js';
import type { Queue, ShareGroup, ShareGroupList, StreamList } from '../data/api-types.js';
import { hasRole } from '../data/login-state.js';
import { link, route } from '../data/router.js';
import type { PolledPage } from '../data/use-list-page.js';
import { useWholeList } from '../data/use-polling.js';
import { asWarning, duration, formatCompact, formatInteger, truncateMiddle } from '../format.js';

export const shortened = (text: string): JSX.Element => <bdi title={text}>{truncateMiddle(text, 36)}</bdi>;

const columnsFor = (chosen: ShareGroup | undefined): Column<ShareGroup>[] => [
  {
    name: 'Group',
    cell: ({ group, subscription: name }) => (
      <a href={link('queues', { name })} aria-current={name === chosen?.subscription ? 'true' : undefined}>
        {shortened(group)}
      </a>
    ),
  },
  { name: 'Topic filter', cell: ({ topicFilter }) => shortened(topicFilter || '–') },
  {
    name: 'Connected',
    isNumeric: true,
    cell: ({ connectedMemberCount: connected, memberCount, backlogMessages }) => (
      <span class={connected === 0 && backlogMessages > 0 ? 'lost-t' : ''}>{`${connected} of ${memberCount}`}</span>
    ),
  },
  {
    name: 'Backlog',
    isNumeric: true,
    cell: (group) => `${group.backlogIsEstimated ? 'about ' : ''}${formatInteger(group.backlogMessages)}`,
  },
  {
    name: 'Oldest message',
    isNumeric: true,
    cell: (group) => (group.backlogMessages === 0 ? '–' : duration(group.oldestMessageAgeMs)),
  },
  { name: 'Acknowledged', isNumeric: true, cell: (group) => `${formatCompact(group.acknowledgedPerSecond ?? 0)}/s` },
  {
    name: 'Dead letters',
    isNumeric: true,
    cell: ({ deadLetters = 0, deadLettersIncomplete }) => (
      <span
        class={deadLetters > 0 ? 'lost-t' : ''}
      >{`${deadLettersIncomplete ? 'at least ' : ''}${formatInteger(deadLetters)}`}</span>
    ),
  },
];

export const WARNINGS_MAX = 5;

const inSeconds = (ms: number | undefined): string => (ms === undefined ? 'none' : `${ms / 1000} s`);

export const describeOptions = ({
  strategy,
  ackTimeoutMs,
  maxDeliveries,
  maxInflight,
  retryDelayMs,
}: ShareGroup | Queue): string =>
  `Strategy: ${strategy}. Acknowledgement timeout: ${inSeconds(ackTimeoutMs)}. Delivery limit: ${maxDeliveries ?? 'none'}. In-flight limit: ${maxInflight ?? 'none'}. Retry delay: ${inSeconds(retryDelayMs)}.`;

export function MemberTable({ title, members }: { title: string; members: ShareGroup['members'] }): JSX.Element {
  const columns: Column<ShareGroup['members'][number]>[] = [
    { name: title, cell: ({ clientId: id }) => <a href={link('clients', { id })}>{shortened(id)}</a> },
    { name: 'State', cell: ({ connected }) => (connected ? 'connected' : 'offline') },
    { name: 'Node', isNumeric: true, cell: ({ nodeId }) => nodeId },
    { name: 'In flight', isNumeric: true, cell: ({ inflightMessages }) => formatInteger(inflightMessages) },
  ];
  const sorted = [...members].sort((one, other) => Number(other.connected) - Number(one.connected));
  return <DataTable columns={columns} items={sorted} keyOf={({ clientId, nodeId }) => `${nodeId} ${clientId}`} />;
}

/** The shared subscriptions that are not queues. */
export function ShareGroups({ polled }: { polled: PolledPage<ShareGroupList> }): JSX.Element | null {
  const items = polled.data?.items ?? [];
  if (items.length === 0 && polled.cursors.length === 0 && polled.data?.nextCursor === undefined) return null;
  const chosen = items.find(({ subscription }) => subscription === route.value.query.get('name'));
  const warnings = new Set([chosen, ...items].flatMap((group) => group?.warnings ?? []));
  return (
    <PolledSection title="Share groups" polled={polled}>
      <DataTable columns={columnsFor(chosen)} items={items} keyOf={({ subscription }) => subscription} />
      <ListPages list={polled} />
      {[...warnings].slice(0, WARNINGS_MAX).map((warning) => (
        <p key={warning} class="after">
          {asWarning(warning)}
        </p>
      ))}
    </PolledSection>
  );
}

export function GroupDetail({ group }: { group: ShareGroup }): JSX.Element {
  const { subscription, maxDeliveries, members } = group;
  const title = useRef<HTMLDivElement>(null);
  // A long list of groups would hide the details.
  useEffect(() => void title.current?.scrollIntoView({ block: 'center' }), []);
  return (
    <section>
      <div class="title" ref={title}>
        <h2>{shortened(subscription)}</h2>
      </div>
      <p class="dim">
        {describeOptions(group)} {group.resendingDeadLetters && 'Dead letters are being resent.'}
      </p>
      {maxDeliveries !== undefined && hasRole('read') && <DeadLetters group={group.group} />}
      <div class="after">
        <MemberTable title="Member" members={members} />
        {group.memberCount === 0 && <p>The group stores no messages without members, because it is not a queue.</p>}
      </div>
    </section>
  );
}

function DeadLetters({ group }: { group: string }): JSX.Element {
  const stream = useWholeList<StreamList>('/streams', 30_000).data?.items.find(
    ({ state, topicFilter }) => state === 'active' && /^\$refused\/((\$share|\+)\/)?#$/.test(topicFilter),
  );
  return (
    <>
      {stream && (
        <p class="after">
          <a href={link('streams', { name: stream.name, filter: `$refused/$share/${group}/#` })}>Show dead letters</a>
        </p>
      )}
      {hasRole('operate') && (
        <div class="after">
          <Confirm
            label="Resend dead letters…"
            question="Each dead letter that has not been resent yet is delivered again, to this group only."
            verb="Resend"
            act={() => change('POST', '/share-groups/{group}/resend', { group })}
          />
        </div>
      )}
    </>
  );
}
