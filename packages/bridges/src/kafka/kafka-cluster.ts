// The producer's view of a Kafka cluster: the broker addresses, and a connection to each partition leader in use.

import type { Duplex } from 'node:stream';
import type { ProducerId } from '@robustmq/kafka-wire';
import type { Clock } from '@robustmq/stdx/clock';
import { pause } from '@robustmq/stdx/pause';
import { tryEachAddress } from '../contract/address-failover.js';
import type { TlsFiles } from '../contract/tls-files.js';
import { BridgeError } from '../errors.js';
import { ClosedByServer, KafkaConnection } from './kafka-connection.js';
import {
  type Address,
  type ClusterView,
  initProducerIdRequest,
  metadataRequest,
  type PartitionBatch,
  produceRequest,
  type Topic,
} from './requests.js';
import { authenticate, MECHANISMS, type Mechanism, type User } from './sasl.js';

const REQUEST_TIMED_OUT = 7;
/** A broker returns this until it has fetched producer ids from the controller, which the first request triggers. */
const COORDINATOR_LOAD_IN_PROGRESS = 14;
const PRODUCER_ID_RETRY_MS = [50, 100, 250, 500, 1000, 2000, 4000];
const CLUSTER_AUTHORIZATION_FAILED = 31;
const NOT_AUTHORIZED =
  'the bridge user may not write to any Kafka topic; before Kafka 2.8 it also needs the IdempotentWrite permission';

export interface KafkaClusterOptions {
  /** The bootstrap servers. */
  readonly addresses: readonly Address[];
  /** Undefined for plaintext connections. */
  readonly tls: TlsFiles | undefined;
  readonly user: User | undefined;
}

export interface KafkaClusterDeps {
  readonly clock: Clock;
  readonly dial: (address: Address, tls: TlsFiles | undefined) => Promise<Duplex>;
}

const nameOf = ({ host, port }: Address): string => `${host.includes(':') ? `[${host}]` : host}:${port}`;

export class KafkaCluster {
  readonly #options: KafkaClusterOptions;
  readonly #deps: KafkaClusterDeps;
  readonly #open = new Map<string, KafkaConnection>();
  #servers: ReadonlyMap<number, Address> = new Map();
  /** The addresses whose last request failed, oldest failure first. */
  readonly #failed = new Set<string>();
  /** SASL mechanisms, with the last successful one first. */
  #mechanisms: readonly Mechanism[] = MECHANISMS;
  #metadataVersion: 1 | 4 = 1;
  /** The end of the quota throttling period, by broker address. */
  readonly #throttledUntilMs = new Map<string, number>();
  #closedBecause: string | undefined;

  constructor(options: KafkaClusterOptions, deps: KafkaClusterDeps) {
    this.#options = options;
    this.#deps = deps;
  }

  /** Errors: UNREACHED, REFUSED. */
  async topics(names: readonly string[]): Promise<readonly Topic[]> {
    const { servers, topics } = await this.#onAnyBroker((address) => this.#metadata(address, names));
    this.#servers = servers;
    return topics;
  }

  async #metadata(address: Address, names: readonly string[]): Promise<ClusterView> {
    const fetchMetadata = async (version: 1 | 4) => {
      const view = await (await this.#connected(address)).request(metadataRequest(names, version));
      this.#metadataVersion = version;
      if (view.servers.size === 0) throw new BridgeError('UNREACHED', 'the Kafka broker has not joined its cluster');
      return view;
    };
    // Some Kafka-compatible servers lack version 4, and Kafka may remove earlier versions (KAFKA-18648).
    return await fetchMetadata(this.#metadataVersion).catch((error: unknown) => {
      if (!(error instanceof ClosedByServer)) throw error;
      return fetchMetadata(this.#metadataVersion === 1 ? 4 : 1);
    });
  }

