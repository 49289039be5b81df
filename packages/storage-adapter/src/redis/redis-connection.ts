// A Redis connection, with script execution and error mapping.

import { createHash } from 'node:crypto';
import type { Clock, Timer } from '@robustmq/stdx/clock';
import { errorMessage } from '@robustmq/stdx/coded-error';
import type { Logger } from '@robustmq/stdx/logger';
import type { Redis, RedisOptions } from 'ioredis';
import { StorageError } from '../contract/errors.js';
import { loadClient } from '../external-backend/load-client-library.js';
import type { ResolvedRedisStorageOptions } from './redis-options.js';

/** A reply is a string or a list of replies. */
export type RedisReply = Buffer | null | readonly RedisReply[];

/** Error prefixes for commands that had no effect and can be retried. */
const LATER = /^(LOADING|READONLY|MASTERDOWN|TRYAGAIN|BUSY|CLUSTERDOWN|NOREPLICAS|ERR max number of clients)/;
/** Error prefixes for a server that is out of memory or cannot write to disk. */
const FULL = /^(OOM|MISCONF)/;
const DENIED = /^(NOAUTH|WRONGPASS)/;
const PERMISSIONS_ADVICE =
  'Grant the user the required permissions: ACL SETUSER NAME ~PREFIX* +@read +@write +@scripting +@connection +info +config|get';
/** The two errors of SELECT. */
const NO_SUCH_DATABASE = /^ERR (DB index is out of range|SELECT is not allowed)/;
/** The ioredis error for a command that was never written to a socket. */
const NEVER_SENT = "Stream isn't writeable";

/** The retry delay after no Sentinel reported a master. */
const SENTINEL_RETRY_MS = 250;
/** The timeout after which the next Sentinel is tried. */
const SENTINEL_TIMEOUT_MS = 2_000;

/** The last connection error. ioredis reports the reason only in events, not in rejections. */
interface ConnectionErrors {
  last: unknown;
}

export class RedisConnection {
  readonly #redis: Redis;
  readonly #errors: ConnectionErrors;
  readonly #shaOf = new Map<string, string>();
  #reconnect: Timer | 'closed' | undefined;
  #generation = 0;

