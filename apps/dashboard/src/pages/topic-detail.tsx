import { signal } from '@preact/signals';
import type { JSX } from 'preact';
import { useEffect, useState } from 'preact/hooks';
import { Absence } from '../components/absence.js';
import type { Point } from '../components/chart.js';
import { nowMs } from '../components/current-time.js';
import { type Column, DataTable } from '../components/data-table.js';
import { Title } from '../components/detail-title.js';
import { FlowDiagram, FlowLegend } from '../components/flow-diagram.js';
import { FieldChart } from '../components/payload-field-chart.js';
import { PayloadActions, PayloadView } from '../components/payload-view.js';
import { PinnedCharts } from '../components/pinned-charts.js';
import { PublishForm } from '../components/publish-form.js';
import { Retained } from '../components/retained-messages.js';
import { Sparkline } from '../components/sparkline.js';
import type { Message, Topic, TopicSummary } from '../data/api-types.js';
import { diagramOf, flow } from '../data/flow-diagram-model.js';
import { listen } from '../data/live-stream.js';
import { hasRole } from '../data/login-state.js';
import { textOf } from '../data/payload-encoding.js';
import { byInterest, unitOf } from '../data/payload-field-ranking.js';
import { diffParts, FIELDS_MAX, type Field, fieldsOf, isJson, PATH_SEPARATOR } from '../data/payload-fields.js';
import { link, route, updateQuery } from '../data/router.js';
import { isTopicName, varies } from '../data/topic-tree.js';
import { ago, bytes, formatCompact, plural, preciseTime, truncateMiddle } from '../format.js';
import { TopicSilence } from './silent-topics.js';
import { WatchStatus } from './watched-topics.js';

const SPAN_MS = 180_000;
const MESSAGES_MAX = 2000;
const MESSAGES_SHOWN = 12;

/** The selected topic: its state on the broker, and the messages since it was opened, newest first. */
const topic = signal<Topic | undefined>();
const messages = signal<readonly Message[]>([]);
/** The number of messages that the live stream skipped because they arrived too fast. */
const skipped = signal(0);
listen({
  topic: (now) => {
    topic.value = now;
  },
  messages: ({ items, skippedMessageCount }) => {
    skipped.value += skippedMessageCount;
    const oldest = Date.now() - SPAN_MS;
    messages.value = [...items.toReversed(), ...messages.value]
      .filter((message) => Date.parse(message.publishedAt) > oldest)
      .slice(0, MESSAGES_MAX);
  },
});

interface TopicDetailProps {
  readonly name: string;
  readonly row: TopicSummary | undefined;
  /** Returns the readings that the tree has collected for a field. The chart starts with them. */
  readonly readings: (field: string) => readonly Point[];
}

/** The details of a topic or branch: its value, chart, publishers, subscribers and messages. */
export function TopicDetail({ name, row, readings }: TopicDetailProps): JSX.Element {
  const [isPublishing, setPublishing] = useState(false);
  useEffect(() => {
    topic.value = undefined;
    messages.value = [];
    skipped.value = 0;
    flow.value = undefined;
  }, []);
  const known = topic.value?.topic === name ? topic.value : undefined;
  const last = known && newestOf(known);
  const currentFlow = flow.value;
  const isBranch = name === '' || (row?.hasSubtopics ?? false);
  const isRetained = known?.retainedMessage !== undefined;
  return (
    <>
      <a class="back" href={link('topics')}>
        Back to all topics
      </a>
      <div class="top">
        <PathAndName name={name} isBranch={isBranch} />
        <div class="row">
          {hasRole('operate') && (
            <button type="button" aria-expanded={isPublishing} onClick={() => setPublishing(!isPublishing)}>
              Publish
            </button>
          )}
          <a class="button" href={link('why', { topic: name })}>
            Troubleshoot
          </a>
        </div>
      </div>
      {isPublishing && (
        <PublishForm
          topic={isBranch && !last ? `${name}/` : name}
          text={(last && !last.payload.truncated && textOf(last.payload)) || ''}
        />
      )}
      <TopicSilence name={name} />
      {last ? (
        <Value topicName={name} message={last} isRetained={isRetained} readings={readings} />
      ) : (
        <NoMessage row={row} isKnown={known !== undefined} />
      )}
      <WatchStatus topic={name} />
      <PinnedCharts besides={name} />
      <div class="beside">
        {currentFlow && currentFlow.topics.length > 0 && (
          <section>
            <div class="title">
              <h2>Publishers and subscribers</h2>
              <FlowLegend />
            </div>
            <FlowDiagram flow={diagramOf(currentFlow)} label={`Publishers and subscribers of ${name}`} />
          </section>
        )}
        {messages.value.length > 0 && <Messages items={messages.value} skipped={skipped.value} />}
        {hasRole('read') && isTopicName(name) && (
          <Retained title="Retained" filter={name} isTopicRetained={isRetained} />
        )}
        {hasRole('read') && isBranch && (
          <Retained title="Retained in this branch" filter={`${name}/#`} isTopicRetained={isRetained} />
        )}
      </div>
    </>
  );
}

