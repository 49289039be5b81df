// The interface through which an aedes instance takes part in connections. A broker without one does no work for it.

import type { Authentication } from '../access/authenticator.js';
import type { Decision } from '../access/authorizer.js';
import type { SessionPort } from '../delivery/client-port.js';
import type { LinkToSession } from '../engine-api/engine-contract.js';
import type { ConnectPacket, PublishPacket, SubscriptionRequest } from '../protocol/packets.js';
import type { PeerAddress } from '../transport/transport.js';

/** The identity that a client has proved. */
export interface ProvedIdentity {
  /** Undefined for an anonymous client. */
  readonly username: string | undefined;
  /** When the proof expires, in milliseconds since 1970. */
  readonly expiresAtMs?: number | undefined;
}

/** The request that may proceed, or why it may not. A promise never rejects. */
export type Checked<Request> = Outcome<Request> | Promise<Outcome<Request>>;
type Outcome<Request> = Request | Exclude<Decision, 'allow'>;

/** Applies the access rules and authorizers. */
export type Authorize<Request> = (request: Request) => Checked<Request>;

export interface ExtendedConnection extends SessionPort {
  readonly cleanStart: boolean;
  readonly sessionExpiryAsked: number;
  closeByExtension(): void;
}

/** Follows one client from its CONNECT on. */
export interface TrackedClient {
  /** Replaces the broker's authentication. Returns CONNECT too if it was modified. */
  authenticate(
    connect: ConnectPacket,
    proved: ProvedIdentity | undefined,
  ): Promise<{ readonly result: Authentication; readonly modified?: ConnectPacket | undefined }>;
  /** The client has its session; CONNACK follows. */
  onSession(link: LinkToSession): void;
  onConnack(sessionPresent: boolean): void;
  /** onEnd() follows. */
  onKeepAliveTimeout(): void;
  /** `error` is set if the client or the network is at fault. */
  onEnd(error?: Error): void;
}

export interface Extension {
  track(connection: ExtendedConnection): TrackedClient;
  /** A connection ended before it was tracked. */
  onEarlyEnd(peer: PeerAddress, error: Error | undefined): void;
  publish(client: SessionPort, packet: PublishPacket, authorize: Authorize<PublishPacket>): Checked<PublishPacket>;
  /** Called at CONNECT. */
  will(client: SessionPort, packet: PublishPacket, authorize: Authorize<PublishPacket>): Checked<PublishPacket>;
  subscribe(
    client: SessionPort,
    request: SubscriptionRequest,
    authorize: Authorize<SubscriptionRequest>,
  ): Checked<SubscriptionRequest>;
}

/** Shared by all connections, so that an extension can be added while clients are connected. */
export interface ExtensionSlot {
  current: Extension | undefined;
}

/** Introduces a client that connected before the extension was added. Nothing listens to its events yet. */
export function trackConnected({ current }: ExtensionSlot, connection: ExtendedConnection, link: LinkToSession) {
  const tracked = current?.track(connection);
  tracked?.onSession(link);
  tracked?.onConnack(false);
  return tracked;
}
