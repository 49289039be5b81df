import { systemClock } from '@robustmq/stdx/clock';
import type { Broker } from './broker.js';
import type { CreateBrokerOptions } from './composition-root/create-broker-options.js';
import { openStores } from './composition-root/default-stores.js';
import { resolveCreateOptions } from './composition-root/resolve-create-options.js';
import { type StartBrokerDeps, startBroker } from './composition-root/start-broker.js';
import type { RunningBroker } from './running-broker.js';

/**
 * Starts a broker embedded in an application:
 *
 *     const broker = await createBroker({ port: 1883, directory: './mqtt-data' });
 *
 * Errors: INVALID_OPTION, DIRECTORY_IN_USE, STORAGE_IN_USE, ADDRESS_IN_USE, StorageError, MetaError, the signal's abort
 * reason. Nothing is left open after an error.
 */
export function createBroker(): Promise<Broker>;
export function createBroker(options: CreateBrokerOptions): Promise<Broker>;
export function createBroker(options: CreateBrokerOptions = {}): Promise<Broker> {
  return createRunningBroker(options);
}

/** Like createBroker(), with the parts that `robustmq/aedes` adds. */
export async function createRunningBroker(
  given: CreateBrokerOptions,
  parts: Pick<StartBrokerDeps, 'aedesInstance' | 'cluster'> = {},
): Promise<RunningBroker> {
  const { brokerOptions, givenStores, logger, refusalLogLevel, signal } = resolveCreateOptions(given);
  const stores = await openStores(givenStores, logger);
  let broker: RunningBroker;
  try {
    const deps = {
      ...brokerOptions,
      ...parts,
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
