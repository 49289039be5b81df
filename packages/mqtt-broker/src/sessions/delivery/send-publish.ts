// Writes a PUBLISH to one client. Shared by all delivery paths.

import { assert } from '@robustmq/stdx/assert';
import { type FrameShape, fits, type OutgoingMessage } from '../../protocol/outgoing-message.js';
import type { QoS } from '../../protocol/packets.js';
import { originOf, type PublishFrame } from '../../protocol/publish-frame.js';
import type { StoredAt } from '../../storage/log/message-position.js';
import type { Assignment, Exclusion, GroupAssignment, OfferOutcome, SubscriptionGrant } from './delivery-interfaces.js';
import type { DeliveryStats } from './delivery-stats.js';
import { lowerQoS } from './effective-qos.js';
import type { SessionPort } from './session-connection-interface.js';

/** A message and its delivery options for one client. */
export interface Sending {
  readonly message: OutgoingMessage;
  readonly terms: SubscriptionGrant;
  /** Undefined for a message that is not in the log. */
  readonly at?: StoredAt | undefined;
  readonly assignment?: Assignment | undefined;
}

/** Starts the QoS 1 and 2 handshakes of outbound messages. */
export interface Handshakes<Sent extends Sending> {
  /**
   * Returns the packet id with which the caller must write the frame, or 0 if the implementation writes the frame
   * itself.
   */
  beginHandshake(sending: Sent, qos: 1 | 2, frame: PublishFrame): number;
}

/** `withheld`: a hook or an access rule keeps the message from this client. */
export type SendOutcome = 'sent' | Exclusion;

/**
 * Sends a message if the client may read it. The message is counted as dropped if the application's hook blocks it, if
 * it exceeds the client's Maximum Packet Size, or if it cannot be encoded. `handshakes` is required for QoS 1 and 2.
 */
export function sendPublish<Sent extends Sending>(
  port: SessionPort,
  sending: Sent,
  stats: DeliveryStats,
  handshakes?: Handshakes<Sent>,
): SendOutcome {
  const { terms } = sending;
  let message = hasDeliveryChecks(port) ? applyDeliveryChecks(port, sending, stats) : sending.message;
  if (message === undefined) return 'withheld';
  const qos = lowerQoS(message.qos, terms.qos);
  const lineUp = qos === 0 ? port.lineUp : undefined;
  if (lineUp !== undefined) message.own(); // the frame outlives this tick
  const shape = shapeFor(port, { message, terms }, qos);
  let frame = message.frame(shape);
  if (!fits(frame, port.maximumPacketSize)) {
    message = message.withoutOrigin();
    frame = message.frame(shape);
  }
  if (!fits(frame, port.maximumPacketSize)) {
    const isForGroup = sending.assignment?.kind === 'group';
    stats.onTooLarge(frame, { client: port.clientId, topic: message.topicName, qos, isForGroup });
    return 'tooLarge';
  }
  stats.onDelivered(message.payload.length);
  if (stats.traces.isOn) traceSent(port, message, shape, stats);
  if (lineUp !== undefined) {
    lineUp(frame, originOf(message, shape)); // without a topic alias, which could be overtaken
    return 'sent';
  }
  let packetId = 0;
  if (qos !== 0) {
    assert(handshakes, 'QoS 1 and 2 need a handshake');
    packetId = handshakes.beginHandshake(sending, qos, frame);
    if (packetId === 0) return 'sent';
    port.observer?.onSent(message, packetId);
  }
  const aliased = port.aliases?.frameOf(message, shape, port.maximumPacketSize);
  port.writeBuffer.writeFrame(aliased ?? frame, packetId);
  return 'sent';
}

/** Settles an assignment whose message was not sent, unless another member of its group can get it. */
export function outcomeOf({ kind, owner, at }: Assignment, outcome: SendOutcome): OfferOutcome {
  if (outcome !== 'sent' && kind === 'group') return outcome;
  if (outcome !== 'sent') owner.settled(at);
  return 'taken';
}

