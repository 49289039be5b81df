// Questions to the server, and what it answers to a wrong one.
import type { ApiError } from './contract.js';

/** The server refused; `message` is a sentence for people. */
export class Refusal extends Error {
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
export function search(query: Query): string {
  const params = new URLSearchParams();
  for (const [name, value] of Object.entries(query)) {
    if (value === undefined) continue;
    for (const part of Array.isArray(value) ? value : [value]) params.append(name, String(part));
  }
  return params.size > 0 ? `?${params}` : '';
}

export const get = <Answer>(path: string, query: Query = {}, signal?: AbortSignal): Promise<Answer> =>
  ask<Answer>(`${path}${search(query)}`, signal ? { signal } : {});

export const post = <Answer>(path: string, body: object): Promise<Answer> => ask<Answer>(path, withBody('POST', body));

export const put = <Answer>(path: string, body: object): Promise<Answer> => ask<Answer>(path, withBody('PUT', body));

export const remove = <Answer>(path: string, query: Query): Promise<Answer> =>
  ask<Answer>(`${path}${search(query)}`, withBody('DELETE', {}));

const withBody = (method: string, body: object): RequestInit => ({
  method,
  headers: { 'content-type': 'application/json' },
  body: JSON.stringify(body),
});

async function ask<Answer>(path: string, init: RequestInit): Promise<Answer> {
  return (await request(path, init)).json(); // the contract names the answer of each path
}

/** Tells the login that the server has refused it, whichever request found that out. */
export const loginEnded = new EventTarget();

/** Resolves to a successful response. Errors: Refusal; AbortError. */
export async function request(path: string, init: RequestInit): Promise<Response> {
  // Without this header a 401 asks for Basic authentication, and the browser opens a dialog of its own.
  const headers = { ...init.headers, 'x-requested-with': 'fetch' };
  const response = await fetch(`/api/v1${path}`, { ...init, headers }).catch((error: Error) => {
    if (error.name === 'AbortError') throw error;
    throw new Refusal({ ...NO_ANSWER, detail: 'The server does not answer. Does it run?' });
  });
  if (response.ok) return response;
  const { status } = response;
  const problem: ApiError | undefined = isJson(response) ? await response.json().catch(() => undefined) : undefined;
  if (problem?.code === 'LOGIN_NEEDED') loginEnded.dispatchEvent(new Event('ended'));
  throw new Refusal(problem?.detail ? problem : { ...NO_ANSWER, status, detail: `The server answered ${status}.` });
}

const NO_ANSWER = { status: 0, title: 'No answer', code: 'NO_ANSWER' };
const isJson = (response: Response): boolean => /[/+]json/.test(response.headers.get('content-type') ?? '');
