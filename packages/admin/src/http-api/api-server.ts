// Routes HTTP API requests and writes their responses.
//
// User-chosen text goes in the query, never in the path, because proxies decode `%2F`. So all paths are exact, and the
// router is a map.

import type { IncomingMessage, ServerResponse } from 'node:http';
import type { HttpHandler } from '@robustmq/node-runtime';
import type { Clock } from '@robustmq/stdx/clock';
import type { Logger } from '@robustmq/stdx/logger';
import { nextTurn } from '@robustmq/stdx/pause';
import type { z } from 'zod';
import { Role } from '../api-schemas/index.js';
import { ApiFailure, asFailure, invalidInput } from './api-error.js';
import type { Identity } from './login-sessions.js';
import { RateLimiter } from './rate-limiter.js';
import { checkHost, checkOrigin, jsonBody, queryOf } from './request-validation.js';
import { jsonText } from './sanitize-json-response.js';

export const API = '/api/v1';

export interface Caller extends Identity {
  /** The remote address. */
  readonly address: string;
}

interface Exchange {
  readonly request: IncomingMessage;
  readonly response: ServerResponse;
}

export interface ApiRoute {
  readonly method: 'GET' | 'POST' | 'DELETE';
  /** The path under `/api/v1`. */
  readonly path: string;
  /** The minimum role; undefined if no login is required. */
  readonly role: Role | undefined;
  /** A short description of the route. */
  readonly about: string;
  /** The schema of the query, or of the body of a POST. */
  readonly input: z.ZodType;
  readonly output: z.ZodType;
  /** Resolves with the response body. A streaming route resolves when it has written everything. */
  readonly answer: (input: never, caller: Caller, exchange: Exchange) => Promise<object>;
  /** Describes the change for the audit log, as a sentence without a subject. */
  readonly changes?: (input: never) => string;
  readonly kind?: 'streams';
}

/** Defines a route, inferring the handler's types from the schemas. */
export function route<Input extends z.ZodType, Output extends z.ZodType<object>>(
  definition: Omit<ApiRoute, 'input' | 'output' | 'answer' | 'changes'> & {
    readonly input: Input;
    readonly output: Output;
    readonly answer: (input: z.output<Input>, caller: Caller, exchange: Exchange) => Promise<z.output<Output>>;
    readonly changes?: (input: z.output<Input>) => string;
  },
): ApiRoute {
  return definition as ApiRoute; // the handler gets input parsed by its own schema
}

export interface ApiDeps {
  /** The name of the running program, for suggested commands. */
  readonly program: string;
  readonly clock: Clock;
  readonly log: Logger;
  /** The host names that this server accepts, in addition to IP addresses. */
  readonly hosts: readonly string[];
  /** Returns the authenticated user, or undefined if the request has no login. */
  readonly identify: (request: IncomingMessage) => Promise<Identity | undefined>;
  /** Appends a change to the audit log. */
  readonly recordChange: (change: {
    readonly who: string;
    readonly from: string;
    readonly what: string;
  }) => Promise<void>;
}

/** The rate limit per user. A page sends about five requests when it loads. */
const REQUESTS = { times: 50, periodMs: 1000 } as const;
const ANONYMOUS: Identity = { name: '', role: 'view' };

export function serveApi(routes: readonly ApiRoute[], deps: ApiDeps): HttpHandler {
  const byPath = new Map<string, ApiRoute[]>();
  for (const one of routes) byPath.set(API + one.path, [...(byPath.get(API + one.path) ?? []), one]);
  const requests = new RateLimiter(deps.clock, REQUESTS);

  const answer = async (request: IncomingMessage, response: ServerResponse): Promise<void> => {
    const found = findRoute(byPath, request);
    checkHost(request.headers, deps.hosts);
    if (found.method !== 'GET') checkOrigin(request.headers);
    const address = request.socket.remoteAddress ?? '';
    const identity = await deps.identify(request);
    const user = identity === undefined ? address : `user ${identity.name}`;
    const retryAfterS = requests.secondsLeft(user);
    if (retryAfterS !== undefined)
      throw new ApiFailure('TOO_MANY', `The limit of ${REQUESTS.times} requests per second was exceeded.`, {
        retryAfterS,
      });
    requests.use(user);
    if (found.role !== undefined) checkRole(found.role, identity);
    const given = found.method === 'POST' ? await jsonBody(request) : queryOf(request);
    const input = found.input.safeParse(given);
    if (!input.success) throw invalidInput(input.error);
    const caller = { ...(identity ?? ANONYMOUS), address };
    await nextTurn(deps.clock); // yield, so that a burst of requests does not delay MQTT clients
    const audit = async (): Promise<void> => {
      const what = found.changes?.(input.data as never); // see route()
      if (what !== undefined) await deps.recordChange({ who: caller.name, from: address, what });
    };
    let body: object;
    try {
      body = await found.answer(input.data as never, caller, { request, response }); // see route()
    } catch (error) {
      if (error instanceof ApiFailure && error.details.isPartlyDone) await audit();
      throw error;
    }
    if (found.kind === 'streams') return;
    await audit();
    await send(response, { status: 200, type: 'application/json', body, headers: {} });
  };

  return async (request, response) => {
    const path = (request.url ?? '/').split('?')[0] ?? '/';
    if (path !== '/api' && !path.startsWith('/api/')) return false;
    try {
      await answer(request, response);
    } catch (error) {
      const failure = asFailure(error);
      if (failure.code === 'FAILED') deps.log.error({ err: error, path }, 'a request to the API failed');
      await errorResponse(request, response, failure.in(deps.program));
    }
    return true;
  };
}

