// The HTTP API: from a request to the route that answers it, and back.
//
// Text that people choose stands in the query and never in a path, because proxies decode `%2F`. So each path is exact,
// and a map is the router.

import type { IncomingMessage, ServerResponse } from 'node:http';
import type { HttpHandler } from '@robustmq/node-runtime';
import type { Clock } from '@robustmq/stdx/clock';
import type { Logger } from '@robustmq/stdx/logger';
import { nextTurn } from '@robustmq/stdx/pause';
import type { z } from 'zod';
import { Role } from '../api-schemas/index.js';
import { Allowance } from './allowance.js';
import { ApiFailure, asFailure, wrongInput } from './api-error.js';
import { jsonText } from './json-text.js';
import type { Identity } from './logins.js';
import { checkHost, checkOrigin, jsonBody, queryOf } from './request-checks.js';

export const API = '/api/v1';

export interface Caller extends Identity {
  /** The address that the request comes from. */
  readonly address: string;
}

interface Exchange {
  readonly request: IncomingMessage;
  readonly response: ServerResponse;
}

export interface ApiRoute {
  readonly method: 'GET' | 'POST' | 'DELETE';
  /** The path below `/api/v1`. */
  readonly path: string;
  /** The lowest role that may call this; undefined: no login is needed. */
  readonly role: Role | undefined;
  /** What the route does, in a few words. */
  readonly about: string;
  /** Checks the query, and the body of a POST. */
  readonly input: z.ZodType;
  readonly output: z.ZodType;
  /** Resolves when everything is written where it `streams`, and otherwise to the answer. */
  readonly answer: (input: never, caller: Caller, exchange: Exchange) => Promise<object>;
  /** The change in words for the list of changes, as a sentence without a subject. */
  readonly changes?: (input: never) => string;
  readonly kind?: 'streams';
}

/** Gives the answer function the types of its input and its answer from the schemas. */
export function route<Input extends z.ZodType, Output extends z.ZodType<object>>(
  definition: Omit<ApiRoute, 'input' | 'output' | 'answer' | 'changes'> & {
    readonly input: Input;
    readonly output: Output;
    readonly answer: (input: z.output<Input>, caller: Caller, exchange: Exchange) => Promise<z.output<Output>>;
    readonly changes?: (input: z.output<Input>) => string;
  },
): ApiRoute {
  return definition as ApiRoute; // it is called with what its own schema has parsed
}

export interface ApiDeps {
  /** The name of the program that runs, for commands to be typed. */
  readonly program: string;
  readonly clock: Clock;
  readonly log: Logger;
  /** Names by which this server may be called, besides its addresses. */
  readonly hosts: readonly string[];
  /** The user who sends the request; undefined when nobody is logged in. */
  readonly identify: (request: IncomingMessage) => Promise<Identity | undefined>;
  /** Adds a change and its author to the list of changes. */
  readonly noteChange: (change: {
    readonly who: string;
    readonly from: string;
    readonly what: string;
  }) => Promise<void>;
}

/** Requests of one user: a page asks for some five things when it opens. */
const REQUESTS = { times: 50, periodMs: 1000 } as const;
const NOBODY: Identity = { name: '', role: 'view' };

export function serveApi(routes: readonly ApiRoute[], deps: ApiDeps): HttpHandler {
  const byPath = new Map<string, ApiRoute[]>();
  for (const one of routes) byPath.set(API + one.path, [...(byPath.get(API + one.path) ?? []), one]);
  const requests = new Allowance(deps.clock, REQUESTS);

  const answer = async (request: IncomingMessage, response: ServerResponse): Promise<void> => {
    const found = findRoute(byPath, request);
    checkHost(request.headers, deps.hosts);
    if (found.method !== 'GET') checkOrigin(request.headers);
    const address = request.socket.remoteAddress ?? '';
    const identity = await deps.identify(request);
    const user = identity === undefined ? address : `user ${identity.name}`;
    const retryAfterS = requests.secondsLeft(user);
    if (retryAfterS !== undefined)
      throw new ApiFailure('TOO_MANY', `More than ${REQUESTS.times} requests came in a second.`, { retryAfterS });
    requests.use(user);
    if (found.role !== undefined) checkRole(found.role, identity);
    const given = found.method === 'POST' ? await jsonBody(request) : queryOf(request);
    const input = found.input.safeParse(given);
    if (!input.success) throw wrongInput(input.error);
    const caller = { ...(identity ?? NOBODY), address };
    await nextTurn(deps.clock); // a page asks for several things at a time, and clients wait for none of them
    const body = await found.answer(input.data as never, caller, { request, response }); // as route() says
    if (found.kind === 'streams') return;
    const what = found.changes?.(input.data as never); // as route() says
    if (what !== undefined) await deps.noteChange({ who: caller.name, from: address, what });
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
      await refuse(request, response, failure.in(deps.program));
    }
    return true;
  };
}

function findRoute(byPath: ReadonlyMap<string, readonly ApiRoute[]>, { url = '', method }: IncomingMessage): ApiRoute {
  const path = url.split('?')[0] ?? '';
  const found = byPath.get(path);
  if (found === undefined)
    throw new ApiFailure('NO_ROUTE', `There is no ${path}.`, {
      todo: `The API has: ${[...byPath.keys()].join(', ')}.`,
    });
  const route = found.find((one) => one.method === (method === 'HEAD' ? 'GET' : method)); // Node leaves out the body
  if (route !== undefined) return route;
  const allow = found.map((one) => (one.method === 'GET' ? 'GET, HEAD' : one.method)).join(', ');
  throw new ApiFailure('NO_METHOD', `${path} knows ${allow}, and not ${method}.`, { headers: { allow } });
}

/** Errors: LOGIN_NEEDED, NOT_ALLOWED. */
export function checkRole(role: Role, identity: Identity | undefined): void {
  if (identity === undefined)
    throw new ApiFailure('LOGIN_NEEDED', 'Nobody is logged in.', {
      todo: 'Print a link that logs in, on the machine of any node: robust-server dashboard',
    });
  const rank = (one: Role) => Role.options.indexOf(one);
  if (rank(identity.role) < rank(role))
    throw new ApiFailure(
      'NOT_ALLOWED',
      `This needs the role ${role}, and ${identity.name} has the role ${identity.role}.`,
    );
}

/** Answers with an error as all routes have them. */
export async function refuse(request: IncomingMessage, response: ServerResponse, failure: ApiFailure): Promise<void> {
  if (response.headersSent) {
    response.destroy(); // a part of an answer must not look whole
    return;
  }
  const { retryAfterS, headers = {} } = failure.details;
  request.resume(); // what is left of a body is let through and dropped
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
 * A 401 needs a challenge (RFC 9110, 15.5.2), and many programs send a password only after one for Basic. A browser
 * would answer that with a dialog over the login form, so it gets a scheme that it ignores. Browsers send
 * Sec-Fetch-Site over HTTPS and to localhost only, which is why the pages also send X-Requested-With.
 */
function challengeFor({ headers }: IncomingMessage): string {
  const isBrowser = 'sec-fetch-site' in headers || 'x-requested-with' in headers;
  return isBrowser ? 'Cookie realm="RobustMQ"' : 'Basic realm="RobustMQ", charset="UTF-8"';
}

interface Sent {
  readonly status: number;
  readonly type: string;
  readonly body: object;
  readonly headers: Readonly<Record<string, string>>;
}

async function send(response: ServerResponse, { status, type, body, headers }: Sent): Promise<void> {
  if (response.socket === null || response.socket.destroyed) return; // nobody is there to hear it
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
