// A complete broker for tests, with real sessions and packets, in-memory connections and a manual clock.

import type { Duplex } from 'node:stream';
import type { MetaClient } from '@robustmq/meta-raft/client';
import { createMemoryMeta } from '@robustmq/meta-raft/memory';
import { GiB } from '@robustmq/stdx/byte-size';
import { ManualClock } from '@robustmq/stdx/clock';
import type { Duration } from '@robustmq/stdx/duration';
import { type LoggerOption, toLogger } from '@robustmq/stdx/logger';
import { MemoryShardStorage, type ShardStorage } from '@robustmq/storage-adapter';
import type { BrokerOptions } from '../api/options/options.js';
import type { Broker } from '../broker.js';
import { checkTestOptions } from '../composition-root/option-validation.js';
import type { StartBrokerDeps } from '../composition-root/start-broker.js';
import { startBroker } from '../composition-root/start-broker.js';
import type { BrokerHooks } from '../connection/broker-hooks.js';
import type { PeerAddress } from '../network/transport/transport.js';
import type { ProtocolVersion } from '../protocol/packets.js';
import type { RunningBroker } from '../running-broker.js';
import { KillableMeta, KillableStorage } from './crash-simulating-stores.js';
import { MemoryLinkDuplex } from './memory-link-duplex.js';
import { type MemoryLink, memoryLink } from './memory-transport.js';
import { type ConnectFields, type Received, TestClient } from './test-client.js';

export interface TestBrokerOptions extends BrokerOptions {
  /** Default: in memory. Survives restart(). */
  readonly meta?: MetaClient;
  /** Default: in memory. Survives restart(). */
  readonly storage?: ShardStorage;
  /** Additional storages for storage rules. They survive restart(). Default: none. */
  readonly storages?: Readonly<Record<string, ShardStorage>>;
  /** Default: a new clock. Brokers that communicate with each other must share one. */
  readonly clock?: ManualClock;
  /** Default: none. */
  readonly hooks?: BrokerHooks;
  /** A pino logger or `console`. Default: nothing is logged. */
  readonly logger?: LoggerOption;
  /** @internal Default: 4 GiB, so that a test does not depend on its machine. */
  readonly memoryLimitBytes?: number;
  /** @internal */
  readonly metrics?: StartBrokerDeps['metrics'];
}

/** The options, including the metadata store that survives kill(). */
type KeptOptions = TestBrokerOptions & { readonly meta: MetaClient };

/** Internal. This package's tests replace `start` to run a second time in a cluster. */
export const starter: {
  start(options: BrokerOptions, deps: StartBrokerDeps & { readonly clock: ManualClock }): Promise<RunningBroker>;
} = { start: startBroker };

const QUIET_TURNS = 8;
const TURNS_MAX = 10_000;

