// Server-sent events for one browser tab.
//
// Each part is polled at its own interval and is sent only if it has changed. Nothing is queued for a browser that
// stops reading; it gets the latest state when it resumes.

import { randomUUID } from 'node:crypto';
import type { IncomingMessage, ServerResponse } from 'node:http';
import type { Clock } from '@robustmq/stdx/clock';
import { LinkedAbortController } from '@robustmq/stdx/internal/linked-abort';
import { nextTurn, pause } from '@robustmq/stdx/pause';
import * as z from 'zod';
import { type Role, StreamEvents, StreamPart, StreamPing, StreamQuery } from '../api-schemas/index.js';
import type { Caller } from '../operations/operation.js';
import { asOperationError, OperationError } from '../operations/operation-error.js';
import { checkRole } from '../operations/run-operation.js';
import { defineRoute, type Exchange, type Route } from './route.js';
import { jsonText } from './sanitize-json-response.js';

/** The maximum number of streams on this node. */
const STREAMS_MAX = 32;
/** The limit per user. The remaining streams are reserved for other users. */
const USER_STREAMS_MAX = 24;
/**
 * A stalled reader goes unnoticed until the socket buffers fill, which takes hours at a stream's data rate. So while
 * the number of streams is at a limit, readers must reply to pings.
 */
const PING = { everyMs: 15_000, answerMs: 15_000 } as const;
/** How often a stream checks that its login is still valid. */
const LOGIN_CHECK_MS = 3_000;
const TICK_MS = 250;
/**
 * Backoff for slow parts. The poll interval grows to 20 times the duration of a poll, but to at most four times the
 * normal interval.
 */
const BACKOFF_FACTOR = { timesTook: 20, timesEvery: 4 } as const;
/** The keepalive interval. The server and proxies close connections that are idle for longer. */
const KEEPALIVE_MS = 15_000;

export type StreamInput = z.output<typeof StreamQuery>;

/** Returns the next update of a part, or undefined if nothing has changed. */
export type Poller<Part extends StreamPart> = () => Promise<StreamEvents[Part] | undefined>;

export interface StreamSource<Part extends StreamPart> {
  /** The poll interval. */
  readonly everyMs: number;
  readonly role: Role;
  /** Starts the part for one stream. */
  readonly start: (input: StreamInput, exchange: Exchange) => Poller<Part>;
}

interface EventStreamsDeps {
  readonly clock: Clock;
  readonly sources: StreamSources;
  /** Aborts when the node stops, so that streams do not delay shutdown. */
  readonly stopping: AbortSignal;
  /** Returns the current role of a request's user, or undefined after a logout. */
  readonly roleOf: (request: IncomingMessage) => Promise<Role | undefined>;
}

interface Stream {
  readonly response: ServerResponse;
  readonly id: string;
  readonly caller: Caller;
  /** When the stream was opened, or last received a pong. */
  confirmedMs: number;
  /** When the outstanding ping was sent. */
  pingedMs: number | undefined;
}

export type StreamSources = { readonly [Part in StreamPart]: StreamSource<Part> };

export const streamRoutes = (streams: EventStreams): Route[] => [
  defineRoute({
    name: 'streamEvents',
    summary: 'Streams events, metrics, topics and messages as server-sent events',
    method: 'GET',
    path: '/events/stream',
    role: 'view',
    isEventStream: true,
    input: StreamQuery,
    output: StreamEvents,
    handle: (input, exchange) => streams.serve(input, exchange),
  }),
  defineRoute({
    name: 'acknowledgePing',
    summary: 'Acknowledges the ping event of an event stream',
    method: 'POST',
    path: '/events/stream/pong',
    role: 'view',
    input: StreamPing,
    output: z.object({}),
    handle: async ({ streamId }) => streams.pong(streamId),
  }),
];

/** Serves the event streams of one node. */
export class EventStreams {
  readonly #deps: EventStreamsDeps;
  readonly #clock: Clock;
  readonly #streams = new Map<string, Stream>();

  constructor(deps: EventStreamsDeps) {
    this.#deps = deps;
    this.#clock = deps.clock;
  }