/** Returns the latest message. If it is truncated, the retained copy may have the complete payload. */
function newestOf({ lastMessage: last, retainedMessage: retained }: Topic): Message | undefined {
  const isSame = last?.retain && last.payload.sizeBytes === retained?.payload.sizeBytes;
  return isSame && last.payload.truncated
    ? { ...last, payload: retained.payload }
    : (last ?? (retained && { ...retained, retain: true }));
}

function PathAndName({ name, isBranch }: { name: string; isBranch: boolean }): JSX.Element {
  const levels = name.split('/');
  return (
    <div>
      <p class="crumb">
        {levels.slice(0, -1).map((level, index) => {
          const path = levels.slice(0, index + 1).join('/');
          return (
            <span key={path}>
              <a href={link('topics', { name: path })}>
                <bdi>{level || '(no name)'}</bdi>
              </a>{' '}
              /{' '}
            </span>
          );
        })}
        {levels.length === 1 && (isBranch ? 'Branch' : 'Topic')}
      </p>
      <Title text={levels.at(-1) || '(no name)'} />
    </div>
  );
}

/**
 * Shown for a branch that has no message of its own. Also shown for a topic that has had no message since tracking
 * started.
 */
function NoMessage({ row, isKnown }: { row: TopicSummary | undefined; isKnown: boolean }): JSX.Element | null {
  if (!row && !isKnown) return null;
  if (!row)
    return (
      <p>
        <Absence of="messages on this topic">
          This topic has no retained message, and none has been published since the page was opened.
        </Absence>
      </p>
    );
  return (
    <div class="value">
      <strong>{formatCompact(row.subtreeMessagesPerSecond)}</strong>
      <p>
        messages per second
        <br />
        in {plural(row.estimatedSubtreeTopicCount, 'topic')}
      </p>
    </div>
  );
}

interface ValueProps {
  readonly topicName: string;
  readonly message: Message;
  readonly isRetained: boolean;
  readonly readings: (field: string) => readonly Point[];
}

