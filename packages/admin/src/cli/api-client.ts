// The HTTP API client of the CLI. It logs in like a browser, with a one-time code. Anyone with access to the metadata
// can create such a code.

import { type IncomingMessage, request } from 'node:http';
import { text } from 'node:stream/consumers';
import { type Address, type LoadedConfig, limitedSignal, RuntimeError } from '@robustmq/node-runtime';
import { CLUSTER_RESPONSE_MS_MAX, httpAddress, withMetadata, withRunningAddresses } from '@robustmq/roles';
import { systemClock } from '@robustmq/stdx/clock';
import { errorMessage } from '@robustmq/stdx/coded-error';
import type { ApiError } from '../api-schemas/index.js';

interface ApiRequest {
  readonly method: 'GET' | 'POST' | 'DELETE';
  /** The path under /api/v1. */
  readonly path: string;
  readonly body?: object;
}

/**
 * Logs in and sends one request. Errors: USAGE with the API's message if the request is rejected; NO_ANSWER; MetaError.
 */
export async function callApi<Answer>(loaded: LoadedConfig, request: ApiRequest): Promise<Answer> {
  return (await logInToApi(loaded)).ask(request);
}

export interface Api {
  /** Errors: USAGE with the API's message if the request is rejected; NO_ANSWER. */
  ask<Answer>(request: ApiRequest): Promise<Answer>;
  /** Yields the events of a live stream until the signal aborts. Errors: as for ask(). */
  live(query: URLSearchParams, signal: AbortSignal): AsyncGenerator<readonly [name: string, data: unknown]>;
}

/** Logs in for a command that sends several requests. Errors: as for callApi(). */
export async function logInToApi(loaded: LoadedConfig): Promise<Api> {
  if (loaded.config.http.login === 'off')
    throw new RuntimeError('USAGE', 'http.login is "off", so this server has no dashboard or HTTP API');
  const address = await httpAddress(loaded);
  const { newCode } = await import('../http-api/login-sessions.js');
  const code = await withMetadata(await withRunningAddresses(loaded), newCode);
  const login = await send(address, { method: 'POST', path: '/login', body: { code } });
  return {
    // the API only grows
    ask: async <Answer>(request: ApiRequest) => (await send(address, request, login.cookie)).answer as Answer,
    live: (query, signal) => listen(address, { path: `/api/v1/live?${query}`, cookie: login.cookie }, signal),
  };
}

async function* listen(
  address: Address,
  { path, cookie }: { readonly path: string; readonly cookie: string },
  signal: AbortSignal,
): AsyncGenerator<readonly [name: string, data: unknown]> {
  try {
    const response = await new Promise<IncomingMessage>((resolve, reject) => {
      request({ host: address.host, port: address.port, path, headers: { cookie }, signal }, resolve)
        .on('error', reject)
        .end();
    });
    if (response.statusCode !== 200) throw apiError(JSON.parse(await text(response)));
    let read = '';
    for await (const chunk of response.setEncoding('utf8')) {
      const events = (read + chunk).split('\n\n');
      read = events.pop() ?? '';
      for (const event of events) {
        const [, name, data] = /^event: (.*)\ndata: (.*)$/.exec(event) ?? [];
        if (name === undefined || data === undefined) continue;
        if (name === 'ping')
          await send(address, { method: 'POST', path: '/live/pong', body: JSON.parse(data) }, cookie);
        else yield [name, JSON.parse(data)];
      }
    }
  } catch (error) {
    if (signal.aborted) return;
    if (error instanceof RuntimeError) throw error;
    throw new RuntimeError('NO_ANSWER', `the connection to the server was lost: ${errorMessage(error)}`, {
      cause: error,
    });
  }
}

async function send(address: Address, { method, path, body }: ApiRequest, cookie?: string) {
  const limit = limitedSignal({ afterMs: CLUSTER_RESPONSE_MS_MAX, clock: systemClock });
  const options = {
    host: address.host,
    port: address.port,
    method,
    path: `/api/v1${path}`,
    signal: limit.signal,
    headers: { ...(body ? { 'content-type': 'application/json' } : {}), ...(cookie ? { cookie } : {}) },
  };
  try {
    const { status, setCookie, content } = await new Promise<{ status: number; setCookie: string; content: string }>(
      (resolve, reject) => {
        const sent = request(options, (response) => {
          const { statusCode: status = 0, headers } = response;
          const setCookie = headers['set-cookie']?.[0]?.split(';')[0] ?? '';
          text(response).then((content) => resolve({ status, setCookie, content }), reject);
        });
        sent.on('error', reject).end(body && JSON.stringify(body));
      },
    );
    const response: unknown = JSON.parse(content);
    if (status >= 400) throw apiError(response as ApiError); // the error format of all routes
    return { answer: response, cookie: setCookie };
  } catch (error) {
    if (error instanceof RuntimeError) throw error;
    const why = limit.signal.aborted ? `no response within ${CLUSTER_RESPONSE_MS_MAX} ms` : errorMessage(error);
    throw new RuntimeError('NO_ANSWER', `the server does not respond: ${why}`, { cause: error });
  } finally {
    limit.end();
  }
}

function apiError({ code, detail, todo }: ApiError): RuntimeError {
  if (code === 'NO_ROUTE')
    return new RuntimeError('USAGE', 'the running server is too old for this command: upgrade it, or use another node');
  const kind = code === 'WRONG_CONFIG' ? 'CONFIG_INVALID' : code === 'NODE_UNAVAILABLE' ? 'NO_ANSWER' : 'USAGE';
  return new RuntimeError(kind, todo === undefined ? detail : `${detail} ${todo}`);
}
