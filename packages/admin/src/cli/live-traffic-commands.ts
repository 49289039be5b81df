// The `subscribe`, `topics` and `trace` commands, which show live traffic.

import { EXIT_CODES, type ExitCode, type LoadedConfig, limitedSignal, RuntimeError } from '@robustmq/node-runtime';
import { interrupted, NOTHING_CHANGED, unlessInterrupted } from '@robustmq/roles';
import { systemClock } from '@robustmq/stdx/clock';
import { pause } from '@robustmq/stdx/pause';
import type { LiveEvents, Payload, Topics, Trace, TraceEntry, TraceOf } from '../api-schemas/index.js';
import { type Command, command } from '../cli-parser/command-table-parser.js';
import type { AccessTerminal } from './access-commands.js';
import { logInToApi } from './api-client.js';
import { warnOfMissingNodes } from './client-commands.js';
import { CONFIG_FLAGS, type ConfigFlags, JSON_FLAG } from './config-flags.js';
import { timeOf } from './diagnostic-commands.js';

export interface WatchTerminal extends AccessTerminal {
  /** Aborts when the command must stop. */
  readonly stop: AbortSignal;
  /** Default: logInToApi. */
  readonly logIn?: typeof logInToApi;
}

type Run = <Flags extends ConfigFlags>(
  work: (loaded: LoadedConfig, flags: Flags, terminal: WatchTerminal) => Promise<ExitCode>,
) => (flags: Flags) => Promise<ExitCode>;

/** How long the nodes count messages before the busiest topics are listed. */
const COUNT_MS = 3_000;

export function watchCommands(run: Run): Command<Promise<ExitCode>>[] {
  return [
    command({
      typed: 'subscribe <filter>',
      about: 'print the messages published to a topic filter on any node, until Ctrl-C',
      args: { filter: { type: 'string', demandOption: true, describe: "a topic, or a filter such as 'garden/#'" } },
      flags: {
        ...CONFIG_FLAGS,
        ...JSON_FLAG,
        count: { type: 'number', describe: 'exit after this many messages' },
      },
      examples: [
        { typed: "subscribe 'hello/#'", does: 'subscribe, then run `publish hello/world hi` in another terminal' },
      ],
      run: run(subscribe),
    }),
    command({
      typed: 'topics [filter]',
      about: `print the busiest topics, sampled for ${COUNT_MS / 1000} seconds`,
      args: { filter: { type: 'string', describe: 'a topic filter or search words' } },
      flags: {
        ...CONFIG_FLAGS,
        ...JSON_FLAG,
        limit: { type: 'number', default: 20, describe: 'the maximum number of topics' },
      },
      examples: [{ typed: "topics 'garden/#'", does: 'show the message rate and last value of each topic' }],
      run: run(listTopics),
    }),
    command({
      typed: 'trace <value>',
      about: 'print the packets and deliveries of a client or topic, until Ctrl-C',
      args: { value: { type: 'string', demandOption: true, describe: 'a client id, or a filter with a wildcard' } },
      flags: {
        ...CONFIG_FLAGS,
        ...JSON_FLAG,
        of: {
          choices: ['client', 'user', 'address', 'topic'] as const,
          describe: 'the kind of <value>, if it is neither a client id nor a filter',
        },
        payloads: { type: 'boolean', default: false, describe: 'also print the start of each payload' },
      },
      examples: [
        { typed: 'trace press-4', does: 'trace a client, even before it connects' },
        { typed: "trace 'garden/#'", does: 'trace the publishes and deliveries on these topics' },
      ],
      run: run(trace),
    }),
  ];
}

interface WatchFlags extends ConfigFlags {
  readonly json?: boolean | undefined;
}

