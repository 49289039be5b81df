// The interface through which an aedes instance hooks into connections. It costs nothing if no extension is set.

import type { Authentication } from '../access/authenticator.js';
import type { ClientIdentity, Decision } from '../access/authorizer.js';
import type { LinkToSession } from '../engine/contract/engine-contract.js';
import type { DeferredCalls } from '../limits/deferred-calls.js';
import type { PeerAddress } from '../network/transport/transport.js';
import type { ConnectPacket, PublishPacket, SubscriptionRequest, Will } from '../protocol/packets.js';
import type { DeliveredMessage, DeliveryChange } from '../sessions/delivery/in-process-message-types.js';
import type { SessionPort } from '../sessions/delivery/session-connection-interface.js';

/** A client's authenticated identity. */
export interface AuthenticatedIdentity {
  /** Undefined for an anonymous client. */
  readonly username: string | undefined;
  /** When the credentials expire, in Unix milliseconds. */
  readonly expiresAtMs?: number | undefined;
  /** @internal See Authentication. */
  readonly keyId?: string | undefined;
  readonly loginMethod?: ClientIdentity['loginMethod'];
  /** @internal See ClientIdentity. */
  readonly loginPermissions?: string | undefined;
}

/** The approved request, or the reason why it may not proceed. The promise never rejects. */
export type Checked<Request> = Outcome<Request> | Promise<Outcome<Request>>;
type Outcome<Request> = Request | Exclude<Decision, 'allow'>;

/** The will to store, or the reason why its client is refused. With `drop`, the client connects without a will. */
export type WillVerdict = Outcome<Will> | 'drop';

/** Applies the access rules and authorizers. */
export type Authorize<Request> = (request: Request) => Checked<Request>;

export interface ExtendedConnection extends SessionPort {
  readonly cleanStart: boolean;
  readonly requestedSessionExpiry: number;
  readonly deferredCalls: DeferredCalls;
  /** The pending authorization of a PUBLISH or SUBSCRIBE, for which reading is paused. */
  readonly authorization: Promise<unknown> | undefined;
  closeByExtension(): void;
}

/** Receives the lifecycle events of one client, starting at CONNECT. */
export interface TrackedClient {
  /** Replaces the broker's authentication. Also returns the CONNECT packet if it was modified. */
  authenticate(
    connect: ConnectPacket,
    proved: AuthenticatedIdentity | undefined,
  ): Promise<{ readonly result: Authentication; readonly modified?: ConnectPacket | undefined }>;
  /** Called once the session is attached, before CONNACK. */
  onSession(link: LinkToSession): void;
  onConnack(sessionPresent: boolean): void;
  /** Called before onEnd(). */
  onKeepAliveTimeout(): void;
  /** `error` is set if the client or the network is at fault. `keepsWill` is false after a normal DISCONNECT. */
  onEnd(error?: Error, keepsWill?: boolean): void;
}

export interface Extension {
  track(connection: ExtendedConnection): TrackedClient;
  /** Called when a connection closes before it was tracked. */
  onEarlyEnd(peer: PeerAddress, error: Error | undefined): void;
  /** Names the plug-ins that may refuse such a request, if any. */
  pluginsFor(action: 'publish' | 'subscribe'): string | undefined;
  /** If false, publish() need not be called. */
  readonly seesPublish: boolean;
  publish(client: SessionPort, packet: PublishPacket, authorize: Authorize<PublishPacket>): Checked<PublishPacket>;
  /** Called for a reply of the application, whose client has no connection. */
  reply(client: ClientIdentity, packet: PublishPacket, authorize: Authorize<PublishPacket>): Checked<PublishPacket>;
  /** Called at CONNECT. */
  will(client: SessionPort, packet: PublishPacket, authorize: Authorize<PublishPacket>): Promise<WillVerdict>;
  /** If false, deliver() need not be called. */
  readonly seesDeliver: boolean;
  /** Calls authorizeForward for a tracked client that has no session, and passes on its exception. */
  deliver(client: ClientIdentity, message: DeliveredMessage): boolean | DeliveryChange;
  subscribe(
    client: ClientIdentity,
    request: SubscriptionRequest,
    authorize: Authorize<SubscriptionRequest>,
  ): Checked<SubscriptionRequest>;
}

/** Shared by all connections, so that an extension can be added while clients are connected. */
export interface ExtensionSlot {
  current: Extension | undefined;
}

/**
 * Registers a client that connected before the extension was added. The client's connect events are replayed, but no
 * listener receives them yet.
 */
export function trackConnected({ current }: ExtensionSlot, connection: ExtendedConnection, link: LinkToSession) {
  const tracked = current?.track(connection);
  tracked?.onSession(link);
  tracked?.onConnack(false);
  return tracked;
}
