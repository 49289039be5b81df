// Serves the dashboard with a mock API, whose responses come from a scene (scenes.ts).
import { execFileSync } from 'node:child_process';
import { readdirSync, readFileSync } from 'node:fs';
import { createServer, type IncomingMessage, type ServerResponse } from 'node:http';
import type { AddressInfo } from 'node:net';
import { extname, join } from 'node:path';
import { fileURLToPath } from 'node:url';
import * as api from '@robustmq/admin/api';
import type { ZodType } from 'zod';
import {
  ACCESS,
  clientOf,
  historyBetween,
  openRows,
  type Scene,
  type SceneName,
  SETTINGS,
  sceneOf,
  TRACE,
  topicOf,
  traceOf,
  WHY,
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

export async function startSceneServer(port = 0): Promise<SceneServer> {
  let scene = sceneOf('garden', Date.now());
  const server = createServer((request, response) => {
    const url = new URL(request.url ?? '/', 'http://scene');
    if (url.pathname === '/api/v1/live') live(scene, url.searchParams, request, response);
    else if (url.pathname.startsWith('/api/v1/')) answer(scene, url, response);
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

/** Each response is validated against the schema of its route, so that the scenes stay realistic. */
function answer(scene: Scene, { pathname, searchParams }: URL, response: ServerResponse): void {
  const send = <Body>(schema: ZodType<Body>, body: Body | undefined): void => {
    const code = body === undefined ? 404 : 200;
    response.writeHead(code, { 'content-type': code === 200 ? 'application/json' : 'application/problem+json' });
    response.end(JSON.stringify(body === undefined ? NO_CLIENT : schema.parse(body)));
  };
  const said = { say: 'Done.' };
  const routes: Readonly<Record<string, () => void>> = {
    '/login': () => send(api.Login, { name: 'ann', role: 'admin', version: '1.4.0' }),
    '/overview': () => send(api.Overview, scene.overview),
    '/clients': () => send(api.Clients, clientsFor(scene, searchParams)),
    '/client': () => send(api.Client, clientOf(scene, searchParams.get('id') ?? '')),
    '/client/rewind': () => send(api.Rewind, REWIND),
    '/topics': () =>
      send(api.Topics, {
        items: scene.topics.filter((topic) => topic.path.includes(searchParams.get('matching') ?? '')).slice(0, 5),
        seen: SEEN,
        missing: [],
      }),
    '/events': () => send(api.Events, { items: [...scene.events], missing: [] }),
    '/why': () => send(api.Why, WHY),
    '/publish': () =>
      send(api.Published, {
        say: 'Delivered to 1 client, queued for 1.',
        got: 1,
        will: 1,
        not: 0,
        receivers: [
          { client: 'logger', node: 2, outcome: 'will', reason: 'it is offline' },
          { client: 'hub', node: 1, outcome: 'got' },
        ],
        missing: [],
      }),
    '/logout': () => send(api.EndedClient, said),
    '/users': () => send(api.Users, ACCESS.users),
    '/rules': () => send(api.Rules, ACCESS.rules),
    '/rules/try': () => send(api.TriedRules, ACCESS.tried),
    '/bans': () => send(api.Bans, ACCESS.bans),
    '/changes': () => send(api.Changes, ACCESS.changes),
    '/bridges': () => send(api.Bridges, BRIDGES),
    '/silent': () => send(api.SilentTopics, scene.silent),
    '/silent/forget': () => send(api.Done, said),
    '/settings': () => send(api.Settings, SETTINGS),
    '/retained': () => send(api.RetainedList, { items: [], total: 812, missing: [] }),
    '/history': () => send(api.TopicHistory, historyBetween(Number(searchParams.get('since')), Date.now())),
    '/traces': () => send(api.Traces, { items: [TRACE], missing: [] }),
    '/trace': () => send(api.TraceEntries, { items: traceOf(Date.now()), missing: [] }),
  };
  const route = routes[pathname.slice('/api/v1'.length)];
  if (route) route();
  else response.writeHead(404).end();
}

const BRIDGES: api.Bridges = {
  items: [
    { name: 'head-office', node: 1, state: 'connected', behindMs: 0, refused: 0 },
    {
      name: 'weather',
      node: 2,
      state: 'waiting',
      nextMs: 12_000,
      behindMs: 184_000,
      refused: 3,
      why: 'connect ECONNREFUSED 192.0.2.7:8883',
    },
  ],
  missing: [],
};
const REWIND: api.Rewind = {
  say: '"hub" would receive 5,030 messages of invoice\u202efdp/<b>/#.',
  outcome: 'dry-run',
  node: 1,
  from: '2026-11-24T14:00:00+01:00',
  messages: 5030,
  isCountComplete: true,
  warnings: [`"<img src=x onerror=alert(1)>/${'x'.repeat(150)}" is not rewound: no stream stores its topics.`],
};
const SEEN = { rate: 18_214, oneOf: 1, uncounted: 0 };
const NO_CLIENT = { status: 404, title: 'No such client', code: 'NO_CLIENT', detail: 'It is not connected.' };

function clientsFor({ clients }: Scene, params: URLSearchParams): api.Clients {
  const text = params.get('matching') ?? '';
  const state = params.get('state');
  const all = clients.filter((client) => client.id.includes(text) && (!state || client.state === state));
  const items = all.slice(0, Number(params.get('limit') ?? 100));
  const next = items.length < all.length ? items.at(-1)?.id : undefined;
  return { items, total: all.length, missing: [], ...(next !== undefined && { next }) };
}

/** Sends each requested part once. The tests check rendering, not changing values. */
function live(scene: Scene, params: URLSearchParams, request: IncomingMessage, response: ServerResponse): void {
  response.writeHead(200, { 'content-type': 'text/event-stream' });
  const name = params.get('name') ?? '';
  const topic = topicOf(scene, name);
  const matching = params.get('matching');
  const rows = matching
    ? scene.topics.filter((row) => row.path.includes(matching))
    : openRows(scene, params.getAll('open'));
  const parts: { readonly [Name in keyof api.LiveEvents]?: api.LiveEvents[Name] } = {
    overview: scene.overview,
    events: { items: [...scene.events] },
    topics: { items: rows, gone: [], more: {}, seen: SEEN },
    flow: flowFor(scene, params.get('filter') ?? '#'),
    topic,
    trace: { items: traceOf(Date.now()) },
    messages: {
      items: topic.last
        ? [40, 30, 20, 10, 0].map((s) => messageBefore(topic.last, s)).filter((one) => one !== undefined)
        : [],
      more: 0,
    },
  };
  for (const part of (params.get('of') ?? '').split(',') as (keyof api.LiveEvents)[]) {
    const data = api.LiveEvents[part].parse(parts[part]);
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
function flowFor({ flow }: Scene, filter: string): api.Flow {
  if (filter === '#') return flow;
  const path = filter.replace(/\/#$/, '');
  return {
    ...flow,
    filter,
    topics: [{ path, rate: 600 }],
    published: flow.published.map((line) => ({ ...line, path })),
    received: flow.received.map((line) => ({ ...line, path })),
  };
}

function messageBefore(last: api.TopicMessage | undefined, seconds: number): api.TopicMessage | undefined {
  const value = Number(last?.payload.text);
  if (!last || Number.isNaN(value)) return last;
  const text = String(Math.round((value + Math.sin(seconds)) * 10) / 10);
  return { ...last, atMs: last.atMs - seconds * 1000, payload: { ...last.payload, text } };
}
