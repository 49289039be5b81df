// Finds what would keep a broker from starting with some settings. It reads files, and changes nothing. The caller
// decides which findings are fatal (DESIGN.md).

import { findOptionProblems, type OptionProblem } from '@robustmq/mqtt-broker/internal';
import { type Config, type LoadedConfig, otherStorages } from '@robustmq/node-runtime';
import type { Clock } from '@robustmq/stdx/clock';
import { errorMessage } from '@robustmq/stdx/coded-error';
import { type Logger, nullLogger } from '@robustmq/stdx/logger';
import type { Finding } from '../settings/findings.js';
import { missingAudience } from '../settings/options/access-options.js';
import { type BrokerSettings, brokerOptions, connectionLimit } from '../settings/options/broker-options.js';
import { kafkaListeners } from '../settings/options/listener-options.js';
import { bridgeWarnings, checkBridges } from './bridge-checks.js';

/** The setting behind each broker option that can have a problem. */
const SETTING_OF: Readonly<Record<OptionProblem['option'], string | undefined>> = {
  rewrite: 'mqtt.topics.rewrite',
  autoSubscribe: 'mqtt.topics.auto_subscribe',
  storageRules: 'storage.rules',
  streams: 'streams',
  watch: 'mqtt.topics.watch',
  queues: 'queues',
  listeners: 'mqtt.listeners',
  auth: 'mqtt.auth',
  rules: 'mqtt.acl.rules',
  // Not an option: a problem that involves several options has no single setting.
  several: undefined,
};

/**
 * `unrunnableBridges` maps each bridge for which this node lacks a secret or a file to the reason. Only the routes of
 * those bridges are checked.
 */
export async function validateSettings(
  { app, clock }: { readonly app: BrokerSettings['app']; readonly clock: Clock },
  loaded: LoadedConfig,
  unrunnableBridges?: ReadonlyMap<string, string>,
): Promise<Finding[]> {
  const { config } = loaded;
  if (!config.roles.includes('broker')) return [];
  const findings: Finding[] = [];
  const warn = (message: string): void => void findings.push({ kind: 'warning', message });
  const refuse = (setting: string | undefined, message: string): void =>
    void findings.push({ kind: 'error', setting, message });
  const onTlsProblem = (message: string): void => void findings.push({ kind: 'unusableTls', message });
  const options = brokerOptions({ app, config, loaded });
  const listeners = [...(options.listeners ?? []), ...kafkaListeners(config)];
  // `storages` are the backends other than `storage.type` that rules and streams refer to.
  const deps = { clock, logger: warningLogger(warn), onTlsProblem, storages: [...otherStorages(config)] };
  for (const { option, message } of await findOptionProblems({ ...options, listeners }, deps))
    refuse(SETTING_OF[option], message);
  try {
    // The limit itself is not needed: this throws if there are too few file descriptors for it.
    connectionLimit(loaded, nullLogger);
  } catch (error) {
    refuse('mqtt.limits.max_connections', errorMessage(error));
  }
  await checkBridges(config, unrunnableBridges).catch((error: unknown) => refuse('bridges', errorMessage(error)));
  for (const warning of [...(await bridgeWarnings(config)), ...kafkaWarnings(config)]) warn(warning);
  const ofAudience = missingAudience(config.mqtt.auth);
  if (ofAudience !== undefined) warn(ofAudience);
  return findings;
}

/** Returns a logger that passes on warnings and errors as plain lines. */
export function warningLogger(warn: (line: string) => unknown): Logger {
  const say = (fields: object | string, message?: string): void => {
    const details = typeof fields === 'string' ? fields : Object.values(fields).join(', ');
    warn(message === undefined ? details : `${message} (${details})`);
  };
  return { ...nullLogger, warn: say, error: say };
}

/** Warns about a listener or a partition count that has no effect. */
export function kafkaWarnings(config: Config): string[] {
  const streams = Object.keys(config.streams);
  if (streams.length === 0 && kafkaListeners(config).length > 0)
    return ['Kafka consumers see no topic without a stream: add one, such as streams.sensors.filter = "sensors/#"'];
  return Object.keys(config.kafka.topics)
    .filter((name) => !streams.includes(name))
    .map((name) => `kafka.topics names ${name}, which is not a stream`);
}
