// Decides what a message costs a client that has quotas.

import { type ClientQuota, SUBSCRIBERS_PER_MESSAGE } from '../../limits/client-quota.js';
import type { PublishPacket } from '../../protocol/packets.js';
import type { SessionMatch } from '../../sessions/state/subscription-index-types.js';
import type { RetainedStore } from '../retained/store/retained-store.js';
import type { Audience, Dispatcher } from './dispatcher.js';
import { type Records, StorageCharge } from './storage-quota.js';

type ChargedMessage = Pick<PublishPacket, 'topicName' | 'payload' | 'qos' | 'retain'>;
type MeasuredMessage = ChargedMessage & Pick<PublishPacket, 'properties'>;

/** The number of messages for which a topic's connected subscribers are counted only once. */
const FAN_OUT_USES = 64;

export class PublishQuotas {
  readonly #dispatcher: Dispatcher;
  readonly #retained: RetainedStore;

  constructor(dispatcher: Dispatcher, retained: RetainedStore) {
    this.#dispatcher = dispatcher;
    this.#retained = retained;
  }

  /** Returns the charge for the message's records, not yet applied, or undefined if they are free. */
  chargeOf(quota: ClientQuota, message: MeasuredMessage, audience?: Audience): StorageCharge | undefined {
    const records = this.recordsOf(message, audience);
    return records && new StorageCharge(quota, message, records);
  }

  /** Returns the records of a message that count toward `stored_per_day`, if any. */
  recordsOf(message: ChargedMessage, audience?: Audience): Records | undefined {
    const { kind } = audience ?? this.#dispatcher.audienceOfTopic(message.topicName);
    // A message that is stored only because the lease is uncertain is free.
    const logged = kind === 'stream' || (kind === 'durable' && message.qos > 0);
    const isFree = message.retain ? this.#freesStorage(message, logged) : !logged;
    return isFree ? undefined : { logged, retained: message.retain };
  }

  /** An empty retained message for a topic that has none deletes nothing, so it must not fill the log for free. */
  #freesStorage({ topicName, payload }: ChargedMessage, isLogged: boolean): boolean {
    if (payload.length > 0) return false;
    return !isLogged || this.#retained.bytesOf(topicName) !== undefined || this.#retained.isBeingReplaced(topicName);
  }

  /** Charges the deliveries of a message that has many subscribers. */
  chargeFanOut(quota: ClientQuota, { receivers }: SessionMatch, audience: Audience): void {
    if (receivers.length < SUBSCRIBERS_PER_MESSAGE) return;
    if (audience.fanOut?.receivers !== receivers || audience.fanOut.uses-- === 0) {
      const connected = receivers.reduce((sum, { session }) => sum + (session.link === undefined ? 0 : 1), 0);
      audience.fanOut = { receivers, connected, uses: FAN_OUT_USES };
    }
    quota.chargeFanOut(audience.fanOut.connected);
  }
}
