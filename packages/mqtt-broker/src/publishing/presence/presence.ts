// Runs the background tasks that keep the retained messages below `$presence/` equal to the open connections.
//
// Every broker reports and checks its own connections. The first listed broker also publishes the events, reports the
// clients of stopped brokers, and deletes expired entries. It begins only when its predecessor is fenced.

import { type Clock, retentionAgeOf } from '@robustmq/stdx/clock';
import { errorMessage } from '@robustmq/stdx/coded-error';
import type { Logger } from '@robustmq/stdx/logger';
import { nextTurn, pause, waitAtMost } from '@robustmq/stdx/pause';
import { RateLimitedLog } from '@robustmq/stdx/rate-limited-log';
import { retryUntilAborted } from '@robustmq/stdx/retry';
import type { ShardDescription, ShardStorage } from '@robustmq/storage-adapter';
import { PRESENCE } from '../../access/reserved-topics.js';
import type { ClusterFacade } from '../../cluster/cluster-facade.js';
import type { MemoryShares } from '../../limits/memory-shares.js';
import type { LocalMessage } from '../../sessions/delivery/in-process-message-types.js';
import { StoredMessage } from '../../storage/log/stored-message.js';
import type { Uptime } from '../../storage/uptime/uptime.js';
import type { RetainedStore } from '../retained/store/retained-store.js';
import { retainedEvent } from './presence-event.js';
import { PresenceLog, RETRY_MS } from './presence-log.js';
import { PresencePublisher } from './presence-publisher.js';
import { PresenceReporter, SLICE } from './presence-reporter.js';

export interface PresenceDeps {
  readonly options: {
    readonly tenant: string;
    readonly presence: boolean;
    readonly presenceExpirySeconds: number;
    readonly memoryShares: Pick<MemoryShares, 'unstoredBytes'>;
  };
  readonly storage: ShardStorage;
  readonly clock: Clock;
  readonly logger: Logger;
  readonly cluster: ClusterFacade;
  readonly retained: RetainedStore;
  readonly uptime: Pick<Uptime, 'defers'>;
  readonly publish: (message: LocalMessage) => Promise<void>;
}

/** After a crash, subscribers may receive the events of this period again. */
const TRIM_MS = 2000;
/** How long startup and shutdown wait for storage. */
const WAIT_MS = 2000;

/** Checking an entry takes a few microseconds, so a large fleet is checked less often. */
const checkIntervalMs = (entries: number): number => Math.max(5000, entries / 2);

export class Presence {
  /** Undefined while presence is off. */
  readonly reporter: PresenceReporter | undefined;
  readonly #deps: PresenceDeps;
  readonly #log: PresenceLog;
  readonly #warnings: RateLimitedLog;
  readonly #stopped = new AbortController();
  readonly #closed = new AbortController();
  #role: 'starting' | 'reporter' | 'publisher' = 'starting';
  #publisher: PresencePublisher | undefined;
  /** The epochs of the brokers that had not stopped at the last change. */
  #brokers: readonly number[] = [];
  #sweepNow = () => {};

