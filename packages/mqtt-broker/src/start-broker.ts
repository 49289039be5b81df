import type { Clock } from '@robustmq/stdx/clock';
import type { LoggerOption } from '@robustmq/stdx/logger';
import type { BrokerOptions } from './api/options/options.js';
import type { Broker } from './broker.js';
import { checkStartArguments } from './composition-root/option-validation.js';
import { type StartBrokerDeps, startBroker as start } from './composition-root/start-broker.js';

/**
 * Starts a broker: recovers sessions and retained messages, then opens the listeners. The caller owns storage and
 * metadata, and must close them after the broker.
 *
 * Errors: INVALID_OPTION, STORAGE_IN_USE, ADDRESS_IN_USE, StorageError, MetaError.
 */
export async function startBroker(
  options: BrokerOptions,
  given: Omit<StartBrokerDeps, 'clock' | 'logger'> & { readonly clock?: Clock; readonly logger?: LoggerOption },
): Promise<Broker> {
  checkStartArguments(options, given);
  return await start(options, given);
}
