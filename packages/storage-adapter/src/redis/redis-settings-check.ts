// Checks a Redis server, and rejects settings that would lose records silently.

import { errorMessage } from '@robustmq/stdx/coded-error';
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

/** Checks the eviction and persistence settings. Rejects with ENGINE_UNFIT, or UNAVAILABLE without a response. */
async function checkSettings(connection: RedisConnection): Promise<void> {
  const policy = await setting(connection, 'maxmemory-policy');
  if (policy !== 'noeviction')
    throw unfit(`maxmemory-policy is ${policy}: it would evict records when memory is low; set it to noeviction`);
  const appendOnly = await setting(connection, 'appendonly');
  if (appendOnly !== 'yes')
    throw unfit(`appendonly is ${appendOnly}: a restart would lose minutes of records; set it to yes`);
  const sync = await setting(connection, 'appendfsync');
  if (sync !== 'always')
    throw unfit(`appendfsync is ${sync}: a power failure would lose acknowledged records; set it to always`);
}

/**
 * Checks the settings once for each connection, because a failover or a restart can lead to the same data with other
 * settings.
 */
export class SettingsCheck {
  readonly #connection: RedisConnection;
  readonly #logger: Logger;
  #safeGeneration: number;
  #running: Promise<void> | undefined;
  #problem: string | undefined;

  private constructor(connection: RedisConnection, logger: Logger, safeGeneration: number) {
    this.#connection = connection;
    this.#logger = logger;
    this.#safeGeneration = safeGeneration;
  }

  /** Checks the first connection. Rejects with ENGINE_UNFIT or UNAVAILABLE. */
  static async start(connection: RedisConnection, logger: Logger): Promise<SettingsCheck> {
    const { generation } = connection;
    await checkSettings(connection);
    return new SettingsCheck(connection, logger, generation);
  }

  /** Whether the current connection has passed the check. */
  get isSafe(): boolean {
    return this.#safeGeneration === this.#connection.generation;
  }

  /** Why the last check has found the server unsafe. */
  get problem(): string | undefined {
    return this.#problem;
  }

  /** Rejects with UNAVAILABLE, which is retryable, because the operator can correct the settings at any time. */
  async run(): Promise<void> {
    this.#running ??= this.#check().finally(() => {
      this.#running = undefined;
    });
    await this.#running;
    if (!this.isSafe) throw new StorageError('UNAVAILABLE', 'redis: the connection was lost');
  }

  async #check(): Promise<void> {
    const { generation } = this.#connection;
    try {
      await checkSettings(this.#connection);
    } catch (cause) {
      if (!(cause instanceof StorageError) || cause.code !== 'ENGINE_UNFIT') throw cause;
      const problem = `appends are refused, because ${errorMessage(cause)}`;
      if (problem !== this.#problem) this.#logger.warn({ engine: 'redis' }, problem);
      this.#problem = problem;
      await this.#connection.probe().catch(() => {}); // leaves a replica, as a rejected append would
      throw new StorageError('UNAVAILABLE', problem, { cause });
    }
    if (this.#problem !== undefined) this.#logger.info({ engine: 'redis' }, 'the settings of redis are safe again');
    this.#problem = undefined;
    this.#safeGeneration = generation;
  }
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
    if (cause instanceof StorageError && (cause.code === 'UNAVAILABLE' || cause.code === 'UNKNOWN_OUTCOME'))
      throw new StorageError('UNAVAILABLE', cause.message, { cause });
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
