// Warns if workers of node:cluster share a port that they should not.
//
// A worker cannot ask the primary process who else listens. So each one claims a name for the port, as an abstract
// socket or a named pipe, and a taken name shows that another broker has the port. The name ends with its process.

import cluster from 'node:cluster';
import { createServer, type Server } from 'node:net';
import type { Logger } from '@robustmq/stdx/logger';
import type { Address, Listener } from './listener-interface.js';
import { addressOf } from './transport.js';

const NAMESPACES: Partial<Record<NodeJS.Platform, string>> = { linux: '\0', win32: '\\\\.\\pipe\\' };
/** Further ports of a broker are not checked. */
const PORTS_MAX = 64;

const CONSEQUENCES = {
  tcp:
    'Each worker runs a separate broker, so a message reaches only the clients of one worker. ' +
    "Use createClusterBroker() of 'robustmq/cluster', or run the broker in one process",
  udp: 'The packets of a QUIC connection can reach any worker. Give each worker its own QUIC port',
};

export class SharedPortDetector {
  readonly #logger: Logger;
  readonly #checksTcp: boolean;
  readonly #claims = new Map<string, Server>();
  #isClosed = false;

  /** Brokers with peers may share a TCP port, because a client can connect to any of them. */
  constructor(logger: Logger, { hasPeers }: { readonly hasPeers: boolean }) {
    this.#logger = logger;
    this.#checksTcp = cluster.isWorker && !hasPeers;
  }

  checkListener(listener: Listener): void {
    if (listener.kind === 'quic' && cluster.isWorker) this.#claim('udp', listener);
    else if (this.#checksTcp) this.#claim('tcp', listener);
  }

  /** Checks a server of the application, from which a client has arrived. */
  checkServer(server: Pick<Server, 'address'> | undefined): void {
    const bound = this.#checksTcp ? server?.address() : undefined;
    if (bound && typeof bound === 'object') this.#claim('tcp', { host: bound.address, port: bound.port });
  }

  close(): void {
    this.#isClosed = true;
    for (const claim of this.#claims.values()) claim.close();
  }

  #claim(protocol: keyof typeof CONSEQUENCES, { host, port }: Address): void {
    const address = addressOf({ address: host, port });
    const name = `robustmq-${process.ppid}-${protocol}-${address}`;
    if (this.#isClosed || this.#claims.has(name) || this.#claims.size >= PORTS_MAX) return;
    const warn = (shares: string): void =>
      this.#logger.warn(
        `this broker ${shares} ${address} with other workers of node:cluster or pm2. ${CONSEQUENCES[protocol]}`,
      );
    const claim = createServer((socket) => socket.destroy()).unref();
    claim.on('error', ({ code }: NodeJS.ErrnoException) => warn(code === 'EADDRINUSE' ? 'shares' : 'may share'));
    this.#claims.set(name, claim);
    const namespace = NAMESPACES[process.platform];
    if (namespace === undefined) warn('may share');
    else claim.listen({ path: namespace + name, exclusive: true });
  }
}
