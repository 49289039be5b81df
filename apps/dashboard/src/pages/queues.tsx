import type { JSX } from 'preact';
import { useEffect, useRef } from 'preact/hooks';
import { Absence } from '../components/absence.js';
import { withServerFlags } from '../components/copyable-command.js';
import { type Column, DataTable } from '../components/data-table.js';
import { ErrorText, Warnings } from '../components/error-text.js';
import { describeEmptyPage, ListPages, ListSearch } from '../components/list-controls.js';
import { PolledSection } from '../components/polled-section.js';
import { getAll } from '../data/api-client.js';
import type { Queue, QueueList, ShareGroupList } from '../data/api-types.js';
import { lacksWorkers } from '../data/attention.js';
import { link, route } from '../data/router.js';
import { useListPage } from '../data/use-list-page.js';
import { usePolling } from '../data/use-polling.js';
import { duration, formatCompact, formatInteger } from '../format.js';
import { DeadLetters } from './dead-letters.js';
import { QueueBacklogChart } from './queue-backlog-chart.js';
import { RetryingJobs } from './retrying-jobs.js';
import { describeOptions, GroupDetail, MemberTable, ShareGroups, shortened, WARNINGS_MAX } from './share-groups.js';

const REFRESH_MS = 3000;

const count = (value: number | undefined, prefix = ''): string =>
  value === undefined ? '–' : prefix + formatInteger(value);

const columnsFor = (chosen: Queue | undefined): Column<Queue>[] => [
  {
    name: 'Queue',
    cell: ({ name }) => (
      <a href={link('queues', { name })} aria-current={name === chosen?.name ? 'true' : undefined}>
        {shortened(name)}
      </a>
    ),
  },
  { name: 'Topic filter', cell: ({ topicFilter }) => shortened(topicFilter ?? '(deleted)') },
  {
    name: 'Workers',
    isNumeric: true,
    cell: (queue) =>
      queue.connectedWorkerCount || <span class={`st ${lacksWorkers(queue) ? 'wait' : 'off'}`}>none</span>,
  },
  {
    name: 'Waiting',
    isNumeric: true,
    cell: ({ jobs }) => count(jobs?.waiting, jobs?.waitingIsEstimated ? 'about ' : ''),
  },
  { name: 'Running', isNumeric: true, cell: ({ jobs }) => count(jobs?.running) },
  { name: 'Retrying', isNumeric: true, cell: ({ jobs }) => count(jobs?.retrying) },
  {
    name: 'Dead',
    isNumeric: true,
    cell: ({ deadLetters, deadLettersIncomplete }) => (
      <span class={deadLetters ? 'lost-t' : ''}>{count(deadLetters, deadLettersIncomplete ? 'at least ' : '')}</span>
    ),
  },
  { name: 'Oldest job', isNumeric: true, cell: ({ oldestJobAgeMs: ms }) => (ms === 0 ? '–' : duration(ms)) },
  { name: 'Done', isNumeric: true, cell: (queue) => `${formatCompact(queue.acknowledgedPerSecond)}/s` },
];

export function Queues(): JSX.Element {
  const polled = useListPage<QueueList>('/queues', {}, REFRESH_MS);
  const groups = useListPage<ShareGroupList>('/share-groups', { includeQueues: false }, REFRESH_MS);
  const { items = [] } = polled.data ?? {};
  // The name of a queue, or a shared subscription. It need not be on this page of the lists.
  const name = route.value.query.get('name');
  const chosen = items.find((queue) => name === null || queue.name === name || queue.subscription === name);
  const warnings = new Set([chosen, ...items].flatMap((queue) => queue?.warnings ?? []));
  const isSubscription = name?.startsWith('$share/') === true;
  // The details scroll into view, so they wait for the tables above them.
  const isNamed = name !== null && [polled, groups].every(({ data, error }) => data ?? error);
  return (
    <>
      <h1 class="unseen">Queues</h1>
      <PolledSection title="Queues" polled={polled}>
        <ListSearch label="Find a queue or share group" />
        <DataTable columns={columnsFor(chosen)} items={items} keyOf={(queue) => queue.name} />
        <ListPages list={polled} />
        <Warnings warnings={[...warnings].slice(0, WARNINGS_MAX)} />
        {polled.data && items.length === 0 && !polled.isFromStart && (
          <p class="dim">{describeEmptyPage('queues', polled)}</p>
        )}
        {polled.data && items.length === 0 && polled.isFromStart && (
          <p class="summary">
            <Absence of="queues">
              There are no queues. A queue stores jobs until a worker has handled them. Create one with{' '}
              <code>{withServerFlags("robust-server queues add workers --filter 'jobs/#'")}</code>.
            </Absence>
          </p>
        )}
      </PolledSection>
      {name === null && chosen && <QueueDetail key={chosen.name} queue={chosen} isListed onChange={polled.refetch} />}
      {isNamed && !isSubscription && <NamedQueue key={name} name={name} listed={items} onChange={polled.refetch} />}
      <ShareGroups polled={groups} />
      {isNamed && isSubscription && (
        <NamedSubscription key={name} name={name} listed={items} onChange={polled.refetch} />
      )}
    </>
  );
}

