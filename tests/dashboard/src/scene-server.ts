// Serves the dashboard with a mock API, whose responses come from a scene (scenes.ts).
import { execFileSync } from 'node:child_process';
import { readdirSync, readFileSync } from 'node:fs';
import { createServer, type IncomingMessage, type ServerResponse } from 'node:http';
import type { AddressInfo } from 'node:net';
import { extname, join } from 'node:path';
import { fileURLToPath } from 'node:url';
import * as api from '@robustmq/admin/api';
import { checked, FIXED_RESPONSES } from './fixed-responses.js';
import {
  clientOf,
  expandedRows,
  historyBetween,
  metricsHistoryOf,
  type Scene,
  type SceneName,
  sceneOf,
  storedMessagesOf,
  timeOf,
  topicOf,
  traceOf,
  watchedTopicsOf,
} from './scenes.js';

export interface SceneServer {
  readonly url: string;
  show(name: SceneName): void;
  close(): Promise<void>;
}

const DASHBOARD = fileURLToPath(new URL('../../../apps/dashboard/', import.meta.url));
const PAGES = join(DASHBOARD, 'dist');
const TYPES: Readonly<Record<string, string>> = {
  '.html': 'text/html; charset=utf-8',
  '.js': 'text/javascript; charset=utf-8',
  '.css': 'text/css; charset=utf-8',
  '.svg': 'image/svg+xml',
};

export const buildPages = (): void => void execFileSync(process.execPath, ['build.mjs'], { cwd: DASHBOARD });

export const builtScript = (): string => readFileSync(join(PAGES, 'main.js'), 'utf8');

export async function startSceneServer(port = 0): Promise<SceneServer> {
  let scene = sceneOf('garden', Date.now());
  const server = createServer((request, response) => {
    const url = new URL(request.url ?? '/', 'http://scene');
    if (url.pathname === '/api/v2/events/stream') live(scene, url.searchParams, request, response);
    else if (url.pathname.startsWith('/api/v2/'))
      respond(scene, `${request.method} ${url.pathname.slice(api.API_V2.length)}`, url.searchParams, response);
    else sendPage(url.pathname, response);
  });
  await new Promise<void>((resolve) => server.listen(port, '127.0.0.1', resolve));
  return {
    url: `http://127.0.0.1:${(server.address() as AddressInfo).port}`,
    show: (name) => {
      scene = sceneOf(name, Date.now());
    },
    close: () =>
      new Promise((resolve) => {
        server.close(() => resolve());
        server.closeAllConnections();
      }),
  };
}

function sendPage(path: string, response: ServerResponse): void {
  const name = path === '/' ? 'index.html' : path.slice(1);
  if (!readdirSync(PAGES).includes(name)) return void response.writeHead(404).end();
  const policy = "default-src 'self'";
  response.writeHead(200, { 'content-type': TYPES[extname(name)], 'content-security-policy': policy });
  response.end(readFileSync(join(PAGES, name)));
}

type Handler = (scene: Scene, input: URLSearchParams) => object | undefined;

const SAMPLING = { publishedPerSecond: 18_214, sampleRatio: 1, untrackedTopicCount: 0 };
const NOT_FOUND = { status: 404, code: 'CLIENT_NOT_FOUND', detail: 'It is not connected.' };

/** The cursor is an index. */
function pageOf<Item>(all: readonly Item[], input: URLSearchParams) {
  const from = Number(input.get('cursor') ?? 0);
  const to = from + Number(input.get('limit') ?? 100);
  return { items: all.slice(from, to), nextCursor: to < all.length ? String(to) : undefined, total: all.length };
}

const search = <Item>(all: readonly Item[], input: URLSearchParams, nameOf: (item: Item) => string): Item[] =>
  all.filter((item) => nameOf(item).includes(input.get('search') ?? ''));

