// The HTTP server for health, status and metrics. Its own routes are read-only.

import type { IncomingMessage, Server, ServerResponse } from 'node:http';
import type { AddressInfo, Socket } from 'node:net';
import { finished } from 'node:stream/promises';
import { type Clock, systemClock } from '@robustmq/stdx/clock';
import { errorMessage } from '@robustmq/stdx/coded-error';
import { originForm } from '@robustmq/stdx/http-request-target';
import { type Logger, nullLogger } from '@robustmq/stdx/logger';
import { RateLimitedLog } from '@robustmq/stdx/rate-limited-log';
import { type Address, formatAddress } from './config/address.js';
import type { Health } from './health.js';
import { ConnectionLimit } from './http-connection-limit.js';
import { skipProxyHeaders } from './http-proxy-header.js';
import { type Exchange, RequestQueues } from './http-request-queues.js';
import { createHttpServer, type DualProtocolServer, type HttpPem } from './http-tls.js';
import { listenError } from './listen-error.js';
import type { PrometheusMetrics } from './metrics.js';

export interface HttpServerOptions {
  readonly bind: Address;
  /** A certificate that enables HTTPS on the same port as plain HTTP. */
  readonly tls?: HttpPem | undefined;
  /** The addresses and networks whose connections may start with a PROXY protocol header. Default: none. */
  readonly proxies?: readonly string[];
}

export interface HttpServerDeps {
  readonly log?: Logger;
  readonly clock?: Clock;
  readonly health: Health;
  readonly metrics: PrometheusMetrics;
  /** Returns the JSON body of `/status`. Called for every request. */
  readonly status: () => object | Promise<object>;
  /** Returns the JSON body of `/clients?matching=TEXT`. If absent, the route does not exist. */
  readonly clients?: (matching: string) => object | Promise<object>;
  /** Returns the JSON body of `/brokers`. If absent, the route does not exist. */
  readonly brokers?: () => Promise<object>;
  /** Handles all paths other than the built-in routes. */
  readonly others?: HttpHandler;
  /** Runs before a built-in route, and sends the response itself if it rejects the request. */
  readonly refuses?: HttpHandler;
  /** Returns how many file descriptors nothing else uses or has reserved. Default: none. */
  readonly spareDescriptors?: () => number;
}

/**
 * If it handles the request, resolves to true once the response has been written or the connection has closed.
 * Otherwise resolves to false, without reading the body or writing anything.
 */
export type HttpHandler = (request: IncomingMessage, response: ServerResponse) => Promise<boolean>;

export interface HttpServer extends AsyncDisposable {
  readonly address: Address;
  /** Replaces the certificate. Has no effect on a server that was started without one. */
  useCertificate(pem: HttpPem): void;
  close(): Promise<void>;
}

const HEADERS_MAX = 64;
/** Large enough for a query string with a percent-encoded topic or client id of 65,535 bytes. */
const HEADER_BYTES_MAX = 256 * 1024;
/** A client that takes longer to send its request is disconnected. */
const REQUEST_MS_MAX = 5000;
/** The interval at which Node.js checks that timeout. Each check wakes an idle process. */
const TIMEOUT_CHECK_MS = 2500;
/** A client that does not read its response for this long is disconnected. */
const IDLE_MS_MAX = 30_000;
/** The grace period for in-flight responses when the server closes. */
const CLOSE_MS_MAX = 1000;

interface RouteResponse {
  readonly code: number;
  readonly type: string;
  readonly body: string;
}

type Route = (query: URLSearchParams) => Promise<RouteResponse> | RouteResponse;

/** Resolves when the server is listening. Throws PORT_IN_USE or ADDRESS_UNUSABLE. */
export async function startHttpServer(
  { bind, tls, proxies = [] }: HttpServerOptions,
  deps: HttpServerDeps,
): Promise<HttpServer> {
  const { log = nullLogger, clock = systemClock, spareDescriptors = () => 0 } = deps;
  const routes = routesOf(deps, clock);
  const handlers = { ...deps, log };
  const limitWarnings = new RateLimitedLog(clock, log, { level: 'warn', linesMax: 1 });
  const connections = new ConnectionLimit({
    spareDescriptors,
    onFull: ({ remoteAddress: address }, max) =>
      limitWarnings.log({ address }, `closed an HTTP connection because the limit of ${max} is reached`),
  });
  const queues: RequestQueues = new RequestQueues({
    clock,
    log,
    connections,
    respond: (exchange) =>
      queues.running > connections.lastingMax && !pathOf(exchange.request).startsWith('/health/')
        ? refuseAsBusy(exchange)
        : respond(exchange, routes, handlers),
  });
  const dualServer = createHttpServer(
    {
      requestTimeout: REQUEST_MS_MAX,
      headersTimeout: REQUEST_MS_MAX,
      connectionsCheckingInterval: TIMEOUT_CHECK_MS,
      maxHeaderSize: HEADER_BYTES_MAX,
    },
    (request, response) => {
      request.url = originForm(request.url);
      queues.add({ socket: request.socket, request, response });
    },
    tls,
  );
  const { server, useCertificate } = dualServer;
  dualServer.setTimeout(IDLE_MS_MAX, (socket) => {
    const { bytesRead } = socket;
    // After a stall of this process, timers fire before the requests that have arrived meanwhile are read.
    clock.setImmediate(() => {
      if (socket.bytesRead === bytesRead && !queues.owesResponse(socket)) socket.destroy();
    });
  });
  const awaitingProxyHeader = skipProxyHeaders(server, { trusted: proxies, timeoutMs: REQUEST_MS_MAX, clock });
  server.on('connection', (socket: Socket) => connections.accept(socket));
  server.maxHeadersCount = HEADERS_MAX;
  await listen(server, bind);
  const { port } = server.address() as AddressInfo; // a listening TCP server has an AddressInfo
  const address = { host: bind.host, port };
  log.debug({ address: formatAddress(address) }, 'HTTP server is listening');

  let closing: Promise<void> | undefined;
  const close = () => {
    for (const socket of awaitingProxyHeader) socket.destroy();
    closing ??= closeWithin(dualServer, clock);
    return closing;
  };
  return { address, useCertificate, close, [Symbol.asyncDispose]: close };
}