/** A broker for tests, with in-memory connections and a manual clock. */
export class TestBroker implements AsyncDisposable {
  readonly clock: ManualClock;
  /** The underlying storage, which survives kill(). */
  readonly storage: ShardStorage;
  readonly #options: KeptOptions;
  #running: Running;
  /** Connections opened since the broker last started. */
  #links: MemoryLink[] = [];
  #clientIds = 0;
  /** The number of in-flight deliveries on all connections. */
  #inFlight = 0;
  readonly #later = (deliver: () => void): void => {
    this.#inFlight++;
    this.clock.setImmediate(() => {
      this.#inFlight--;
      deliver();
    });
  };

  private constructor(parts: {
    readonly options: KeptOptions;
    readonly clock: ManualClock;
    readonly storage: ShardStorage;
    readonly running: Running;
  }) {
    this.#options = parts.options;
    this.clock = parts.clock;
    this.storage = parts.storage;
    this.#running = parts.running;
  }

  /** Starts the broker. Errors: those of createBroker(). */
  static async start(options: TestBrokerOptions = {}): Promise<TestBroker> {
    checkTestOptions(options);
    const clock = options.clock ?? new ManualClock();
    const storage = options.storage ?? new MemoryShardStorage({ clock });
    const kept = { ...options, meta: options.meta ?? createMemoryMeta({ clock }) };
    const running = await open(kept, { clock, storage });
    return new TestBroker({ options: kept, clock, storage, running });
  }

  get meta(): MetaClient {
    return this.#options.meta;
  }

  /** The running broker, which restart() and kill() replace. */
  get broker(): Broker {
    return this.#running.broker;
  }

  /** @internal `broker`, with the members that the server uses. */
  get running(): RunningBroker {
    return this.#running.broker;
  }

  /** Opens a connection without sending CONNECT. */
  open(options: { readonly version?: ProtocolVersion; readonly peer?: PeerAddress } = {}): TestClient {
    return new TestClient(this.openLink(options.peer), options.version ?? 5);
  }

  /** Opens a connection without a decoder, for bytes that are not MQTT. */
  openLink(peer?: PeerAddress): MemoryLink {
    const link = memoryLink({ later: this.#later, ...(peer === undefined ? {} : { peer }) });
    this.#links.push(link);
    this.broker.accept(link.transport);
    return link;
  }

  /**
   * Opens a connection as a stream. For example, `new MqttClient(() => broker.openStream(), { reconnectPeriod: 0 })`
   * connects MQTT.js to this broker without a port.
   */
  openStream(peer?: PeerAddress): Duplex {
    return new MemoryLinkDuplex(this.openLink(peer));
  }

  /**
   * Connects a client, and throws if the broker refuses it. Default: MQTT 5, a clean session and a unique client id.
   */
  async connect(
    options: ConnectFields & { readonly version?: ProtocolVersion } = {},
  ): Promise<TestClient & { readonly connack: Received<'connack'> }> {
    const { version, ...fields } = options;
    const client = this.open({ version: version ?? 5 });
    const connack = await client.connect({ clientId: `client-${++this.#clientIds}`, ...fields });
    if (connack.reasonCode !== 0) throw new TypeError(`the broker refused: 0x${connack.reasonCode.toString(16)}`);
    return Object.assign(client, { connack });
  }

  /** Resolves when all sent packets have been processed and their responses delivered. */
  async idle(): Promise<void> {
    for (let quiet = 0, turns = 0; quiet < QUIET_TURNS; turns++) {
      if (turns > TURNS_MAX) throw new RangeError(`the broker was still busy after ${TURNS_MAX} turns`);
      await new Promise<void>((resolve) => this.clock.setImmediate(resolve));
      quiet = this.#inFlight === 0 && this.running.deferredConnectionCount === 0 ? quiet + 1 : 0;
    }
  }

  /**
   * Advances the clock and waits for the effects on keep-alive, session expiry, will delay and message expiry.
   * `clock.advance()` does not wait for them.
   */
  async advance(duration: Duration): Promise<void> {
    await this.clock.advanceAndSettle(duration);
    await this.idle();
  }

  /** Shuts the broker down gracefully and restarts it on the same storage and metadata. */
  async restart(): Promise<void> {
    await this.close();
    this.#links = [];
    this.#running = await open(this.#options, this);
  }

  /**
   * Simulates `kill -9` and restarts the broker on the data stored so far. Connections are aborted and in-flight work
   * is lost.
   */
  async kill(): Promise<void> {
    for (const storage of this.#running.storages) storage.kill();
    this.#running.meta.kill();
    for (const link of this.#links) link.cut();
    this.#links = [];
    // Releases the timers. This close() cannot reach storage or metadata, and never resolves.
    void this.#running.broker.close();
    await this.idle();
    this.#running = await open(this.#options, this);
  }

  /** Makes appends fail with this code and store nothing. Pass undefined to restore them. */
  failAppends(code: 'DISK_FULL' | 'UNAVAILABLE' | undefined): void {
    for (const storage of this.#running.storages) storage.failAppends = code;
  }

  /** Blocks appends until the returned function is called. */
  holdAppends(): () => void {
    let release = () => {};
    const held = new Promise<void>((resolve) => {
      release = resolve;
    });
    for (const storage of this.#running.storages) storage.appendsWaitFor = held;
    return release;
  }

  async close(): Promise<void> {
    const closed = this.broker.close();
    await this.idle();
    await this.clock.advanceAndSettle(this.#options.limits?.lingerMs ?? 10_000); // for clients that do not read
    await closed;
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.close();
  }
}

/** A broker with its storage and metadata wrappers. */
interface Running {
  readonly broker: RunningBroker;
  readonly storages: readonly KillableStorage[];
  readonly meta: KillableMeta;
}

async function open(
  options: KeptOptions,
  parts: { readonly clock: ManualClock; readonly storage: ShardStorage },
): Promise<Running> {
  const { hooks, logger } = options;
  const { clock } = parts;
  const storage = new KillableStorage(parts.storage);
  const namedStorages = Object.entries(options.storages ?? {}).map(
    ([name, other]) => [name, new KillableStorage(other)] as const,
  );
  const meta = new KillableMeta(options.meta);
  let assigned = 0;
  const broker = await starter.start(
    { sysIntervalMs: 0, ...options },
    {
      storage,
      storages: Object.fromEntries(namedStorages),
      meta,
      clock,
      memoryLimitBytes: options.memoryLimitBytes ?? 4 * GiB,
      ...(options.metrics && { metrics: options.metrics }),
      newClientId: () => `assigned-${++assigned}`,
      ...(hooks === undefined ? {} : { hooks }),
      logger: toLogger(logger),
    },
  );
  return { broker, storages: [storage, ...namedStorages.map(([, other]) => other)], meta };
}
