import type { JSX, TargetedPointerEvent } from 'preact';
import { useEffect, useState } from 'preact/hooks';
import { countTicksOf, linePath } from '../charts/line-geometry.js';
import { Absence } from '../components/absence.js';
import { AttentionNotices } from '../components/attention-notices.js';
import { BacklogTable } from '../components/backlog-table.js';
import { closest } from '../components/closest-ancestor.js';
import { Command, ServerCommand } from '../components/copyable-command.js';
import { nowMs } from '../components/current-time.js';
import { type Column, DataTable } from '../components/data-table.js';
import { EventLog } from '../components/event-log.js';
import { FlowDiagram, FlowLegend } from '../components/flow-diagram.js';
import { NodeName, withHost } from '../components/node-name.js';
import { NodeState } from '../components/node-state-badge.js';
import { SegmentedControl } from '../components/segmented-control.js';
import type { BrokerEvent, Metrics, MetricsHistory } from '../data/api-types.js';
import { demo, startDemo, stopDemo } from '../data/demo-publisher.js';
import { clientOptions } from '../data/example-command-options.js';
import { diagramOf, EXAMPLE, flow } from '../data/flow-diagram-model.js';
import { HISTORY_RANGES, type HistoryRange, RANGE_MS } from '../data/history-range.js';
import { subscribe } from '../data/live-stream.js';
import { hasRole } from '../data/login-state.js';
import { overview, type OverviewState as State, toHistory } from '../data/overview.js';
import { recentEvents } from '../data/recent-events-store.js';
import { link, type Page } from '../data/router.js';
import { usePolling } from '../data/use-polling.js';
import { ago, clockTime, formatCompact, formatInteger, plural } from '../format.js';

export function Overview(): JSX.Element | null {
  const state = overview.value;
  const isDemo = demo.value.isRunning;
  useEffect(() => {
    flow.value = undefined; // discard stale data from another page
    subscribe({
      parts: ['events', 'flow'],
      topicFilter: isDemo ? 'demo/#' : '#',
      groupPublishers: true,
      groupSubscribers: true,
    });
  }, [isDemo]);
  if (!state) return null;
  const wasUsed = [...state.history.points, state.metrics].some(
    (point) => point.connectedClients || point.publishedPerSecond,
  );
  const isUnused = !isDemo && !wasUsed && !state.offlineSessions && state.unreachableNodes.length === 0;
  return isUnused ? <Welcome state={state} /> : <ActiveOverview state={state} />;
}

/** The overview of a broker that has not been used yet. */
function Welcome({ state }: { state: State }): JSX.Element {
  return (
    <div class="first">
      <h1>
        {state.nodes.some(({ status }) => status === 'ready') && 'The broker is running. '}No client is connected.
      </h1>
      <AttentionNotices />
      <FirstSteps state={state} />
      {state.backup?.lastSuccess && <LastBackup backup={state.backup} />}
      <BacklogTable />
      <h2>What you will see here</h2>
      <FlowDiagram flow={EXAMPLE} label="Example of publishers and subscribers" />
    </div>
  );
}

/** Shows the listener address and two ways to produce the first messages. */
export function FirstSteps({
  state: { respondingNodeListeners, clientAuthenticationSummary },
}: {
  state: State;
}): JSX.Element {
  const [url] = respondingNodeListeners;
  if (url === undefined)
    return <p>This node is not accepting clients. Open the dashboard of an active broker to see its address.</p>;
  return (
    <>
      <p>
        Clients connect to <code>{url}</code>. Allowed clients: {clientAuthenticationSummary}.
      </p>
      <div class="two">
        <div>
          <h2>Send the first message</h2>
          <p>Subscribe in one terminal and publish from another, on the server machine. For a service, use root.</p>
          <ServerCommand text="robust-server subscribe 'hello/#'" />
          <ServerCommand text="robust-server publish hello/world 'it works'" />
        </div>
        <DemoOffer />
      </div>
    </>
  );
}

const LOOPBACK = /^\w+:\/\/(127\.|localhost\b|\[::1\])/;