/** Each response is validated against the schema of its route, so that the scenes stay realistic. */
const HANDLERS: Readonly<Record<string, Handler>> = {
  'GET /overview': (scene) => checked(api.Overview, scene.overview),
  'GET /backlogs': ({ clients }) =>
    checked(api.BacklogSummary, {
      backlogs: clients.slice(-1).map(({ clientId: name }) => ({
        kind: 'session' as const,
        name,
        messages: 41_200,
        bytes: 380_000_000,
        isEstimated: true,
        oldestMessageAgeMs: 200_000_000,
        advice: 'Let its client catch up, or delete the session',
        command: `robust-server clients delete ${name}`,
      })),
      unreachableNodes: [],
    }),
  'GET /metrics/history': (scene) => checked(api.MetricsHistory, metricsHistoryOf(scene)),
  'GET /queues/{name}/history': (_, input) => {
    const intervalSeconds = input.get('range') === '24h' ? 300 : 5;
    const points = [120, 900, intervalSeconds * 10].map((mean, index) => {
      return { time: timeOf(Date.now() - (2 - index) * intervalSeconds * 1000), mean, min: mean, max: mean };
    });
    return checked(api.QueueHistory, { intervalSeconds, points, unreachableNodes: [] });
  },
  'GET /clients': ({ clients }, input) => {
    const found = search(clients, input, ({ clientId }) => clientId);
    const inState = found.filter(({ deliveryState: state }) => state === (input.get('deliveryState') ?? state));
    return checked(api.ClientList, { ...pageOf(inState, input), unreachableNodes: [] });
  },
  'GET /clients/{clientId}': (scene, input) => {
    const client = clientOf(scene, input.get('clientId') ?? '');
    return client && checked(api.Client, client);
  },
  'GET /sessions/{clientId}/messages': (scene, input) => {
    const all = storedMessagesOf(scene).map(
      (one, index) => ({ ...one, state: index < 2 ? 'inflight' : 'queued' }) as const,
    );
    return checked(api.QueuedMessageList, { ...pageOf(all, input), sessionNodeId: 1, warnings: [] });
  },
  'GET /streams/{name}/messages': (scene, input) => {
    const all = storedMessagesOf(scene).map((message, offset) => ({ ...message, offset }));
    const ordered = input.get('order') === 'desc' ? all.reverse() : all.slice(Number(input.get('offset')));
    return checked(api.StreamMessageList, { ...pageOf(ordered, input), warnings: [] });
  },
  'GET /topics': ({ topics }, input) => {
    const page = pageOf(
      search(topics, input, ({ topic }) => topic),
      input,
    );
    return checked(api.TopicList, { ...page, sampling: SAMPLING, unreachableNodes: [] });
  },
  'GET /topics/{topic}/history': (_, input) =>
    checked(api.TopicHistory, historyBetween(Date.parse(input.get('since') ?? ''), Date.now())),
  'GET /events': ({ events }) =>
    checked(api.EventList, { items: [...events], recentlyStartedNodes: [], unreachableNodes: [] }),
  'GET /silent-topics': (scene) => checked(api.SilentTopicList, scene.silent),
  'GET /watched-topics': (scene, input) => {
    const page = pageOf(
      search(watchedTopicsOf(scene), input, ({ topic }) => topic),
      input,
    );
    return checked(api.WatchedTopicList, { ...page, rules: [{ topicFilter: '#', excluded: false }] });
  },
};

/** `request` is the method and the path. The ids in the path are added to `input`. */
function respond(scene: Scene, request: string, input: URLSearchParams, response: ServerResponse): void {
  const wanted = input.has('dryRun') ? `${request} dryRun` : request;
  let body: object | undefined;
  for (const route of [...Object.keys(HANDLERS), ...Object.keys(FIXED_RESPONSES)]) {
    const match = new RegExp(`^${route.replace(/\{(\w+)\}/g, '(?<$1>[^/ ]+)')}$`).exec(wanted);
    if (match === null) continue;
    for (const [name, id] of Object.entries(match.groups ?? {}))
      if (id !== api.ID_IN_QUERY) input.set(name, decodeURIComponent(id));
    body = FIXED_RESPONSES[route] ?? HANDLERS[route]?.(scene, input);
  }
  response.writeHead(body ? 200 : 404, { 'content-type': body ? 'application/json' : 'application/problem+json' });
  response.end(JSON.stringify(body ?? NOT_FOUND));
}

/** Sends each requested part once. The tests check rendering, not changing values. */
function live(scene: Scene, input: URLSearchParams, request: IncomingMessage, response: ServerResponse): void {
  response.writeHead(200, { 'content-type': 'text/event-stream' });
  const topic = topicOf(scene, input.get('topic') ?? '');
  const rows = input.has('search')
    ? search(scene.topics, input, (row) => row.topic)
    : expandedRows(scene, input.getAll('expand'));
  const { lastMessage: last } = topic;
  const parts: Partial<api.StreamEvents> = {
    overview: scene.overview,
    events: { items: [...scene.events] },
    topics: { items: rows, removedTopics: [], omittedSubtopicCounts: {}, sampling: SAMPLING },
    flow: flowFor(scene, input.get('topicFilter') ?? '#'),
    topic,
    trace: { items: traceOf(Date.now()) },
    messages: {
      items: last ? [40, 30, 20, 10, 0].map((seconds) => messageBefore(last, seconds)) : [],
      skippedMessageCount: 0,
    },
  };
  for (const part of input.getAll('include').map((name) => api.StreamPart.parse(name))) {
    const data = api.StreamEvents.shape[part].parse(parts[part]);
    response.write(`event: ${part}\ndata: ${JSON.stringify(data)}\n\n`);
  }
  // Without updates, the page would report that its data is stale.
  const timer = setInterval(() => response.write(`event: overview\ndata: ${JSON.stringify(scene.overview)}\n\n`), 2000);
  request.on('close', () => {
    clearInterval(timer);
    response.end();
  });
}

/** Returns the flow for a filter, with the selected branch or topic alone in the middle. */
function flowFor({ flow }: Scene, topicFilter: string): api.MessageFlow {
  if (topicFilter === '#') return flow;
  const topic = topicFilter.replace(/\/#$/, '');
  return {
    ...flow,
    topicFilter,
    topics: [{ topic, messagesPerSecond: 600 }],
    publishEdges: flow.publishEdges.map((edge) => ({ ...edge, topic })),
    deliveryEdges: flow.deliveryEdges.map((edge) => ({ ...edge, topic })),
  };
}

function messageBefore(last: api.Message, seconds: number): api.Message {
  const value = Number(last.payload.data);
  if (Number.isNaN(value)) return last;
  const data = String(Math.round((value + Math.sin(seconds)) * 10) / 10);
  const publishedAt = timeOf(Date.parse(last.publishedAt) - seconds * 1000);
  return { ...last, publishedAt, payload: { ...last.payload, data } };
}
