// Converts the settings of a node to the options of its broker.

import type { BrokerOptions } from '@robustmq/mqtt-broker';
import { optionsFromSettings } from '@robustmq/mqtt-broker/internal';
import { type Config, checkFileDescriptors, enabledListeners, type LoadedConfig } from '@robustmq/node-runtime';
import type { Logger } from '@robustmq/stdx/logger';
import { suggestedCommand } from '../../terminal/format-shell-command.js';
import { accessOptions } from './access-options.js';
import { processCount, thisMachine } from './choose-process-count.js';
import { configuredQuotas } from './configured-quotas.js';
import { listenerOptions } from './listener-options.js';
import { configuredQueues, effectiveStreams } from './queues-and-streams.js';

export interface BrokerSettings {
  readonly app: { readonly name: string; readonly version: string };
  readonly loaded: LoadedConfig;
  readonly config: Config;
}

export function brokerOptions(node: BrokerSettings, hasQueues = false): BrokerOptions {
  const { mqtt } = node.config;
  const { topics } = mqtt;
  const { limits, engine, ...others } = optionsFromSettings(node.config, node.loaded.given);
  return {
    listeners: enabledListeners(mqtt.listeners).map(listenerOptions),
    auth: { ...accessOptions(node.config), advice: adviceOf(node) },
    rewrite: topics.rewrite,
    autoSubscribe: topics.auto_subscribe,
    singleIdentifierClients: topics.single_identifier_clients,
    ...others,
    quotas: configuredQuotas(node.config),
    limits,
    engine: {
      ...engine,
      commitDelayMs: mqtt.commit_delay_ms,
      streams: effectiveStreams(node.config, hasQueues),
      storageRules: rulesOf(node.config),
      watch: topics.watch,
      queues: configuredQueues(node.config),
      presence: mqtt.presence.enabled,
      presenceExpirySeconds: mqtt.presence.offline_expiry_seconds,
    },
  };
}

/**
 * Returns the storage rules that have a topic filter (`STORAGE FILTER`). The storage of storage.type is renamed to
 * `default`, which is the broker's name for it.
 */
function rulesOf({ storage: { type, rules } }: Config): string[] {
  return rules.filter((rule) => rule.includes(' ')).map((rule) => rule.replace(new RegExp(`^${type} `), 'default '));
}

/** The advice that is logged when a client is refused. */
const adviceOf = (node: BrokerSettings) => ({
  addUser: suggestedCommand(node, 'users add NAME'),
  allowAnonymous: 'restart the server with --set mqtt.auth.anonymous=everywhere added',
  allowLocal: 'set mqtt.auth.anonymous = "loopback", and reload the configuration',
});

/**
 * Returns the connection limit. If the default exceeds the file descriptor limit, it is lowered and a message is
 * logged.
 */
export function connectionLimit({ config, given }: LoadedConfig, log: Logger): number {
  const { processes, here } = processCount(config.mqtt.processes, thisMachine());
  const verdict = checkFileDescriptors({
    listenerProcesses: here === 'serves only' ? processes - 1 : 0,
    maxConnections: config.mqtt.limits.max_connections,
    isExplicit: given.has('mqtt.limits.max_connections'),
  });
  if (verdict.kind === 'lowered') log.info(verdict.warning);
  return verdict.maxConnections;
}
