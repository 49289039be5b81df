// Optional hooks through which an embedding application can observe and control clients and messages.
//
// If a hook throws, rejects or exceeds `limits.permissionTimeoutMs`, the failure is logged. A connection or
// subscription is then refused, and a message is left unacknowledged so that the client resends it. Synchronous hooks
// keep messages on the fast path, and omitted hooks cost nothing.

import type { AedesOptions } from 'aedes';
import type { AuthenticatorHook } from '../access/authenticator-hook.js';
import type { Authorizer, ClientIdentity, Verdict } from '../access/authorizer.js';
import type { EnhancedAuthenticator } from '../access/enhanced-authenticator.js';
import type { PublishPacket, SubscriptionRequest, Will } from '../protocol/packets.js';
import type { DeliveredMessage } from '../sessions/delivery/in-process-message-types.js';
import type { Discard } from '../storage/losses/discard.js';
import type { RedirectHook } from './server-redirect.js';

/** The CONNECT parameters of an authenticated client. */
export interface ConnectRequest {
  readonly cleanStart: boolean;
  /** In seconds. 0 disables the keep-alive check. */
  readonly keepAlive: number;
  readonly will: Will | undefined;
  /** User properties in order, including duplicates. MQTT 5 only. */
  readonly userProperties: readonly (readonly [name: string, value: string])[];
}

/** `disconnect`: the client sent DISCONNECT. `lost`: any other cause. */
export type ConnectionEnd = 'disconnect' | 'lost';

/**
 * A hook's changes to a message. Omitted fields are unchanged. The QoS cannot change, because its handshake has
 * started.
 */
export interface MessageChange extends Partial<Pick<PublishPacket, 'topicName' | 'retain' | 'properties'>> {
  /** A string is sent as UTF-8. Default: unchanged. */
  readonly payload?: string | Uint8Array;
}

/** 'allow' or undefined accepts the request, 'deny' rejects it, and an object accepts it with changes. */
export type PublishHookResult = Verdict | MessageChange | undefined;
export type SubscribeHookResult = Verdict | Partial<SubscriptionRequest> | undefined;
/** 'send' or undefined delivers the message, 'drop' skips this client, and an object delivers it with changes. */
export type DeliverHookResult = 'send' | 'drop' | MessageChange | undefined;

export type HookResult<Result> = Result | Promise<Result>;

/**
 * Handlers with the signatures of aedes 1.x. They can only allow or deny. Handlers assigned to `broker.aedes` can also
 * modify.
 */
export interface AedesHooks {
  /** Called before the authenticators. Default: none. */
  readonly preConnect?: AedesOptions['preConnect'];
  /** Called for clients that no authenticator recognizes. Default: none. */
  readonly authenticate?: AedesOptions['authenticate'];
  /** Called after the authorizer has allowed the message. The client is null for a will. Default: none. */
  readonly authorizePublish?: AedesOptions['authorizePublish'];
  /** A subscription that this handler modifies is denied. Default: none. */
  readonly authorizeSubscribe?: AedesOptions['authorizeSubscribe'];
}

/** Callbacks that authenticate clients, and observe, change or deny their requests. */
export interface BrokerHooks {
  /**
   * Additional authenticators, tried in order after the configured ones. The first that recognizes the client decides.
   * Default: none.
   */
  readonly authenticators?: readonly AuthenticatorHook[];
  /**
   * Additional enhanced authentication (AUTH) methods. A method named SCRAM-SHA-256 replaces the built-in one. Default:
   * none.
   */
  readonly enhancedAuthenticators?: readonly EnhancedAuthenticator[];
  /** Called for every PUBLISH and topic filter, after the reserved-topic check. Default: allow. */
  readonly authorizer?: Authorizer;
  /** Handlers with the signatures of aedes. Default: none. */
  readonly aedes?: AedesHooks;
  /** Redirects connecting clients to another server (0x9C or 0x9D). Default: no redirects. */
  readonly redirect?: RedirectHook;
  /** Called after authentication and before the session is accessed. 'deny' results in CONNACK 0x87. Default: none. */
  readonly onConnect?: (client: ClientIdentity, connect: ConnectRequest) => HookResult<Verdict | undefined>;
  /** Called after CONNACK is sent. Default: none. */
  readonly onConnected?: (client: ClientIdentity) => void;
  /** Called when the connection of an accepted client closes. Default: none. */
  readonly onDisconnected?: (client: ClientIdentity, end: ConnectionEnd) => void;
  /**
   * Called for each client PUBLISH, after the rewrite rules. Authorization then applies to the hook's result. The
   * payload is a view of the read buffer, so copy it if you keep it. The broker shares the payload and properties that
   * the hook receives or returns, so they must not change afterwards. Not called for wills or in-process publishes.
   * Default: none.
   */
  readonly onPublish?: (message: PublishPacket, client: ClientIdentity) => HookResult<PublishHookResult>;
  /**
   * Called for each filter of a SUBSCRIBE, before authorization. May change the filter, lower the QoS and set the
   * options. Default: none.
   */
  readonly onSubscribe?: (request: SubscriptionRequest, client: ClientIdentity) => HookResult<SubscribeHookResult>;
  /**
   * Called before each delivery or redelivery to a client, and must return synchronously. A 'drop' is counted in the
   * metrics. A drop, or a change of topic, payload, retain flag or properties, affects only this client. With this
   * hook, a message is encoded for each subscriber instead of once. `message.retain` is the publisher's flag, and
   * `delivery.retain` is the flag that the client receives. All receivers share the payload and properties, so return
   * new ones instead of changing them in place, and do not change those afterwards. The user properties that the broker
   * adds, such as a job's id, cannot be changed. Default: none.
   */
  readonly onDeliver?: (
    message: DeliveredMessage,
    client: ClientIdentity,
    delivery?: { readonly retain: boolean },
  ) => DeliverHookResult;
  /**
   * Called shortly after QoS 1 or 2 messages have left a queue undelivered. In a cluster, it is called on the node that
   * discarded them. Default: none.
   */
  readonly onDiscard?: (discard: Discard) => void;
}
