// Replaces the network behind node:http and node:https, for tests whose services run on a manual clock. Jest restores it.

import { EventEmitter } from 'node:events';
import http, { type RequestOptions } from 'node:http';
import https from 'node:https';
import { jest } from '@jest/globals';

export interface MockRequest {
  readonly url: URL;
  readonly body: string;
  readonly signal: AbortSignal | undefined;
}

export interface MockResponse {
  readonly status: number;
  readonly body?: unknown;
}

/** `respond` returns a body as a value, which is sent as JSON. */
export function mockHttp(respond: (request: MockRequest) => Promise<MockResponse>): void {
  const request = (url: URL, { signal }: RequestOptions, onResponse: (response: unknown) => void) => {
    const sent = new EventEmitter();
    const end = (body = '') =>
      respond({ url, body, signal }).then(
        ({ status: statusCode, body: value }) =>
          onResponse(
            Object.assign([Buffer.from(JSON.stringify(value ?? null))], { statusCode, headers: {}, destroy() {} }),
          ),
        (error: unknown) => sent.emit('error', error),
      );
    return Object.assign(sent, { end });
  };
  for (const client of [http, https]) jest.spyOn(client, 'request').mockImplementation(request as never); // only what fetchJson() uses
}
