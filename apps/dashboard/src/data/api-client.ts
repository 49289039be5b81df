// The client for the server's HTTP API.
import type { ApiError } from './api-types.js';

/** A failed request. `message` is suitable for display. */
export class RequestError extends Error {
  readonly status: number;
  readonly code: string;
  readonly fields: readonly { field: string; say: string }[];

  constructor(error: ApiError) {
    super(error.todo ? `${error.detail} ${error.todo}` : error.detail);
    this.status = error.status;
    this.code = error.code;
    this.fields = error.fields ?? [];
  }
}

type Query = Readonly<Record<string, string | number | boolean | readonly string[] | undefined>>;

/** `{ a: 1, b: ['x', 'y'], c: undefined }` → "?a=1&b=x&b=y". */
export function queryString(query: Query): string {
  const params = new URLSearchParams();
  for (const [name, value] of Object.entries(query)) {
    if (value === undefined) continue;
    for (const part of Array.isArray(value) ? value : [value]) params.append(name, String(part));
  }
  return params.size > 0 ? `?${params}` : '';
}

export const get = <Answer>(path: string, query: Query = {}, signal?: AbortSignal): Promise<Answer> =>
  requestJson<Answer>(`${path}${queryString(query)}`, signal ? { signal } : {});

export const post = <Answer>(path: string, body: object): Promise<Answer> =>
  requestJson<Answer>(path, withBody('POST', body));

export const put = <Answer>(path: string, body: object): Promise<Answer> =>
  requestJson<Answer>(path, withBody('PUT', body));

export const remove = <Answer>(path: string, query: Query): Promise<Answer> =>
  requestJson<Answer>(`${path}${queryString(query)}`, withBody('DELETE', {}));

const withBody = (method: string, body: object): RequestInit => ({
  method,
  headers: { 'content-type': 'application/json' },
  body: JSON.stringify(body),
});

async function requestJson<Answer>(path: string, init: RequestInit): Promise<Answer> {
  return (await request(path, init)).json(); // the API contract defines the response type
}

/** Signals to the login state that a request was rejected because the login has ended. */
export const loginEnded = new EventTarget();

/** Resolves to a successful response. Throws RequestError or AbortError. */
export async function request(path: string, init: RequestInit): Promise<Response> {
  // Without this header, a 401 requests Basic authentication and the browser opens its own login dialog.
  const headers = { ...init.headers, 'x-requested-with': 'fetch' };
  const response = await fetch(`/api/v1${path}`, { ...init, headers }).catch((error: Error) => {
    if (error.name === 'AbortError') throw error;
    throw new RequestError({ ...NO_RESPONSE, detail: 'The server is not responding. Check that it is running.' });
  });
  if (response.ok) return response;
  const { status } = response;
  const problem: ApiError | undefined = isJson(response) ? await response.json().catch(() => undefined) : undefined;
  if (problem?.code === 'LOGIN_NEEDED') loginEnded.dispatchEvent(new Event('ended'));
  throw new RequestError(
    problem?.detail ? problem : { ...NO_RESPONSE, status, detail: `The server returned status ${status}.` },
  );
}

const NO_RESPONSE = { status: 0, title: 'No response', code: 'NO_ANSWER' };
const isJson = (response: Response): boolean => /[/+]json/.test(response.headers.get('content-type') ?? '');
