// When a held retained value joins the queue of a client that is behind, a newer value at QoS 0 can overtake it. The
// client would receive the older value last, and take it as current. So the newer value is sent again after the queue.

import type { Clock } from '@robustmq/stdx/clock';
import { expiryNow, type OutgoingMessage } from '../../../protocol/outgoing-message.js';
import type { QueueEnd } from '../../../sessions/delivery/delivery-interfaces.js';
import type { DeliveryStats } from '../../../sessions/delivery/delivery-stats.js';
import { sendOrDrop } from '../../../sessions/delivery/send-publish.js';
import type { ActiveSubscription, Session } from '../../../sessions/state/session.js';
import type { RetainedStore } from '../store/retained-store.js';
import { isQoS0, type LiveMessage } from './live-message.js';

export interface OvertakenTopicsDeps {
  readonly clock: Clock;
  readonly stats: DeliveryStats;
  readonly retained: Pick<RetainedStore, 'get' | 'isBeingReplaced'>;
}

interface WatchedTopic {
  /** The topic's queued messages precede this point. */
  readonly end: QueueEnd;
  /** The newest retained value or deletion that has overtaken them. */
  overtaker?: LiveMessage | undefined;
}

export class OvertakenTopics {
  readonly #session: Session;
  readonly #deps: OvertakenTopicsDeps;
  /** By topic name, in ascending order of `end`. */
  readonly #topics = new Map<string, WatchedTopic>();

  constructor(session: Session, deps: OvertakenTopicsDeps) {
    this.#session = session;
    this.#deps = deps;
  }

  get isEmpty(): boolean {
    return this.#topics.size === 0;
  }

  /** Starts to watch the topic of a message with the RETAIN flag. Must be called after it has joined the queue. */
  watch({ topicName, retain }: OutgoingMessage): void {
    if (retain) this.#watchToQueueEnd(topicName);
  }

  #watchToQueueEnd(topicName: string, overtaker?: LiveMessage): void {
    this.#topics.delete(topicName);
    this.#topics.set(topicName, { end: this.#session.delivery.queueEnd(), overtaker });
  }

  beforeSending(live: LiveMessage): void {
    const { message } = live;
    const topic = this.#topics.get(message.topicName);
    if (topic === undefined) return;
    if (!isQoS0(live))
      topic.overtaker = undefined; // the queue now ends with a newer message
    else if (message.retain) {
      message.ownTightly();
      if (topic.overtaker === undefined) this.#watchToQueueEnd(message.topicName, live);
      else topic.overtaker = live;
    }
  }

  /** Sends each overtaking value again once the queued messages that it overtook have been sent. */
  repeatDue(onRepeated: (message: OutgoingMessage) => void): void {
    const session = this.#session;
    for (const [topicName, { end, overtaker }] of this.#topics) {
      if (session.openPort?.congested !== false || !session.delivery.hasSent(end)) return;
      this.#topics.delete(topicName);
      if (overtaker === undefined || !this.#needsRepeat(overtaker.message)) continue;
      const { message, terms } = overtaker;
      message.ageTo(expiryNow(this.#deps.clock, message));
      const asRetained = { ...terms, retainAsPublished: true };
      sendOrDrop(session.openPort, { message, terms: asRetained }, this.#deps.stats);
      session.durable?.repeatAfterResend(message, asRetained);
      onRepeated(message);
    }
  }

  /**
   * Whether the value must still be repeated. A newer change may have been queued while the client was offline, or the
   * subscription may have ended.
   */
  #needsRepeat(message: OutgoingMessage): boolean {
    const { retained, clock } = this.#deps;
    const { topicName, payload } = message;
    const stored = retained.get(topicName);
    const isCurrent = payload.length === 0 ? stored === undefined : stored?.qos === 0;
    if (!(isCurrent || retained.isBeingReplaced(topicName))) return false;
    return !message.isExpiredAt(expiryNow(clock, message)) && [...this.#session.matching(topicName)].some(getsRetained);
  }
}

const getsRetained = ({ target: { kind }, record }: ActiveSubscription): boolean =>
  kind !== 'shared' && kind !== 'replay' && record.retainHandling !== 2;
