// Writes a PUBLISH to one client, whichever kind of delivery brought the message.

import { assert } from '@robustmq/stdx/assert';
import type { StoredAt } from '../log/stored-at.js';
import type { FrameShape, OutgoingMessage } from '../protocol/outgoing-message.js';
import type { QoS } from '../protocol/packets.js';
import type { PublishFrame } from '../protocol/publish-frame.js';
import type { SessionPort } from './client-port.js';
import type { DeliveryStats } from './delivery-stats.js';
import { lowerQoS } from './lower-qos.js';
import type { Assignment, SubscriptionTerms } from './session-delivery.js';

/** A message for one client, and how its subscriptions want it. */
export interface Sending {
  readonly message: OutgoingMessage;
  readonly terms: SubscriptionTerms;
  /** Undefined for a message that is not in the log. */
  readonly at?: StoredAt | undefined;
}

/** Handshakes of messages that a client has to acknowledge. */
export interface Handshakes<Sent extends Sending> {
  /** Returns the packet id to write the frame with now, or 0 when it is written by the handshake itself. */
  beginHandshake(sending: Sent, qos: 1 | 2, frame: PublishFrame): number;
}

/**
 * Sends a message, unless the client may not read it. What the embedding program keeps from the client, and what is
 * larger than the client takes, is counted as dropped. `handshakes` are needed for QoS 1 and 2.
 */
export function sendPublish<Sent extends Sending>(
  port: SessionPort,
  sending: Sent,
  stats: DeliveryStats,
  handshakes?: Handshakes<Sent>,
): 'sent' | 'dropped' {
  const { terms } = sending;
  const message = isAsked(port) ? asAllowed(port, sending, stats) : sending.message;
  if (message === undefined) return 'dropped';
  const qos = lowerQoS(message.qos, terms.qos);
  const lineUp = qos === 0 ? port.lineUp : undefined;
  if (lineUp !== undefined) message.own(); // its frame outlives the turn
  const shape = shapeFor(port, { message, terms }, qos);
  const frame = message.frame(shape);
  if (frame.bytes > port.maximumPacketSize) {
    stats.drop('tooLarge', { client: port.clientId, topic: message.topicName }); // [MQTT-3.1.2-25]
    return 'dropped';
  }
  stats.onDelivered(message.payload.length);
  if (stats.traces.isOn) traceSent(port, message, shape, stats);
  if (lineUp !== undefined) {
    lineUp(frame); // as it is: an alias must not be overtaken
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
  port.outbox.writeFrame(aliased ?? frame, packetId);
  return 'sent';
}

/** Apart from sendPublish(), which V8 puts into its callers as long as it is short. */
function traceSent(
  port: SessionPort,
  { topicName, payload }: OutgoingMessage,
  { qos, retain }: FrameShape,
  { traces }: DeliveryStats,
): void {
  traces.publish(port, 'out', { topicName, payload, qos, retain });
}

/** Whether a hook or the rights decide for each message if it may go to this client. */
export function isAsked({ maySend, mayRead }: SessionPort): boolean {
  return maySend !== undefined || mayRead !== undefined;
}

/** The message as the client may have it; undefined where the embedding program or the client's rights keep it back. */
function asAllowed(port: SessionPort, sending: Sending, stats: DeliveryStats): OutgoingMessage | undefined {
  const changed = asChanged(port, sending, stats);
  return port.mayRead?.(sending.message.topicName) === false ? undefined : changed;
}

/** The message as the embedding program changes it for this client; undefined where the program keeps it back. */
export function asChanged(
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

/** Sends at QoS 0 what may wait instead: `refused` while the client has no connection or does not read. */
export function sendQoS0(
  port: SessionPort | undefined,
  sending: Sending & Pick<Assignment, 'isBurst'>,
  stats: DeliveryStats,
): 'taken' | 'refused' {
  if (port === undefined) return 'refused';
  if (port.congested && !(sending.isBurst === true && admitsBurst(port, sending.message))) return 'refused';
  sendPublish(port, sending, stats);
  return 'taken';
}

/** Whether a message of QoS 0 that cannot wait elsewhere may be sent to a port that is congested. */
function admitsBurst(port: SessionPort, message: OutgoingMessage): boolean {
  return !port.isLeaving && port.outbox.admitsBurst(message.heldBytes);
}

/** Sends at QoS 0 what cannot wait elsewhere: it is queued in a burst, and dropped beyond that. */
export function sendOrDrop(port: SessionPort, sending: Sending, stats: DeliveryStats): void {
  if (!port.congested || admitsBurst(port, sending.message)) sendPublish(port, sending, stats);
  else if (!port.isLeaving)
    stats.onCongested(port.outbox.burstRefusal, { client: port.clientId, topic: sending.message.topicName });
}

export function shapeFor({ version }: SessionPort, { message, terms }: Sending, qos: QoS): FrameShape {
  const identifiers = version === 5 ? terms.subscriptionIdentifiers : undefined;
  return { version, qos, retain: message.retain && terms.retainAsPublished, identifiers };
}
