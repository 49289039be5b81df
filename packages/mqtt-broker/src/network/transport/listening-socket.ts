// Pauses accept() on a listening socket, and changes its backlog. Node has no API for either.

import type { Server } from 'node:net';
import { internalBinding } from './internal-binding.js';

export interface ListeningSocket {
  /** Works only on a shared port. */
  pause(): void;
  resume(): void;
  /** Sets how many connections the kernel queues for accept(). It ignores further SYN packets. */
  setBacklog(connections: number): void;
}

/** Each method returns 0 or a negative errno. */
interface ListeningHandle {
  connect(request: object, address: string, port: number): number;
  listen(backlog: number): number;
  readStart(): number;
  readStop(): number;
}

/** Returns undefined where this is unsupported, as in a node:cluster worker, whose primary accepts for it. */
export function listeningSocketOf(server: Server, { isPortShared = false }): ListeningSocket | undefined {
  const binding = internalBinding<{ TCP: new () => ListeningHandle; TCPConnectWrap: new () => object }>('tcp_wrap');
  const handle: unknown = Reflect.get(server, '_handle');
  if (typeof binding?.TCP !== 'function' || !(handle instanceof binding.TCP)) return undefined;
  if (isPortShared) {
    // libuv polls for connections and for bytes in the same way, so readStop() also stops accept(). It works only on a
    // handle that is marked as readable. connect() sets that mark, and then fails with EISCONN without sending anything.
    handle.connect(new binding.TCPConnectWrap(), '127.0.0.1', 0);
    handle.readStop(); // readStart() fails on a handle that an earlier call has left reading
    if (handle.readStart() !== 0) return undefined;
  }
  return {
    pause: () => void (server.listening && handle.readStop()),
    resume: () => void (server.listening && handle.readStart()),
    setBacklog: (connections) => void (server.listening && handle.listen(connections)),
  };
}