  constructor(deps: PresenceDeps) {
    const { options, storage, clock, logger, cluster, retained } = deps;
    this.#deps = deps;
    this.#warnings = new RateLimitedLog(clock, logger, { level: 'warn' });
    const { signal } = this.#closed;
    const bytesMax = options.memoryShares.unstoredBytes;
    const log = new PresenceLog({ storage, clock, bytesMax, tenant: options.tenant, signal, onError: this.#onError });
    const onOverflow = () =>
      this.#warnings.log(
        {},
        'too many presence events wait for storage; new connections are reported when it recovers',
      );
    this.#log = log;
    this.reporter = options.presence ? new PresenceReporter({ clock, cluster, retained, log, onOverflow }) : undefined;
  }

  /** Waits briefly for the first sweep, so that a restarted broker does not show its former clients as online. */
  async start(): Promise<void> {
    const { reporter } = this;
    this.#role = 'reporter';
    const swept = this.#publishIfFirst();
    if (reporter === undefined) return;
    this.#repeat(async () => checkIntervalMs(await this.#repair(reporter)));
    if (swept === undefined) void this.#retry(() => this.#sweep());
    else await waitAtMost(this.#deps.clock, WAIT_MS, swept);
  }

  onBrokersChanged(): void {
    const { cluster } = this.#deps;
    void this.#publishIfFirst();
    const running = this.#brokers.filter((epoch) => cluster.mayAct(epoch));
    if (running.length < this.#brokers.length) this.#sweepNow();
    this.#brokers = [...new Set([...running, ...cluster.listed.map(({ epoch }) => epoch)])];
  }

  /** Stops publishing and checking. Connections are still reported. */
  stop(): void {
    this.#stopped.abort();
  }

  /** Stores the last events, which a peer or the next start publishes. */
  async close(): Promise<void> {
    if (this.reporter === undefined) return;
    const stored = Promise.allSettled([this.#log.flushed(), this.#publisher?.trim()]);
    await waitAtMost(this.#deps.clock, WAIT_MS, stored);
    this.#closed.abort();
  }

  /** Returns a promise for the first sweep if this broker has just become the publisher. */
  #publishIfFirst(): Promise<unknown> | undefined {
    const { cluster } = this.#deps;
    if (this.#role !== 'reporter' || cluster.firstListed !== cluster.epoch || cluster.isSettling) return undefined;
    this.#role = 'publisher';
    return this.#retry<unknown>(() => (this.reporter === undefined ? this.#sweep() : this.#startPublisher()));
  }

  async #startPublisher(): Promise<void> {
    const { storage, clock, retained, publish } = this.#deps;
    const { signal } = this.#stopped;
    const shard = await this.#log.shard();
    signal.throwIfAborted();
    const publisher = new PresencePublisher(shard, { storage, clock, retained, publish, signal });
    const publishAll = async () => publisher.publishTo((await this.#describe()).end);
    this.#publisher = publisher;
    void this.#retry(async () => {
      for await (const end of storage.watch(shard, { signal })) await publisher.publishTo(end);
    });
    this.#repeat(() => publisher.trim().then(() => TRIM_MS));
    await new Promise<void>((onSwept) => {
      this.#sweepNow = this.#repeat(async () => {
        await publishAll(); // the last events of a stopped broker
        const entries = await this.#sweep();
        await publishAll();
        onSwept();
        return checkIntervalMs(entries);
      });
    });
  }

  async #describe(): Promise<ShardDescription> {
    return await this.#deps.storage.describeShard(await this.#log.shard());
  }

  async #repair(reporter: PresenceReporter): Promise<number> {
    const { logStart } = await this.#describe();
    return (await this.#deps.retained.settledSoon()) === 'all' ? await reporter.repair(logStart) : 0;
  }

  /** Checks all entries, and returns their number. Errors: StorageError. */
  async #sweep(): Promise<number> {
    const { retained, clock } = this.#deps;
    const match = retained.match(`${PRESENCE}+/#`);
    for (let entries = 0; ; await nextTurn(clock)) {
      this.#stopped.signal.throwIfAborted();
      const { values, state } = match.next({ valuesMax: SLICE, visitsMax: 4 * SLICE });
      entries += values.length;
      await Promise.all(values.flatMap((bytes) => this.#check(new StoredMessage(bytes)) ?? []));
      if (state === 'done') return entries;
    }
  }

  #check(message: StoredMessage): Promise<void> | undefined {
    const { options, clock, cluster, retained, uptime } = this.#deps;
    const { reporter } = this;
    const event = retainedEvent(message);
    if (reporter === undefined) return event && this.#delete(message); // nothing would keep it up to date
    if (event?.state !== 'online') {
      const leftMs = options.presenceExpirySeconds * 1000 - retentionAgeOf(clock, message.publishedAtMs);
      const isValid = event !== undefined && (leftMs > 0 || uptime.defers(clock.wallTime() + leftMs));
      return (isValid && !retained.isPresenceOverLimit) || this.#publisher === undefined
        ? undefined
        : this.#delete(message);
    }
    if (reporter.mayBeOpen(event) || (this.#role !== 'publisher' && event.brokerEpoch !== cluster.epoch))
      return undefined;
    reporter.reportOffline(event, 'node_failure'); // dropped as late if the log already has the connection's end
    return this.#log.flushed();
  }

  #delete({ topicName }: StoredMessage): Promise<void> | undefined {
    const { retained, publish } = this.#deps;
    if (this.reporter !== undefined && retained.isBeingReplaced(topicName)) return undefined;
    return publish({ topicName, payload: Buffer.alloc(0), qos: 1, retain: true });
  }

  /** Runs a task until stop(), each time after the delay that it returns. The returned function skips one delay. */
  #repeat(task: () => Promise<number>): () => void {
    const { signal } = this.#stopped;
    let due = new AbortController();
    const skipDelay = () => due.abort();
    signal.addEventListener('abort', skipDelay);
    void this.#retry(async () => {
      while (!signal.aborted) {
        due = new AbortController();
        await pause(this.#deps.clock, await task(), due.signal, 'deferrable');
      }
    });
    return skipDelay;
  }

  #retry<Result>(task: () => Promise<Result>): Promise<Result | undefined> {
    const { signal } = this.#stopped;
    return retryUntilAborted(task, { clock: this.#deps.clock, signal, delays: RETRY_MS, onRetry: this.#onError });
  }

  readonly #onError = (error: unknown): void => {
    this.#warnings.log({ error: errorMessage(error) }, 'presence could not be updated; retrying');
  };
}
