import { type Clock, systemClock } from '@robustmq/stdx/clock';
import { createPrng } from '@robustmq/stdx/prng';
import { DEFAULT_REQUEST_LIMITS } from '../client/connect-options.js';
import { LocalMetaClient } from '../client/in-process-meta-client.js';
import type { DisposableMetaClient, MetaClient } from '../client/meta-client-interface.js';
import { checkAllOptions } from '../client/option-types.js';
import { RequestSequence } from '../client/request-sequence.js';
import { check } from '../errors.js';
import type { Digest } from '../state/record-change-sink.js';
import { MemoryStateAccess } from './memory-state-access.js';

export interface MemoryMetaOptions {
  /** The clock for leases and command timestamps. Defaults to the system clock. */
  readonly clock?: Clock;
  /** The seed for lease ids. It is fixed by default, so that tests are deterministic. */
  readonly seed?: number | string;
}

export interface MemoryMeta extends DisposableMetaClient {
  /** Returns another client of the same state, which a test can treat as another node. */
  connect(): DisposableMetaClient;
  /**
   * Simulates an outage. While `unreachable`, all calls of all clients reject with UNAVAILABLE, and leases still
   * expire.
   */
  setReachability(reachability: 'reachable' | 'unreachable'): void;
  /**
   * Compacts the history before a revision (by default the latest). History is also compacted automatically at 16 MiB.
   */
  compact(revision?: number): Promise<void>;
  readonly revision: number;
  readonly compactedRevision: number;
  /** Equal for states that applied the same changes. */
  readonly digest: Digest;
}

/**
 * Creates an in-memory metadata service: the real state machine without Raft, disk or network. It is meant for tests
 * and for applications that need no persistence. close() closes this client and stops lease expiry. Callers must close
 * the clients that they get from connect(). Errors: INVALID_ARGUMENT.
 */
export function createMemoryMeta(options: MemoryMetaOptions = {}): MemoryMeta {
  checkAllOptions('createMemoryMeta()', options, { optional: ['clock', 'seed'] });
  const access = new MemoryStateAccess(options.clock ?? systemClock);
  const prng = createPrng(options.seed ?? 'memory-meta');
  let clients = 0;
  const connect = () => {
    const name = `client-${clients++}`;
    return new LocalMetaClient({
      access,
      limits: DEFAULT_REQUEST_LIMITS,
      prng: prng.fork(name),
      requests: new RequestSequence(name),
    });
  };
  return new MemoryMetaClient(access, connect);
}

class MemoryMetaClient implements MemoryMeta {
  readonly #access: MemoryStateAccess;
  readonly #client: MetaClient;
  readonly connect: () => DisposableMetaClient;

  constructor(access: MemoryStateAccess, connect: () => DisposableMetaClient) {
    this.#access = access;
    this.#client = connect();
    this.connect = connect;
  }

  get revision(): number {
    return this.#access.state.versions.revision;
  }

  get compactedRevision(): number {
    return this.#access.state.versions.compactedRevision;
  }

  get digest(): Digest {
    return this.#access.state.digest;
  }

  setReachability(reachability: 'reachable' | 'unreachable'): void {
    this.#access.setReachability(check.oneOf('reachability', reachability, ['reachable', 'unreachable']));
  }

  async compact(revision = this.revision): Promise<void> {
    await this.#access.propose({ body: { kind: 'compact', revision: check.integer('revision', revision) } });
  }

  get: MetaClient['get'] = (key, options) => this.#client.get(key, options);
  range: MetaClient['range'] = (selector, options) => this.#client.range(selector, options);
  put: MetaClient['put'] = (key, value, options) => this.#client.put(key, value, options);
  delete: MetaClient['delete'] = (selector, options) => this.#client.delete(selector, options);
  transact: MetaClient['transact'] = (transaction, options) => this.#client.transact(transaction, options);
  grantLease: MetaClient['grantLease'] = (ttlMs, options) => this.#client.grantLease(ttlMs, options);
  keepLeaseAlive: MetaClient['keepLeaseAlive'] = (id, options) => this.#client.keepLeaseAlive(id, options);
  revokeLease: MetaClient['revokeLease'] = (id, options) => this.#client.revokeLease(id, options);
  watch: MetaClient['watch'] = (selector, options) => this.#client.watch(selector, options);

  async close(): Promise<void> {
    await this.#client.close();
    this.#access.close();
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.close();
  }
}
