import type { JSX, TargetedSubmitEvent } from 'preact';
import { useEffect, useRef, useState } from 'preact/hooks';
import { Confirm } from '../components/confirm-button.js';
import { nowMs } from '../components/current-time.js';
import { type Column, DataTable } from '../components/data-table.js';
import { ErrorText } from '../components/error-text.js';
import { Facts } from '../components/facts-list.js';
import { ListPages } from '../components/list-controls.js';
import { PayloadActions, PayloadView } from '../components/payload-view.js';
import { exactValue, Input } from '../components/submit-form.js';
import { change, dryRun } from '../data/api-client.js';
import type { DeadLetter, DeadLetterList, DeadLetterSummary, Preview } from '../data/api-types.js';
import { hasRole } from '../data/login-state.js';
import { link, route, updateQuery } from '../data/router.js';
import { usePolling } from '../data/use-polling.js';
import { clockSeconds, formatInteger, fullTime, plural } from '../format.js';

const LIST = '/queues/{name}/dead-letters';
const PAGE_SIZE = 20;

type Selection = { readonly ids: readonly string[] } | { readonly topicFilter: string } | { readonly all: true };

/** The topic filter and the open dead letter are in the URL, so that they can be shared. */
export function DeadLetters({ name, onChange }: { name: string; onChange: () => void }): JSX.Element {
  const [topicFilter, openId] = ['filter', 'job'].map((key) => route.value.query.get(key) ?? undefined);
  const [cursors, setCursors] = useState<readonly string[]>([]);
  const [checked, setChecked] = useState<readonly string[]>([]);
  const query = { name, topicFilter, limit: PAGE_SIZE, cursor: cursors.at(-1) };
  const { data, error, isLoading, refetch } = usePolling<DeadLetterList>(LIST, query, 3000);
  const { items = [], total = 0 } = data ?? {};
  const search = (event: TargetedSubmitEvent<HTMLFormElement>): void => {
    event.preventDefault();
    setCursors([]);
    setChecked([]);
    updateQuery({ name, filter: exactValue(new FormData(event.currentTarget), 'filter'), job: undefined });
  };
  const onDone = (): void => {
    setChecked([]);
    setCursors([]);
    updateQuery({ job: undefined });
    refetch();
    onChange();
  };
  const toggle = (id: string) =>
    setChecked(checked.includes(id) ? checked.filter((one) => one !== id) : [...checked, id]);
  const idCell = ({ id }: DeadLetterSummary): JSX.Element => (
    <span class="job-id">
      {hasRole('operate') && (
        <input type="checkbox" aria-label={`Select ${id}`} checked={checked.includes(id)} onChange={() => toggle(id)} />
      )}
      {hasRole('read') ? <a href={link('queues', { name, filter: topicFilter, job: id })}>{id}</a> : id}
    </span>
  );
  const [what, selection]: [string, Selection] =
    checked.length > 0
      ? [`${checked.length} selected`, { ids: checked }]
      : topicFilter === undefined
        ? ['all', { all: true }]
        : ['all matching', { topicFilter }];
  return (
    <section aria-label="Dead letters">
      <div class="title">
        <h2>Dead letters</h2>
        {total > 0 && (
          <span class="dim">
            {topicFilter ? plural(total, 'match', 'matches') : formatInteger(total)}, oldest first
          </span>
        )}
      </div>
      <ErrorText error={error} />
      {(total > 0 || topicFilter) && (
        <form class="change position" onSubmit={search}>
          <div class="row">
            <Input
              label="Topic or filter"
              name="filter"
              defaultValue={topicFilter ?? ''}
              dir="auto"
              spellcheck={false}
            />
            <button type="submit">Search</button>
          </div>
        </form>
      )}
      {openId !== undefined && <OpenLetter key={openId} name={name} id={openId} onDone={onDone} />}
      {data && total === 0 && (
        <p class="dim">{topicFilter ? 'No dead letter matches.' : 'There are no dead letters.'}</p>
      )}
      <DataTable
        columns={[{ name: 'Job', cell: idCell }, ...(items.some((one) => one.idempotencyKey) ? [KEY] : []), ...COLUMNS]}
        items={items}
        keyOf={({ id }) => id}
      />
      <ListPages list={{ cursors, setCursors, data, isLoading }} />
      <div class="row after">
        {total > 0 && <Actions name={name} what={what} selection={selection} onDone={onDone} />}
      </div>
    </section>
  );
}

