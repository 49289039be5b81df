// The logger: one JSON object per line, or human-readable lines on a terminal.
//
// Control characters and bidirectional marks are escaped, so that a client cannot forge a log line, control the
// terminal, or disguise a name. Long strings, such as a 60,000-byte client id, are truncated and logged with their
// length. Passwords in URLs are masked.

import type { Logger } from '@robustmq/stdx/logger';
import type { AddedMember } from '@robustmq/stdx/optional-member-type';
import { maskUrlsIn } from '@robustmq/stdx/url-secrets';
import pino, { type DestinationStream } from 'pino';
import pretty from 'pino-pretty';
import type { Config } from './config/load-config.js';
import { withVisibleMarks } from './escape-control-characters.js';
import { flattenError } from './fatal-error-report.js';
import { type LogDestination, StdoutLogWriter } from './stdout-log-writer.js';

/** The maximum length of a string field, in characters. */
const FIELD_CHARACTERS_MAX = 1000;
const MESSAGE_CHARACTERS_MAX = 8000;

export interface LoggerOptions {
  /** The `[log]` table of the configuration. */
  readonly log: Config['log'];
  /** Fields added to every line, such as the node id. */
  readonly fields?: Readonly<Record<string, unknown>>;
  readonly noColor?: boolean;
  /** Default: standard output. */
  readonly destination?: LogDestination;
}

export interface RuntimeLogger extends Logger {
  /** The level of this logger and of children created later. `silent` disables logging. */
  level: string;
  child(fields: object): RuntimeLogger;
  /** Changes the level of this logger. Children that had the same level change with it. */
  setLevel?: AddedMember;
  /** Writes buffered lines synchronously. Called before the process exits. */
  flush(): void;
  /**
   * Writes unformatted lines, in order with the log lines. Undefined unless the log is pretty-printed to a terminal.
   */
  readonly show?: AddedMember;
}

/** The logger that createLogger() returns. */
export interface NodeLogger extends Required<RuntimeLogger> {
  setLevel(level: string): void;
  /** Whether each line is a JSON object. @internal */
  readonly isJson?: boolean;
  /** Returns why lines are not being written. @internal */
  readonly problem?: () => string | undefined;
  /** Writes unformatted lines between the log lines. Undefined unless the log is pretty-printed to a terminal. */
  readonly show: ((lines: readonly string[]) => void) | undefined;
  child(fields: object): NodeLogger;
}

export function createLogger(options: LoggerOptions): NodeLogger {
  const destination = options.destination ?? new StdoutLogWriter();
  const { level, format } = options.log;
  const isPretty = format === 'pretty' || (format === 'auto' && destination.isTerminal);
  const stream = isPretty
    ? prettyStream(destination, { colorize: options.noColor !== true && Boolean(destination.isTerminal) })
    : { write: (line: string) => destination.write(withVisibleMarks(line)) };
  /** The component loggers (about a dozen), tracked so that setLevel() also applies to them. */
  const children: pino.Logger[] = [];
  const logger = pino(
    {
      level,
      onChild: (child) => void children.push(child),
      base: options.fields ?? null,
      timestamp: pino.stdTimeFunctions.isoTime,
      formatters: {
        level: (label) => ({ level: label }),
        log: (fields) => withTruncatedStrings(withoutDuplicateKeys(options.fields, fields)),
      },
      serializers: {
        err: (value) => withTruncatedStrings(flattenError(value)),
        error: (value) => (value instanceof Error ? withTruncatedStrings(flattenError(value)) : value),
      },
      hooks: {
        logMethod(given, method) {
          const [fields, message] = given;
          if (typeof fields === 'string') method.apply(this, [truncated(fields, MESSAGE_CHARACTERS_MAX)]);
          else
            method.apply(this, [
              fields,
              typeof message === 'string' ? truncated(message, MESSAGE_CHARACTERS_MAX) : message,
            ]);
        },
      },
    },
    stream,
  );
  const setLevel = (next: string): void => {
    const before = logger.level;
    for (const each of [logger, ...children]) if (each.level === before) each.level = next;
  };
  const show = (lines: readonly string[]) =>
    destination.write(lines.map((line) => `${withVisibleMarks(line)}\n`).join(''));
  const added = {
    setLevel,
    isJson: !isPretty,
    problem: () => destination.problem,
    flush: () => destination.flush(),
    show: isPretty && destination.isTerminal ? show : undefined,
  };
  // The cast is safe: pino has the other methods of NodeLogger, and its child loggers inherit the added ones.
  return Object.assign(logger, added) as unknown as NodeLogger;
}

function prettyStream(destination: LogDestination, { colorize }: { readonly colorize: boolean }): DestinationStream {
  const format = pretty.prettyFactory({
    colorize,
    // A terminal shows a single node, and step messages already include their name and duration.
    ignore: 'pid,hostname,node,step,stepName,tookMs',
    translateTime: 'SYS:HH:MM:ss.l',
    singleLine: true,
    levelKey: 'level',
  });
  return {
    write: (line: string) => {
      const text = format(escapeForPrettyPrinter(withVisibleMarks(line)));
      if (text) destination.write(text);
    },
  };
}

/**
 * Avoids duplicate keys, which strict JSON parsers reject. A conflicting `node` field, for example, becomes
 * `otherNode`.
 */
function withoutDuplicateKeys(baseFields: LoggerOptions['fields'] = {}, fields: object): object {
  const own: Record<string, unknown> = {};
  for (const [name, value] of Object.entries(fields)) {
    if (!(name in baseFields)) own[name] = value;
    else if (value !== baseFields[name]) own[`other${name.charAt(0).toUpperCase()}${name.slice(1)}`] = value;
  }
  return own;
}

function withTruncatedStrings(fields: object): Record<string, unknown> {
  const short: Record<string, unknown> = {};
  for (const [name, value] of Object.entries(fields)) {
    const shorten = (one: unknown): unknown => (typeof one === 'string' ? truncated(one, FIELD_CHARACTERS_MAX) : one);
    short[name] = Array.isArray(value) ? value.map(shorten) : shorten(value);
  }
  return short;
}

/** Masks passwords before the final cut, because a URL that was cut short might not be recognized. */
const truncated = (text: string, charactersMax: number): string =>
  text.length <= charactersMax
    ? maskUrlsIn(text)
    : `${maskUrlsIn(text.slice(0, 2 * charactersMax)).slice(0, charactersMax)}… (${text.length} characters)`;

/**
 * Doubles the backslash of each escaped control character. The pretty printer decodes the JSON, and would otherwise
 * print a real newline for `\n`. Other escapes are unchanged.
 */
function escapeForPrettyPrinter(line: string): string {
  return line.replace(/\\(u[0-9a-fA-F]{4}|.)/g, (sequence, kind: string) => {
    const isControl =
      /^[bfnrt]$/.test(kind) ||
      /^u00[01][0-9a-f]$|^u00[789][0-9a-f]$|^u061c$|^u200[ef]$|^u202[89a-e]$|^u206[6-9]$/i.test(kind);
    return isControl ? `\\${sequence}` : sequence;
  });
}
