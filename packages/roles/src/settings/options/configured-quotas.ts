import type { QuotaOptions } from '@robustmq/mqtt-broker';
import type { Config } from '@robustmq/node-runtime';

/** Converts the `quotas` settings to the broker's option. */
export function configuredQuotas({ quotas }: Pick<Config, 'quotas'>): Record<string, QuotaOptions> {
  const optionsOf = (quota: Config['quotas'][string]): QuotaOptions => ({
    users: quota.users,
    except: quota.except,
    per: quota.per as QuotaOptions['per'], // the schema has the same pattern
    messagesPerSecond: quota.messages_per_second,
    bytesPerSecond: quota.bytes_per_second,
    storedBytesPerDay: quota.stored_per_day_bytes,
    connectionsMax: quota.max_connections,
    sessionsMax: quota.max_sessions,
  });
  return Object.fromEntries(Object.entries(quotas).map(([name, quota]) => [name, optionsOf(quota)]));
}
