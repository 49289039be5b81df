import type { JSX } from 'preact';
import { useEffect, useRef } from 'preact/hooks';
import { Absence } from '../components/absence.js';
import { withServerFlags } from '../components/copyable-command.js';
import { type Column, DataTable } from '../components/data-table.js';
import { Warnings } from '../components/error-text.js';
import { PolledSection } from '../components/polled-section.js';
import type { Queue, QueueList } from '../data/api-types.js';
import { lacksWorkers } from '../data/attention.js';
import { link, route } from '../data/router.js';
import { useWholeList } from '../data/use-polling.js';
import { duration, formatCompact, formatInteger } from '../format.js';
import { DeadLetters } from './dead-letters.js';
import { QueueBacklogChart } from './queue-backlog-chart.js';
import { RetryingJobs } from './retrying-jobs.js';
import { describeOptions, MemberTable, ShareGroups, shortened, WARNINGS_MAX } from './share-groups.js';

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
  const polled = useWholeList<QueueList>('/queues', 3000);
  const { items = [] } = polled.data ?? {};
  // The name of a queue, or a shared subscription.
  const name = route.value.query.get('name');
  const chosen = items.find((queue) => name === null || queue.name === name || queue.subscription === name);
  const warnings = new Set([chosen, ...items].flatMap((queue) => queue?.warnings ?? []));
  return (
    <>
      <h1 class="unseen">Queues</h1>
      <PolledSection title="Queues" polled={polled}>
        <DataTable columns={columnsFor(chosen)} items={items} keyOf={(queue) => queue.name} />
        <Warnings warnings={[...warnings].slice(0, WARNINGS_MAX)} />
        {polled.data && items.length === 0 && (
          <p class="summary">
            <Absence of="queues">
              There are no queues. A queue stores jobs until a worker has handled them. Create one with{' '}
              <code>{withServerFlags("robust-server queues add workers --filter 'jobs/#'")}</code>.
            </Absence>
          </p>
        )}
      </PolledSection>
      {chosen && <QueueDetail key={chosen.name} queue={chosen} onChange={polled.refetch} />}
      <ShareGroups isNoQueue={polled.data !== undefined && chosen === undefined} />
    </>
  );
}

function QueueDetail({ queue, onChange }: { queue: Queue; onChange: () => void }): JSX.Element {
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
