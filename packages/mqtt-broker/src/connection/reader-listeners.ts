// Opens the listeners of a protocol that reads streams (client-reader.ts). They have their own connection limit, and
// always run in the broker's process.

import { OpenSocketLimiter } from '../limits/open-socket-limiter.js';
import { refusalLog } from '../limits/refused-connection-log.js';
import type { Listener } from '../transport/listener-interface.js';
import { type ListenerOptions, resolveListener } from '../transport/listener-options.js';
import { openListener } from '../transport/open-listener.js';
import type { ClientTransport } from '../transport/transport.js';
import type { ConnectionDeps } from './connection-deps.js';

export interface ReaderListenerOptions {
  readonly listeners: readonly Extract<ListenerOptions, { readonly kind: 'tcp' | 'tls' }>[];
  /** The limit of all listeners together, including sockets that are still in a handshake. */
  readonly connectionsMax: number;
  /** Called for a socket that is closed because of that limit. */
  readonly onRefused: (address: string) => void;
  /** Timeout for each of the PROXY header and the TLS handshake. */
  readonly connectTimeoutMs: number;
  readonly accept: (transport: ClientTransport) => void;
}

export interface ReaderListeners {
  /** In the order of the options. */
  readonly all: readonly Omit<Listener, 'close' | 'url'>[];
  /** Closes the listeners and destroys their sockets. */
  close(): Promise<void>;
}

export async function openReaderListeners(
  { listeners, connectionsMax, onRefused, connectTimeoutMs, accept }: ReaderListenerOptions,
  { clock, logger, refusals, limitReporter }: ConnectionDeps,
): Promise<ReaderListeners> {
  const sockets = new OpenSocketLimiter(connectionsMax, onRefused);
  const all: Listener[] = [];
  const close = async (): Promise<void> => {
    const closing = all.map((listener) => listener.close());
    sockets.close();
    await Promise.all(closing);
  };
  const deps = {
    accept,
    clock,
    logger,
    refusals: refusalLog(refusals, limitReporter),
    connectTimeoutMs,
    sockets,
    limitReporter,
    packetBytes: { afterConnect: 0, beforeConnect: 0 }, // only for WebSocket
  };
  try {
    for (const options of listeners) all.push(await openListener(resolveListener(options, ''), deps));
  } catch (error) {
    await close();
    throw error;
  }
  return { all, close };
}
