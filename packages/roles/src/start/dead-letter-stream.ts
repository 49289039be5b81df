import type { Config } from '@robustmq/node-runtime';
import { hasBridges } from './bridge-role.js';

export const hasDeliveryLimit = ({ mqtt }: Config): boolean =>
  mqtt.topics.share_groups.some((entry) => /\smax_deliveries=/.test(entry));

/** Adds the dead-letter stream to the configured ones while a bridge, a bridge queue or a share group needs it. */
export function effectiveStreams(config: Config, hasQueues = false): readonly string[] {
  const { streams } = config.mqtt.topics;
  const lacks = (filter: RegExp): boolean => !streams.some((entry) => filter.test(entry));
  const isMissing =
    hasQueues || hasBridges(config)
      ? lacks(/\s"?\$refused\/#"?\s*$/)
      : hasDeliveryLimit(config) && lacks(/\$refused\//); // the broker checks that the operator's stream is enough
  return isMissing ? [...streams, 'refused keep=30d bytes=64MiB $refused/#'] : streams;
}