  /** Errors: UNREACHED, REFUSED. */
  producerId(): Promise<ProducerId> {
    return this.#onAnyBroker(async (address) => {
      const connection = await this.#connected(address);
      for (let attempt = 0; ; attempt++) {
        const { errorCode, producer } = await connection.request(initProducerIdRequest());
        if (errorCode === 0) return producer;
        if (errorCode === CLUSTER_AUTHORIZATION_FAILED) throw new BridgeError('UNREACHED', NOT_AUTHORIZED);
        const waitMs = PRODUCER_ID_RETRY_MS[attempt];
        if (errorCode !== COORDINATOR_LOAD_IN_PROGRESS || waitMs === undefined)
          throw new BridgeError('UNREACHED', `Kafka did not assign a producer id: error ${errorCode}`);
        await pause(this.#deps.clock, waitMs);
      }
    });
  }

  /** Resolves with an error code for each batch. `extraMs` extends the timeout. Errors: UNREACHED, REFUSED. */
  async send(leader: number, batches: readonly PartitionBatch[], extraMs: number): Promise<readonly number[]> {
    const address = this.#servers.get(leader);
    if (address === undefined) throw new BridgeError('UNREACHED', 'a Kafka partition has no leader');
    const { codes, throttleMs } = await this.#tracked(address, async () => {
      // A hung broker still accepts connections, so it must answer a small request before it gets a long timeout.
      if (extraMs > 0 && !this.#open.get(nameOf(address))?.isOpen) await this.#metadata(address, []);
      const connection = await this.#connected(address);
      const request = produceRequest(batches);
      return await connection.request({ ...request, timeoutMs: request.timeoutMs + extraMs });
    });
    // A leader that is cut off from its cluster times out, and its own metadata never shows its successor.
    if (codes.includes(REQUEST_TIMED_OUT)) this.#failed.add(nameOf(address));
    this.#throttledUntilMs.set(nameOf(address), this.#deps.clock.now() + throttleMs);
    return codes;
  }

  /** Returns the remaining throttle time of a leader, in milliseconds. */
  throttleMsOf(leader: number): number {
    const address = this.#servers.get(leader);
    return address === undefined ? 0 : this.#throttleMs(nameOf(address));
  }

  #throttleMs(name: string): number {
    return Math.max(0, (this.#throttledUntilMs.get(name) ?? 0) - this.#deps.clock.now());
  }

  close(why: string): void {
    this.#closedBecause ??= why;
    for (const connection of this.#open.values()) connection.close(why);
  }

  /** Tries the brokers that have a usable connection first, and those that failed most recently last. */
  #onAnyBroker<Result>(request: (address: Address) => Promise<Result>): Promise<Result> {
    const known = new Map([...this.#options.addresses, ...this.#servers.values()].map((one) => [nameOf(one), one]));
    for (const name of this.#failed) if (!known.has(name)) this.#failed.delete(name);
    const failed = [...this.#failed];
    const isReady = (name: string) => Number(this.#open.get(name)?.isOpen === true && this.#throttleMs(name) === 0);
    const ordered = [...known].sort(([a], [b]) => failed.indexOf(a) - failed.indexOf(b) || isReady(b) - isReady(a));
    return tryEachAddress(ordered, (address) => {
      // Kafka throttles per connection. So close a throttled connection and open a new one, which is served
      // immediately.
      if (this.#throttleMs(nameOf(address)) > 0) this.#open.get(nameOf(address))?.close('it is throttled');
      return this.#tracked(address, () => request(address));
    });
  }

  async #tracked<Result>(address: Address, request: () => Promise<Result>): Promise<Result> {
    this.#failed.delete(nameOf(address));
    try {
      return await request();
    } catch (error) {
      this.#failed.add(nameOf(address));
      throw error;
    }
  }

  async #connected(address: Address): Promise<KafkaConnection> {
    if (this.#closedBecause !== undefined) throw new BridgeError('UNREACHED', this.#closedBecause);
    const name = nameOf(address);
    const known = this.#open.get(name);
    if (known?.isOpen) return known;
    const connection = await this.#connect(address);
    this.#open.set(name, connection);
    if (this.#closedBecause !== undefined) connection.close(this.#closedBecause);
    return connection;
  }

  /**
   * Connects and authenticates. All SASL mechanisms are tried, because a user may have credentials for only one. After
   * a failed SCRAM attempt, PLAIN is tried only over TLS, because it reveals the password.
   */
  async #connect(address: Address): Promise<KafkaConnection> {
    const { tls, user } = this.#options;
    const { clock, dial } = this.#deps;
    if (user === undefined) return new KafkaConnection(await dial(address, tls), clock);
    let failure: unknown;
    for (const mechanism of this.#mechanisms) {
      if (mechanism === 'PLAIN' && tls === undefined && failure !== undefined) continue;
      const connection = new KafkaConnection(await dial(address, tls), clock);
      try {
        if (await authenticate(connection, user, mechanism)) {
          this.#mechanisms = [mechanism, ...MECHANISMS.filter((one) => one !== mechanism)];
          return connection;
        }
      } catch (error) {
        if (connection.hasTimedOut) throw error;
        failure ??= error;
      }
      connection.close('trying another SASL mechanism');
    }
    throw failure ?? new BridgeError('REFUSED', `Kafka supports none of the SASL mechanisms ${MECHANISMS.join(', ')}`);
  }
}