  private constructor(redis: Redis, errors: ConnectionErrors, clock: Clock) {
    this.#redis = redis;
    this.#errors = errors;
    redis.on('connect', () => this.#generation++);
    // ioredis stops reconnecting when a round through the Sentinels fails, or is interrupted by a failover.
    redis.on('end', () => {
      if (this.#reconnect === 'closed') return;
      this.#reconnect = clock.setTimer(SENTINEL_RETRY_MS, () => void redis.connect().catch(() => {})); // see 'error'
    });
  }

  /**
   * Connects. Rejects with CLIENT_MISSING, UNAVAILABLE (no response) or ENGINE_UNFIT (wrong user, password or
   * database).
   */
  static async open(
    options: ResolvedRedisStorageOptions,
    { clock, logger }: { readonly clock: Clock; readonly logger: Logger },
  ): Promise<RedisConnection> {
    const { Redis } = await loadClient({ name: 'ioredis', range: '^6' }, () => import('ioredis'));
    const redis = new Redis(options.url, {
      ...sentinelOptions(options),
      lazyConnect: true,
      connectTimeout: options.connectTimeoutMs,
      // After this timeout the outcome is unknown, and the attempt is retried.
      commandTimeout: options.connectTimeoutMs,
      // commandTimeout alone leaves the connection open. TCP would then retransmit to a dead machine for 15 minutes,
      // and the host name would not be resolved again.
      socketTimeout: options.connectTimeoutMs,
      // This package handles queueing and retries itself.
      enableOfflineQueue: false,
      autoResendUnfulfilledCommands: false,
      // A broken connection fails its commands immediately.
      maxRetriesPerRequest: 0,
      retryStrategy: (times) => Math.min(50 * times, 1000),
      // A demoted master keeps its clients, so reconnect; the host name may now point to the new master.
      reconnectOnError: (error) => replyTextOf(error).startsWith('READONLY'),
    });
    const errors: ConnectionErrors = { last: undefined };
    redis.on('error', (error: unknown) => {
      errors.last = error;
      logger.debug({ engine: 'redis' }, errorMessage(error));
    });
    onSentinelConnectionError(redis, (error) => logger.debug({ engine: 'redis' }, `Sentinel: ${errorMessage(error)}`));
    let sentinelRefusal: unknown;
    redis.on('sentinelError', (error: unknown) => {
      sentinelRefusal = error;
    });
    try {
      await redis.connect();
      sentinelRefusal = undefined;
      await redis.ping();
      if (errors.last !== undefined) throw errors.last; // ioredis falls back to database 0 if SELECT fails
    } catch (thrown) {
      redis.disconnect();
      const cause = errors.last ?? thrown;
      if (sentinelRefusal !== undefined && /sentinels are unreachable/.test(errorMessage(cause)))
        throw sentinelFailure(options, sentinelRefusal);
      // A Sentinel has no databases.
      if (/^ERR unknown command .select/i.test(errorMessage(cause)))
        throw new StorageError('ENGINE_UNFIT', NAMES_SENTINEL, { cause });
      const error = toStorageError(cause);
      if (error.code === 'ENGINE_UNFIT') throw error;
      const text = `redis at ${withoutPassword(options.url)} does not answer: ${errorMessage(cause)}. Check that it is running and that storage.redis.url is correct`;
      throw new StorageError('UNAVAILABLE', text, { cause });
    }
    return new RedisConnection(redis, errors, clock);
  }

  /** Changes with each new connection, before that carries a command. */
  get generation(): number {
    return this.#generation;
  }

  async call(command: string, ...args: (string | number | Buffer)[]): Promise<RedisReply> {
    try {
      return (await this.#redis.callBuffer(command, args)) as RedisReply; // the Redis reply types
    } catch (error) {
      throw toStorageError(error, this.#errors);
    }
  }

  /** Runs a script, which the server caches after the first call. */
  async run(
    script: string,
    keys: readonly string[],
    args: readonly (string | Buffer)[],
  ): Promise<readonly RedisReply[]> {
    const rest = [keys.length, ...keys, ...args];
    try {
      return (await this.#evaluate(script, rest)) as readonly RedisReply[]; // all our scripts return lists
    } catch (error) {
      throw toStorageError(error, this.#errors);
    }
  }

  /** Returns a section of the INFO output. */
  async info(section: 'default' | 'replication'): Promise<string> {
    return String(await this.call('INFO', section));
  }

  /**
   * Resolves if the server accepts writes. Rejects with UNAVAILABLE if the server is unreachable or no longer the
   * master. If it is no longer the master, also reconnects.
   */
  async probe(): Promise<void> {
    if (acceptsWrites(await this.info('replication'))) return;
    this.#redis.disconnect(true);
    throw new StorageError('UNAVAILABLE', REPLICA_TEXT);
  }

  async #evaluate(script: string, rest: (string | number | Buffer)[]): Promise<unknown> {
    let sha = this.#shaOf.get(script);
    if (sha === undefined) {
      sha = createHash('sha1').update(script).digest('hex');
      this.#shaOf.set(script, sha);
    }
    try {
      return await this.#redis.callBuffer('EVALSHA', [sha, ...rest]);
    } catch (error) {
      if (!errorMessage(error).startsWith('NOSCRIPT')) throw error;
      return await this.#redis.callBuffer('EVAL', [script, ...rest]);
    }
  }

  close(): void {
    if (typeof this.#reconnect === 'object') this.#reconnect.cancel();
    this.#reconnect = 'closed';
    this.#redis.disconnect();
  }
}

/** Returns the options with which ioredis resolves the master through the Sentinels before each connection. */
function sentinelOptions({ url, sentinel, connectTimeoutMs }: ResolvedRedisStorageOptions): SentinelOptions {
  if (sentinel === undefined) return {};
  const { addresses, username, password } = sentinel;
  return {
    sentinels: addresses.map(({ host, port }) => ({ host, port })),
    name: new URL(url).hostname,
    ...(username === undefined ? {} : { sentinelUsername: username }),
    ...(password === undefined ? {} : { sentinelPassword: password }),
    ...(url.startsWith('rediss:') ? { enableTLSForSentinelMode: true, sentinelTLS: {} } : {}),
    sentinelCommandTimeout: Math.min(connectTimeoutMs, SENTINEL_TIMEOUT_MS),
    sentinelRetryStrategy: () => null,
    sentinelReconnectStrategy: () => 1000,
    // Disconnect as soon as a Sentinel announces a failover, because the old master would keep acknowledging writes.
    failoverDetector: true,
  };
}

/**
 * ioredis opens extra connections to the Sentinels to listen for failovers, but has no option or event for their
 * errors. Without a listener, it prints a stack trace to stderr for each attempt to reach an offline Sentinel.
 */
function onSentinelConnectionError(redis: Redis, listener: (error: unknown) => void): void {
  const connector: { connectToSentinel?: (...args: unknown[]) => Redis } | undefined = Reflect.get(redis, 'connector');
  const connect = connector?.connectToSentinel?.bind(connector);
  if (connector && connect) connector.connectToSentinel = (...args) => connect(...args).on('error', listener);
}

type SentinelOptions = Pick<
  RedisOptions,
  Extract<keyof RedisOptions, `sentinel${string}`> | 'name' | 'enableTLSForSentinelMode' | 'failoverDetector'
>;

function sentinelFailure({ url }: ResolvedRedisStorageOptions, cause: unknown): StorageError {
  const why = errorMessage(cause);
  const text = `no Sentinel names the master "${new URL(url).hostname}": ${why}`;
  return /NOAUTH|WRONGPASS/.test(why)
    ? new StorageError('ENGINE_UNFIT', `${text}. Check storage.redis.sentinel_username and sentinel_password`, {
        cause,
      })
    : new StorageError('UNAVAILABLE', `${text}. Check storage.redis.sentinels, and the name in the url`, { cause });
}

/** Returns whether the INFO output is that of a master. */
export const acceptsWrites = (info: string): boolean => /^role:master\r?$/m.test(info);

export const REPLICA_TEXT =
  'redis is a replica, which accepts no writes. Put the master in the url, or set storage.redis.sentinels to follow failovers';

export const SENTINEL_ADVICE =
  'list the Sentinels in storage.redis.sentinels, and write the name of the master as the host of the url';
export const NAMES_SENTINEL = `the url names a Sentinel; ${SENTINEL_ADVICE}`;

/**
 * Normalizes an error reply. Before Redis 7, script errors are wrapped as `ERR Error running script (…): …: -OOM …`. A
 * missing password yields a long message about HELLO, which ioredis sends first.
 */
function replyTextOf(cause: unknown): string {
  const message = errorMessage(cause).replace(/^NOAUTH HELLO .*/, 'NOAUTH Authentication required');
  return /^ERR Error running script .*?: -([A-Z]+ .*)$/s.exec(message)?.[1] ?? message;
}

function toStorageError(cause: unknown, errors?: ConnectionErrors): StorageError {
  if (cause instanceof StorageError) return cause;
  const message = replyTextOf(cause);
  const text = `redis: ${message.replace(/\.$/, '')}`;
  if (FULL.test(message)) return new StorageError('DISK_FULL', text, { cause });
  if (message.startsWith(NEVER_SENT)) {
    const why = errors?.last === undefined ? '' : ` (${replyTextOf(errors.last)})`;
    return new StorageError('UNAVAILABLE', `redis: no connection${why}`, { cause });
  }
  if (LATER.test(message)) return new StorageError('UNAVAILABLE', text, { cause });
  if (DENIED.test(message)) return new StorageError('ENGINE_UNFIT', `${text}. Check user and password`, { cause });
  if (/NOPERM|user executing the script can't/.test(message))
    return new StorageError('ENGINE_UNFIT', `${text}. ${PERMISSIONS_ADVICE}`, { cause });
  if (NO_SUCH_DATABASE.test(message))
    return new StorageError('ENGINE_UNFIT', `${text}. Name another database at the end of the url`, { cause });
  // Any value may be thrown.
  if ((cause as Partial<Error>).name === 'ReplyError') return new StorageError('FAILED', text, { cause });
  return new StorageError('UNKNOWN_OUTCOME', text, { cause });
}

/** Redacts the credentials in a URL. */
function withoutPassword(url: string): string {
  return url.replace(/\/\/[^@/]*@/, '//…@');
}
