// The logger of an embedded broker.

import { type Logger, type LoggerOption, stderrLogger, toLogger } from '@robustmq/stdx/logger';

/** A pino logger (such as Fastify's) or `console`. */
export type BrokerLogger = LoggerOption;

export const loggerOf: (given: BrokerLogger) => Logger = toLogger;

/** Returns the default logger, which writes warnings and errors to stderr. */
export const defaultLogger = (): Logger => stderrLogger('MQTT broker');