  /** Resolves when the stream has ended. Errors: TOO_MANY_REQUESTS. */
  async serve(input: StreamInput, exchange: Exchange): Promise<object> {
    const { caller, response } = exchange;
    const limit = this.#limitFor(caller.name);
    if (limit !== undefined)
      throw new OperationError('TOO_MANY_REQUESTS', limit, {
        retryAfterSeconds: 10,
        hint: 'Close a tab, or open the dashboard of another node.',
      });
    const { pollers, refused } = this.#start(input, exchange);
    const stream: Stream = {
      id: randomUUID(),
      caller,
      response,
      confirmedMs: this.#clock.now(),
      pingedMs: undefined,
    };
    this.#streams.set(stream.id, stream);
    using closed = new LinkedAbortController(this.#deps.stopping);
    response.once('close', () => closed.abort());
    if (response.destroyed) closed.abort(); // the client disconnected during the login check
    try {
      response.writeHead(200, {
        'content-type': 'text/event-stream; charset=utf-8',
        'cache-control': 'no-store',
        'x-accel-buffering': 'no', // otherwise nginx buffers the events
      });
      response.write('retry: 2000\n\n');
      for (const error of refused) response.write(eventOf('failure', error.problemDetails));
      if (response.req.method !== 'HEAD') await this.#run(pollers, stream, closed.signal);
    } finally {
      this.#streams.delete(stream.id);
    }
    if (!response.destroyed) await new Promise<void>((resolve) => response.once('close', resolve).end());
    return {};
  }

  /** Records a reply to a ping. Ignores the id of a closed stream. */
  pong(id: string): Record<string, never> {
    const stream = this.#streams.get(id);
    if (stream === undefined) return {};
    stream.confirmedMs = this.#clock.now();
    stream.pingedMs = undefined;
    return {};
  }

  /** Describes the limit that prevents this user from opening another stream, if any. */
  #limitFor(user: string): string | undefined {
    if (this.#streams.size >= STREAMS_MAX) return `This node has reached its limit of ${STREAMS_MAX} event streams.`;
    const own = [...this.#streams.values()].filter(({ caller }) => caller.name === user);
    if (own.length < USER_STREAMS_MAX) return undefined;
    return `${user} has reached the per-user limit of ${USER_STREAMS_MAX} event streams on this node.`;
  }

  /** Sends a ping if one is due. Returns whether the reader is considered alive. */
  #checkReader(stream: Stream, write: (text: string) => void): boolean {
    const nowMs = this.#clock.now();
    if (stream.pingedMs !== undefined) return nowMs - stream.pingedMs < PING.answerMs;
    if (nowMs - stream.confirmedMs >= PING.everyMs && this.#limitFor(stream.caller.name) !== undefined) {
      stream.pingedMs = nowMs;
      write(eventOf('ping', { streamId: stream.id }));
    }
    return true;
  }

  /** Starts all known parts of a stream. A newer dashboard may request parts that this server does not have. */
  #start(input: StreamInput, exchange: Exchange) {
    const pollers: RunningSource[] = [];
    const refused: OperationError[] = [];
    for (const name of new Set(input.include))
      try {
        pollers.push(this.#startSource(name, input, exchange));
      } catch (error) {
        refused.push(asOperationError(error));
      }
    const [first] = refused;
    if (first !== undefined && pollers.length === 0) throw first;
    return { pollers, refused };
  }

  #startSource(name: string, input: StreamInput, exchange: Exchange): RunningSource {
    const part = StreamPart.safeParse(name).data;
    if (part === undefined)
      throw new OperationError('INVALID_REQUEST', `The stream part ${JSON.stringify(name)} does not exist.`, {
        hint: `Available parts: ${StreamPart.options.join(', ')}.`,
      });
    const { role, everyMs, start } = this.#deps.sources[part];
    checkRole(role, exchange.caller);
    return { part, everyMs, poll: start(input, exchange), dueMs: 0, isBusy: false };
  }

  async #run(parts: readonly RunningSource[], stream: Stream, end: AbortSignal): Promise<void> {
    const { response } = stream;
    let writtenMs = this.#clock.now();
    const roleOf = watchRole(this.#clock, stream.caller.role, () => this.#deps.roleOf(response.req));
    const write = (text: string) => {
      if (end.aborted || response.writableEnded) return; // a poll may complete after the stream has ended
      response.write(text);
      writtenMs = this.#clock.now();
    };
    while (!end.aborted) {
      const nowMs = this.#clock.now();
      for (const one of parts) {
        if (one.isBusy || one.dueMs > nowMs || response.writableNeedDrain) continue;
        one.dueMs = nowMs + one.everyMs;
        one.isBusy = true; // an unresponsive node blocks only this part
        void one
          .poll()
          .then((data) => {
            if (data !== undefined) write(eventOf(one.part, data));
          })
          .catch((error: unknown) => {
            write(eventOf('failure', asOperationError(error).problemDetails));
          })
          .finally(() => {
            const tookMs = this.#clock.now() - nowMs;
            const pauseMs = Math.min(BACKOFF_FACTOR.timesTook * tookMs, BACKOFF_FACTOR.timesEvery * one.everyMs);
            one.dueMs = Math.max(one.dueMs, nowMs + pauseMs);
            one.isBusy = false;
          });
        await nextTurn(this.#clock); // yield; a part's first poll takes milliseconds to compile
      }
      if (nowMs - writtenMs >= KEEPALIVE_MS && !response.writableNeedDrain) write(':\n\n');
      const role = roleOf();
      if (role === undefined) write(eventOf('end', { message: 'You are logged out.' }));
      if (role !== stream.caller.role) return; // the browser reconnects with its new permissions
      if (!this.#checkReader(stream, write)) response.destroy();
      await pause(this.#clock, TICK_MS, end);
    }
  }
}

/**
 * Returns a function that gives the last known role. The role is refreshed in the background, so that slow metadata
 * does not stall the stream. A login that cannot be checked, as when it is throttled, is `unknown`: it may have ended.
 */
function watchRole(
  clock: Clock,
  first: Role,
  roleNow: () => Promise<Role | undefined>,
): () => Role | 'unknown' | undefined {
  let role: Role | 'unknown' | undefined = first;
  let dueMs = clock.now() + LOGIN_CHECK_MS;
  const check = async (): Promise<void> => {
    dueMs = Number.POSITIVE_INFINITY;
    role = await roleNow().catch((error: unknown) =>
      [401, 403].includes(asOperationError(error).status) ? undefined : 'unknown',
    );
    dueMs = clock.now() + LOGIN_CHECK_MS;
  };
  return () => {
    if (clock.now() >= dueMs) void check();
    return role;
  };
}

interface RunningSource {
  readonly part: StreamPart;
  readonly everyMs: number;
  readonly poll: Poller<StreamPart>;
  dueMs: number;
  isBusy: boolean;
}

/** Serialized JSON has no line breaks, so one `data` line is enough. */
const eventOf = <Name extends keyof StreamEvents>(name: Name, data: StreamEvents[Name]): string =>
  `event: ${name}\ndata: ${jsonText(data)}\n\n`;