const machineHint = (url: string): string =>
  LOOPBACK.test(url) && !LOOPBACK.test(location.href) ? ', on the server machine' : '';

export function DemoOffer(): JSX.Element | null {
  if (!hasRole('operate')) return null;
  return (
    <div>
      <h2>Or run a demo</h2>
      <p>
        This page publishes the readings of eight garden sensors under <code>demo/</code>. The demo stops when you close
        the page.
      </p>
      <button type="button" class="main" onClick={startDemo}>
        Start the demo
      </button>
      {demo.value.stoppedBy && <p class="lost-t">{demo.value.stoppedBy}</p>}
    </div>
  );
}

function ActiveOverview({ state }: { state: State }): JSX.Element {
  const isDemo = demo.value.isRunning;
  const shown = flow.value;
  const hasFlow = shown !== undefined && shown.topics.length > 0;
  return (
    <>
      <h1 class="unseen">Overview</h1>
      <FigureRow state={state} />
      <AttentionNotices />
      <section>
        <div class="title">
          <h2>Publishers and subscribers</h2>
          {hasFlow && <FlowLegend />}
        </div>
        {hasFlow ? (
          <FlowDiagram flow={diagramOf(shown)} label="Publishers and subscribers" />
        ) : (
          <NoFlow state={state} />
        )}
        {isDemo && state.respondingNodeListeners[0] && <DemoGuide url={state.respondingNodeListeners[0]} />}
        {hasFlow && !isDemo && shown.topics.every(({ topic }) => topic === 'demo') && hasRole('operate') && (
          <button type="button" class="plain" onClick={startDemo}>
            Start the demo
          </button>
        )}
      </section>
      <BacklogTable />
      <div class="two">
        <NodeSummary state={state} />
        <RecentEvents events={recentEvents.value} />
      </div>
    </>
  );
}

/**
 * The placeholder for an empty flow diagram. The diagram may be empty despite traffic, because the nodes start tracking
 * publishers only when it is opened.
 */
function NoFlow({ state: { metrics } }: { state: State }): JSX.Element {
  if (flow.value === undefined || metrics.publishedPerSecond !== 0 || demo.value.isRunning)
    return <p class="dim pending">Waiting for messages …</p>;
  return (
    <p class="pending">
      {metrics.connectedClients === 1 ? '1 client is' : `${plural(metrics.connectedClients ?? 0, 'client')} are`}{' '}
      connected. No messages are being published.{' '}
      {hasRole('operate') && (
        <>
          <a href={link('topics')}>Publish a message</a> to see which clients receive it, or{' '}
          <button type="button" class="plain" onClick={startDemo}>
            start the demo
          </button>
          .
        </>
      )}
    </p>
  );
}

function DemoGuide({ url }: { url: string }): JSX.Element {
  const options = clientOptions(url);
  return (
    <div class="first">
      <p>
        Connect any MQTT client to <code>{url}</code>
        {machineHint(url)}, with a persistent session, and subscribe to <code>demo/#</code> at QoS 1. It appears in the
        diagram. When you stop it, its messages are queued.{options && ' For example, with the client of Mosquitto:'}
      </p>
      {options && <Command text={`mosquitto_sub ${options} -t 'demo/#' -v -q 1 -i my-program -c`} />}
      <div class="row after">
        <button type="button" onClick={() => stopDemo()}>
          Stop the demo
        </button>
      </div>
    </div>
  );
}

interface FigureKind {
  readonly name: keyof Metrics;
  readonly label: string;
  readonly unit: string;
  readonly page: Page;
  readonly show: (value: number) => string;
}

const rate = (value: number): string => (value < 10 ? formatCompact(value) : formatInteger(value));

const FIGURES: readonly FigureKind[] = [
  { name: 'connectedClients', label: 'Clients', unit: '', page: 'clients', show: formatInteger },
  { name: 'publishedPerSecond', label: 'Messages in', unit: '/s', page: 'topics', show: rate },
  { name: 'deliveredPerSecond', label: 'Messages out', unit: '/s', page: 'clients', show: rate },
  { name: 'slowestNodeMeanPubackLatencyMs', label: 'PUBACK latency', unit: 'ms', page: 'nodes', show: formatCompact },
];