async function subscribe(
  loaded: LoadedConfig,
  { filter, json, count = Number.POSITIVE_INFINITY }: WatchFlags & { filter: string; count?: number | undefined },
  { print, remark, stop, logIn = logInToApi }: WatchTerminal,
): Promise<ExitCode> {
  const api = await unlessInterrupted(stop, NOTHING_CHANGED, () => logIn(loaded));
  const done = new AbortController();
  const query = new URLSearchParams({ of: 'messages', name: filter });
  let left = count;
  let isListening = false;
  for await (const [name, data] of api.live(query, AbortSignal.any([stop, done.signal]))) {
    if (name !== 'messages') continue;
    if (!isListening) remark(`waiting for messages on ${filter}; press Ctrl-C to stop`);
    isListening = true;
    const { items, more } = data as LiveEvents['messages']; // the event name implies the type
    for (const { topic = filter, ...message } of items.slice(0, left))
      print(json ? JSON.stringify({ topic, ...message }) : `${topic} ${textOf(message.payload)}`);
    if (more > 0) remark(`and ${more} more, skipped because the rate is too high`);
    left -= items.length;
    if (left <= 0) done.abort();
  }
  if (done.signal.aborted) return EXIT_CODES.ok;
  if (!stop.aborted) throw streamEnded();
  if (Number.isFinite(count)) throw interrupted(`${count - left} of ${count} messages were received`);
  return EXIT_CODES.ok;
}

const streamEnded = () => new RuntimeError('NO_ANSWER', 'the server closed the connection, for example to shut down');

const textOf = ({ text, hex = '', isCut }: Payload): string => `${text ?? `0x${hex}`}${isCut ? '…' : ''}`;

async function listTopics(
  loaded: LoadedConfig,
  { filter = '#', json, limit }: WatchFlags & { filter?: string | undefined; limit: number },
  { print, remark }: WatchTerminal,
): Promise<ExitCode> {
  const api = await logInToApi(loaded);
  const query = new URLSearchParams({ matching: filter, sort: 'rate', limit: String(limit) });
  const poll = () => api.ask<Topics>({ method: 'GET', path: `/topics?${query}` });
  await poll(); // starts the counting
  await pause(systemClock, COUNT_MS);
  const { items, missing } = await poll();
  if (json) print(JSON.stringify(items, undefined, 2));
  else
    for (const { path, rate, value } of items)
      print(`${rate.toFixed(1).padStart(9)}/s  ${path}${value === undefined ? '' : `  ${oneLine(textOf(value))}`}`);
  if (items.length === 0) remark('no messages were published during sampling, and none are retained');
  warnOfMissingNodes(missing, remark);
  return EXIT_CODES.ok;
}

const VALUE_LENGTH_MAX = 60;
const oneLine = (text: string): string =>
  text.length > VALUE_LENGTH_MAX || text.includes('\n') ? `${text.split('\n')[0]?.slice(0, VALUE_LENGTH_MAX)}…` : text;

interface TraceFlags {
  readonly value: string;
  readonly of?: TraceOf | undefined;
  readonly payloads: boolean;
}

async function trace(
  loaded: LoadedConfig,
  { value, of = /[#+]/.test(value) ? 'topic' : 'client', payloads, json }: WatchFlags & TraceFlags,
  { print, remark, stop, logIn = logInToApi }: WatchTerminal,
): Promise<ExitCode> {
  const api = await unlessInterrupted(stop, NOTHING_CHANGED, () => logIn(loaded));
  const { id, untilMs } = await api.ask<Trace>({ method: 'POST', path: '/traces', body: { of, value, payloads } });
  remark(`waiting for packets of the ${of} ${value}; press Ctrl-C to stop`);
  const limit = limitedSignal({ afterMs: untilMs - systemClock.wallTime(), clock: systemClock });
  const query = new URLSearchParams({ of: 'trace', id });
  for await (const [name, data] of api.live(query, AbortSignal.any([stop, limit.signal]))) {
    const { items } = name === 'trace' ? (data as LiveEvents['trace']) : { items: [] }; // implied by the name
    for (const entry of items) print(json ? JSON.stringify(entry) : formatTraceEntry(entry));
  }
  limit.end();
  if (!stop.aborted && !limit.signal.aborted) throw streamEnded();
  await api.ask({ method: 'DELETE', path: `/traces?${new URLSearchParams({ id })}` });
  return EXIT_CODES.ok;
}

const ARROWS = { in: '→', out: '←', broker: '·' } as const;

const formatTraceEntry = ({ atMs, client, way, say, payload }: TraceEntry): string =>
  `${timeOf(atMs)}  ${client || '(no client id)'} ${ARROWS[way]} ${say}${payload === undefined ? '' : `: ${textOf(payload)}`}`;
