// GET /live: server-sent events for one browser tab.
//
// Each part is polled at its own interval and is sent only if it has changed. Nothing is queued for a browser that
// stops reading; it gets the latest state when it resumes.

import { randomUUID } from 'node:crypto';
import type { ServerResponse } from 'node:http';
import type { Clock } from '@robustmq/stdx/clock';
import { nextTurn, pause } from '@robustmq/stdx/pause';
import { type LiveEvents, LivePart, type LiveQuery, type Role } from '../api-schemas/index.js';
import type { Caller } from '../operations/operation.js';
import { asOperationError, OperationError } from '../operations/operation-error.js';
import { checkRole } from '../operations/run-operation.js';
import { jsonText } from './sanitize-json-response.js';
import { toV1Error } from './v1/errors.js';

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

export type LiveInput = Omit<LiveQuery, 'of' | 'open' | 'sort' | 'filter' | 'group'> & {
  /** Part names, possibly including those of a later version. */
  readonly of: readonly string[];
  readonly open: readonly string[];
  readonly sort: 'name' | 'rate';
  readonly filter: string;
  readonly group: boolean;
};

/** Returns the next update of a part, or undefined if nothing has changed. */
export type Poller<Part extends LivePart> = () => Promise<LiveEvents[Part] | undefined>;

export interface StreamSource<Part extends LivePart> {
  /** The poll interval. */
  readonly everyMs: number;
  /** The role required for this part. By default any logged-in user may see it. */
  readonly role?: Role;
  /** Starts the part for one stream. */
  readonly start: (input: LiveInput, caller: Caller) => Poller<Part>;
}

interface Subscriber {
  readonly response: ServerResponse;
  /** Returns the user's current role, or undefined after a logout. */
  readonly roleNow: () => Promise<Role | undefined>;
}

interface Stream {
  readonly id: string;
  readonly caller: Caller;
  /** When the stream was opened, or last received a pong. */
  confirmedMs: number;
  /** When the outstanding ping was sent. */
  pingedMs: number | undefined;
}

export type StreamSources = { readonly [Part in LivePart]?: StreamSource<Part> };

/** Serves the live streams of one node. */
export class LiveStreams {
  readonly #clock: Clock;
  readonly #sources: StreamSources;
  /** Aborts when the node stops, so that streams do not delay shutdown. */
  readonly #stopping: AbortSignal;
  readonly #streams = new Map<string, Stream>();

  constructor(clock: Clock, { parts, stopping }: { readonly parts: StreamSources; readonly stopping: AbortSignal }) {
    this.#clock = clock;
    this.#sources = parts;
    this.#stopping = stopping;
  }

  /** Resolves when the stream has ended. Calls `roleNow` periodically. Errors: TOO_MANY_REQUESTS. */
  async serve(input: LiveInput, caller: Caller, { response, roleNow }: Subscriber): Promise<void> {
    const limit = this.#limitFor(caller.name);
    if (limit !== undefined)
      throw new OperationError('TOO_MANY_REQUESTS', limit, {
        retryAfterSeconds: 10,
        hint: 'Close a tab, or open the dashboard of another node.',
      });
    const { pollers, refused } = this.#start(input, caller);
    const stream: Stream = { id: randomUUID(), caller, confirmedMs: this.#clock.now(), pingedMs: undefined };
    this.#streams.set(stream.id, stream);
    const closed = new AbortController();
    response.once('close', () => closed.abort());
    if (response.destroyed) closed.abort(); // the client disconnected during the login check
    const end = AbortSignal.any([closed.signal, this.#stopping]);
    try {
      response.writeHead(200, {
        'content-type': 'text/event-stream; charset=utf-8',
        'cache-control': 'no-store',
        'x-accel-buffering': 'no', // otherwise nginx buffers the events
      });
      response.write('retry: 2000\n\n');
      for (const error of refused) response.write(eventOf('trouble', toV1Error(error)));
      if (response.req.method !== 'HEAD') await this.#run(pollers, { response, end, roleNow, stream });
    } finally {
      this.#streams.delete(stream.id);
    }
    if (!response.destroyed) await new Promise<void>((resolve) => response.once('close', resolve).end());
  }

  /** Records a reply to a ping. Ignores the id of a closed stream. */
  pong(id: string): void {
    const stream = this.#streams.get(id);
    if (stream === undefined) return;
    stream.confirmedMs = this.#clock.now();
    stream.pingedMs = undefined;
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
      write(eventOf('ping', { id: stream.id }));
    }
    return true;
  }

  /** Starts all known parts of a stream. A newer dashboard may request parts that this server does not have. */
  #start(input: LiveInput, caller: Caller) {
    const pollers: RunningSource[] = [];
    const refused: OperationError[] = [];
    for (const name of new Set(input.of))
      try {
        pollers.push(this.#startSource(name, input, caller));
      } catch (error) {
        refused.push(asOperationError(error));
      }
    const [first] = refused;
    if (first !== undefined && pollers.length === 0) throw first;
    return { pollers, refused };
  }

  #startSource(name: string, input: LiveInput, caller: Caller): RunningSource {
    const { success, data: part } = LivePart.safeParse(name);
    const deps = success ? this.#sources[part] : undefined;
    if (part === undefined || deps === undefined)
      throw new OperationError('INVALID_REQUEST', `The stream part ${JSON.stringify(name)} does not exist.`, {
        hint: `Available parts: ${LivePart.options.join(', ')}.`,
      });
    if (deps.role !== undefined) checkRole(deps.role, caller);
    return { part, everyMs: deps.everyMs, poll: deps.start(input, caller), dueMs: 0, isBusy: false };
  }

  async #run(
    parts: readonly RunningSource[],
    { response, end, roleNow, stream }: Subscriber & { readonly end: AbortSignal; readonly stream: Stream },
  ): Promise<void> {
    let writtenMs = this.#clock.now();
    const roleOf = watchRole(this.#clock, stream.caller.role, roleNow);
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
            write(eventOf('trouble', toV1Error(asOperationError(error))));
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
      if (role === undefined) write(eventOf('end', { say: 'You are logged out.' }));
      if (role !== stream.caller.role) return; // the browser reconnects with its new permissions
      if (!this.#checkReader(stream, write)) response.destroy();
      await pause(this.#clock, TICK_MS, end);
    }
  }
}

/**
 * Returns a function that gives the last known role. The role is refreshed in the background, so that slow metadata
 * does not stall the stream.
 */
function watchRole(clock: Clock, first: Role, roleNow: Subscriber['roleNow']): () => Role | undefined {
  let role: Role | undefined = first;
  let dueMs = clock.now() + LOGIN_CHECK_MS;
  const check = async (): Promise<void> => {
    dueMs = Number.POSITIVE_INFINITY;
    role = await roleNow().catch((error: unknown) =>
      [401, 403].includes(asOperationError(error).status) ? undefined : role,
    );
    dueMs = clock.now() + LOGIN_CHECK_MS;
  };
  return () => {
    if (clock.now() >= dueMs) void check();
    return role;
  };
}

interface RunningSource {
  readonly part: LivePart;
  readonly everyMs: number;
  readonly poll: () => Promise<object | undefined>;
  dueMs: number;
  isBusy: boolean;
}

/** Serialized JSON has no line breaks, so one `data` line is enough. */
const eventOf = (name: string, data: object): string => `event: ${name}\ndata: ${jsonText(data)}\n\n`;
