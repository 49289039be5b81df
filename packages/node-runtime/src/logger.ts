// Logging: one JSON object a line, or lines for people when a person watches.
//
// A line of the log is a line of ours: control characters and marks that turn the direction of text, whoever sent them,
// are written as visible escapes, so that no client can forge a line, drive the reader's terminal, or read as another
// name. A line is bounded, too: of a long text, such as a client id of 60,000 bytes, the beginning and the length are
// written. Passwords in URLs are masked.

import type { AddedMember } from '@robustmq/stdx/added-member';
import type { Logger } from '@robustmq/stdx/logger';
import { maskUrlsIn } from '@robustmq/stdx/url-secrets';
import pino, { type DestinationStream } from 'pino';
import pretty from 'pino-pretty';
import type { Config } from './config/load-config.js';
import { flattenError } from './error-report.js';
import { type LogDestination, StandardOutput } from './standard-output.js';
import { withVisibleMarks } from './visible-marks.js';

/** Characters of each text in a line. */
const TEXT_MAX = 1000;
const MESSAGE_MAX = 8000;

export interface LoggerOptions {
  /** The `[log]` table of the configuration. */
  readonly log: Config['log'];
  /** Fields of every line, such as the node id. */
  readonly fields?: Readonly<Record<string, unknown>>;
  readonly noColor?: boolean;
  /** The destination of lines; standard output when absent. */
  readonly destination?: LogDestination;
}

export interface RuntimeLogger extends Logger {
  /** The level of this logger and of children made later; with `silent` nothing is written any more. */
  level: string;
  child(fields: object): RuntimeLogger;
  /** Changes the level of this logger, and of its children that have this level. */
  setLevel?: AddedMember;
  /** Writes what is buffered, now. Called before the process ends. */
  flush(): void;
  /**
   * Writes lines for a person as they are, in their place between those of the log; undefined where no person reads on
   * a terminal.
   */
  readonly show?: AddedMember;
}

/** The logger that createLogger() makes. */
export interface NodeLogger extends Required<RuntimeLogger> {
  setLevel(level: string): void;
  readonly show: ((lines: readonly string[]) => void) | undefined;
  child(fields: object): NodeLogger;
}

export function createLogger(options: LoggerOptions): NodeLogger {
  const destination = options.destination ?? new StandardOutput();
  const { level, format } = options.log;
  const isPretty = format === 'pretty' || (format === 'auto' && destination.isTerminal);
  const stream = isPretty
    ? prettyStream(destination, options.noColor === true || !destination.isTerminal ? 'plain' : 'coloured')
    : { write: (line: string) => destination.write(withVisibleMarks(line)) };
  /** The loggers of the parts of a node, of which there are a dozen: a changed level holds for them as well. */
  const children: pino.Logger[] = [];
  const logger = pino(
    {
      level,
      onChild: (child) => void children.push(child),
      base: options.fields ?? null,
      timestamp: pino.stdTimeFunctions.isoTime,
      formatters: {
        level: (label) => ({ level: label }),
        log: (fields) => withShortTexts(besides(options.fields, fields)),
      },
      serializers: {
        err: (value) => withShortTexts(flattenError(value)),
        error: (value) => (value instanceof Error ? withShortTexts(flattenError(value)) : value),
      },
      hooks: {
        logMethod(given, method) {
          const [fields, message] = given;
          if (typeof fields === 'string') method.apply(this, [shortened(fields, MESSAGE_MAX)]);
          else method.apply(this, [fields, typeof message === 'string' ? shortened(message, MESSAGE_MAX) : message]);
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
    ...{ setLevel, flush: () => destination.flush() },
    show: isPretty && destination.isTerminal ? show : undefined,
  };
  // pino's methods fit the shape, and children inherit from their parent
  return Object.assign(logger, added) as unknown as NodeLogger;
}

function prettyStream(destination: LogDestination, colours: 'coloured' | 'plain'): DestinationStream {
  const format = pretty.prettyFactory({
    colorize: colours === 'coloured',
    // A person watches one node, and the texts of steps say their number and time themselves.
    ignore: 'pid,hostname,node,step,tookMs',
    translateTime: 'SYS:HH:MM:ss.l',
    singleLine: true,
    levelKey: 'level',
  });
  return {
    write: (line: string) => {
      const text = format(escapeForPeople(withVisibleMarks(line)));
      if (text) destination.write(text);
    },
  };
}

/**
 * No name stands twice in a line: strict readers of JSON refuse that. What a line says of another node is `otherNode`.
 */
function besides(ofEveryLine: LoggerOptions['fields'] = {}, fields: object): object {
  const own: Record<string, unknown> = {};
  for (const [name, value] of Object.entries(fields)) {
    if (!(name in ofEveryLine)) own[name] = value;
    else if (value !== ofEveryLine[name]) own[`other${name.charAt(0).toUpperCase()}${name.slice(1)}`] = value;
  }
  return own;
}

function withShortTexts(fields: object): Record<string, unknown> {
  const short: Record<string, unknown> = {};
  for (const [name, value] of Object.entries(fields)) {
    const shorten = (one: unknown): unknown => (typeof one === 'string' ? shortened(one, TEXT_MAX) : one);
    short[name] = Array.isArray(value) ? value.map(shorten) : shorten(value);
  }
  return short;
}

const shortened = (text: string, charactersMax: number): string =>
  text.length <= charactersMax
    ? maskUrlsIn(text)
    : `${maskUrlsIn(text.slice(0, 2 * charactersMax)).slice(0, charactersMax)}… (${text.length} characters)`;

/**
 * Escapes that stand for control characters are doubled, so that the pretty printer, which decodes the JSON,
 * prints `\n` and not a new line. Other escapes stay: quotes, backslashes, letters.
 */
function escapeForPeople(line: string): string {
  return line.replace(/\\(u[0-9a-fA-F]{4}|.)/g, (sequence, kind: string) => {
    const isControl =
      /^[bfnrt]$/.test(kind) ||
      /^u00[01][0-9a-f]$|^u00[789][0-9a-f]$|^u061c$|^u200[ef]$|^u202[89a-e]$|^u206[6-9]$/i.test(kind);
    return isControl ? `\\${sequence}` : sequence;
  });
}
