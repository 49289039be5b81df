import type { OutgoingMessage } from '../../protocol/outgoing-message.js';
import type { QoS } from '../../protocol/packets.js';
import type { ShareMember } from '../routing/share-strategy.js';
import type { GroupAssignment, OfferOutcome } from './delivery-interfaces.js';
import type { DeliveryStats } from './delivery-stats.js';
import type { CloseCause, RemoteWorker } from './session-connection-interface.js';

/** Describes an embedded worker of work(). It times its own jobs, and a job can end the process of its broker. */
export interface WorkerTraits {
  /** The epoch of that broker. */
  readonly epoch: number;
  readonly concurrency: number;
}

/** A member of a share group, as the dispatching broker sees it: a local Consumer, or one on a peer. */
export interface GroupMember extends ShareMember {
  readonly lifetime: 'transient' | 'durable';
  /** True while the client is connected to any broker, unless it is a worker that only finishes its jobs. */
  readonly isConnected: boolean;
  /** Distinguishes the connections of a remote member. */
  readonly connection?: number | undefined;
  /** Undefined for an MQTT client. */
  readonly worker?: WorkerTraits | undefined;
  mayRead?(topicName: string): boolean;
  /**
   * Offers a message to the member. Returns `refused` if the member has no capacity or no read permission, and the
   * group then tries another member. The assignment's owner gets no callback for a message sent at QoS 0.
   */
  take(assignment: GroupAssignment, stats: DeliveryStats): OfferOutcome;
  /** Called when the group's queue is nearly full (inflight-byte-limiter.ts). */
  expedite?(): void;
}

/** A member on this broker: an MQTT session or a worker of work(). */
export interface Consumer extends GroupMember {
  /** Undefined while the consumer is offline. */
  readonly channel: ConsumerChannel | undefined;
  /** The size of the largest packet that it takes, if that is known before a message is offered. */
  readonly packetBytesMax?: number | undefined;
  mayRead(topicName: string): boolean;
  /** Returns whether it is still in a group whose filter matches the message. */
  isMemberFor(message: OutgoingMessage): boolean;
  /** Ends the channel, which returns the unacknowledged messages. */
  evict(cause: CloseCause, text: string): void;
}

/** One period in which a consumer takes messages. For a session, that is a connection. */
export interface ConsumerChannel {
  /** The number of unacknowledged messages that the consumer accepts. */
  readonly receiveMaximum: number;
  /** Whether it takes no more messages. It may still acknowledge some. */
  readonly isLeaving: boolean;
  /** Whether acknowledgements may have arrived that the broker has not read. */
  readonly isBehind?: boolean;
  /** `awaitsMemory`: the broker holds back a large message until it has the memory to send it. */
  readonly writeBuffer?: { readonly awaitsMemory: boolean };
  /** Set before the unacknowledged messages are returned. */
  readonly closeCause?: CloseCause | undefined;
  /** The Reason String of the client's DISCONNECT. */
  readonly closeText?: string | undefined;
  readonly remoteWorker?: RemoteWorker | undefined;
}

/** Returns whether the member takes over the QoS 2 messages of this shared subscription. */
export const takesOver = ({ session, qos }: { readonly session: GroupMember; readonly qos: QoS }): boolean =>
  qos === 2 && session.lifetime === 'durable';

export const isConsumer = (member: GroupMember): member is Consumer => 'channel' in member;

/** The member that keeps the group of a declared queue. It acts as a persistent session that never connects. */
export const QUEUE_MEMBER: GroupMember = {
  clientId: '',
  lifetime: 'durable',
  isConnected: false,
  isLocal: false,
  canTakeMessage: false,
  inflightCount: 0,
  take: () => 'refused',
};
