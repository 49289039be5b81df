// The seam between a connection (bytes of one socket) and the engine (what MQTT means).
//
// The connection knows sockets, frames and flow of bytes; the engine knows sessions, subscriptions,
// messages and storage. Neither reaches behind this file.
//
// One object, the SessionLink, joins the two, and each side sees of it what it needs:
//   Connection → LinkToSession → SessionLink → SessionPort → Connection
// To publish/ and session/ the same SessionLink is a LinkToClient, to delivery/ a DeliveryLink and a HeldPublisher.
//
// The parts of the engine and their work:
//   - The connection resolves inbound topic aliases, checks sizes and rates, and asks for permission (which may
//     take time: it calls the link in the order of the packets all the same). What it refuses it still
//     hands over, with the reason: the answer must take its place in the order of acks. [MQTT-4.6.0-2]
//   - The engine writes every answer and every delivery to the port's outbox, in the order they are due.

import type { ConnectTicket } from '../cluster/session-questions.js';
import type { ToldReadings } from '../cluster/told-readings.js';
import type { SessionPort } from '../delivery/client-port.js';
import type { ListenedTo, LocalMessage, MessageListener } from '../delivery/local-message.js';
import type { BacklogKinds } from '../limits/backlog.js';
import type {
  ConnectPacket,
  PublishPacket,
  SubscribePacket,
  SubscriptionRequest,
  UnsubscribePacket,
} from '../protocol/packets.js';
import type { ReasonCode } from '../protocol/reason-codes.js';
import type { AckNumbers } from '../publish/ack-waits.js';
import type { ConsumeOptions, StreamMessage } from '../streams/stream-consumers.js';

export interface AttachRequest {
  readonly port: SessionPort;
  /** The CONNECT as decoded; the client id in it is final (assigned where the client sent none). */
  readonly connect: ConnectPacket;
  /** Granted by the connection within the configured maximum, in seconds; 0 ends with the connection. */
  readonly sessionExpirySeconds: number;
  /** The ticket of this CONNECT. */
  readonly ticket: ConnectTicket;
  /**
   * Whether the connection still needs an answer. Also true when the client has closed it, while packets behind its
   * CONNECT are to be served.
   */
  readonly isWaiting: () => boolean;
}

export interface AttachOutcome {
  readonly sessionPresent: boolean;
  readonly link: LinkToSession;
}

export type DetachReason =
  /** A DISCONNECT packet: the will is discarded unless it says 0x04. [MQTT-3.14.4-3] */
  | { readonly kind: 'disconnect'; readonly keepsWill: 'yes' | 'no'; readonly sessionExpirySeconds: number | undefined }
  /**
   * The connection ended in another way: the socket ended, keep-alive ran out, a protocol error, the server closes. The
   * will is due.
   */
  | { readonly kind: 'lost'; readonly cause: string };

export const GONE_BEFORE_CONNACK = {
  kind: 'lost',
  cause: 'the connection ended before CONNACK',
} as const satisfies DetachReason;

/** The packet id of a SUBSCRIBE or UNSUBSCRIBE that no client has sent: it is not answered. */
export const NO_PACKET = 0;

/** Findings of the connection about a PUBLISH; nothing for most. */
export interface PublishTerms {
  /** The message goes nowhere, and only the ack says so. */
  readonly refusal?: ReasonCode;
  /** The message is published when so many seconds have passed; 0 is now. */
  readonly delaySeconds?: number;
}

/**
 * The link of a session as its connection calls it. All answers (PUBACK, SUBACK, …) go to the port's outbox, in
 * the order the protocol asks for; a refusal that ends the connection goes through port.disconnect().
 */
export interface LinkToSession {
  /** To be called once CONNACK is in the outbox: resends what is in flight, then delivers. */
  start(): void;
  /**
   * The packet's payload may be a view of the read chunk: the session copies what it keeps. The topic name is
   * the final one, never empty.
   */
  onPublish(packet: PublishPacket, terms?: PublishTerms): void;
  onPuback(packetId: number, reason: ReasonCode): void;
  onPubrec(packetId: number, reason: ReasonCode): void;
  onPubrel(packetId: number, reason: ReasonCode): void;
  onPubcomp(packetId: number, reason: ReasonCode): void;
  /** `refusals[i]` refuses the i-th filter; undefined, or no list, permits it. There is no SUBACK to NO_PACKET. */
  onSubscribe(packet: SubscribePacket, refusals?: readonly (ReasonCode | undefined)[]): void;
  /** The subscriptions that the session has. */
  subscriptions?(): readonly SubscriptionRequest[];
  /** A packet id of NO_PACKET gets no UNSUBACK. */
  onUnsubscribe(packet: UnsubscribePacket): void;
  /**
   * Sends a message to this client alone, whatever it is subscribed to. Of QoS 1 and 2 it is sent again until the
   * client has it, and is not stored. Nothing is sent before start().
   */
  send(message: LocalMessage): void;
  /** The outbox has drained below its mark: deliveries that waited go on. */
  onWritable(): void;
  /** The client has closed: what it sent before is still served, and nothing more is sent to it. */
  onLeaving(): void;
  /** Whether a large message is on its way to other brokers, and published then. */
  readonly isPublishing: boolean;
  /**
   * The connection is to end: a large message on its way to other brokers is published now, and what the client sent
   * behind it is read. No later one waits.
   */
  publishNow(): void;
  /** The connection is gone; the session lives on for its expiry interval. Resolves when that is kept. */
  detach(reason: DetachReason): Promise<void>;
}

