// The live event stream. Each tab has one, which is open only while the tab is visible. It always carries the overview,
// plus the data that the current page subscribes to.
import { effect, signal } from '@preact/signals';
import { loginEnded, post, queryString, RequestError, request } from './api-client.js';
import type { LiveEvents, LivePart } from './api-types.js';
import { refreshLogin } from './login-state.js';

/** The data that a page needs in addition to the overview. The names are the parameters of `GET /live`. */
export interface LiveSubscription {
  readonly parts: readonly LivePart[];
  readonly open?: readonly string[];
  readonly matching?: string;
  readonly sort?: 'name' | 'rate';
  readonly name?: string;
  readonly filter?: string;
  readonly group?: boolean;
  readonly id?: string;
}

type Listeners = { readonly [Name in keyof LiveEvents]?: (data: LiveEvents[Name]) => void };

/** When the last overview arrived, by the browser's clock. */
export const updatedMs = signal<number | undefined>();
/** Why the page is not live, and since when its data has been stale. */
export const outage = signal<{ readonly sinceMs: number; readonly why: string } | undefined>();
/** The last failure of the server to update a part of the page. */
export const updateError = signal<{ readonly atMs: number; readonly why: string } | undefined>();

const RETRY_MS = 2000;
const BUSY_RETRY_MS = 10_000;
/**
 * The stream counts as silent after this time. A timeout is needed because a dead connection may never report an error.
 * The overview normally arrives every second, or every four seconds from a busy node.
 */
const SILENCE_MS = 10_000;
const subscription = signal<string>('');
const isVisible = signal(!document.hidden);
const listeners = new Set<Listeners>();
let stream: AbortController | undefined;
/** The timer for the silence timeout or the next reconnect. */
let timer: ReturnType<typeof setTimeout> | undefined;

document.addEventListener('visibilitychange', () => {
  isVisible.value = !document.hidden;
});

/** Sets the subscription of the current page, and reopens the stream if it has changed. */
export function subscribe({ parts, ...rest }: LiveSubscription): void {
  subscription.value = queryString({ of: ['overview', ...parts].join(','), ...rest });
}

/** Registers callbacks for stream events. Returns a function that removes them. */
export function listen(callbacks: Listeners): () => void {
  listeners.add(callbacks);
  return () => listeners.delete(callbacks);
}

/** Starts the stream after login. Returns a function that stops it. */
export function startLive(): () => void {
  const stop = effect(() => {
    const path = isVisible.value ? subscription.value : '';
    close();
    if (path) open(path);
  });
  return () => {
    stop();
    close();
  };
}

/** Reconnects immediately. */
export function reconnect(): void {
  close();
  if (subscription.peek()) open(subscription.peek());
}

function open(path: string): void {
  const own = new AbortController();
  stream = own;
  watchSilence();
  const ended = (error?: unknown): void => {
    if (own.signal.aborted) return;
    const isRefused = error instanceof RequestError && error.status > 0;
    fail(isRefused ? error.message : 'The connection to the server was lost.');
    if (error === undefined) void refreshLogin(); // the server closes the stream when the user's role changes
    wait(isRefused && error.status === 429 ? BUSY_RETRY_MS : RETRY_MS, reconnect);
  };
  read(path, own.signal).then(() => ended(), ended);
}

/** Uses fetch(), because EventSource hides the status and the reason of an error. */
async function read(path: string, signal: AbortSignal): Promise<void> {
  const { body } = await request(`/live${path}`, { signal });
  const reader = body?.pipeThrough(new TextDecoderStream()).getReader();
  let rest = '';
  for (let chunk = await reader?.read(); chunk && !chunk.done && !signal.aborted; chunk = await reader?.read()) {
    const events = (rest + chunk.value).split('\n\n');
    rest = events.pop() ?? '';
    for (const event of events) {
      const [, name, data] = /^event: (\w+)\ndata: (.*)$/s.exec(event) ?? [];
      if (name && data) deliver(name as keyof LiveEvents, JSON.parse(data)); // an unknown name has no listener
    }
  }
}

function deliver<Name extends keyof LiveEvents>(name: Name, data: LiveEvents[Name]): void {
  for (const callbacks of listeners) callbacks[name]?.(data);
}

listen({
  overview: () => {
    updatedMs.value = Date.now();
    outage.value = undefined;
    watchSilence();
  },
  trouble: ({ detail }) => {
    updateError.value = { atMs: Date.now(), why: detail };
  },
  ping: (pong) => void post('/live/pong', pong).catch(() => undefined), // the stream then closes and is reopened
  end: () => loginEnded.dispatchEvent(new Event('ended')),
});

/**
 * Reports that the stream is silent. Reconnects only after a further delay, because a slow server may still respond.
 */
function watchSilence(): void {
  wait(SILENCE_MS, () => {
    fail('The server is not sending updates.');
    wait(SILENCE_MS, reconnect);
  });
}

function fail(why: string): void {
  outage.value = { sinceMs: updatedMs.peek() ?? outage.peek()?.sinceMs ?? Date.now(), why };
}

function wait(afterMs: number, then: () => void): void {
  clearTimeout(timer);
  timer = setTimeout(then, afterMs);
}

function close(): void {
  clearTimeout(timer);
  stream?.abort();
  stream = undefined;
}
