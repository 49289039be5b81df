// What the server and a listener process tell each other about the process itself, as JSON in `control` frames.

import type { LimitName } from '../limits/limit-report.js';
import type { Listener, OpenListenerDeps } from '../transport/listener.js';
import type { ResolvedListener } from '../transport/listener-options.js';
import type { ClientTransport } from '../transport/transport.js';

/** From the server. Each order has a number, and is answered. */
export type Order = { readonly order: number; readonly listener: number } & (
  | ({
      readonly what: 'listen';
      readonly options: ResolvedListener;
      readonly socketsMax: number;
      readonly ticketKeys: string;
    } & Pick<OpenListenerDeps, 'connectTimeoutMs' | 'packetBytes'>)
  | { readonly what: 'close' | 'renew' }
);

export type ListenerAddress = Pick<Listener, 'kind' | 'url' | 'host' | 'port'>;

export type Level = 'info' | 'warn' | 'error';

/** From a listener process. */
export type Report =
  | { readonly what: 'done'; readonly order: number; readonly address?: ListenerAddress | undefined }
  | {
      readonly what: 'failed';
      readonly order: number;
      readonly code: 'ADDRESS_IN_USE' | 'INVALID_OPTION';
      readonly why: string;
    }
  /** Comes once a second: a process that says nothing hangs. */
  | { readonly what: 'alive'; readonly cpuSeconds: number; readonly frames: number }
  | { readonly what: 'log'; readonly level: Level; readonly fields: object; readonly message: string }
  | {
      readonly what: 'refused';
      readonly listener: number;
      readonly fields: { readonly address: string };
      readonly message: string;
    }
  | { readonly what: 'limit'; readonly listener: number; readonly limit: LimitName; readonly who: object };

/** In an `opened` frame: a client that has connected. */
export interface Opened extends Pick<ClientTransport, 'kind' | 'peer'> {
  readonly listener: number;
}

/**
 * Rises with every change of the frames. A server that was updated on the disk and still runs would start newer
 * listener processes.
 */
export const FRAMES_VERSION = 2;

export const ALIVE_EVERY_MS = 1000;
