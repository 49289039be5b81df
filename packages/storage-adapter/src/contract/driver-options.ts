import type { Remedies } from '@robustmq/stdx/argument-checks';
import { type Clock, systemClock } from '@robustmq/stdx/clock';
import { type Logger, type LoggerOption, toLogger } from '@robustmq/stdx/logger';
import { check, parseOffsetArgument } from './argument-validation.js';
import type { Offset } from './record.js';

/** The options of every built-in driver. */
export interface DriverOptions {
  /** The source of timestamps and timers. Default: the system clock. */
  readonly clock?: Clock | undefined;
  /** `console` or a pino logger. Default: only mistakes of the caller are logged, to stderr. */
  readonly logger?: LoggerOption | undefined;
  /** The offset at which new shards start. Raise it if readers keep offsets of data that was lost. Default: 0. */
  readonly firstOffset?: number | undefined;
}

/** Validates the options and applies the defaults. The second argument of a driver's open function takes precedence. */
export function resolveDriverOptions(
  options: DriverOptions,
  deps: DriverOptions = {},
): { readonly clock: Clock; readonly logger: Logger; readonly firstOffset: Offset } {
  check.object('options', options);
  const {
    clock = options.clock,
    logger = options.logger,
    firstOffset = options.firstOffset,
  } = check.object('deps', deps);
  return {
    clock: check.object('clock', clock ?? systemClock, ['wallTime']),
    logger: toLogger(logger === undefined ? undefined : check.object('logger', logger)),
    firstOffset: parseOffsetArgument('firstOffset', firstOffset ?? 0),
  };
}

export const DRIVER_OPTIONS: readonly string[] = ['clock', 'logger', 'firstOffset'];

export const REMOVED_DRIVER_OPTIONS: Remedies = {
  retentionEveryMs: 'use retentionIntervalMs',
  pollEveryMs: 'use pollIntervalMs',
  giveUpMs: 'use appendTimeoutMs',
  silenceMs: 'use socketTimeoutMs',
};
