// Checks a Redis server at startup, and rejects settings that would lose records silently.

import type { Logger } from '@robustmq/stdx/logger';
import { StorageError } from '../contract/errors.js';
import {
  acceptsWrites,
  NAMES_SENTINEL,
  REPLICA_TEXT,
  type RedisConnection,
  type RedisReply,
  SENTINEL_ADVICE,
} from './redis-connection.js';

/** The first version with XTRIM by id and exclusive ranges. */
const VERSION_MIN = [6, 2] as const;

/**
 * Checks the server's version and mode. Rejects with ENGINE_UNFIT, naming the requirement. Rejects with UNAVAILABLE for
 * a replica, because a host name may point to one briefly after a failover.
 */
export async function checkServer(connection: RedisConnection): Promise<void> {
  const info = await connection.info('default');
  const [major = 0, minor = 0] = (infoValue(info, 'redis_version') ?? '').split('.').map(Number);
  if (major < VERSION_MIN[0] || (major === VERSION_MIN[0] && minor < VERSION_MIN[1]))
    throw unfit(`it is version ${major}.${minor}; ${VERSION_MIN.join('.')} or later is needed`);
  if (infoValue(info, 'cluster_enabled') === '1')
    throw unfit('it is a node of a Redis Cluster; a single server, or one behind Sentinel, is needed');
  if ((infoValue(info, 'redis_mode') ?? infoValue(info, 'server_mode')) === 'sentinel') throw unfit(NAMES_SENTINEL);
  if (!acceptsWrites(info)) throw new StorageError('UNAVAILABLE', REPLICA_TEXT);
}

/** Checks the eviction and persistence settings. Rejects with ENGINE_UNFIT. */
export async function checkSettings(connection: RedisConnection, logger: Logger): Promise<void> {
  const policy = await setting(connection, 'maxmemory-policy');
  if (policy !== 'noeviction')
    throw unfit(`maxmemory-policy is ${policy}: it would evict records when memory is low; set it to noeviction`);
  const appendOnly = await setting(connection, 'appendonly');
  if (appendOnly !== 'yes')
    throw unfit(`appendonly is ${appendOnly}: a restart would lose minutes of records; set it to yes`);
  const sync = await setting(connection, 'appendfsync');
  if (sync !== 'always' && sync !== 'everysec')
    throw unfit(`appendfsync is ${sync}: records are flushed at unpredictable times; set it to always or everysec`);
  const loss =
    sync === 'always'
      ? 'a failover may lose what a replica has not received'
      : 'a power loss may lose two seconds of acknowledged records, and a failover may lose what a replica has not received';
  logger.warn({ engine: 'redis', appendfsync: sync }, `storage in redis is of class bounded-loss: ${loss}`);
}

/** Warns if Sentinel monitors the server, which shows as subscribers on the hello channel. */
export async function warnOfSentinel(connection: RedisConnection, logger: Logger): Promise<void> {
  const reply = await connection.call('PUBSUB', 'NUMSUB', '__sentinel__:hello').catch(() => null); // may be forbidden
  if (!Array.isArray(reply) || Number(String(reply[1])) === 0) return;
  const text = `this redis is monitored by Sentinel: unless the url leads to the new master after a failover, acknowledged messages are lost; ${SENTINEL_ADVICE}`;
  logger.warn({ engine: 'redis' }, text);
}

async function setting(connection: RedisConnection, name: string): Promise<string> {
  let reply: RedisReply;
  try {
    reply = await connection.call('CONFIG', 'GET', name);
  } catch (cause) {
    const text = `its setting ${name} cannot be read; allow CONFIG GET, or set storage.redis.settings_check to skipped and check the settings yourself`;
    throw unfit(text, cause);
  }
  return Array.isArray(reply) ? String(reply[1]) : 'unknown';
}

function infoValue(info: string, name: string): string | undefined {
  return new RegExp(`^${name}:(.*?)\\r?$`, 'm').exec(info)?.[1];
}

const unfit = (text: string, cause?: unknown) =>
  new StorageError('ENGINE_UNFIT', `this redis cannot store records safely: ${text}`, { cause });
