// Detects that workers of node:cluster share a port which the broker cannot bind exclusively: that of an application's
// server, or of QUIC.
//
// A worker cannot ask the primary process who else listens. So each one claims a name for the port, as an abstract
// socket or a named pipe, and a taken name shows that another broker has the port. The name ends with its process.

import cluster from 'node:cluster';
import { createServer, type Server } from 'node:net';
import type { Logger } from '@robustmq/stdx/logger';
import { type Address, bindError, type Listener } from './listener-interface.js';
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

type Protocol = keyof typeof CONSEQUENCES;
type Sharing = 'shares' | 'may share' | undefined;

export class SharedPortDetector {
  readonly #logger: Logger;
  readonly #isLoneWorker: boolean;
  readonly #claims = new Map<string, Server>();
  #isClosed = false;

  /** Brokers with peers may share a TCP port, because a client can connect to any of them. */
  constructor(logger: Logger, { hasPeers }: { readonly hasPeers: boolean }) {
    this.#logger = logger;
    this.#isLoneWorker = cluster.isWorker && !hasPeers;
  }

  /** Errors: ADDRESS_IN_USE if the port is shared, because the packets of a connection could reach any worker. */
  async checkQuic(listener: Listener): Promise<void> {
    if (!cluster.isWorker) return;
    const sharing = await this.#claim('udp', listener);
    if (sharing === 'shares') throw bindError(listener, { code: 'EADDRINUSE' });
    this.#warn('udp', listener, sharing);
  }

  /** Checks a server of the application, from which a client has arrived. */
  checkServer(server: Pick<Server, 'address'> | undefined): void {
    const bound = this.#isLoneWorker ? server?.address() : undefined;
    if (!bound || typeof bound !== 'object') return;
    const address = { host: bound.address, port: bound.port };
    void this.#claim('tcp', address).then((sharing) => this.#warn('tcp', address, sharing));
  }

  close(): void {
    this.#isClosed = true;
    for (const claim of this.#claims.values()) claim.close();
  }

  /** Resolves with undefined if the port is not shared, or has been checked before. */
  async #claim(protocol: Protocol, { host, port }: Address): Promise<Sharing> {
    const name = `robustmq-${process.ppid}-${protocol}-${addressOf({ address: host, port })}`;
    if (this.#isClosed || this.#claims.has(name) || this.#claims.size >= PORTS_MAX) return undefined;
    const claim = createServer((socket) => socket.destroy()).unref();
    this.#claims.set(name, claim);
    const namespace = NAMESPACES[process.platform];
    if (namespace === undefined) return 'may share';
    return await new Promise((resolve) => {
      claim.on('error', ({ code }: NodeJS.ErrnoException) => resolve(code === 'EADDRINUSE' ? 'shares' : 'may share'));
      claim.listen({ path: namespace + name, exclusive: true }, () => resolve(undefined));
    });
  }

  #warn(protocol: Protocol, { host, port }: Address, sharing: Sharing): void {
    if (sharing === undefined) return;
    const address = addressOf({ address: host, port });
    this.#logger.warn(
      `this broker ${sharing} ${address} with other workers of node:cluster or pm2. ${CONSEQUENCES[protocol]}`,
    );
  }
}
