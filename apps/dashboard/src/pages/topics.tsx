import { signal } from '@preact/signals';
import type { ComponentChildren, JSX } from 'preact';
import { useEffect, useLayoutEffect, useMemo, useState } from 'preact/hooks';
import { Absence } from '../components/absence.js';
import { ListPages } from '../components/list-controls.js';
import { PinnedCharts } from '../components/pinned-charts.js';
import { PublishForm } from '../components/publish-form.js';
import { SegmentedControl } from '../components/segmented-control.js';
import { Sparkline } from '../components/sparkline.js';
import { Name } from '../components/truncated-name.js';
import { listen, subscribe } from '../data/live-stream.js';
import { hasRole } from '../data/login-state.js';
import { overview } from '../data/overview.js';
import { isDiagnostic, unitOf } from '../data/payload-field-ranking.js';
import { type Field, PATH_SEPARATOR } from '../data/payload-fields.js';
import { enumParam, link, route, searchText } from '../data/router.js';
import { describeFound, foundLines, isTopicName, linesOf, parentOf, TopicTree } from '../data/topic-tree.js';
import { type Pages, useCursors } from '../data/use-list-page.js';
import { formatCompact, formatInteger, plural } from '../format.js';
import { DemoOffer } from './overview.js';
import { TopicDetail } from './topic-detail.js';
import { TopicTreeView } from './topic-tree-view.js';

const tree = new TopicTree();
listen({ topics: (change) => tree.apply(change, Date.now()) });

/** The expanded branches, remembered for the lifetime of the tab. */
const open = signal<ReadonlySet<string>>(new Set());
const sorting = () => enumParam('sort', ['topic', 'messagesPerSecond']);

function setOpen(path: string, isOpen: boolean): void {
  const changed = new Set(open.value);
  if (isOpen) changed.add(path);
  else changed.delete(path);
  open.value = changed;
}

/** Branches are expanded automatically until the tree has this many lines. */
const FIRST_LINES = 24;
const FIRST_MS = 4000;
let firstMs: number | undefined;
let isToggled = false;

/** Expands small branches during the first seconds, so that the user sees values and not only names. */
function autoExpand(lines: ReturnType<typeof linesOf>): void {
  if (isToggled) return;
  const rows = lines.flatMap((line) => ('row' in line ? [line.row] : []));
  // If a level has only one branch, expand it regardless of its size.
  const last = rows.at(-1);
  const isChain = lines.every(({ level }, index) => level === index + 1);
  if (isChain && last?.hasSubtopics && !open.value.has(last.topic)) setOpen(last.topic, true);
  firstMs ??= Date.now();
  if (Date.now() - firstMs > FIRST_MS) return;
  const closed = rows.filter(({ topic, hasSubtopics }) => hasSubtopics && !open.value.has(topic));
  let room = FIRST_LINES - lines.length;
  for (const { topic: path, estimatedSubtreeTopicCount } of closed.sort(
    (one, other) => one.estimatedSubtreeTopicCount - other.estimatedSubtreeTopicCount,
  )) {
    room -= estimatedSubtreeTopicCount;
    if (room >= 0) setOpen(path, true);
  }
}

export function Topics(): JSX.Element {
  const name = route.value.query.get('name') ?? undefined;
  const matching = searchText().trim() || undefined;
  const branches = open.value;
  const [order] = sorting();
  const isBranch = name === '' || (name !== undefined && tree.row(name)?.hasSubtopics === true);
  const [isPublishing, setPublishing] = useState(false);
  const mayPublish = name === undefined && hasRole('operate');
  useEffect(() => {
    if (name !== undefined) openAbove(name);
  }, [name]);
  const [cursors, setCursors] = useCursors(JSON.stringify([matching, order]));
  const after = cursors.at(-1);
  // A new search, page or sort order starts with an empty list.
  useLayoutEffect(() => tree.clear(), [matching, order, after]);
  useLayoutEffect(() => {
    const topic = name !== undefined && isTopicName(name) ? name : undefined;
    const topicFilter = name !== undefined && isBranch ? `${name}/#` : topic;
    subscribe({
      parts: [
        'topics',
        ...(topicFilter === undefined ? [] : (['flow'] as const)),
        ...(topic !== undefined && hasRole('read') ? (['topic', 'messages'] as const) : []),
      ],
      sortBy: order,
      groupPublishers: true,
      groupSubscribers: true,
      ...(matching ? { search: matching, after } : { expand: [...branches].slice(0, OPEN_MAX) }),
      topic,
      topicFilter,
    });
  }, [name, isBranch, matching, after, branches, order]);
  const version = tree.version.value;
  // `version` changes whenever the tree does.
  const lines = useMemo(
    () => (matching ? foundLines(tree, order, after !== undefined) : linesOf(tree, branches, order)),
    [version, matching, branches, order],
  );
  useEffect(() => {
    if (lines.length > 0 && !matching && name === undefined) autoExpand(lines);
  }, [lines, matching, name]);
  if (lines.length === 0 && !matching && name === undefined && tree.isLoaded) return <NoTopic />;
  return (
    <>
      <h1 class="unseen">Topics</h1>
      {mayPublish && isPublishing && <PublishForm topic="" text="" />}
      <div class={`split${name === undefined ? '' : ' open'}`}>
        <TopicList
          lines={lines}
          matching={matching}
          chosen={name}
          pages={{
            cursors,
            setCursors,
            data: { items: lines, nextCursor: tree.continuesAfter },
            isLoading: !tree.isLoaded,
          }}
        >
          {mayPublish && (
            <button type="button" aria-expanded={isPublishing} onClick={() => setPublishing(!isPublishing)}>
              Publish
            </button>
          )}
        </TopicList>
        <div class="detail">
          {name === undefined ? (
            <ValueGrid lines={lines} />
          ) : (
            <TopicDetail key={name} name={name} row={tree.row(name)} readings={(field) => tree.readings(name, field)} />
          )}
        </div>
      </div>
    </>
  );
}

