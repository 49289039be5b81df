// Handles a retransmitted QoS 2 packet without publishing its message a second time. [MQTT-4.3.3-10]
//
// For a `restored` packet, two steps may be missing. The message may not have been retained, and the broker that stored
// it may have stopped before forwarding it. Both steps are repeated before the acknowledgement. If either fails, the
// client is disconnected.

import { assert } from '@robustmq/stdx/assert';
import type { Clock } from '@robustmq/stdx/clock';
import { type Offset, type ShardId, type ShardStorage, StorageError } from '@robustmq/storage-adapter';
import { isErased, type Message } from '../../protocol/message.js';
import type { OutgoingMessage } from '../../protocol/outgoing-message.js';
import type { PublishPacket } from '../../protocol/packets.js';
import { ReasonCode } from '../../protocol/reason-codes.js';
import { DELAYED_SHARD } from '../../sessions/delivery/delivery-interfaces.js';
import type { PendingAck } from '../../sessions/delivery/pending-ack.js';
import { NO_POSITION } from '../../sessions/delivery/qos2-log-position-codec.js';
import type { IncomingPacket } from '../../sessions/state/incoming-packets.js';
import type { LinkToClient } from '../../sessions/state/session.js';
import type { StoredAt } from '../../storage/log/message-position.js';
import { closeTextOf, refusalOf } from '../../storage/log/storage-reason-code.js';
import { StoredMessage } from '../../storage/log/stored-message.js';
import type { RetainedStore } from '../retained/store/retained-store.js';
import { PendingPublish } from './pending-publish.js';
import { messageOf, type PublishPath } from './publish-path.js';

export interface DuplicateQos2PublishDeps extends RetainedDuplicateDeps {
  readonly clock: Clock;
  readonly publishPath: PublishPath;
}

/** A write of the retained message, or a repeated dispatch. */
type Step = Promise<void> | ReturnType<PublishPath['redispatch']>;

export class DuplicateQos2Publish {
  readonly #deps: DuplicateQos2PublishDeps;

  constructor(deps: DuplicateQos2PublishDeps) {
    this.#deps = deps;
  }

  /** Handles a retransmission. `known` is the state left by the first transmission. */
  receive(link: LinkToClient, packet: PublishPacket, known: IncomingPacket): void {
    assert(packet.qos === 2, 'only a QoS 2 packet can be a retransmission');
    const retainedWrite = this.#retainAgain(link, packet);
    if (retainedWrite !== undefined) link.acks.countWrite(retainedWrite);
    if (known.kind === 'storing') {
      if (retainedWrite !== undefined && known.ack instanceof PendingPublish)
        this.#deps.publishPath.ackWaits.waitFor(known.ack, retainedWrite);
      return; // its acknowledgement is already pending
    }
    const steps: Step[] = retainedWrite === undefined ? [] : [retainedWrite];
    if (known.kind === 'restored' && isOfMessages(known.at))
      steps.push(
        ...this.#finish(link, packet, { at: known.at, isRetained: !packet.retain || retainedWrite !== undefined }),
      );
    const mayAwaitPeer = known.kind === 'received' && known.hasUnreachedPeer;
    if (steps.length === 0 && !mayAwaitPeer) {
      link.acks.acknowledge(packet.packetId, 2, ReasonCode.success);
      return;
    }
    const ack: PendingAck = { packetId: packet.packetId, qos: 2, answer: undefined, acks: link.acks };
    link.acks.push(ack);
    const finished = Promise.all(steps);
    link.acks.countWrite(finished);
    finished.then(
      (done) => {
        const now = link.session.incoming.get(packet.packetId);
        const hasUnreachedPeer = done.some((outcome) => outcome?.hasUnreachedPeer);
        if (now?.kind === 'restored')
          link.session.incoming.set(packet.packetId, { ...now, kind: 'received', hasUnreachedPeer });
        const late = this.#deps.publishPath.forwarding.lateOutcomeOf(packet.topicName);
        if (late !== undefined) link.acks.awaitPeer(ack, late);
        ack.answer = ReasonCode.success;
        link.acks.release();
      },
      (error: unknown) => {
        const refusal = refusalOf(error);
        link.acks.disconnect(refusal.reason, closeTextOf(refusal));
      },
    );
  }

