// Control messages between the server and a listener process, sent as JSON in `control` frames.

import type { LimitName } from '../../limits/limit-violation-reporter.js';
import type { RefusalMessage } from '../../limits/refused-connection-log.js';
import type { MqttError } from '../../protocol/errors.js';
import type { ThrottleEvent } from '../transport/accept-throttle.js';
import type { Listener, OpenListenerDeps } from '../transport/listener-interface.js';
import type { ResolvedListener } from '../transport/listener-options.js';
import type { Handshake } from '../transport/lockout-detector.js';
import type { ClientTransport } from '../transport/transport.js';

/** A command from the server. The response carries the same `order` number. */
export type Order = { readonly order: number; readonly listener: number } & (
  | ({
      readonly what: 'listen';
      readonly options: ResolvedListener;
      readonly socketsMax: number;
      readonly ticketKeys: string;
    } & Pick<OpenListenerDeps, 'connectTimeoutMs' | 'packetBytes'>)
  | { readonly what: 'close' | 'renew' }
  /** The state of the server's login queues. */
  | { readonly what: 'congested' | 'clear' }
  /** Done when the process has relayed all input that has arrived so far, on any listener. */
  | { readonly what: 'read' }
);

/** The answer to a heartbeat: how many sockets of the process fit into the node's memory. */
export interface Capacity {
  readonly what: 'capacity';
  readonly sockets: number;
}

/** The answer to a `credits` report (login-pacer.ts). */
export interface Grant {
  readonly what: 'grant';
}

export type ListenerAddress = Pick<Listener, 'kind' | 'url' | 'host' | 'port'>;

export type Level = 'info' | 'warn' | 'error';

/** A message from a listener process. */
export type Report =
  | { readonly what: 'done'; readonly order: number; readonly address?: ListenerAddress | undefined }
  | {
      readonly what: 'failed';
      readonly order: number;
      readonly code: 'ADDRESS_IN_USE' | 'INVALID_OPTION';
      readonly why: string;
      readonly bind?: MqttError['bind'];
    }
  /** A heartbeat, sent every second, and more often while clients connect. A process that sends none is considered hung. */
  | { readonly what: 'alive'; readonly cpuSeconds: number; readonly residentBytes: number; readonly frames: number }
  | { readonly what: 'credits' }
  | { readonly what: 'log'; readonly level: Level; readonly fields: object; readonly message: string }
  | {
      readonly what: 'refused';
      readonly listener: number;
      readonly fields: { readonly address: string };
      readonly message: RefusalMessage;
    }
  | { readonly what: 'handshake'; readonly listener: number; readonly handshake: Handshake }
  | { readonly what: 'throttle'; readonly listener: number; readonly event: ThrottleEvent }
  | { readonly what: 'limit'; readonly listener: number; readonly limit: LimitName; readonly who: object };

/** The body of an `opened` frame, which announces a new connection. */
export interface Opened extends Pick<ClientTransport, 'kind' | 'peer'> {
  readonly listener: number;
}

/**
 * Increment this on every change of the frame format. After an upgrade on disk, a server that is still running would
 * start listener processes of the newer version.
 */
export const FRAMES_VERSION = 6;

export const ALIVE_EVERY_MS = 1000;
