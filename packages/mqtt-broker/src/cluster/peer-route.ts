// How a broker reaches one peer. A node supplies routes that choose between gRPC and the direct link. A broker without
// a gRPC server has only the direct one.

import type { ClientTransport } from '../network/transport/transport.js';
import type { ListedBroker } from './broker-list.js';

export type BrokerAddresses = Pick<ListedBroker, 'node' | 'address' | 'grpc'>;
export type LinkKind = 'grpc' | 'direct';

export interface LinkStatus {
  /** The link of the latest connection. */
  readonly kind: LinkKind | undefined;
  /** Whether that is the direct link, although both brokers prefer gRPC. */
  readonly isFallback: boolean;
  /** Whether this broker cannot open a new connection on any link. */
  readonly isBlocked: boolean;
}

export interface PeerRoute {
  readonly status?: LinkStatus;
  /** Opens a connection. Resolves with `refused` if the peer has stopped. Rejects on any other failure. */
  dial(): Promise<ClientTransport | 'refused'>;
  /** Called after the handshake, whichever broker has opened the connection. */
  onConnected?(transport: ClientTransport): void;
  onHandshakeFailed?(): void;
  close?(): void;
}

/** Closes a connection. The no-op listeners are required, because an unhandled socket error terminates the process. */
export function hangUp(transport: ClientTransport): void {
  const nothing = () => {};
  transport.open({ onBytes: nothing, onDrain: nothing, onEnd: nothing, onClose: nothing });
  transport.destroy();
}