  /** Completes the steps that the first transmission may have left unfinished. */
  #finish(
    link: LinkToClient,
    packet: PublishPacket,
    { at, isRetained }: { readonly at: StoredAt; readonly isRetained: boolean },
  ): Step[] {
    const { publishPath } = this.#deps;
    const message = this.#rebuildMessage(link, packet, at.publishedAtMs);
    const position = { ...at, id: publishPath.log.idOf(at.shard) };
    return [
      ...(isRetained ? [] : [retainDuplicate(this.#deps, message, position)]),
      publishPath.redispatch(message, at),
    ];
  }

  /**
   * Retains a retransmitted message again if an older message has replaced it. Returns undefined if nothing needs to be
   * done.
   *
   * Example: a client publishes A and then B to one topic, and only B is stored. The client retransmits both in the
   * original order [MQTT-4.6.0-1]. A is now stored and replaces B as the retained message. When the duplicate of B
   * arrives, B must be retained again.
   */
  #retainAgain(link: LinkToClient, packet: PublishPacket): Promise<void> | undefined {
    const { retained } = this.#deps;
    if (!packet.retain || !retained.isRetransmissionBy(packet.topicName, link.session.clientId)) return undefined;
    const message = this.#rebuildMessage(link, packet, retained.nextTimestamp(packet));
    const isStored = retained.store(message); // the limits have admitted its first transmission
    retained.recordRetransmission(message);
    return isStored;
  }

  #rebuildMessage(
    link: LinkToClient,
    packet: PublishPacket,
    publishedAtMs = this.#deps.clock.wallTime(),
  ): OutgoingMessage {
    const { clock } = this.#deps;
    const message = messageOf(link, packet, clock);
    message.own();
    message.stamp(publishedAtMs);
    return message;
  }
}

/**
 * Returns whether the message is in a message shard. Other messages need no action. A delayed message is retained when
 * it is due. A message without a position was fully processed and deleted long ago.
 */
function isOfMessages({ shard }: StoredAt): boolean {
  return shard !== DELAYED_SHARD && shard !== NO_POSITION.shard;
}

interface RetainedDuplicateDeps {
  readonly retained: RetainedStore;
  readonly storage: ShardStorage;
}

/**
 * Retains a stored message that may not have been retained yet, unless another client has since replaced or removed the
 * topic's retained message. Resolves when the packet may be acknowledged. Errors: StorageError.
 */
async function retainDuplicate(
  { retained, storage }: RetainedDuplicateDeps,
  repeated: Message,
  at: StoredAt & { readonly id: ShardId },
): Promise<void> {
  const stored = await readStored(storage, at);
  if (stored !== undefined && isErased(stored)) return;
  // The publish time comes from the stored message or, if that was deleted, from `at`. Earlier versions did not record
  // it in `at`. The time is then 0, so that any state of the topic counts as newer.
  await retained.storeOlder(stored ?? repeated, stored?.publishedAtMs ?? at.publishedAtMs ?? 0);
}

async function readStored(
  storage: ShardStorage,
  { id, offset }: { readonly id: ShardId; readonly offset: number },
): Promise<StoredMessage | undefined> {
  try {
    const from = offset as Offset; // positions hold valid offsets
    const [record] = (await storage.read(id, { from, maxRecords: 1, maxBytes: 1 })).records;
    return record?.offset === offset ? new StoredMessage(record.payload) : undefined;
  } catch (error) {
    if (error instanceof StorageError && error.code === 'OFFSET_OUT_OF_RANGE') return undefined;
    throw error;
  }
}
