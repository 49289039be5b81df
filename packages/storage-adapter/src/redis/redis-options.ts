import { invalidArgument } from '../contract/errors.js';
import {
  type ExternalStorageOptions,
  type ResolvedExternalStorageOptions,
  resolveExternalStorageOptions,
} from '../engine/external-options.js';
import { checkServerUrl } from '../engine/server-url.js';

export interface RedisSentinelOptions {
  /** At least one. They are reached over TLS if the url begins with `rediss://`. */
  readonly addresses: readonly { readonly host: string; readonly port: number }[];
  /** The login at the Sentinels, which is not that at the master. */
  readonly username?: string | undefined;
  readonly password?: string | undefined;
}

export interface RedisStorageOptions extends ExternalStorageOptions {
  /** `redis://user:password@host:port/database`, or `rediss://` for TLS. One server; Redis Cluster is refused. */
  readonly url: string;
  /** With it the Sentinels are asked for the master, and the host of `url` is the name under which they monitor it. */
  readonly sentinel?: RedisSentinelOptions | undefined;
  /** Begins every key. Default `robustmq:`, so that a server may be shared with others. */
  readonly prefix?: string;
  /**
   * Whether the server's settings are read and judged at start. Default `required`: a server that evicts or that
   * writes no append-only file loses what was acknowledged. `skipped` is for hosted servers that refuse CONFIG;
   * then whoever sets it answers for them.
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
  if (!/^rediss?:\/\/.+/.test(url)) throw invalidArgument('the url of a redis begins with redis:// or rediss://');
  checkServerUrl(url, { hasSentinels: sentinel !== undefined });
  if (sentinel?.addresses.length === 0) throw invalidArgument('the list of Sentinels is empty');
  return { ...resolveExternalStorageOptions(given), sentinel, url, prefix, settingsCheck };
}