function findRoute(byPath: ReadonlyMap<string, readonly ApiRoute[]>, { url = '', method }: IncomingMessage): ApiRoute {
  const path = url.split('?')[0] ?? '';
  const found = byPath.get(path);
  if (found === undefined)
    throw new ApiFailure('NO_ROUTE', `The route ${path} does not exist.`, {
      todo: `Available routes: ${[...byPath.keys()].join(', ')}.`,
    });
  const route = found.find((one) => one.method === (method === 'HEAD' ? 'GET' : method)); // Node.js omits the body
  if (route !== undefined) return route;
  const allow = found.map((one) => (one.method === 'GET' ? 'GET, HEAD' : one.method)).join(', ');
  throw new ApiFailure('NO_METHOD', `${path} supports ${allow}, not ${method}.`, { headers: { allow } });
}

/** Errors: LOGIN_NEEDED, NOT_ALLOWED. */
export function checkRole(role: Role, identity: Identity | undefined): void {
  if (identity === undefined)
    throw new ApiFailure('LOGIN_NEEDED', 'You are not logged in.', {
      todo: 'Print a login URL on any node: robust-server dashboard',
    });
  const rank = (one: Role) => Role.options.indexOf(one);
  if (rank(identity.role) < rank(role))
    throw new ApiFailure(
      'NOT_ALLOWED',
      `This requires the role ${role}, but ${identity.name} has the role ${identity.role}.`,
    );
}

/** Sends an error response in the API's format. */
export async function errorResponse(
  request: IncomingMessage,
  response: ServerResponse,
  failure: ApiFailure,
): Promise<void> {
  if (response.headersSent) {
    response.destroy(); // a partial response must not look complete
    return;
  }
  const { retryAfterS, headers = {} } = failure.details;
  request.resume(); // discard the rest of the body
  await send(response, {
    status: failure.status,
    type: 'application/problem+json',
    headers: {
      ...(failure.status === 401 ? { 'www-authenticate': challengeFor(request) } : {}),
      ...headers,
      ...(retryAfterS === undefined ? {} : { 'retry-after': String(retryAfterS) }),
    },
    body: failure.body,
  });
}

/**
 * Returns the authentication challenge that a 401 needs (RFC 9110, 15.5.2). Most clients get Basic, because many send a
 * password only after a Basic challenge. Browsers get a scheme that they ignore, because Basic would open a dialog over
 * the login form. A browser is recognized by Sec-Fetch-Site, which it sends only over HTTPS and to localhost. So the
 * dashboard also sends X-Requested-With.
 */
function challengeFor({ headers }: IncomingMessage): string {
  const isBrowser = 'sec-fetch-site' in headers || 'x-requested-with' in headers;
  return isBrowser ? 'Cookie realm="RobustMQ"' : 'Basic realm="RobustMQ", charset="UTF-8"';
}

interface HttpResponse {
  readonly status: number;
  readonly type: string;
  readonly body: object;
  readonly headers: Readonly<Record<string, string>>;
}

async function send(response: ServerResponse, { status, type, body, headers }: HttpResponse): Promise<void> {
  if (response.socket === null || response.socket.destroyed) return; // the client has disconnected
  const text = Buffer.from(`${jsonText(body)}\n`);
  response.writeHead(status, {
    'content-type': `${type}; charset=utf-8`,
    'content-length': text.length,
    'cache-control': 'no-store',
    'x-content-type-options': 'nosniff',
    ...headers,
  });
  await new Promise<void>((resolve) => {
    response.once('close', resolve).end(text);
  });
}
