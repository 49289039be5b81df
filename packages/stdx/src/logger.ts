// The logger interface, compatible with pino. Libraries take a logger as an argument and never write to stdout.

export interface LogMethod {
  (message: string): void;
  (fields: object, message: string): void;
}

export interface Logger {
  readonly trace: LogMethod;
  readonly debug: LogMethod;
  readonly info: LogMethod;
  readonly warn: LogMethod;
  readonly error: LogMethod;
  /** Returns a logger that adds these fields to every line. */
  child(fields: object): Logger;
}

const nothing: LogMethod = () => {};

/** Discards all lines. The default in every library. */
export const nullLogger: Logger = {
  trace: nothing,
  debug: nothing,
  info: nothing,
  warn: nothing,
  error: nothing,
  child: () => nullLogger,
};

/** `console`, or a subset of its methods. Levels without a method are not logged. */
export type ConsoleLike = Partial<Pick<Console, 'debug' | 'info' | 'warn' | 'error'>>;

/** A pino logger (such as Fastify's), a winston logger or `console`. */
export type LoggerOption = Logger | ConsoleLike;

/** Adapts the `logger` option of a library. Without one, nothing is logged. */
export function toLogger(given: LoggerOption | undefined): Logger {
  if (given === undefined) return nullLogger;
  if (!('child' in given) || typeof given.child !== 'function') return consoleLogger(given, {});
  // winston has `transports`, and `trace` only as a custom level.
  return typeof given.trace === 'function' && !('transports' in given) ? given : messageFirstLogger(given, {});
}

/** Passes the fields to child(), because winston ignores a second argument if the text has a format specifier. */
function messageFirstLogger(target: Logger, always: object): Logger {
  const method =
    (name: keyof ConsoleLike): LogMethod =>
    (first: object | string, message?: string) => {
      const [fields, text] = typeof first === 'string' ? [always, first] : [{ ...always, ...first }, message ?? ''];
      // The JSON form of an error has no text.
      const entries = Object.entries(fields).map(([key, value]) => [key, value instanceof Error ? value.stack : value]);
      target.child(Object.fromEntries(entries))[name]?.(text);
    };
  return {
    trace: nothing,
    debug: method('debug'),
    info: method('info'),
    warn: method('warn'),
    error: method('error'),
    child: (fields) => messageFirstLogger(target, { ...always, ...fields }),
  };
}

/** Returns a logger that writes warnings and errors to stderr, prefixed with `name`. */
export function stderrLogger(name: string): Logger {
  const line =
    (level: string): Console['warn'] =>
    (message: string, ...fields: unknown[]) => {
      // biome-ignore lint/suspicious/noConsole: this is the default logger
      console.error(`${name}, ${level}: ${message}`, ...fields);
    };
  return consoleLogger({ warn: line('warning'), error: line('error') }, {});
}

function consoleLogger(target: ConsoleLike, always: object): Logger {
  const method =
    (name: keyof ConsoleLike): LogMethod =>
    (first: object | string, message?: string) => {
      const fields = typeof first === 'string' ? always : { ...always, ...first };
      const text = typeof first === 'string' ? first : (message ?? '');
      if (Object.keys(fields).length === 0) target[name]?.(text);
      else target[name]?.(text.replaceAll('%', '%%'), fields); // escape console format specifiers
    };
  return {
    trace: () => {}, // console.trace() would print a stack trace
    debug: method('debug'),
    info: method('info'),
    warn: method('warn'),
    error: method('error'),
    child: (fields) => consoleLogger(target, { ...always, ...fields }),
  };
}
