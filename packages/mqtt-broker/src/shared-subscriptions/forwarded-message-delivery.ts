// Delivers the share group messages that the group coordinator lends to local clients
// (shared-subscriptions/remote-members.ts).
//
// Messages are queued while the client's send window is full. The queue is bounded, because the coordinator lends at
// most one window of messages per client.

import { assert } from '@robustmq/stdx/assert';
import type { Clock } from '@robustmq/stdx/clock';
import { retryUntilAborted } from '@robustmq/stdx/retry';
import { FrameType } from '../cluster/inter-broker-wire-format.js';
import type { LowWatermarks } from '../cluster/low-watermarks.js';
import type { PeerConnection } from '../cluster/peer-connection.js';
import { decodeForwarded, encodeOutcome, type ForwardOutcome } from '../cluster/share-group-frames.js';
import type { Assignment, AssignmentOwner } from '../delivery/delivery-interfaces.js';
import type { DeliveryStats } from '../delivery/delivery-stats.js';
import { lowerQoS } from '../delivery/effective-qos.js';
import { checkExpiry } from '../delivery/message-expiry.js';
import type { PersistentSessionDelivery } from '../delivery/persistent-session-delivery.js';
import { StoredMessage } from '../log/stored-message.js';
import { expiryNow, OutgoingMessage } from '../protocol/outgoing-message.js';
import type { QoS } from '../protocol/packets.js';
import type { Session } from '../session/session.js';

export interface ForwardedMessageDeliveryDeps {
  readonly clock: Clock;
  readonly stats: DeliveryStats;
  readonly lowWatermarks: Pick<LowWatermarks, 'lowerTo'>;
  readonly sessionOf: (clientId: string) => Session | undefined;
}

interface Forwarded {
  readonly assignment: Assignment;
  readonly answer: (outcome: ForwardOutcome) => void;
}

const NO_OWNER: AssignmentOwner = { settled: () => {}, returned: () => {} };
const RETRY_MS = 500;

export class ForwardedMessageDelivery {
  readonly #deps: ForwardedMessageDeliveryDeps;
  /** Messages that wait for space in the send window, by session. */
  readonly #waiting = new Map<Session, Forwarded[]>();
  readonly #ended = new AbortController();

  constructor(deps: ForwardedMessageDeliveryDeps) {
    this.#deps = deps;
  }

  /** Errors: RangeError, CORRUPT_STORED_MESSAGE. */
  onForwarded(content: Buffer, from: PeerConnection): void {
    const { clock, stats, sessionOf } = this.#deps;
    const { number, clientId, terms, at, stored } = decodeForwarded(content);
    const sent = new StoredMessage(stored);
    const message = new OutgoingMessage(sent, expiryNow(clock, sent), 'chunk');
    const session = sessionOf(clientId);
    const common = { message, terms, at, onDetach: 'return', isShared: true } as const;
    if (number === 0) {
      if (session?.groupGrantFor(message) === undefined) return;
      if (session.take({ ...common, owner: NO_OWNER, isBurst: true }, stats) === 'refused')
        stats.onCongested(session.openPort?.writeBuffer.burstRefusal, { client: clientId, topic: message.topicName });
      return;
    }
    const answer = (outcome: ForwardOutcome) => from.send(FrameType.returned, encodeOutcome(number, outcome));
    if (session?.link === undefined || session.link.port.isLeaving) {
      answer('returned');
      return;
    }
    const forwarded = {
      assignment: { ...common, owner: this.#ownerFor(session, lowerQoS(message.qos, terms.qos), answer) },
      answer,
    };
    const waiting = this.#waiting.get(session);
    if (waiting === undefined && this.#deliver(session, forwarded) === 'taken') return;
    message.own();
    if (waiting === undefined) this.#waiting.set(session, [forwarded]);
    else waiting.push(forwarded);
  }

  /** Delivers queued messages. Called for every acknowledgement, so it is cheap when nothing is queued. */
  onCapacity(session: Session): void {
    if (this.#waiting.size === 0) return;
    const waiting = this.#waiting.get(session);
    assert(waiting === undefined || waiting.length > 0, 'a waiting member must have queued messages');
    for (let next = waiting?.[0]; next !== undefined; next = waiting?.[0]) {
      if (this.#deliver(session, next) === 'refused') return;
      waiting?.shift();
    }
    this.#waiting.delete(session);
  }

  /** Returns the queued messages to the coordinator when the client disconnects. */
  onDisconnected(session: Session): void {
    const waiting = this.#waiting.get(session);
    this.#waiting.delete(session);
    for (const { answer } of waiting ?? []) answer('returned');
  }

  close(): void {
    this.#ended.abort();
  }

  #deliver(session: Session, { assignment, answer }: Forwarded): 'taken' | 'refused' {
    const { clock, stats } = this.#deps;
    const { message } = assignment;
    if (!checkExpiry(message, expiryNow(clock, message), stats, session.clientId)) answer('done');
    else if (session.groupGrantFor(message) === undefined)
      answer('returned'); // the client has left the group
    else if (session.link?.port.mayRead?.(message.topicName) === false) answer('declined');
    else {
      const outcome = session.take(assignment, stats);
      if (outcome !== 'withheld') return outcome;
      answer('withheld');
    }
    return 'taken';
  }

  #ownerFor({ durable }: Session, qos: QoS, answer: Forwarded['answer']): AssignmentOwner {
    return {
      returned: () => answer('returned'),
      settled: () => {
        if (durable === undefined || qos < 2) answer('done');
        else void this.#pinLowWatermark(durable, answer);
      },
    };
  }

  /**
   * Lowers the low watermark before confirming a QoS 2 message. After the confirmation, the coordinator no longer keeps
   * the message in the log. The session may now own the message, so this broker must prevent it from being trimmed.
   */
  async #pinLowWatermark(durable: PersistentSessionDelivery, answer: Forwarded['answer']): Promise<void> {
    const { clock, lowWatermarks } = this.#deps;
    const pin = async (): Promise<void> => {
      await lowWatermarks.lowerTo(durable.needed());
      answer('done');
    };
    // While the metadata is unavailable, nothing is trimmed.
    await retryUntilAborted(pin, { clock, delays: RETRY_MS, signal: this.#ended.signal });
  }
}
