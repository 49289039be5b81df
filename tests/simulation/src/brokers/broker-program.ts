// The interface of the program on a simulated machine. Different programs test different broker modes with the same
// clients, faults and checks.

import type { MetaClient } from '@robustmq/meta-raft/client';
import type { BrokerOptions, ClientTransport, QueueOptions } from '@robustmq/mqtt-broker';
import type { RunningBroker, StartBrokerDeps } from '@robustmq/mqtt-broker/internal';
import type { Clock } from '@robustmq/stdx/clock';
import type { Logger } from '@robustmq/stdx/logger';
import { onAbort } from '@robustmq/stdx/on-abort';
import type { Prng } from '@robustmq/stdx/prng';
import type { ShardStorage } from '@robustmq/storage-adapter';
import type { Route } from './sim-network.js';

/** One instance of a process on a machine. */
export interface BrokerLife {
  /** The node id, at least 1. It is stable across restarts. */
  readonly node: number;
  /** Unique per instance. */
  readonly process: string;
  /** Stops when the instance ends. */
  readonly clock: Clock;
  readonly prng: Prng;
  readonly logger: Logger & { level: string };
  /** This instance's connections to the storage and the metadata that all brokers share. */
  readonly storage: ShardStorage;
  readonly meta: MetaClient;
  /** Accepts connections from other machines on a port. */
  listen(port: number, accept: (transport: ClientTransport) => void): void;
  /** Resolves with `refused` if nothing listens on the port. Rejects on timeout. */
  dial(route: Pick<Route, 'to' | 'port'>): Promise<ClientTransport | 'refused'>;
  /** Probes whether a process on another machine is alive. */
  ask(process: string): Promise<'answers' | 'silent' | 'gone'>;
  /** Aborted to request a graceful shutdown. */
  readonly stop: AbortSignal;
  /** Whether the broker writes checkpoints of its offline index. Default: false. */
  readonly checkpoints?: boolean;
  /** See StartBrokerDeps. Applies to active-active brokers. Default: false. */
  readonly batchSessionWrites?: boolean;
  /** The configured streams, if they change during the simulation. */
  readonly streams?: (BrokerObserver & { of(node: number): readonly string[] }) | undefined;
  /** The configured number of message shards, if it is above 1 or is raised during the simulation. */
  readonly shards?: (BrokerObserver & { of(node: number): number }) | undefined;
  /** The settings of share groups. */
  readonly queues?: Readonly<Record<string, QueueOptions>> | undefined;
  /** Takes precedence over the program's own settings. */
  readonly overrides?: BrokerOverrides | undefined;
  /** Set if a client is rewound during the simulation. */
  readonly rewinder?: (BrokerObserver & { readonly streams: readonly string[] }) | undefined;
}

interface BrokerOverrides {
  readonly options: Pick<BrokerOptions, 'engine' | 'auth' | 'quotas'>;
  readonly deps: Pick<StartBrokerDeps, 'hooks' | 'memoryPressure' | 'callerTracksClockSteps'>;
  onStarted(broker: RunningBroker): void;
}

interface BrokerObserver {
  onStarted(life: BrokerLife, broker: RunningBroker): void;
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

/** Resolves when the process exits. It is then restarted. */
export type BrokerProgram = (life: BrokerLife) => Promise<void>;
