import type { ClientIdentity } from '../access/authorizer.js';
import type { ProtocolCheck } from '../limits/protocol-checks.js';
import type { StoredAt } from '../log/stored-at.js';
import type { PublishFrame } from '../protocol/publish-frame.js';
import type { ReasonCode } from '../protocol/reason-codes.js';
import type { ClientObserver } from './client-observer.js';
import type { DeliveredAs, DeliveredMessage } from './local-message.js';
import type { OutboundAliases } from './outbound-aliases.js';
import type { Outbox } from './outbox.js';

/** The live connection of a session, as the session sees it. */
export interface SessionPort extends ClientIdentity {
  /** How many QoS 1 and 2 messages may be unacknowledged towards the client. [MQTT-3.3.4-9] */
  readonly receiveMaximum: number;
  /** How many QoS 1 and 2 messages the client may have unacknowledged by us; the session counts. [MQTT-3.3.4-7] */
  readonly receiveMaximumOfServer: number;
  /** A larger packet is never sent, in bytes. [MQTT-3.1.2-24] */
  readonly maximumPacketSize: number;
  /** Undefined for a client that takes no topic aliases. [MQTT-3.1.2-27] */
  readonly aliases: OutboundAliases | undefined;
  /** Takes encoded packets, and writes them to the socket once per turn. */
  readonly outbox: Outbox;
  /** Whether a client that broke this rule of the protocol is still served; otherwise it is to be disconnected. */
  tolerates(check: ProtocolCheck): boolean;
  /**
   * Whether an embedding program lets a message go to this client, or what it makes of it; undefined when it does not
   * look at them.
   */
  maySend: ((message: DeliveredMessage, context: DeliveryContext) => boolean | DeliveredAs) | undefined;
  /** Set where a program follows this client. */
  observer?: ClientObserver | undefined;
  /**
   * Whether the client may read the topic of a message. Set while its subscriptions are asked for again, and while it
   * has one of which it may read only a part.
   */
  mayRead?: ((topicName: string) => boolean) | undefined;
  /** Set while somebody waits for the client to read: called once when all has left the socket, or the client has. */
  onceWritable?: (() => void) | undefined;
  /** Set while a message of QoS 2 waits for the session log: takes what is sent at QoS 0, to leave behind it. */
  lineUp?: ((frame: PublishFrame) => void) | undefined;
  /**
   * The socket holds more than its high-water mark, or the client is leaving: QoS 0 counts as a burst, QoS 1 and 2 wait
   * in the log, and messages of share groups go to other members.
   */
  readonly congested: boolean;
  /** The client has closed, or was closed; what it sent before may still be served. */
  readonly isLeaving: boolean;
  /** Whether the broker has not read all that the client sent: what waits may end with DISCONNECT. Default: no. */
  readonly isBehind?: boolean;
  /** Within so many seconds the client has to send something; 0: it need not. */
  readonly keepAliveSeconds?: number;
  /** Stops and restarts reading from the socket: how the engine pushes back on a publisher. */
  pauseReading(): void;
  resumeReading(): void;
  /** Sends DISCONNECT where the version has one, then closes. */
  disconnect(reason: ReasonCode, text?: string): void;
}

/** The circumstances of one delivery. */
export interface DeliveryContext {
  /** Undefined for a message that is not in the log. */
  readonly at: StoredAt | undefined;
  /** The RETAIN flag that the client receives. */
  readonly retain: boolean;
}
