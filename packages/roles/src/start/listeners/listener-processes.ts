// Starts the listener processes that handle client connections (mqtt.processes).

import type { ListenerProcesses } from '@robustmq/mqtt-broker/processes';
import type { Config } from '@robustmq/node-runtime';
import type { Clock } from '@robustmq/stdx/clock';
import { socketsWithin } from '@robustmq/stdx/file-descriptor-limit';
import type { Logger } from '@robustmq/stdx/logger';
import type { MetricsRegistry } from '@robustmq/stdx/metrics';
import type { MemoryMonitor } from '../../memory/memory-monitor.js';
import type { BrokerInstance } from '../../node/broker-instance.js';
import { processCount, thisMachine } from '../../settings/options/choose-process-count.js';

/** Returns undefined for a single-process server, without loading the multi-process code. Errors: CONFIG_INVALID. */
export async function startListenerProcesses(
  { mqtt }: Config,
  { clock, logger, metrics }: { readonly clock: Clock; readonly logger: Logger; readonly metrics: MetricsRegistry },
  memory: MemoryMonitor | undefined,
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
    spareConnections:
      memory && (() => Math.ceil(memory.spareConnections() / (here === 'listens' ? processes : processes - 1))),
    here,
    start,
  });
  registerProcessMetrics(metrics, () => started.stats);
  return started;
}

/** Reports a broker's clients to the monitor. Returns how many sockets of the main process fit into the memory. */
export function monitorClients(
  memory: MemoryMonitor,
  facts: { readonly brokerInstance?: BrokerInstance | undefined },
): () => number {
  const listeners = () => facts.brokerInstance?.serving?.processes?.stats ?? [];
  const connections = () => facts.brokerInstance?.serving?.broker.connectionCount ?? 0;
  memory.clientLoad = () => ({
    connections: connections(),
    listenerBytes: listeners().reduce((sum, { residentBytes = 0 }) => sum + residentBytes, 0),
  });
  return () => {
    const others = listeners();
    const own = others.reduce((left, { clients }) => left - clients, connections());
    return own + Math.ceil(memory.spareConnections() / (others.length + 1));
  };
}
