import type { NodeLogger } from '@robustmq/node-runtime';
import type { Logger, LogMethod } from '@robustmq/stdx/logger';

/** Wraps an application's logger, so that a node can silence a component without changing the application's levels. */
export function nodeLogger(target: Logger, isParentSilent = () => false): NodeLogger {
  const isSilent = (): boolean => logger.level === 'silent' || isParentSilent();
  const method =
    (level: Exclude<keyof Logger, 'child'>): LogMethod =>
    (...line: unknown[]) => {
      if (!isSilent()) Reflect.apply(target[level], target, line);
    };
  const logger: NodeLogger = {
    level: 'trace',
    trace: method('trace'),
    debug: method('debug'),
    info: method('info'),
    warn: method('warn'),
    error: method('error'),
    child: (fields) => nodeLogger(target.child(fields), isSilent),
    // The application controls the level and the flushing of its own logger.
    setLevel: () => {},
    flush: () => {},
    // `show` prints unformatted lines to the terminal, which an embedded node leaves to the application.
    show: undefined,
  };
  return logger;
}
