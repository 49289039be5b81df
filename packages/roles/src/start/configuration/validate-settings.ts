// Finds what would keep a broker from starting with some settings. It reads files, and changes nothing. The caller
// decides which findings are fatal (DESIGN.md).

import { findOptionProblems, type OptionProblem } from '@robustmq/mqtt-broker/internal';
import { type LoadedConfig, otherStorages } from '@robustmq/node-runtime';
import { errorMessage } from '@robustmq/stdx/coded-error';
import { nullLogger } from '@robustmq/stdx/logger';
import type { Node } from '../../node/node.js';
import type { Finding } from '../../settings/findings.js';
import { checkBridges } from '../bridges/bridge-role.js';
import { kafkaListeners, kafkaWarnings } from '../listeners/kafka-role.js';
import { brokerOptions, connectionLimit, missingAudience } from './broker-options.js';
import { bridgeWarnings, warningLogger } from './configuration-warnings.js';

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
  { app, clock }: Pick<Node, 'app' | 'clock'>,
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