function FigureRow({ state }: { state: State }): JSX.Element {
  const [span, setSpan] = useState<HistoryRange>('15m');
  return (
    <section class="figures" aria-label="Cluster metrics">
      {span === '24h' ? <DayFigures state={state} /> : <Trends state={state} lengthMs={RANGE_MS[span]} />}
      <div class="under">
        <SegmentedControl label="Time" choices={HISTORY_RANGES} chosen={span} onPick={setSpan} />
        <p>{historyNote(state, RANGE_MS[span])}</p>
      </div>
    </section>
  );
}

function DayFigures({ state }: { state: State }): JSX.Element {
  const { data } = usePolling<MetricsHistory>('/metrics/history', { range: '24h' }, 60_000);
  const history = data ? toHistory(data, state) : { ...state.history, points: [] };
  return <Trends state={{ ...state, history }} lengthMs={RANGE_MS['24h']} />;
}

/** Describes how far back the history is complete. A node holds its history in memory, and loses it on restart. */
function historyNote({ history, nodes }: State, lengthMs: number): string {
  if (history.points.some(({ isIncomplete }) => isIncomplete) || (lengthMs > RANGE_MS['15m'] && nodes.length > 1))
    return 'Any shaded period lacks the share of a broker that has since stopped or started';
  const late = history.recentlyStartedNodes.filter(({ startedAt }) => Date.parse(startedAt) > nowMs.value - lengthMs);
  const last = late.toSorted((one, other) => Date.parse(other.startedAt) - Date.parse(one.startedAt))[0];
  if (!last) return '';
  const since = clockTime(last.startedAt, nowMs.value);
  return nodes.length === 1
    ? `Data since ${since}`
    : `Complete since ${since}, when node ${withHost(last.nodeId)} started`;
}

function Trends({ state, lengthMs }: { state: State; lengthMs: number }): JSX.Element {
  const [read, setRead] = useState<number | undefined>();
  const move = (event: TargetedPointerEvent<HTMLElement>): void => {
    const figure = closest(event, '.figure')?.querySelector('svg')?.getBoundingClientRect();
    setRead(figure && Math.max(0, Math.min(1, (event.clientX - figure.left) / figure.width)));
  };
  return (
    <div onPointerMove={move} onPointerLeave={() => setRead(undefined)}>
      {FIGURES.map((kind) => (
        <Figure key={kind.name} kind={kind} state={state} lengthMs={lengthMs} read={read} />
      ))}
    </div>
  );
}

const TREND = { width: 300, height: 40, margin: 0 };

interface FigureProps {
  readonly kind: FigureKind;
  readonly state: State;
  readonly lengthMs: number;
  /** The pointer position, from 0 (left) to 1 (right). */
  readonly read: number | undefined;
}

/**
 * A metric with its trend line. A marker shows when a node became unreachable. Even with few points, the chart spans at
 * least a fifth of the time range.
 */
