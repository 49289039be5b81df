// What runs on a simulated machine. Whoever gives the simulation another program tries other brokers with the same
// clients, faults and checks.

import type { MetaClient } from '@robustmq/meta-raft/client';
import type { ClientTransport } from '@robustmq/mqtt-broker';
import type { Clock } from '@robustmq/stdx/clock';
import type { Logger } from '@robustmq/stdx/logger';
import { onAbort } from '@robustmq/stdx/on-abort';
import type { Prng } from '@robustmq/stdx/prng';
import type { ShardStorage } from '@robustmq/storage-adapter';
import type { Route } from './sim-network.js';

/** One life of a process on a machine. */
export interface BrokerLife {
  /** The id of the node, which stays in every life; 1 or more. */
  readonly node: number;
  /** Another one in each life. */
  readonly process: string;
  /** It stops with the life. */
  readonly clock: Clock;
  readonly prng: Prng;
  readonly logger: Logger & { level: string };
  /** The storage and the metadata that all brokers share, over a connection of this life. */
  readonly storage: ShardStorage;
  readonly meta: MetaClient;
  /** Accepts connections of other machines on a port. */
  listen(port: number, accept: (transport: ClientTransport) => void): void;
  /** `refused`: nobody listens there. Rejects when the machine does not answer in time. */
  dial(route: Pick<Route, 'to' | 'port'>): Promise<ClientTransport | 'refused'>;
  /** What asking another machine's process whether it lives would say. */
  ask(process: string): Promise<'answers' | 'silent' | 'gone'>;
  /** Aborted when the process is to end in order. */
  readonly stop: AbortSignal;
  /** Whether the broker writes checkpoints of its offline index. Default: false. */
  readonly checkpoints?: boolean;
}

/** Where clients connect. */
export const MQTT_PORT = 1883;

/**
 * How the machines of a simulation serve. `alone` is one server that restarts on its data; `embedded` is the same for a
 * program that calls startBroker() on stores of its own.
 */
export type Serving = 'one at a time' | 'together' | 'alone' | 'embedded';

export const aborted = (signal: AbortSignal): Promise<void> =>
  new Promise((resolve) => onAbort(signal, () => resolve()));

/** Resolves when the process has ended by itself; it is started again then. */
export type BrokerProgram = (life: BrokerLife) => Promise<void>;