interface NamedProps {
  readonly name: string;
  /** The queues in the table, which also shows their warnings. */
  readonly listed: readonly Queue[];
  readonly onChange: () => void;
}

const Unknown = ({ name }: { name: string }): JSX.Element => (
  <p class="after">
    <Absence of="queues with this name">There is no queue or share group “{name}”.</Absence>
  </p>
);

function NamedQueue({ name, listed, onChange }: NamedProps): JSX.Element {
  const { data: queue, error, refetch } = usePolling<Queue>('/queues/{name}', { name }, REFRESH_MS);
  if (error?.code === 'NOT_FOUND') return <Unknown name={name} />;
  if (queue === undefined) return <ErrorText error={error} />;
  const changed = (): void => {
    refetch();
    onChange();
  };
  return <QueueDetail queue={queue} isListed={listed.some((one) => one.name === name)} onChange={changed} />;
}

function NamedSubscription({ name, ...props }: NamedProps): JSX.Element {
  const { data, error } = usePolling<ShareGroupList>(
    '/share-groups',
    { group: name.split('/')[1] },
    REFRESH_MS,
    getAll,
  );
  const group = data?.items.find(({ subscription }) => subscription === name);
  if (data === undefined) return <ErrorText error={error} />;
  if (group === undefined) return <Unknown name={name} />;
  return group.declared ? <NamedQueue name={group.group} {...props} /> : <GroupDetail group={group} />;
}

interface QueueDetailProps {
  readonly queue: Queue;
  /** Whether the table shows its counts and warnings. */
  readonly isListed: boolean;
  readonly onChange: () => void;
}

function QueueDetail({ queue, isListed, onChange }: QueueDetailProps): JSX.Element {
  const { name, state, subscription, consumers, workers } = queue;
  const title = useRef<HTMLDivElement>(null);
  // A long list of queues would hide the details.
  useEffect(() => {
    if (route.value.query.has('name')) title.current?.scrollIntoView({ block: 'center' });
  }, []);
  return (
    <>
      <section>
        <div class="title" ref={title}>
          <h2>{shortened(name)}</h2>
        </div>
        {!isListed && (
          <>
            <DataTable columns={columnsFor(queue)} items={[queue]} keyOf={() => name} />
            <Warnings warnings={queue.warnings} />
          </>
        )}
        {state === 'deleted' ? (
          <p>This queue is deleted. To retry its dead letters, add it again.</p>
        ) : (
          <>
            <p class="dim">
              {describeOptions(queue)} Consumers:{' '}
              {consumers === undefined ? 'any reader' : consumers.join(', ') || 'no MQTT client'}.
            </p>
            {queue.connectedWorkerCount === 0 && (
              <p class={`summary after st ${lacksWorkers(queue) ? 'wait' : 'off'}`}>
                Jobs wait until a worker subscribes to <code>{subscription}</code> at QoS 1.
              </p>
            )}
            <QueueBacklogChart name={name} />
            <div class="after">
              <MemberTable title="Worker" members={workers} />
            </div>
          </>
        )}
      </section>
      {(queue.jobs?.retrying ?? 0) > 0 && <RetryingJobs name={name} />}
      <DeadLetters name={name} onChange={onChange} />
    </>
  );
}