function routesOf(
  { health, metrics, status, clients, brokers }: HttpServerDeps,
  clock: Clock,
): ReadonlyMap<string, Route> {
  const known: readonly (readonly [string, Route])[] = [
    [
      '/health/live',
      () => {
        const live = health.live();
        return live.ok ? json(200, { status: 'live' }) : json(503, { status: 'failed', reason: live.reason });
      },
    ],
    [
      '/health/ready',
      async () => {
        const report = await health.report();
        return json(report.status === 'ready' ? 200 : 503, report);
      },
    ],
    [
      '/health/node',
      async () => {
        const report = await health.report();
        return json(report.status === 'not ready' ? 503 : 200, report);
      },
    ],
    ['/status', async () => json(200, await status())],
    ...(brokers ? [['/brokers', async () => json(200, await brokers())] as const] : []),
    ['/metrics', async () => ({ code: 200, type: metrics.contentType, body: await metrics.expose() })],
  ];
  const routes = new Map(known.map(([path, route]) => [path, coalesced(route, clock)]));
  if (clients) routes.set('/clients', async (query) => json(200, await clients(query.get('matching') ?? '')));
  return routes;
}

/** Coalesces concurrent requests for a route, so that they share one computed response. */
function coalesced(route: Route, clock: Clock): Route {
  let pending: Promise<RouteResponse> | undefined;
  return (query) => {
    // Defer to the next event-loop iteration, so that the other requests of this iteration share the response.
    pending ??= new Promise<void>((resolve) => clock.setImmediate(resolve))
      .then(() => route(query))
      .finally(() => {
        pending = undefined;
      });
    return pending;
  };
}

/** Resolves when the response has been written or the connection has closed. */
async function respond(
  exchange: Exchange,
  routes: ReadonlyMap<string, Route>,
  { others, refuses, log }: Pick<HttpServerDeps, 'others' | 'refuses'> & { readonly log: Logger },
): Promise<void> {
  const { request, response } = exchange;
  const isDone = await (routes.has(pathOf(request)) ? refuses : others)?.(request, response);
  if (isDone) return;
  const hasBody = (request.headers['content-length'] ?? '0') !== '0' || 'transfer-encoding' in request.headers;
  if (hasBody) response.shouldKeepAlive = false; // the body is never read
  const result = await routeRequest(request, routes).catch((error: unknown) => {
    log.error({ err: error, path: request.url }, 'an HTTP request failed');
    return json(500, { error: errorMessage(error) });
  });
  await send(exchange, result);
}

/** Answers in the format of the API's errors. Closing a connection with an unread body would reset it. */
async function refuseAsBusy(exchange: Exchange): Promise<void> {
  await finished(exchange.request.resume()).catch(() => {}); // REQUEST_MS_MAX ends the wait
  const code = 'TOO_MANY_REQUESTS';
  const detail = 'Not run: this node has too many HTTP requests in progress. Try again, or use fewer connections.';
  const problem = { type: `urn:robustmq:error:${code}`, title: 'Too many requests', status: 429, detail, code };
  await send(exchange, { ...json(429, problem), type: 'application/problem+json; charset=utf-8' });
}

async function send({ socket, request, response }: Exchange, { code, type, body }: RouteResponse): Promise<void> {
  response.writeHead(code, {
    'content-type': type,
    'content-length': Buffer.byteLength(body),
    'cache-control': 'no-store',
    'x-content-type-options': 'nosniff',
    ...(code === 405 ? { allow: 'GET, HEAD' } : {}),
    ...(code === 429 ? { 'retry-after': '1' } : {}),
  });
  if (!socket.writable) return;
  await new Promise<void>((resolve) => {
    response.once('close', resolve).end(request.method === 'HEAD' ? undefined : body);
  });
}

async function routeRequest(request: IncomingMessage, routes: ReadonlyMap<string, Route>): Promise<RouteResponse> {
  const { method, url = '/' } = request;
  if (method !== 'GET' && method !== 'HEAD') return json(405, { error: 'only GET and HEAD are allowed' });
  const route = routes.get(pathOf(request));
  return route
    ? await route(new URLSearchParams(url.split('?')[1]))
    : json(404, { error: 'not found', known: [...routes.keys()] });
}

function pathOf({ url = '/' }: IncomingMessage): string {
  return url.split('?')[0] ?? '/';
}

function json(code: number, value: object): RouteResponse {
  return { code, type: 'application/json; charset=utf-8', body: `${JSON.stringify(value)}\n` };
}

function listen(server: Server, bind: Address): Promise<void> {
  return new Promise((resolve, reject) => {
    const failed = (error: Error) => {
      reject(listenError(error, { what: 'the HTTP server', address: bind, setting: 'http.bind' }));
    };
    server.on('error', failed); // a later accept(2) error affects only one client
    server.listen({ host: bind.host, port: bind.port, exclusive: true }, resolve);
  });
}

function closeWithin({ server, ...connections }: DualProtocolServer, clock: Clock): Promise<void> {
  return new Promise((resolve) => {
    const timer = clock.setTimer(CLOSE_MS_MAX, () => connections.closeAllConnections());
    server.close(() => {
      timer.cancel();
      resolve();
    });
    connections.closeIdleConnections();
  });
}