/** A separate function, so that sendPublish() stays short enough for V8 to inline. */
function traceSent(
  port: SessionPort,
  { topicName, payload }: OutgoingMessage,
  { qos, retain }: FrameShape,
  { traces }: DeliveryStats,
): void {
  traces.publish(port, 'out', { topicName, payload, qos, retain });
}

/** Returns whether each message for this client must pass a hook or a permission check. */
export function hasDeliveryChecks({ maySend, mayRead }: SessionPort): boolean {
  return maySend !== undefined || mayRead !== undefined;
}

/** Applies the delivery hook and the permission check. Returns undefined if either blocks the message. */
function applyDeliveryChecks(port: SessionPort, sending: Sending, stats: DeliveryStats): OutgoingMessage | undefined {
  const changed = applyDeliveryHook(port, sending, stats);
  const { message, terms, assignment } = sending;
  const isAcknowledged = lowerQoS(message.qos, terms.qos) > 0;
  if (port.mayRead?.(message.topicName) === false) {
    if (isAcknowledged && assignment === undefined && port.isSuspended?.(message.topicName))
      stats.onSuspended(port.clientId, message.topicName);
    return undefined;
  }
  // A share group records its own discards, because another member may still get the message.
  if (changed === undefined && isAcknowledged && assignment?.kind !== 'group')
    stats.discards.record({ queue: port.clientId, cause: 'hook' });
  return changed;
}

/** Applies the application's delivery hook. Returns undefined if the hook blocks the message. */
export function applyDeliveryHook(
  { maySend, clientId }: SessionPort,
  { message, terms, at }: Sending,
  stats: DeliveryStats,
): OutgoingMessage | undefined {
  const answer = maySend?.(message, { at, retain: message.retain && terms.retainAsPublished }) ?? true;
  if (answer === true) return message;
  if (answer !== false) return message.changed(answer);
  stats.drop('hook', { client: clientId, topic: message.topicName });
  return undefined;
}

/** Sends a message at QoS 0 for a caller that can retry. Returns `refused` if the client is offline or congested. */
export function sendQoS0(
  port: SessionPort | undefined,
  sending: Sending & Pick<GroupAssignment, 'isBurst'>,
  stats: DeliveryStats,
): OfferOutcome {
  if (port === undefined) return 'refused';
  if (port.congested && !(sending.isBurst === true && admitsBurst(port, sending.message))) return 'refused';
  return sendPublish(port, sending, stats) === 'withheld' ? 'withheld' : 'taken';
}

/** Returns whether a congested port accepts a QoS 0 message under its burst allowance. */
function admitsBurst(port: SessionPort, message: OutgoingMessage): boolean {
  return !port.isLeaving && port.writeBuffer.admitsBurst(message.heldBytes);
}

/** Sends a message at QoS 0. A congested port queues the message within its burst allowance, and otherwise drops it. */
export function sendOrDrop(port: SessionPort, sending: Sending, stats: DeliveryStats): void {
  const { message } = sending;
  if (!port.writeBuffer.acceptsVolatile(message))
    stats.onCongested('node_queue', { client: port.clientId, topic: message.topicName }, message.retain);
  else if (!port.congested || admitsBurst(port, message)) sendPublish(port, sending, stats);
  else if (!port.isLeaving)
    stats.onCongested(
      port.writeBuffer.burstRefusal,
      { client: port.clientId, topic: message.topicName },
      message.retain,
    );
}

export function shapeFor(port: SessionPort, { message, terms }: Sending, qos: QoS): FrameShape {
  const identifiers = identifiersFor(port, terms);
  return { version: port.version, qos, retain: message.retain && terms.retainAsPublished, identifiers };
}

/** A client that would drop a message with several identifiers gets none, and so dispatches it by its topic. */
export function identifiersFor(port: SessionPort, terms: SubscriptionGrant): readonly number[] | undefined {
  const identifiers = port.version === 5 ? terms.subscriptionIdentifiers : undefined;
  return identifiers !== undefined && identifiers.length > 1 && port.takesSingleIdentifier ? undefined : identifiers;
}
