// A whole broker in one test: real sessions, real packets, no network, and time that stands still until told.

import type { Duplex } from 'node:stream';
import type { MetaClient } from '@robustmq/meta-raft/client';
import { createMemoryMeta } from '@robustmq/meta-raft/memory';
import { ManualClock } from '@robustmq/stdx/clock';
import type { Duration } from '@robustmq/stdx/duration';
import type { Logger } from '@robustmq/stdx/logger';
import { MemoryShardStorage, type ShardStorage } from '@robustmq/storage-adapter';
import type { Broker } from '../broker.js';
import type { BrokerHooks } from '../connection/broker-hooks.js';
import type { BrokerOptions } from '../options.js';
import type { ProtocolVersion } from '../protocol/packets.js';
import { type StartBrokerDeps, startBroker } from '../start-broker.js';
import type { PeerAddress } from '../transport/transport.js';
import { KillableMeta, KillableStorage } from './killable.js';
import { LinkStream } from './link-stream.js';
import { type MemoryLink, memoryLink } from './memory-transport.js';
import { type ConnectFields, type Received, TestClient } from './test-client.js';

export interface TestBrokerOptions extends BrokerOptions {
  /** Default: memory, kept across restart(). */
  readonly meta?: MetaClient;
  /** Default: memory, kept across restart(). */
  readonly storage?: ShardStorage;
  /** Beside it, for storage rules; kept across restart() as well. */
  readonly storages?: Readonly<Record<string, ShardStorage>>;
  /** Default: one of its own. Brokers that speak to each other share one. */
  readonly clock?: ManualClock;
  readonly hooks?: BrokerHooks;
  readonly logger?: Logger;
}

/** With what survives kill(). */
type KeptOptions = TestBrokerOptions & { readonly meta: MetaClient };

/** Not public: the tests of this package replace `start` to run a second time beside other brokers. */
export const starter: {
  start(options: BrokerOptions, deps: StartBrokerDeps & { readonly clock: ManualClock }): Promise<Broker>;
} = { start: startBroker };

const QUIET_TURNS = 8;
const TURNS_MAX = 10_000;

export class TestBroker implements AsyncDisposable {
  readonly clock: ManualClock;
  /** What survives kill(). */
  readonly storage: ShardStorage;
  readonly #options: KeptOptions;
  #running: Running;
  /** Connections made since the broker was started. */
  #links: MemoryLink[] = [];
  #clientIds = 0;
  /** Deliveries of links that are under way. */
  #underWay = 0;
  readonly #later = (deliver: () => void): void => {
    this.#underWay++;
    this.clock.setImmediate(() => {
      this.#underWay--;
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

  static async start(options: TestBrokerOptions = {}): Promise<TestBroker> {
    const clock = options.clock ?? new ManualClock();
    const storage = options.storage ?? new MemoryShardStorage({ clock });
    const kept = { ...options, meta: options.meta ?? createMemoryMeta({ clock }) };
    const running = await open(kept, { clock, storage });
    return new TestBroker({ options: kept, clock, storage, running });
  }

  get broker(): Broker {
    return this.#running.broker;
  }

  /** A connection on which nothing was sent yet. */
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
   * Opens a connection as a stream, for clients that take one: `new MqttClient(() => broker.openStream(), {
   * reconnectPeriod: 0 })` of MQTT.js speaks to this broker without a port.
   */
  openStream(peer?: PeerAddress): Duplex {
    return new LinkStream(this.openLink(peer));
  }

  /** A client that was let in. Default: MQTT 5, a clean session, a client id of its own. */
  async connect(
    options: ConnectFields & { readonly version?: ProtocolVersion } = {},
  ): Promise<TestClient & { readonly connack: Received<'connack'> }> {
    const { version, ...fields } = options;
    const client = this.open({ version: version ?? 5 });
    const connack = await client.connect({ clientId: `client-${++this.#clientIds}`, ...fields });
    if (connack.reasonCode !== 0) throw new TypeError(`the broker refused: 0x${connack.reasonCode.toString(16)}`);
    return Object.assign(client, { connack });
  }

  /** Resolves when everything that was sent has been handled and answered. */
  async idle(): Promise<void> {
    for (let quiet = 0, turns = 0; quiet < QUIET_TURNS; turns++) {
      if (turns > TURNS_MAX) throw new RangeError(`the broker was still busy after ${TURNS_MAX} turns`);
      await new Promise<void>((resolve) => this.clock.setImmediate(resolve));
      quiet = this.#underWay === 0 && this.broker.connectionsInLine === 0 ? quiet + 1 : 0;
    }
  }

  /**
   * Lets time pass: keep-alive, session expiry, will delay and message expiry all see it. `clock.advance()` jumps
   * without waiting for what comes of it.
   */
  async advance(duration: Duration): Promise<void> {
    await this.clock.advanceAndSettle(duration);
    await this.idle();
  }

  /** Closes the broker in order and starts it again on the same storage and meta. */
  async restart(): Promise<void> {
    await this.close();
    this.#links = [];
    this.#running = await open(this.#options, this);
  }

  /**
   * Ends the broker as `kill -9` does, and starts it again on what had reached storage and meta by then: clients are
   * cut off, and what was under way is lost.
   */
  async kill(): Promise<void> {
    for (const storage of this.#running.storages) storage.kill();
    this.#running.meta.kill();
    for (const link of this.#links) link.cut();
    this.#links = [];
    // gives back its timers; nothing of it reaches storage or meta, and it never ends
    void this.#running.broker.close();
    await this.idle();
    this.#running = await open(this.#options, this);
  }

  /** From now on appends fail with this code and keep nothing; undefined ends it. */
  failAppends(code: 'DISK_FULL' | 'UNAVAILABLE' | undefined): void {
    for (const storage of this.#running.storages) storage.failAppends = code;
  }

  /** From now on appends wait, until the function that is returned is called. */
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
    await this.clock.advanceAndSettle(this.#options.limits?.lingerMs ?? 10_000); // clients that read nothing
    await closed;
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.close();
  }
}

/** A broker with what it holds of storage and meta. */
interface Running {
  readonly broker: Broker;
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
  const others = Object.entries(options.storages ?? {}).map(
    ([name, other]) => [name, new KillableStorage(other)] as const,
  );
  const meta = new KillableMeta(options.meta);
  let assigned = 0;
  const broker = await starter.start(
    { sysIntervalMs: 0, ...options },
    {
      storage,
      storages: Object.fromEntries(others),
      meta,
      clock,
      newClientId: () => `assigned-${++assigned}`,
      ...(hooks === undefined ? {} : { hooks }),
      ...(logger === undefined ? {} : { logger }),
    },
  );
  return { broker, storages: [storage, ...others.map(([, other]) => other)], meta };
}
