// Delivers the share group messages that peers assign to local clients (remote-members.ts), and reports the outcomes.

import type { Clock } from '@robustmq/stdx/clock';
import { retryUntilAborted } from '@robustmq/stdx/retry';
import type { ClusterFacade } from '../cluster/cluster-facade.js';
import { FrameType } from '../cluster/inter-broker-wire-format.js';
import type { LowWatermarks } from '../cluster/low-watermarks.js';
import type { PeerConnection } from '../cluster/peer-connection.js';
import { decodeForwarded, encodeOutcome, type ForwardOutcome } from '../cluster/share-group-frames.js';
import { type AssignmentOwner, NO_OWNER } from '../delivery/delivery-interfaces.js';
import type { DeliveryStats } from '../delivery/delivery-stats.js';
import { lowerQoS } from '../delivery/effective-qos.js';
import type { PersistentSessionDelivery } from '../delivery/persistent-session-delivery.js';
import type { Consumer } from '../delivery/share-group-member.js';
import { StoredMessage } from '../log/stored-message.js';
import { expiryNow, OutgoingMessage } from '../protocol/outgoing-message.js';
import type { QoS } from '../protocol/packets.js';
import { Session } from '../session/session.js';
import type { MemberInboxes } from './member-inboxes.js';

export interface ForwardedMessageDeliveryDeps {
  readonly clock: Clock;
  readonly stats: DeliveryStats;
  readonly cluster: Pick<ClusterFacade, 'allSupport'>;
  readonly inboxes: MemberInboxes;
  readonly lowWatermarks: Pick<LowWatermarks, 'lowerTo'>;
  readonly consumerOf: (clientId: string) => Consumer | undefined;
}

type Answer = (outcome: ForwardOutcome) => void;

const RETRY_MS = 500;

export class ForwardedMessageDelivery {
  readonly #deps: ForwardedMessageDeliveryDeps;
  readonly #ended = new AbortController();

  constructor(deps: ForwardedMessageDeliveryDeps) {
    this.#deps = deps;
  }

  /** Errors: RangeError, CORRUPT_STORED_MESSAGE. */
  onForwarded(content: Buffer, from: PeerConnection): void {
    const { clock, stats, inboxes, consumerOf } = this.#deps;
    const { number, clientId, terms, at, connection, monitoring, stored } = decodeForwarded(content);
    const sent = new StoredMessage(stored);
    const message = new OutgoingMessage(sent, expiryNow(clock, sent), 'chunk');
    const consumer = consumerOf(clientId);
    const session = consumer instanceof Session ? consumer : undefined;
    if (number === 0) {
      const burst = { owner: NO_OWNER, message, terms, at, onDetach: 'return', isBurst: true, isShared: true } as const;
      if (consumer?.isMemberFor(message) && consumer.take(burst, stats) === 'refused')
        stats.onCongested(session?.openPort?.writeBuffer.burstRefusal, { client: clientId, topic: message.topicName });
      return;
    }
    const answer = (outcome: ForwardOutcome) => from.send(FrameType.assignmentOutcome, encodeOutcome(number, outcome));
    const inbox = consumer && inboxes.open(consumer);
    // A message for an earlier connection would overtake those that the member has returned.
    if (consumer === undefined || inbox === undefined || (connection ?? inbox.connection) !== inbox.connection) {
      answer('returned');
      return;
    }
    const owner = this.#ownerFor(session?.durable, lowerQoS(message.qos, terms.qos), answer, monitoring !== undefined);
    inbox.add({ owner, message, terms, at, onDetach: 'return', isBurst: false, isShared: true, monitoring });
  }

  close(): void {
    this.#ended.abort();
  }

  #ownerFor(
    durable: PersistentSessionDelivery | undefined,
    qos: QoS,
    send: Answer,
    isMonitored: boolean,
  ): AssignmentOwner {
    let pinned: Promise<void> | undefined;
    const answer: Answer = (outcome) => {
      const mayBeOwned = outcome === 'done' || outcome === 'transferred';
      if (durable !== undefined && qos === 2 && mayBeOwned) pinned ??= this.#pinLowWatermark(durable);
      if (pinned === undefined) send(outcome);
      else void pinned.then(() => this.#ended.signal.aborted || send(outcome));
    };
    return {
      returned: (_, failure) => answer(failure ?? 'returned'),
      // An older peer may not understand a rejection, unless it has asked for monitoring.
      settled: (_, undelivered) =>
        answer(undelivered && (isMonitored || this.#deps.cluster.allSupport('deliveryDetails')) ? undelivered : 'done'),
      excluded: (_, why) => answer(why),
      transferred: () => answer('transferred'),
    };
  }

  /**
   * Lowers the low watermark before confirming a QoS 2 message. After the confirmation, the coordinator no longer keeps
   * the message in the log. The session may now own the message, so this broker must prevent it from being trimmed.
   */
  async #pinLowWatermark(durable: PersistentSessionDelivery): Promise<void> {
    const { clock, lowWatermarks } = this.#deps;
    const pin = (): Promise<void> => lowWatermarks.lowerTo(durable.needed());
    // While the metadata is unavailable, nothing is trimmed.
    await retryUntilAborted(pin, { clock, delays: RETRY_MS, signal: this.#ended.signal });
  }
}
