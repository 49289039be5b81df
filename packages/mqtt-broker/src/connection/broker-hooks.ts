// Functions by which an embedding program may take part in the life of clients and messages. All are optional.
//
// A hook that throws, rejects, or does not answer within `limits.permissionTimeoutMs` refuses a connection or a
// subscription, and leaves a message unacknowledged, so that it is sent again. The failure is logged. A hook that
// answers without a promise keeps messages on the fast path; one that is not given costs nothing.

import type { AedesOptions } from 'aedes';
import type { Authenticator } from '../access/authenticator.js';
import type { Authorizer, ClientIdentity, Verdict } from '../access/authorizer.js';
import type { EnhancedAuthenticator } from '../access/enhanced-authenticator.js';
import type { DeliveredMessage, DeliveryChange } from '../delivery/local-message.js';
import type { PublishPacket, SubscriptionRequest, Will } from '../protocol/packets.js';
import type { RedirectHook } from './redirect.js';

/** The requests of a client in CONNECT, once it has proved who it is. */
export interface ConnectRequest {
  readonly cleanStart: boolean;
  /** Seconds; 0 is no check. */
  readonly keepAlive: number;
  readonly will: Will | undefined;
  /** User properties in order, with repeats; MQTT 5 only. */
  readonly userProperties: readonly (readonly [name: string, value: string])[];
}

/** `disconnect`: the client said good-bye. `lost`: everything else. */
export type ConnectionEnd = 'disconnect' | 'lost';

/** A message with what a hook makes of it; what is left out stays. QoS cannot change: the handshake has begun. */
export type MessageChange = Partial<Pick<PublishPacket, 'topicName' | 'payload' | 'retain' | 'properties'>>;

/** 'allow', or nothing, goes on; 'deny' refuses; an object goes on with the change. */
export type PublishAnswer = Verdict | MessageChange | undefined;
export type SubscribeAnswer = Verdict | Partial<SubscriptionRequest> | undefined;
/** 'send', or nothing, sends it; 'drop' keeps it from this client; an object is sent instead. */
export type DeliveryAnswer = 'send' | 'drop' | DeliveryChange | undefined;

type Maybe<Answer> = Answer | Promise<Answer>;

/** Handlers with the signatures of aedes 1.x. They allow or deny; those assigned to `broker.aedes` can also modify. */
export interface AedesHooks {
  /** Called before the authenticators. */
  readonly preConnect?: AedesOptions['preConnect'];
  /** Called for clients that no authenticator knows. */
  readonly authenticate?: AedesOptions['authenticate'];
  /** Called after the authorizer has allowed the message. The client is null for a will. */
  readonly authorizePublish?: AedesOptions['authorizePublish'];
  /** A subscription that it returns modified is denied. */
  readonly authorizeSubscribe?: AedesOptions['authorizeSubscribe'];
}

export interface BrokerHooks {
  /**
   * Authenticators in the order in which they are asked; the first that knows the client decides. Those of the options
   * are asked before them.
   */
  readonly authenticators?: readonly Authenticator[];
  /** Methods of enhanced authentication (AUTH), beside SCRAM-SHA-256; a method with that name takes its place. */
  readonly enhancedAuthenticators?: readonly EnhancedAuthenticator[];
  /**
   * Asked for every PUBLISH and topic filter, after the rule for reserved topics. Default: everything else is allowed.
   */
  readonly authorizer?: Authorizer;
  readonly aedes?: AedesHooks;
  /** Sends clients that connect to another server: 0x9C or 0x9D. Default: all clients stay. */
  readonly redirect?: RedirectHook;
  /** A client has proved who it is, and nothing of its session was touched yet. 'deny' is CONNACK 0x87. */
  readonly onConnect?: (client: ClientIdentity, connect: ConnectRequest) => Maybe<Verdict | undefined>;
  /** The client has its CONNACK. */
  readonly onConnected?: (client: ClientIdentity) => void;
  /** The connection of a client that had its CONNACK is over. */
  readonly onDisconnected?: (client: ClientIdentity, end: ConnectionEnd) => void;
  /**
   * A PUBLISH of a client, rewrite rules applied. Permission is asked afterwards, for what this makes of it. The
   * payload is a view of what was read: copy what you keep. Not called for wills and for what code in this process
   * publishes.
   */
  readonly onPublish?: (message: PublishPacket, client: ClientIdentity) => Maybe<PublishAnswer>;
  /**
   * One filter of a SUBSCRIBE, before permission is asked. A change may name another filter, lower the QoS and set the
   * options.
   */
  readonly onSubscribe?: (request: SubscriptionRequest, client: ClientIdentity) => Maybe<SubscribeAnswer>;
  /**
   * A message is about to be sent to a client; 'drop' keeps it from this one, and counts it, and a change of topic,
   * payload and retain is for this client alone. Called in the turn of the delivery, so there is no promise; a wide
   * fan-out is not encoded once for all. Called again for what is sent again. `message.retain` is the flag of the
   * publisher, and `delivery.retain` the one that the client receives.
   */
  readonly onDeliver?: (
    message: DeliveredMessage,
    client: ClientIdentity,
    delivery?: { readonly retain: boolean },
  ) => DeliveryAnswer;
}
