// Starts the listener processes that handle client connections (mqtt.processes).

import type { ListenerProcesses } from '@robustmq/mqtt-broker/processes';
import type { Config } from '@robustmq/node-runtime';
import type { Clock } from '@robustmq/stdx/clock';
import { socketsWithin } from '@robustmq/stdx/file-descriptor-limit';
import type { Logger } from '@robustmq/stdx/logger';
import type { MetricsRegistry } from '@robustmq/stdx/metrics';
import { processCount, thisMachine } from './choose-process-count.js';

/** Returns undefined for a single-process server, without loading the multi-process code. Errors: CONFIG_INVALID. */
export async function startListenerProcesses(
  { mqtt }: Config,
  { clock, logger, metrics }: { readonly clock: Clock; readonly logger: Logger; readonly metrics: MetricsRegistry },
): Promise<ListenerProcesses | undefined> {
  const { processes, here, why } = processCount(mqtt.processes, thisMachine());
  if (why !== undefined) logger.warn(why);
  if (processes === 1) return undefined;
  const { ListenerProcesses: Processes, registerProcessMetrics } = await import('@robustmq/mqtt-broker/processes');
  const { startProcess: start } = await import('./spawn-listener-process.js');
  const started = new Processes({
    clock,
    logger,
    count: processes - 1,
    socketsMax: socketsWithin(),
    here,
    start,
  });
  registerProcessMetrics(metrics, () => started.stats);
  return started;
}
