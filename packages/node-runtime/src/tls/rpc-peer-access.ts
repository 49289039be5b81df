// The credentials of a call to a node.

import { isIP } from 'node:net';
import { CallCredentials, ChannelCredentials, type experimental } from '@grpc/grpc-js';
import { type Address, formatAddress, isLoopback } from '../config/address.js';
import type { Config } from '../config/schema.js';
import { RuntimeError } from '../errors.js';
import { loadClusterTls } from './rpc-cluster-tls.js';
import type { RpcTls } from './rpc-tls.js';

/** @internal */
export interface PeerAccess {
  readonly secret: string | undefined;
  readonly credentials: ChannelCredentials;
}

/**
 * Without TLS, a generated secret goes only to its server. The metadata may still name an earlier port of that server,
 * which another account can have taken. @internal
 */
export function peerAccess({ grpc, hasGeneratedSecret }: Config, tls: RpcTls | undefined): PeerAccess {
  const isPinned = hasGeneratedSecret && grpc.bind.port !== 0;
  return {
    secret: grpc.secret,
    credentials: tls?.client ?? (isPinned ? new PinnedCredentials(grpc.bind) : ChannelCredentials.createInsecure()),
  };
}

/** Errors: CONFIG_UNREADABLE, CONFIG_INVALID. @internal */
export async function loadPeerAccess(config: Config): Promise<PeerAccess> {
  return peerAccess(config, await loadClusterTls(config));
}

/** Plaintext connections to one loopback address, and to no other. */
class PinnedCredentials extends ChannelCredentials {
  readonly #address: Address;

  constructor(address: Address) {
    super();
    this.#address = address;
  }

  override _isSecure(): boolean {
    return false;
  }

  override _equals(other: ChannelCredentials): boolean {
    return other instanceof PinnedCredentials && formatAddress(other.#address) === formatAddress(this.#address);
  }

  override _createSecureConnector(): experimental.SecureConnector {
    const { host, port } = this.#address;
    return {
      connect: async (socket) => {
        const { remoteAddress = '', remotePort } = socket;
        if (remotePort === port && (isIP(host) ? remoteAddress === host : isLoopback(remoteAddress)))
          return { socket, secure: false };
        socket.destroy();
        throw new RuntimeError('NO_ANSWER', `the server listens only at ${formatAddress(this.#address)}`);
      },
      waitForReady: async () => {},
      getCallCredentials: () => CallCredentials.createEmpty(),
      destroy: () => {},
    };
  }
}