function Value({ topicName, message, isRetained, readings }: ValueProps): JSX.Element {
  const { payload } = message;
  const fields = fieldsOf(payload);
  const isChanging = (path: string): boolean => varies([...readings(path), ...pointsOf(path)]);
  const numbers = byInterest(fields, isChanging).filter(({ value }) => value !== undefined);
  const field = numbers.find(({ path }) => path === route.value.query.get('field')) ?? numbers[0];
  const single = isJson(payload) ? undefined : fields[0];
  // Its retained copy was deleted, has expired or was refused, so this is not the value that a new subscriber gets.
  const isWithdrawn = message.retain && !isRetained;
  return (
    <>
      {isWithdrawn && <p class="after">This topic has no retained message. The last message that was published:</p>}
      <div class="value">
        {single && isWithdrawn && <code>{single.text}</code>}
        {single && !isWithdrawn && <strong class={single.text.length > 12 ? 'many' : ''}>{single.text}</strong>}
        <p>
          {ago(message.publishedAt, nowMs.value)}
          {message.publisherClientId && (
            <>
              {' '}
              by{' '}
              <a href={link('clients', { id: message.publisherClientId })}>
                <bdi>{truncateMiddle(message.publisherClientId, 100)}</bdi>
              </a>
            </>
          )}
          <br />
          QoS {message.qos}
          {isRetained && message.retain && ', retained'}, {bytes(payload.sizeBytes)}
        </p>
        <PayloadActions payload={payload} topic={topicName} />
      </div>
      {fields.length === 0 && <PayloadView payload={payload} />}
      {payload.truncated && <p class="dim">While the topic is open, new messages are captured up to 1 MiB.</p>}
      {!single && fields.length > 0 && (
        <>
          <Fields topicName={topicName} fields={fields} chosen={field?.path} />
          <details class="astable">
            <summary>
              {fields.length < FIELDS_MAX
                ? 'As JSON'
                : `Only the first ${FIELDS_MAX} fields are listed. Show all as JSON`}
            </summary>
            <PayloadView payload={payload} />
          </details>
        </>
      )}
      {field && (
        <FieldChart
          key={field.path}
          chart={{ topic: topicName, field: field.path === '' ? [] : field.path.split(PATH_SEPARATOR) }}
          earlier={readings(field.path)}
          live={pointsOf(field.path)}
        />
      )}
    </>
  );
}

/** Returns the values of a field in the messages received since the topic was opened. */
function pointsOf(path: string): Point[] {
  return messages.value
    .flatMap(({ publishedAt, payload }) => {
      const value = fieldsOf(payload).find((field) => field.path === path)?.value;
      return value === undefined ? [] : [{ timeMs: Date.parse(publishedAt), value }];
    })
    .reverse();
}

interface FieldsProps {
  readonly topicName: string;
  readonly fields: readonly Field[];
  readonly chosen: string | undefined;
}

function Fields({ topicName, fields, chosen }: FieldsProps): JSX.Element {
  const name = ({ path, value }: Field) =>
    value === undefined ? (
      path
    ) : (
      <button type="button" aria-pressed={path === chosen} onClick={() => updateQuery({ field: path })}>
        {path}
      </button>
    );
  const reading = (field: Field) => (
    <>
      <bdi>{truncateMiddle(field.text, 200)}</bdi> <span class="dim">{unitOf(field, topicName, fields)}</span>
    </>
  );
  const trend = ({ path, value }: Field) =>
    value !== undefined && <Sparkline values={pointsOf(path).map((point) => point.value)} width={90} />;
  const columns: Column<Field>[] = [
    { name: 'Field', cell: name },
    { name: 'Value', isNumeric: true, cell: reading },
    { name: '3 min', isNumeric: true, cell: trend },
  ];
  return <DataTable class="fields" columns={columns} items={fields} keyOf={({ path }) => path} />;
}

function Messages({ items, skipped }: { items: readonly Message[]; skipped: number }): JSX.Element {
  // Highlight changes only in JSON, because a plain value changes as a whole.
  const isCompared = items[0] !== undefined && isJson(items[0].payload);
  return (
    <section>
      <div class="title">
        <h2>Messages</h2>
        {isCompared && <span class="dim push">changes are underlined</span>}
      </div>
      {skipped > 0 && (
        <p class="dim">{plural(skipped, 'message')} omitted from this list and the chart because of the high rate.</p>
      )}
      <table class="msgs">
        <tbody>
          {items.slice(0, MESSAGES_SHOWN).map((message, index) => (
            <tr key={`${message.publishedAt} ${items.length - index}`}>
              <td>{preciseTime(message.publishedAt).slice(0, -2)}</td>
              <td>
                {diffParts(message.payload, isCompared ? items[index + 1]?.payload : undefined).map(
                  (part, position) => (
                    <span key={position}>{part.isNew ? <mark>{part.text}</mark> : part.text}</span>
                  ),
                )}
              </td>
            </tr>
          ))}
        </tbody>
      </table>
    </section>
  );
}
