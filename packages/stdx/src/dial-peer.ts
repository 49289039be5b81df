// Opens a TCP connection to another node. gRPC channels use the same address cache through their own resolver.

import { connect, isIP, type Socket } from 'node:net';
import { type ConnectionOptions, connect as connectTls } from 'node:tls';
import { type AddressCache, peerAddresses } from './address-cache.js';
import type { Clock, Timer } from './clock.js';

export interface DialOptions {
  readonly host: string;
  readonly port: number;
  /** Starts after the first lookup of the host, so that a slow name server only delays the connection. */
  readonly timeoutMs: number;
  /** Default: plaintext. */
  readonly tls?: ConnectionOptions | undefined;
}

/** Rejects with the error of the lookup or the socket, or with the code ETIMEDOUT. The caller must handle `error`. */
export function dialPeer(
  { host, port, timeoutMs, tls }: DialOptions,
  clock: Clock,
  addresses: AddressCache = peerAddresses,
): Promise<Socket> {
  const target = { host, port, noDelay: true, lookup: addresses.lookup };
  const socket = tls === undefined ? connect(target) : connectTls({ ...target, ...tls });
  return new Promise((resolve, reject) => {
    let timer: Timer | undefined;
    const fail = (error: Error) => {
      timer?.cancel();
      socket.destroy();
      reject(error);
    };
    const startTimer = () => {
      const silence = () => Object.assign(new Error(`${host} does not respond on port ${port}`), { code: 'ETIMEDOUT' });
      if (!socket.destroyed) timer = clock.setTimer(timeoutMs, () => fail(silence()));
    };
    if (isIP(host)) startTimer();
    else socket.once('lookup', startTimer);
    socket.on('error', fail);
    socket.once(tls === undefined ? 'connect' : 'secureConnect', () => {
      timer?.cancel();
      socket.off('error', fail);
      resolve(socket.setNoDelay(true)); // tls.connect() of Node 20 ignores the option
    });
  });
}
