// Reaches a server through its HTTP API, with an API token. It needs none of the server's files.

import { request as httpRequestTo, type IncomingMessage } from 'node:http';
import { request as httpsRequestTo } from 'node:https';
import { text } from 'node:stream/consumers';
import { isLoopback, limitedSignal, RuntimeError } from '@robustmq/node-runtime';
import type { ServerStatus } from '@robustmq/roles';
import { systemClock } from '@robustmq/stdx/clock';
import { errorMessage } from '@robustmq/stdx/coded-error';
import { pause } from '@robustmq/stdx/pause';
import { readTextFileSync } from '@robustmq/stdx/text-file';
import { httpRequest, type Method, type ProblemDetails } from '../api-schemas/index.js';
import { Download } from '../operations/operation.js';
import { ForeignResponse, OperationFailed, type Transport, timeoutOf } from './admin-client.js';

export interface HttpOptions {
  readonly url: string;
  readonly token?: string | undefined;
  readonly tokenFile?: string | undefined;
  /** The file of a CA certificate, which replaces the public ones. */
  readonly caFile?: string | undefined;
}

interface Server {
  /** The URL without a trailing slash. A proxy may add a path. */
  readonly base: string;
  readonly token: string | undefined;
  readonly ca: string | undefined;
}

interface Request {
  readonly method: Method;
  readonly url: string;
  readonly body?: object | undefined;
}

/** All commands with one token share its rate limit, so a script can exceed it. */
const RATE_LIMIT_RETRIES = 5;
const TOKEN_HINT = 'Give an API token with --token-file, --token or ROBUSTMQ_TOKEN; `tokens add` makes one.';

/** Errors: USAGE; CONFIG_UNREADABLE. */
export function httpTransport(options: HttpOptions, warn: (line: string) => unknown): Transport {
  const url = parseUrl(options.url);
  const token = (options.tokenFile === undefined ? options.token : readFile(options.tokenFile))?.trim();
  if (token !== undefined && !/^[!-~]+$/.test(token))
    throw new RuntimeError('USAGE', 'the token is empty, or has spaces or characters that no API token has');
  if (token !== undefined && url.protocol === 'http:' && !isLoopback(url.hostname.replace(/^\[|\]$/g, '')))
    warn('warning: the token is sent unencrypted; use an https URL');
  const ca = options.caFile === undefined ? undefined : readFile(options.caFile);
  const server = { base: url.href.replace(/\/+$/, ''), token, ca };
  /** `field` shows that the response is from a RobustMQ server. */
  const report = async (path: string, field: string): Promise<object> => {
    const body = await send(server, { method: 'GET', url: path }, readJson);
    if (field in body) return body;
    throw new ForeignResponse(server.base);
  };
  return {
    run: (operation, input, dryRun) =>
      send(
        server,
        httpRequest(operation, input as object, { dryRun }), // every input is an object
        operation.output === Download ? readDownload : readJson,
      ),
    report: (name, matching) =>
      name === 'clients'
        ? report(`/clients?${new URLSearchParams({ matching })}`, name)
        : report('/brokers', 'answers'),
    status: async () => {
      const status = await report('/status', 'dataPath');
      return { ...status, health: await report('/health/ready', 'checks') } as ServerStatus; // the same in every version
    },
  };
}

function parseUrl(given: string): URL {
  const url = URL.canParse(given) ? new URL(given) : undefined;
  if (url === undefined || !/^https?:$/.test(url.protocol) || url.search !== '' || url.hash !== '')
    throw new RuntimeError('USAGE', '--url must be the HTTP address of a node, such as https://node1.example.net:8080');
  if (url.username !== '' || url.password !== '')
    throw new RuntimeError('USAGE', `--url must not contain a user name or password. ${TOKEN_HINT}`);
  url.pathname = url.pathname.replace(/\/api\/v\d\/?$/, '');
  return url;
}

function readFile(path: string): string {
  try {
    return readTextFileSync(path);
  } catch (error) {
    throw new RuntimeError('CONFIG_UNREADABLE', `cannot read ${path}: ${errorMessage(error)}`, { cause: error });
  }
}

type Reader = (response: IncomingMessage, server: Server) => Promise<object>;

async function send(server: Server, { method, url, body }: Request, read: Reader): Promise<object> {
  const { base, token, ca } = server;
  const afterMs = timeoutOf({ method });
  const limit = limitedSignal({ afterMs, clock: systemClock });
  const headers = {
    ...(body && { 'content-type': 'application/json' }),
    ...(token && { authorization: `Bearer ${token}` }),
  };
  const request = base.startsWith('https:') ? httpsRequestTo : httpRequestTo;
  const attempt = (): Promise<IncomingMessage> =>
    new Promise((resolve, reject) => {
      request(base + url, { method, headers, ca, signal: limit.signal }, resolve)
        .on('error', reject)
        .end(body && JSON.stringify(body));
    });
  try {
    let response = await attempt();
    for (let retries = 0; retries < RATE_LIMIT_RETRIES && isRateLimited(response); retries++) {
      response.resume();
      await pause(systemClock, 1000, limit.signal);
      response = await attempt();
    }
    return await read(response, server);
  } catch (error) {
    if (error instanceof RuntimeError) throw error;
    const why = limit.signal.aborted ? `timed out after ${afterMs} ms` : errorMessage(error).trim();
    const advice = /self.signed|unable to (verify|get)/.test(why) ? '. Name its CA certificate with --ca-file' : '';
    throw new RuntimeError('NO_ANSWER', `no response from ${base}: ${why}${advice}`, { cause: error });
  } finally {
    limit.end();
  }
}

/** The server has not run such a request, and its rate limit ends within a second. */
const isRateLimited = ({ statusCode, headers }: IncomingMessage): boolean =>
  statusCode === 429 && headers['retry-after'] === '1';

const readDownload: Reader = async (response, server) =>
  response.statusCode === 200 ? { filename: '', content: response } : readJson(response, server);

const readJson: Reader = async (response, server) => {
  const { statusCode: status = 0, headers } = response;
  const content = await text(response);
  if (headers.location !== undefined && status >= 300 && status < 400)
    throw new RuntimeError('USAGE', `${server.base} redirects to ${headers.location}: correct --url`);
  const body = headers['content-type']?.includes('json') ? JSON.parse(content) : undefined;
  if (typeof body !== 'object' || body === null) throw new ForeignResponse(server.base, status);
  if (status < 400 || 'checks' in body) return body; // a node that is not ready reports its checks with 503
  if (status === 404 && body.code === 'ROUTE_NOT_FOUND')
    throw new RuntimeError('USAGE', `${server.base} is too old for this command: upgrade it, or use another node`);
  if (status === 404 && 'known' in body)
    throw new RuntimeError('USAGE', `${server.base} has no HTTP API: check the path of --url, and its http.login`);
  if (typeof body.detail !== 'string') throw new ForeignResponse(server.base, status);
  const problem = body as ProblemDetails; // the error format of all routes
  throw new OperationFailed(status === 401 ? { ...problem, hint: TOKEN_HINT } : problem);
};
