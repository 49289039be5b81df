// Adapts the logger of an embedding application, and provides the default logger.

import type { Logger, LogMethod } from '@robustmq/stdx/logger';

/** `console`, or a subset of its methods. Levels without a method are not logged. */
export type ConsoleLike = Partial<Pick<Console, 'debug' | 'info' | 'warn' | 'error'>>;

/** A pino logger (such as Fastify's) or `console`. */
export type BrokerLogger = Logger | ConsoleLike;

export function loggerOf(given: BrokerLogger): Logger {
  return 'child' in given && typeof given.child === 'function' ? given : consoleLogger(given, {});
}

/** Returns the default logger, which writes warnings and errors to stderr. */
export function defaultLogger(): Logger {
  const line =
    (level: string): Console['warn'] =>
    (message: string, ...fields: unknown[]) => {
      // biome-ignore lint/suspicious/noConsole: this is the default logger
      console.error(`MQTT broker, ${level}: ${message}`, ...fields);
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
