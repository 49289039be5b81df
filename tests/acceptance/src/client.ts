// The interface through which scenarios use a client program. Each program has its own driver.

import { systemClock } from '@robustmq/stdx/clock';
import { pause } from '@robustmq/stdx/pause';
import { type Inbox, PATIENCE_MS } from './inbox.js';

export type Qos = 0 | 1 | 2;

export interface Will {
  readonly topic: string;
  readonly payload: string;
  readonly qos: Qos;
  readonly retain?: boolean;
  /** Will Delay Interval, MQTT 5. */
  readonly delaySeconds?: number;
}

export interface Login {
  readonly username: string;
  readonly password: string;
}

export interface ConnectOptions {
  readonly clientId?: string;
  /**
   * How long the session outlives its connection. Default: a clean session. MQTT 3.1.1 has no interval, so any value
   * makes the session persistent.
   */
  readonly sessionSeconds?: number;
  readonly will?: Will;
  readonly login?: Login;
  /** The listener to connect to. Default: tcp. */
  readonly through?: Transport;
}

export interface ListenOptions extends ConnectOptions {
  readonly filters: readonly string[];
  /** Default: 1. */
  readonly qos?: Qos;
}

export interface PublishOptions extends ConnectOptions {
  readonly topic: string;
  /** One message each, in this order. */
  readonly payloads: readonly string[];
  /** Default: 1. */
  readonly qos?: Qos;
  readonly retain?: boolean;
  /** Message Expiry Interval, MQTT 5. */
  readonly expirySeconds?: number;
}

export type Transport = 'tcp' | 'ws' | 'tls';

/** Where the broker listens: `host:port` for each transport. */
export interface BrokerAddress {
  readonly tcp: string;
  readonly ws: string;
  /** The TLS listener, if any, and the CA file for its certificate. */
  readonly tls?: { readonly address: string; readonly caFile: string } | undefined;
}

/** A connection with subscriptions. */
export interface Listener {
  readonly inbox: Inbox;
  /** The SUBACK code for each filter. */
  readonly granted: readonly number[];
  /** Resolves when either side has closed the connection. The client does not reconnect. */
  readonly closed: Promise<void>;
  /** Closes the connection with DISCONNECT. */
  leave(): Promise<void>;
  /** Drops the connection without DISCONNECT, as in a power failure. */
  vanish(): Promise<void>;
}

export interface ClientProgram {
  /** Such as `Paho, MQTT 5.0`. */
  readonly name: string;
  readonly version: '3.1.1' | '5.0';
  readonly transports: readonly Transport[];
  /** Connects and subscribes. Rejects with {@link Refused} if the broker refuses the connection. */
  listen(broker: BrokerAddress, options: ListenOptions): Promise<Listener>;
  /** Connects, publishes, waits for the acknowledgements of the QoS, and disconnects. */
  publish(broker: BrokerAddress, options: PublishOptions): Promise<void>;
  /** Stops the processes of the driver. */
  close(): Promise<void>;
}

/** The broker refused the connection in CONNACK. */
export class Refused extends Error {
  override readonly name = 'Refused';
}

/** The broker closed the connection without CONNACK. */
export class TurnedAway extends Error {
  override readonly name = 'TurnedAway';
}

const AGAIN_MS = 500;

/** Reconnects, as a device would, while the broker refuses connections because the metadata is unavailable. */
export async function untilAnswered<T>(connect: () => Promise<T>): Promise<T> {
  for (const endMs = systemClock.now() + PATIENCE_MS; ; await pause(systemClock, AGAIN_MS)) {
    try {
      return await connect();
    } catch (error) {
      if (!(error instanceof TurnedAway) || systemClock.now() > endMs) throw error;
    }
  }
}
