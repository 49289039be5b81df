// Converts the deliveries of a source session to what this broker will send, and to the handshakes that it will finish.

import type { QoS } from '../../protocol/packets.js';
import type { SourceDelivery } from './import-source.js';
import { EXPIRED, type SourceMessages } from './source-messages.js';

export interface QueueEntry {
  readonly message: number;
  readonly qos: QoS;
  readonly retain: boolean;
  readonly identifiers: readonly number[];
  /** Set if the message is in flight. */
  readonly packetId: number | undefined;
}

export interface SessionQueue {
  readonly entries: QueueEntry[];
  /** Packet ids for which only PUBREL remains to be sent. */
  readonly released: number[];
  /** Unreleased QoS 2 messages of the client by packet id. Undefined stands for a message that is skipped. */
  readonly inbound: Map<number, number | undefined>;
}

export interface QueueDeps {
  readonly messages: Pick<SourceMessages, 'problem'>;
  readonly onSkipped: (why: string) => void;
}

export function queueOf(deliveries: readonly SourceDelivery[], { messages, onSkipped }: QueueDeps): SessionQueue {
  const queue: SessionQueue = { entries: [], released: [], inbound: new Map() };
  for (const { stage, message, packetId } of deliveries) {
    if (stage !== 'inbound') continue;
    const problem = messages.problem(message);
    if (problem !== undefined) onSkipped(problem);
    queue.inbound.set(packetId, problem === undefined ? message : undefined);
  }
  const packetIds = new Set<number>();
  /** Returns false for a packet id that is already in flight. */
  const claim = (packetId: number) => packetIds.size < packetIds.add(packetId).size;
  for (const copies of groupByMessage(deliveries)) {
    const { message } = copies[0];
    const qos = Math.max(...copies.map((copy) => copy.qos)) as QoS; // one of them
    const sent = copies.find((copy) => copy.stage === 'sent' && copy.qos === qos && claim(copy.packetId));
    const found = messages.problem(message);
    const problem = found === EXPIRED && sent !== undefined ? undefined : found; // [MQTT-4.3.3-7]
    const isReceived = copies.some(({ stage }) => stage === 'released');
    const isQueued = message !== undefined && problem === undefined && !isReceived;
    if (isQueued) {
      const identifiers = copies.flatMap(({ identifier }) => identifier ?? []);
      const retain = copies.some((copy) => copy.retain);
      queue.entries.push({ message, qos, retain, identifiers, packetId: sent?.packetId });
    } else if (problem !== undefined && !isReceived) onSkipped(problem);
    // Without PUBREL, the client would take the next message with this packet id for a duplicate.
    for (const copy of copies)
      if (copy.qos === 2 && copy.stage !== 'queued' && (copy === sent ? !isQueued : claim(copy.packetId)))
        queue.released.push(copy.packetId);
  }
  return queue;
}

/** Maximum copies of a message in one group. In practice, far fewer filters overlap. */
const COPIES_MAX = 1024;

/** A broker may queue a message once for each overlapping subscription. These copies are adjacent. */
function* groupByMessage(deliveries: readonly SourceDelivery[]): Generator<[SourceDelivery, ...SourceDelivery[]]> {
  let copies: [SourceDelivery, ...SourceDelivery[]] | undefined;
  for (const delivery of deliveries) {
    if (delivery.stage === 'inbound') continue;
    const { message } = delivery;
    if (message !== undefined && copies?.[0].message === message && copies.length < COPIES_MAX) copies.push(delivery);
    else {
      if (copies !== undefined) yield copies;
      copies = [delivery];
    }
  }
  if (copies !== undefined) yield copies;
}
