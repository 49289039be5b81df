// The live event stream. Each tab has one, which is open only while the tab is visible. It always carries the overview,
// plus the data that the current page subscribes to.
import { effect, signal } from '@preact/signals';
import { loginEnded, post, RequestError, request } from './api-client.js';
import type { StreamEvents, StreamPart, StreamQuery } from './api-types.js';
import { refreshLogin } from './login-state.js';

/** The data that a page needs in addition to the overview. */
export type LiveSubscription = Omit<StreamQuery, 'include'> & { readonly parts: readonly StreamPart[] };

type Listeners = { readonly [Name in keyof StreamEvents]?: (data: StreamEvents[Name]) => void };

/** When the last overview arrived, by the browser's clock. */
export const updatedMs = signal<number | undefined>();
/** Why the page is not live, and since when its data has been stale. */
export const outage = signal<{ readonly sinceMs: number; readonly reason: string } | undefined>();
/** The last failure of the server to update a part of the page. */
export const updateError = signal<{ readonly atMs: number; readonly reason: string } | undefined>();

const RETRY_MS = 2000;
const BUSY_RETRY_MS = 10_000;
/**
 * The stream counts as silent after this time. A timeout is needed because a dead connection may never report an error.
 * The overview normally arrives every second, or every four seconds from a busy node.
 */
const SILENCE_MS = 10_000;
/** The query as JSON, so that an equal subscription does not reopen the stream. */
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
  subscription.value = JSON.stringify({ include: ['overview', ...parts], ...rest });
}

/** Registers callbacks for stream events. Returns a function that removes them. */
export function listen(callbacks: Listeners): () => void {
  listeners.add(callbacks);
  return () => listeners.delete(callbacks);
}

/** Starts the stream after login. Returns a function that stops it. */
export function startLive(): () => void {
  const stop = effect(() => {
    const query = isVisible.value ? subscription.value : '';
    close();
    if (query) open(query);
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

function open(query: string): void {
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
  read(query, own.signal).then(() => ended(), ended);
}

/** Uses fetch(), because EventSource hides the status and the reason of an error. */
async function read(query: string, signal: AbortSignal): Promise<void> {
  const { body } = await request('GET', '/events/stream', JSON.parse(query), { signal });
  const reader = body?.pipeThrough(new TextDecoderStream()).getReader();
  let rest = '';
  for (let chunk = await reader?.read(); chunk && !chunk.done && !signal.aborted; chunk = await reader?.read()) {
    const events = (rest + chunk.value).split('\n\n');
    rest = events.pop() ?? '';
    for (const event of events) {
      const [, name, data] = /^event: (\w+)\ndata: (.*)$/s.exec(event) ?? [];
      if (name && data) deliver(name as keyof StreamEvents, JSON.parse(data)); // an unknown name has no listener
    }
  }
}

function deliver<Name extends keyof StreamEvents>(name: Name, data: StreamEvents[Name]): void {
  for (const callbacks of listeners) callbacks[name]?.(data);
}

listen({
  overview: () => {
    updatedMs.value = Date.now();
    outage.value = undefined;
    watchSilence();
  },
  failure: ({ detail }) => {
    updateError.value = { atMs: Date.now(), reason: detail };
  },
  ping: (pong) => void post('/events/stream/pong', pong).catch(() => undefined), // the stream then closes and is reopened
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

function fail(reason: string): void {
  outage.value = { sinceMs: updatedMs.peek() ?? outage.peek()?.sinceMs ?? Date.now(), reason };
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
