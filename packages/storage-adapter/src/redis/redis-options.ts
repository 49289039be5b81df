import { check } from '../contract/argument-validation.js';
import { invalidArgument } from '../contract/errors.js';
import {
  EXTERNAL_OPTIONS,
  type ExternalStorageOptions,
  type ResolvedExternalStorageOptions,
  resolveExternalStorageOptions,
} from '../external-backend/external-options.js';
import { checkServerUrl } from '../external-backend/server-url.js';

export interface RedisSentinelOptions {
  /**
   * At least one address. Connections use TLS if the URL starts with `rediss://`. Setting: `storage.redis.sentinels`.
   */
  readonly addresses: readonly { readonly host: string; readonly port: number }[];
  /**
   * The credentials for the Sentinels, which are separate from the master's. Default: none. Setting:
   * `storage.redis.sentinel_username`.
   */
  readonly username?: string | undefined;
  /** Default: none. Setting: `storage.redis.sentinel_password`. */
  readonly password?: string | undefined;
}

export interface RedisStorageOptions extends ExternalStorageOptions {
  /** `redis://user:password@host:port/database`, or `rediss://` for TLS. Redis Cluster is not supported. */
  readonly url: string;
  /** Resolves the master through Sentinel. The host in `url` is then the master's name in Sentinel. Default: none. */
  readonly sentinel?: RedisSentinelOptions | undefined;
  /** The prefix of all keys, so that the server can be shared. Default `robustmq:`. */
  readonly prefix?: string;
  /**
   * Whether to verify the server's settings on each connection. Default `required`, because a server with eviction or
   * without `appendfsync always` loses acknowledged records. After a reconnect, appends fail with UNAVAILABLE until the
   * settings are safe. Use `skipped` for hosted servers that forbid CONFIG, and verify the settings yourself.
   */
  readonly settingsCheck?: 'required' | 'skipped';
}

export interface ResolvedRedisStorageOptions extends ResolvedExternalStorageOptions {
  readonly url: string;
  readonly sentinel: RedisSentinelOptions | undefined;
  readonly prefix: string;
  readonly settingsCheck: 'required' | 'skipped';
}

export function resolveRedisStorageOptions(given: RedisStorageOptions): ResolvedRedisStorageOptions {
  const { url, sentinel, prefix = 'robustmq:', settingsCheck = 'required' } = given;
  if (!/^rediss?:\/\/.+/.test(check.string('url', url)))
    throw invalidArgument('a Redis url must start with redis:// or rediss://');
  check.string('prefix', prefix);
  check.oneOf('settingsCheck', settingsCheck, ['required', 'skipped']);
  for (const address of sentinel === undefined ? [] : check.array('sentinel.addresses', sentinel?.addresses)) {
    check.nonEmptyString('a host in sentinel.addresses', address?.host);
    check.integer('a port in sentinel.addresses', address.port, { low: 1, high: 65_535 });
  }
  checkServerUrl(url, { hasSentinels: sentinel !== undefined });
  if (sentinel?.addresses.length === 0) throw invalidArgument('the list of Sentinels is empty');
  return { ...resolveExternalStorageOptions(given), sentinel, url, prefix, settingsCheck };
}

export const REDIS_OPTIONS: readonly string[] = ['url', 'sentinel', 'prefix', 'settingsCheck', ...EXTERNAL_OPTIONS];