function Figure({ kind, state, lengthMs, read }: FigureProps): JSX.Element {
  const { points, intervalMs, endMs } = state.history;
  const unknown = Array.from({ length: Math.max(0, lengthMs / intervalMs / 5 - points.length) }, () => null);
  const values = [...unknown, ...points.map((point) => point[kind.name])];
  // The two parts are drawn apart, because a line between them would look like a surge.
  const incomplete = points.findLastIndex(({ isIncomplete }) => isIncomplete) + 1;
  const firstComplete = unknown.length + incomplete;
  const now = state.metrics[kind.name];
  const outagesMs = state.nodes.flatMap(({ unreachableSince: since }) =>
    since === undefined ? [] : [Date.parse(since)],
  );
  const index = read === undefined ? -1 : Math.round(read * (values.length - 1));
  const then = values[index];
  const timeAt = (at: number): string => clockTime(endMs - (values.length - 1 - at) * intervalMs, endMs);
  const top = countTicksOf(values.filter((value) => value !== null)).ticks.at(-1) ?? 1;
  const xOf = (at: number): number => (TREND.width * at) / values.length;
  const x = (read ?? 0) * TREND.width;
  return (
    <a class="figure" href={link(kind.page)}>
      <span class="label">
        <span>{kind.label}</span>
        <span>
          {then != null && `${index < firstComplete ? 'at least ' : ''}${kind.show(then)} at ${timeAt(index)}`}
        </span>
      </span>
      <strong>
        {now === null ? '–' : kind.show(now)}
        {kind.unit && now !== null && <small>{kind.unit}</small>}
      </strong>
      <span class="plot" aria-hidden="true">
        <svg viewBox="0 0 300 40" preserveAspectRatio="none" aria-hidden="true">
          <line class="base" x2="300" />
          <line class="base" x2="300" y1="40" y2="40" />
          {incomplete > 0 && (
            <g class="incomplete">
              <rect height="40" x={xOf(unknown.length)} width={xOf(incomplete)} />
              <path class="spark" d={linePath([...values].fill(null, firstComplete), { ...TREND, top })} />
            </g>
          )}
          <path class="spark" d={linePath([...values].fill(null, 0, firstComplete), { ...TREND, top })} />
          {outagesMs.map((atMs) => {
            const markX = TREND.width * (1 - (endMs - atMs) / intervalMs / (values.length - 1));
            return markX > 0 && <line class="mark" key={atMs} x1={markX} x2={markX} y2="40" />;
          })}
          {read !== undefined && <line class="hair" x1={x} x2={x} y2="40" />}
        </svg>
        <span class="y-axis">
          <span>{top < 10 ? top : formatCompact(top).replace('.0', '')}</span>
          <span>0</span>
        </span>
        <span class="x-axis">
          <span>{timeAt(0)}</span>
          <span>{timeAt(values.length - 1)}</span>
        </span>
      </span>
    </a>
  );
}

const NODE_COLUMNS: readonly Column<State['nodes'][number]>[] = [
  { name: 'Node', cell: ({ nodeId }) => <NodeName id={nodeId} href={link('nodes')} /> },
  { name: 'State', cell: (node) => <NodeState node={node} /> },
  { name: 'Clients', isNumeric: true, cell: ({ connectedClients: n }) => (n === undefined ? '–' : formatInteger(n)) },
  {
    name: 'Disk used',
    isNumeric: true,
    cell: ({ fullestDiskUsageRatio: part }) => (part === undefined ? '–' : `${Math.round(part * 100)} %`),
  },
];

function NodeSummary({ state }: { state: State }): JSX.Element {
  return (
    <section>
      <h2>Nodes</h2>
      <DataTable class="mini" columns={NODE_COLUMNS} items={state.nodes} keyOf={({ nodeId }) => nodeId} />
      {state.backup && <LastBackup backup={state.backup} />}
    </section>
  );
}

function LastBackup({ backup: { lastSuccess: last } }: { backup: NonNullable<State['backup']> }): JSX.Element {
  if (!last)
    return (
      <p class="backup dim after">
        Last backup: none. <a href={link('backups')}>Set up backups</a>
      </p>
    );
  return (
    <p class="backup after">
      <span class="dim">Last backup:</span> {ago(last.createdAt, nowMs.value)}
      <span class="dim">
        , in <code>{last.location}</code>
        {last.restoredAt !== undefined && `. This cluster was restored from it ${ago(last.restoredAt, nowMs.value)}.`}
      </span>
    </p>
  );
}

function RecentEvents({ events }: { events: readonly BrokerEvent[] | undefined }): JSX.Element {
  return (
    <section>
      <div class="title">
        <h2>Recent events</h2>
        <a class="push" href={link('events')}>
          All events
        </a>
      </div>
      <EventLog events={events?.slice(0, 6) ?? []} />
      {events?.length === 0 && (
        <p class="dim">
          <Absence of="events">No events since the nodes started.</Absence>
        </p>
      )}
    </section>
  );
}