/** Numbers of the engine, read at every scrape of the metrics. */
export interface EngineStats {
  readonly sessions: number;
  readonly sessionsOnline: number;
  /** The most there were at one time. */
  readonly sessionsOnlineMost: number;
  /** Sessions that ended because their client was away for too long. */
  readonly sessionsExpired: number;
  readonly subscriptions: number;
  /** How many of the subscriptions share their messages with others. */
  readonly sharedSubscriptions: number;
  /** Replay subscriptions. */
  readonly replays: number;
  readonly messagesReplayed: number;
  readonly retainedMessages: number;
  readonly retainedBytes: number;
  readonly delayedMessages: number;
  readonly delayedBytes: number;
  readonly delayedFired: number;
  /** Bytes that wait in memory for clients without a durable session. */
  readonly queuedBytes: number;
  /** How often a publisher was not read from for a while, by why. */
  readonly publishersHeld: Readonly<Record<keyof BacklogKinds, number>>;
  readonly messagesReceived: number;
  /** `messagesReceived` without the readings that the broker itself publishes under $SYS. */
  readonly messagesFromClients: number;
  /** Bytes of payload received from clients. */
  readonly payloadBytesReceived: number;
  readonly messagesDelivered: number;
  /** Payload bytes of `messagesDelivered`. */
  readonly payloadBytesDelivered: number;
  readonly messagesStored: number;
  /** Damaged ranges of messages, and unreadable sessions, that no operator has confirmed. */
  readonly lossesUnconfirmed: number;
  /** Messages that wait in the log for sessions, and those that streams keep. */
  readonly messagesKept: number;
  /** Payload bytes of `messagesKept`, estimated by the mean size of what was stored since the start. */
  readonly messageBytesKept: number;
  /** How messages of QoS 1 and 2 were answered, and how long that took. */
  readonly acks: AckNumbers;
  /** Messages that did not reach a session with a matching subscription, by reason. */
  readonly messagesDropped: Readonly<
    Record<'congested' | 'queueFull' | 'tooLarge' | 'expired' | 'hook' | 'revoked', number>
  >;
}

/** The brokers of a cluster, by node. */
export interface ServingTogether {
  /** The node of this broker. */
  readonly here: number;
  /** The nodes of all brokers, this one included. */
  readonly nodes: readonly number[];
  /** Brokers of `nodes` that this broker does not hear. */
  readonly silent: readonly number[];
  /** Brokers of `nodes` that take no clients. */
  readonly drained: readonly number[];
  /** Brokers whose clocks differ from this one's by more than 10 seconds; absent if there is none. */
  readonly skewed?: readonly { readonly node: number; readonly aheadMs: number }[];
}

/** Numbers of a broker that serves beside others. */
export interface ClusterNumbers {
  readonly peers: readonly {
    readonly node: number;
    readonly isHeard: boolean;
    /** The other broker has reported a problem, so that others serve clients better. */
    readonly isImpaired: boolean;
    readonly unconfirmedBytes: number;
  }[];
  readonly messagesSent: number;
  readonly messagesReceived: number;
  /** Sessions that were given to another broker, taken from one, and taken over from one that had ended. */
  readonly sessions: Readonly<Record<'given' | 'taken' | 'adopted', number>>;
  /** Messages, subscriptions and CONNECTs whose answers wait for other brokers now. */
  readonly waiting: Readonly<Record<'messages' | 'filters' | 'sessions', number>>;
}

/** The engine as connections see it. */
export interface SessionEngine {
  /**
   * To be called when a CONNECT has come, and not after its login, which may take longer than that of a later CONNECT.
   */
  drawTicket(): ConnectTicket;
  /**
   * Claims the client id: takes the session over from a live connection (which gets 0x8E [MQTT-3.1.4-3]),
   * resumes or replaces the stored one. Resolves when CONNACK may be sent. Errors: CONNECTION_CLOSED when a later
   * CONNECT of the client id was let in before.
   */
  attach(request: AttachRequest): Promise<AttachOutcome>;
  /** Resolves when a QoS 1 or 2 message is as safe as its durable subscribers need it; at once for QoS 0. */
  publish(message: LocalMessage): Promise<void>;
  /** Every message that matches, as published; returns the way to stop. No retained messages. */
  subscribe(topicFilter: string, listener: MessageListener, from?: ListenedTo): () => void;
  /** Yields the messages that a stream holds, and then those that are published: streams/stream-consumers.ts. */
  consume(topicFilter: string, options?: ConsumeOptions): AsyncGenerator<StreamMessage, void, void>;
  /** Withdraws the subscriptions that the policy denies clients that are here. Others are asked for when they come. */
  recheckSubscriptions(): void;
  readonly stats: EngineStats;
  /** The brokers that serve beside this one; undefined when it is alone. */
  readonly cluster: ServingTogether | undefined;
  readonly clusterNumbers: ClusterNumbers | undefined;
  /** Readings that the brokers of a cluster take of themselves; undefined when this one is alone. */
  readonly readings: Pick<ToldReadings, 'node' | 'tell' | 'ofOthers'> | undefined;
  /** Tells the others whether clients may come to this broker. */
  takeClients(answer: 'yes' | 'no'): void;
  /**
   * Keeps what is to be kept (cursors, sessions) and ends. Connections are closed first: a session that is
   * still attached is treated as lost.
   */
  close(): Promise<void>;
}
