// The client for the server's HTTP API. A path segment such as `{clientId}` is filled from the input.
import { httpRequest } from '@robustmq/admin/api/http-request';
import { asWarning } from '../format.js';
import type { ErrorCode, Method, Preview, ProblemDetails, Result } from './api-types.js';

/** A failed request. `message` is suitable for display. `status` is 0 if the server did not respond. */
export class RequestError extends Error {
  readonly status: number;
  readonly code: ErrorCode | undefined;

  constructor({ status, code, detail, hint }: Partial<ProblemDetails> & Pick<ProblemDetails, 'status' | 'detail'>) {
    super(hint ? `${detail} ${hint}` : detail);
    this.status = status;
    this.code = code;
  }
}

/** Makes the server refuse a change if the item is not as the page shows it. */
export interface Condition {
  /** The revision that the user has seen, or `none` if the item must not exist. */
  readonly revision?: number | 'none';
}

interface RequestOptions extends Condition {
  readonly dryRun?: boolean;
  readonly signal?: AbortSignal | undefined;
}

export const get = <Body>(path: string, input: object = {}, signal?: AbortSignal): Promise<Body> =>
  requestJson('GET', path, input, { signal });

export const post = <Body = Result>(path: string, input: object = {}): Promise<Body> =>
  requestJson('POST', path, input);

/** Makes a change. Resolves to its result and warnings, for display. */
export async function change(method: Method, path: string, input: object = {}, condition?: Condition): Promise<string> {
  const { message, warnings = [] } = await requestJson<Result>(method, path, input, condition);
  return [message, ...warnings.map(asWarning)].join(' ');
}

/** Asks what a change would do. */
export const dryRun = <Body = Preview>(
  method: Method,
  path: string,
  input: object = {},
  condition?: Condition,
): Promise<Body> => requestJson(method, path, input, { ...condition, dryRun: true });

export interface ListPage {
  readonly items: readonly unknown[];
  readonly nextCursor?: string | undefined;
}

/** Returns all pages of a list as one. */
export async function getAll<List extends ListPage>(path: string, input: object, signal?: AbortSignal): Promise<List> {
  let list = await get<List>(path, { ...input, limit: 1000 }, signal);
  while (list.nextCursor !== undefined) {
    const next = await get<List>(path, { ...input, limit: 1000, cursor: list.nextCursor }, signal);
    list = { ...next, items: [...list.items, ...next.items] };
  }
  return list;
}

async function requestJson<Body>(method: Method, path: string, input: object, options?: RequestOptions): Promise<Body> {
  return (await request(method, path, input, options)).json(); // the API contract defines the response type
}

/** Signals to the login state that a request was rejected because the login has ended. */
export const loginEnded = new EventTarget();

/** Resolves to a successful response. Throws RequestError or AbortError. */
export async function request(
  method: Method,
  path: string,
  input: object,
  { dryRun: isDryRun = false, signal, revision }: RequestOptions = {},
): Promise<Response> {
  const { url, body } = httpRequest({ method, path }, input, { dryRun: isDryRun });
  const response = await fetch(url, {
    method,
    // Without x-requested-with, a 401 requests Basic authentication and the browser opens its own login dialog.
    headers: {
      'x-requested-with': 'fetch',
      ...(method !== 'GET' && { 'content-type': 'application/json' }),
      ...(revision !== undefined && (revision === 'none' ? { 'if-none-match': '*' } : { 'if-match': `"${revision}"` })),
    },
    body: body === undefined ? null : JSON.stringify(body),
    signal: signal ?? null,
  }).catch((error: Error) => {
    if (error.name === 'AbortError') throw error;
    throw new RequestError({ status: 0, detail: 'The server is not responding. Check that it is running.' });
  });
  if (response.ok) return response;
  const { status } = response;
  const problem: ProblemDetails | undefined = isJson(response)
    ? await response.json().catch(() => undefined)
    : undefined;
  if (problem?.code === 'UNAUTHENTICATED') loginEnded.dispatchEvent(new Event('ended'));
  throw new RequestError(problem?.detail ? problem : { status, detail: `The server returned status ${status}.` });
}

const isJson = (response: Response): boolean => /[/+]json/.test(response.headers.get('content-type') ?? '');