interface TopicListProps {
  readonly lines: ReturnType<typeof linesOf>;
  /** The search text. */
  readonly matching: string | undefined;
  readonly chosen: string | undefined;
  readonly pages: Pages;
  /** Further tools. */
  readonly children: ComponentChildren;
}

function TopicList({ lines, matching, chosen, pages, children }: TopicListProps): JSX.Element {
  const [order, sort] = sorting();
  const isCluster = (overview.value?.nodes.length ?? 1) > 1;
  return (
    <div class="list">
      <div class="tools">
        <SegmentedControl
          label="Sort"
          choices={[
            ['topic', 'By name'],
            ['messagesPerSecond', 'Busiest first'],
          ]}
          chosen={order}
          onPick={sort}
        />
        {children}
        {matching && <ListPages list={pages} />}
        <p class="push">
          {matching ? describeFound(tree, { isLaterPage: pages.cursors.length > 0, isCluster }) : <SamplingNote />}
        </p>
      </div>
      <div class="cols" aria-hidden="true">
        <h3>Topic</h3>
        <h3>3 min</h3>
        <h3>Value</h3>
        <h3>Msg/s</h3>
      </div>
      {lines.length === 0 && matching && tree.isLoaded ? (
        <p class="tools">
          <span>
            <Absence of="such topics">Nothing matches “{matching}”.</Absence>{' '}
            <a href={link('why', { topic: matching })}>Find out why</a> messages do not arrive.
          </span>
        </p>
      ) : (
        <TopicTreeView tree={tree} lines={lines} open={open.value} chosen={chosen} onOpen={toggle} />
      )}
    </div>
  );
}

/** Called when the user expands or collapses a branch. This disables automatic expansion. */
function toggle(path: string, isOpen: boolean): void {
  isToggled = true;
  setOpen(path, isOpen);
}

/** The server's limit on expanded branches. */
const OPEN_MAX = 200;

function openAbove(path: string): void {
  for (let up = parentOf(path); up !== undefined; up = parentOf(up)) if (!open.value.has(up)) setOpen(up, true);
}

/** Shows the fraction of published messages that the nodes sample. */
function SamplingNote(): JSX.Element | null {
  if (!tree.sampling) return null;
  const { publishedPerSecond: rate, sampleRatio, untrackedTopicCount } = tree.sampling;
  const untracked = untrackedTopicCount > 0 && `, ${plural(untrackedTopicCount, 'more topic')} not listed`;
  return (
    <>
      {sampleRatio < 1
        ? `Sampling 1 in ${Math.round(1 / sampleRatio)} messages`
        : `Tracking all ${rate < 10 ? formatCompact(rate) : formatInteger(rate)}/s`}
      {untracked}
    </>
  );
}

function NoTopic(): JSX.Element {
  const clients = overview.value?.metrics.connectedClients;
  return (
    <div class="first">
      <h1>Waiting for a message</h1>
      <p>
        <Absence of="topics">
          There are no retained messages. Other topics appear when their next message is published.
        </Absence>{' '}
        {clients != null && `${clients === 1 ? '1 client is' : `${formatInteger(clients)} clients are`} connected. `}
        {hasRole('operate') && 'You can publish a message here.'}
      </p>
      <div class="two">
        {hasRole('operate') && (
          <div>
            <h2>Send the first message</h2>
            <PublishForm topic="hello/world" text="it works" />
          </div>
        )}
        <DemoOffer />
      </div>
    </div>
  );
}

const GRID_MAX = 24;
const GRID_FIELDS_MAX = 3;

/** A grid of the numeric values in the expanded branches, shown while no topic is selected. */
function ValueGrid({ lines }: { lines: ReturnType<typeof linesOf> }): JSX.Element {
  const numbers: { path: string; field: Field; unit: string | undefined }[] = [];
  for (const line of lines) {
    if (!('row' in line) || line.row.lastMessageIsNoLongerRetained || numbers.length >= GRID_MAX) continue;
    const { topic: path } = line.row;
    const fields = tree.fields(line.row);
    const measured = fields.filter((field) => field.value !== undefined && !isDiagnostic(field));
    for (const field of measured.slice(0, GRID_FIELDS_MAX))
      numbers.push({ path, field, unit: unitOf(field, path, fields) });
  }
  const hint =
    numbers.length === 0 ? 'Expand a branch to see its values.' : 'Select a value to see its chart and subscribers.';
  return (
    <>
      <PinnedCharts />
      <section>
        <h2>Values in expanded branches</h2>
        <p class="dim">{hasRole('read') ? hint : 'Viewing values requires the read role.'}</p>
        <div class="wall">
          {numbers.slice(0, GRID_MAX).map(({ path, field, unit }) => (
            <a
              class="figure"
              key={`${path}\n${field.path}`}
              href={link('topics', { name: path, field: field.path || undefined })}
            >
              <span class="label">
                <Name text={path} />
              </span>
              <strong title={field.text}>
                {field.text}
                <small>{[unit, field.path.split(PATH_SEPARATOR).at(-1)].filter(Boolean).join(' ')}</small>
              </strong>
              <Sparkline
                values={tree.readings(path, field.path).map((reading) => reading.value)}
                width={300}
                height={40}
              />
            </a>
          ))}
        </div>
      </section>
    </>
  );
}
