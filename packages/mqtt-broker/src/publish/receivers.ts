// Reports which sessions would get a message, and which would not and why. It decides as the dispatcher does, and sends
// nothing.

import type { GroupMember } from '../delivery/group-member.js';
import { lowerQoS } from '../delivery/lower-qos.js';
import type { QoS } from '../protocol/packets.js';
import { mergeReceivers, type Receiver, receiverOf } from '../routing/receiver.js';
import type { SharedGroup } from '../routing/shared-group.js';
import type { Session } from '../session/session.js';
import type { SessionMatch } from '../session/session-index.js';

/** The parts of a message that decide about its receivers. */
export interface AskedMessage {
  readonly topicName: string;
  readonly qos: QoS;
  readonly payloadBytes: number;
  /** Empty for a message that no client publishes. */
  readonly publisherId: string;
}

/**
 * `got`: it is sent now. `away` and `behind`: it waits. Everything else: the client does not get it.
 *
 *   behind      the client has not acknowledged what it was sent before
 *   away        the client is not connected, and its session lives
 *   not kept    the client is not connected, and nothing waits at QoS 0
 *   slow        the client does not read from its socket, and its queue for QoS 0 is full
 *   queue full  as much waits for the client as may
 *   too large   the client has said that it takes no packet so large
 *   no local    the client has published the message itself, and asked not to get such
 *   revoked     the client has lost the right to read the topic
 *   nobody      no member of the shared subscription is there
 */
export type Fate =
  | 'got'
  | 'behind'
  | 'away'
  | 'not kept'
  | 'slow'
  | 'queue full'
  | 'too large'
  | 'no local'
  | 'revoked'
  | 'nobody';

export interface ReceiverReport {
  /** The client id; of a shared subscription that of the first member, if there is one. */
  readonly clientId: string;
  readonly fate: Fate;
  /** Messages that wait for it already. */
  readonly waiting: number;
  /** The share group of the receiver: one of this many members gets the message. */
  readonly group: { readonly name: string; readonly members: number } | undefined;
}

/** A subscription that more than these have is looked at as far as they go: those who are here come first. */
const LOOKED_AT_MAX = 10_000;

export interface ReceiversReport {
  readonly receivers: readonly ReceiverReport[];
  /** How many receivers were not looked at. */
  readonly more: number;
}

/** `groups`: those whose messages are handed out here. */
export function reportReceivers(
  message: AskedMessage,
  match: SessionMatch,
  groups: SessionMatch['groups'],
  lookedAtMax = LOOKED_AT_MAX,
): ReceiversReport {
  const all = match.subscribers.reduce((sum, { size }) => sum + size, 0);
  const isMany = all > lookedAtMax;
  const found = isMany ? match.receivers.slice(0, lookedAtMax) : allReceivers(match);
  const receivers = found.map((receiver) => ({
    clientId: receiver.session.clientId,
    fate: fateOf(message, receiver),
    waiting: receiver.session.delivery.waiting.messages,
    group: undefined,
  }));
  return { receivers: [...receivers, ...groups.map(groupReport)], more: isMany ? all - found.length : 0 };
}

/** All receivers, also those that are away: where there are many, a match lists only those that are here. */
function allReceivers(match: SessionMatch): readonly Receiver<Session>[] {
  return mergeReceivers(match.subscribers.map((subscribers) => Array.from(subscribers.values(), receiverOf)));
}

/** The least that a PUBLISH of MQTT 5 has beside topic and payload: only those clients set a maximum. */
const HEAD_BYTES = 5;

export function fateOf(message: AskedMessage, receiver: Receiver<Session>): Fate {
  const { session } = receiver;
  const terms = session.clientId === message.publisherId ? receiver.toPublisher : receiver;
  if (terms === undefined) return 'no local';
  const port = session.openPort;
  if (port?.mayRead?.(message.topicName) === false) return 'revoked';
  const packetBytes = message.payloadBytes + message.topicName.length + HEAD_BYTES; // it may be a few bytes more
  if (port !== undefined && packetBytes > port.maximumPacketSize) return 'too large';
  if (lowerQoS(message.qos, terms.qos) === 0) {
    if (port === undefined) return 'not kept';
    return port.isLeaving || port.outbox.burstRefusal !== undefined ? 'slow' : 'got';
  }
  if (port === undefined) return session.lifetime === 'durable' ? 'away' : 'not kept';
  if (session.delivery.room > 0) return 'got';
  return session.delivery.waiting.isFull ? 'queue full' : 'behind';
}

function groupReport({ group, filter, members }: SharedGroup<GroupMember>): ReceiverReport {
  const ready =
    members.find(({ session }) => session.canTakeMessage) ?? members.find(({ session }) => session.isConnected);
  const isKept = members.some(({ session, qos }) => qos > 0 && session.lifetime === 'durable');
  const [first] = members;
  const absent = isKept ? 'away' : 'nobody';
  return {
    clientId: (ready ?? first)?.session.clientId ?? '',
    fate: ready === undefined ? absent : ready.session.canTakeMessage ? 'got' : 'behind',
    waiting: 0,
    group: { name: `$share/${group}/${filter}`, members: members.length },
  };
}

/** Receivers that are named; more are counted. */
const NAMED_MAX = 10;

/** Names the receivers of this broker, and the other nodes whose brokers give the message to clients of theirs. */
export function receiversInWords({ receivers, more }: ReceiversReport, otherNodes: readonly number[]): string {
  const nodes = otherNodes.map((node) => `clients of node ${node}`);
  if (receivers.length + nodes.length === 0) return 'nobody has subscribed to it';
  const named = receivers
    .slice(0, NAMED_MAX)
    .map(({ clientId, fate, group }) => `${group?.name ?? clientId} (${fate})`);
  const left = more + receivers.length - named.length;
  return `for ${[...named, ...(left > 0 ? [`${left} more`] : []), ...nodes].join(', ')}`;
}
