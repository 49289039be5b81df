// The producer's view of a Kafka cluster: the broker addresses, and a connection to each partition leader in use.

import type { Duplex } from 'node:stream';
import type { ProducerId } from '@robustmq/kafka-wire';
import type { Clock } from '@robustmq/stdx/clock';
import { errorMessage } from '@robustmq/stdx/coded-error';
import type { TlsFiles } from '../contract/tls-files.js';
import { BridgeError } from '../errors.js';
import { ClosedByServer, KafkaConnection } from './kafka-connection.js';
import {
  type Address,
  initProducerIdRequest,
  metadataRequest,
  type PartitionBatch,
  produceRequest,
  type Topic,
} from './requests.js';
import { authenticate, MECHANISMS, type Mechanism, type User } from './sasl.js';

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

const nameOf = ({ host, port }: Address): string => `${host} ${port}`;

export class KafkaCluster {
  readonly #options: KafkaClusterOptions;
  readonly #deps: KafkaClusterDeps;
  readonly #open = new Map<string, KafkaConnection>();
  #servers: ReadonlyMap<number, Address> = new Map();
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
    const fetchMetadata = async (version: 1 | 4) => {
      const view = await (await this.#anyConnection()).request(metadataRequest(names, version));
      this.#metadataVersion = version;
      return view;
    };
    // Some Kafka-compatible servers lack version 4, and Kafka may remove earlier versions (KAFKA-18648).
    const { servers, topics } = await fetchMetadata(this.#metadataVersion).catch((error: unknown) => {
      if (!(error instanceof ClosedByServer)) throw error;
      return fetchMetadata(this.#metadataVersion === 1 ? 4 : 1);
    });
    this.#servers = servers;
    return topics;
  }

  /** Errors: UNREACHED, REFUSED. */
  async producerId(): Promise<ProducerId> {
    const connection = await this.#anyConnection();
    const { errorCode, producer } = await connection.request(initProducerIdRequest());
    if (errorCode === CLUSTER_AUTHORIZATION_FAILED) throw new BridgeError('UNREACHED', NOT_AUTHORIZED);
    if (errorCode !== 0) throw new BridgeError('UNREACHED', `Kafka did not assign a producer id: error ${errorCode}`);
    return producer;
  }

  /** Resolves with an error code for each batch. Errors: UNREACHED, REFUSED. */
  async send(leader: number, batches: readonly PartitionBatch[]): Promise<readonly number[]> {
    const address = this.#servers.get(leader);
    if (address === undefined) throw new BridgeError('UNREACHED', 'a Kafka partition has no leader');
    const connection = await this.#connected(address);
    const { codes, throttleMs } = await connection.request(produceRequest(batches));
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

  /** Returns an open connection, or connects to the first reachable broker. */
  async #anyConnection(): Promise<KafkaConnection> {
    for (const [name, connection] of this.#open)
      if (connection.isOpen && this.#throttleMs(name) === 0) return connection;
    const failures = new Set<string>();
    for (const address of [...this.#options.addresses, ...this.#servers.values()]) {
      try {
        // Kafka throttles per connection. So close a throttled connection and open a new one, which is served
        // immediately.
        if (this.#throttleMs(nameOf(address)) > 0) this.#open.get(nameOf(address))?.close('it is throttled');
        return await this.#connected(address);
      } catch (error) {
        if (error instanceof BridgeError && error.code === 'REFUSED') throw error;
        failures.add(errorMessage(error));
      }
    }
    throw new BridgeError('UNREACHED', [...failures].join(', '));
  }

  async #connected(address: Address): Promise<KafkaConnection> {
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
        failure ??= error;
      }
      connection.close('trying another SASL mechanism');
    }
    throw failure ?? new BridgeError('REFUSED', `Kafka supports none of the SASL mechanisms ${MECHANISMS.join(', ')}`);
  }
}