const KEY: Column<DeadLetterSummary> = { name: 'Key', cell: ({ idempotencyKey }) => <bdi>{idempotencyKey}</bdi> };

const COLUMNS: readonly Column<DeadLetterSummary>[] = [
  { name: 'Topic', class: 'job-topic', cell: ({ topic }) => <bdi>{topic}</bdi> },
  { name: 'Attempts', isNumeric: true, cell: ({ attempts }) => attempts },
  {
    name: 'Failed',
    class: 'job-time',
    cell: ({ failedAt }) => <time dateTime={failedAt}>{clockSeconds(failedAt, nowMs.value)}</time>,
  },
  { name: 'Reason', cell: ({ reason }) => <bdi>{reason}</bdi> },
];

interface ActionsProps {
  readonly name: string;
  /** The selection in words. */
  readonly what: string;
  readonly selection: Selection;
  readonly onDone: () => void;
}

function Actions({ name, what, selection, onDone }: ActionsProps): JSX.Element | null {
  const input = { name, ...selection };
  const act =
    (path: string) =>
    async (_: FormData, preview: Preview | undefined): Promise<string> => {
      const message = await change('POST', path, { ...input, ...preview?.confirmWith });
      onDone();
      return message;
    };
  if (!hasRole('operate')) return null;
  return (
    <>
      <Confirm
        label={`Retry ${what}…`}
        preview={() => dryRun('POST', '/queues/{name}/retry', input)}
        verb="Retry"
        act={act('/queues/{name}/retry')}
      />
      <Confirm
        label={`Dismiss ${what}…`}
        preview={() => dryRun('POST', '/queues/{name}/dismiss', input)}
        verb="Dismiss"
        act={act('/queues/{name}/dismiss')}
      />
    </>
  );
}

function OpenLetter({ name, id, onDone }: Pick<ActionsProps, 'name' | 'onDone'> & { id: string }): JSX.Element {
  const { data: letter, error } = usePolling<DeadLetter>('/queues/{name}/dead-letters/{id}', { name, id });
  const box = useRef<HTMLDivElement>(null);
  useEffect(() => void box.current?.scrollIntoView({ block: 'nearest' }), [letter === undefined]);
  return (
    <div class="message-details open-letter" ref={box}>
      <ErrorText error={error} />
      {letter && (
        <>
          <Facts
            rows={[
              ['Job', id],
              ['Key', letter.idempotencyKey],
              ['Topic', letter.topic],
              ['Publisher', letter.publisherClientId],
              ['Published', letter.publishedAt && fullTime(letter.publishedAt)],
              ['Failed', `${fullTime(letter.failedAt)}, after ${plural(letter.attempts, 'attempt')}`],
              ['Reason', letter.reason],
              ...Object.entries(letter.properties ?? {}).map(
                ([key, value]) => ['Property', `${key}: ${value}`] as const,
              ),
            ]}
          />
          {letter.payload.sizeBytes > 0 && <PayloadView payload={letter.payload} />}
        </>
      )}
      <div class="row">
        {letter && <Actions name={name} what="this job" selection={{ ids: [id] }} onDone={onDone} />}
        <button type="button" class="plain" onClick={() => updateQuery({ job: undefined })}>
          Close
        </button>
        {letter && <PayloadActions payload={letter.payload} topic={letter.topic} />}
      </div>
    </div>
  );
}
