// Runs the plug-ins of `mqtt.plugins` on a broker.

import { type Broker, createBroker } from '@robustmq/mqtt-broker';
import { installPlugins } from '@robustmq/mqtt-broker/internal';
import type { LoadedConfig, RunContext } from '@robustmq/node-runtime';
import { systemClock } from '@robustmq/stdx/clock';
import { type Logger, nullLogger } from '@robustmq/stdx/logger';
import type { Node } from '../../node/node.js';
import { importPlugins, preloadPlugins } from '../../node/plugin-loader.js';

/** How many parameters each aedes handler takes, including its callback. */
const HANDLER_PARAMETER_COUNTS = {
  preConnect: 3,
  authenticate: 4,
  authorizePublish: 3,
  authorizeSubscribe: 3,
  published: 3,
} as const;

/** Called for every broker instance before it accepts clients. Errors: CONFIG_INVALID. */
export async function startPlugins(
  { loaded, clock, log }: Pick<Node, 'loaded' | 'clock'> & { readonly log: Logger },
  broker: Broker,
): Promise<void> {
  const plugins = await importPlugins(loaded, clock);
  if (plugins.length === 0) return;
  // A stable id, so that retained messages below $SYS/<id>/ do not accumulate with restarts.
  const aedes = Object.assign(broker.aedes, { id: `node-${loaded.config.node_id}` });
  const installers = plugins.map(({ name, file, install }) => async () => {
    await install(aedes);
    for (const [handler, parameters] of Object.entries(HANDLER_PARAMETER_COUNTS)) {
      const { length } = Object(Reflect.get(aedes, handler));
      if (length === parameters - 1)
        log.warn(
          `plug-in ${name}: ${handler} takes no callback. Even an async handler must call it, or requests time out`,
        );
    }
    log.info({ file }, `plug-in ${name} is loaded`);
  });
  await installPlugins(aedes, installers);
}

/** Runs the plug-ins on an in-memory broker without listeners. Errors: CONFIG_INVALID. */
export async function checkPlugins(loaded: LoadedConfig, log: Logger, context: RunContext | undefined): Promise<void> {
  if (loaded.config.mqtt.plugins.length === 0) return;
  if (context !== undefined) await preloadPlugins({ loaded, clock: systemClock, log, context });
  await using broker = await createBroker({ logger: nullLogger });
  await startPlugins({ loaded, clock: systemClock, log }, broker);
}
