import { systemClock } from '@robustmq/stdx/clock';
import type { Broker } from './broker.js';
import type { CreateBrokerOptions } from './composition-root/create-broker-options.js';
import { openStores } from './composition-root/default-stores.js';
import { resolveCreateOptions } from './composition-root/resolve-create-options.js';
import { startBroker } from './composition-root/start-broker.js';

/**
 * Starts a broker embedded in an application:
 *
 *     const broker = await createBroker({ port: 1883, directory: './mqtt-data' });
 *
 * Errors: INVALID_OPTION, DIRECTORY_IN_USE, the errors of startBroker(), the signal's abort reason. Nothing is left
 * open after an error.
 */
export function createBroker(): Promise<Broker>;
export function createBroker(options: CreateBrokerOptions): Promise<Broker>;
export async function createBroker(given: CreateBrokerOptions = {}): Promise<Broker> {
  const { brokerOptions, givenStores, logger, refusalLogLevel, signal } = resolveCreateOptions(given);
  const stores = await openStores(givenStores, logger);
  let broker: Broker;
  try {
    const deps = {
      ...brokerOptions,
      storage: stores.storage,
      meta: stores.meta,
      clock: brokerOptions.clock ?? systemClock,
      logger,
      refusalLogLevel,
      onClosed: () => stores.close(),
    } as const;
    broker = await startBroker(brokerOptions, deps);
  } catch (error) {
    await stores.close();
    throw error;
  }
  if (signal?.aborted) {
    await broker.close();
    signal.throwIfAborted();
  }
  if (signal !== undefined) broker.closeOn(signal);
  return broker;
}
