import { assert } from '@robustmq/stdx/assert';
import { at } from '@robustmq/stdx/at';
import type { QoS } from '../../protocol/packets.js';
import type { Subscription } from './subscription.js';

/** One session in a match result (subscription-index.ts). Immutable and shared between results. */
export interface Receiver<Session> {
  readonly session: Session;
  /** The highest granted QoS. A message is sent at the lower of this and its own QoS. */
  readonly qos: QoS;
  readonly retainAsPublished: boolean;
  /** Undefined when no matching subscription has an identifier. */
  readonly subscriptionIdentifiers: readonly number[] | undefined;
  /**
   * The receiver to use for the session's own publishes. If no matching subscription is No Local, it is this receiver.
   * If all are, it is undefined [MQTT-3.8.3-3]. Otherwise it merges the subscriptions that are not No Local.
   */
  readonly toPublisher: Receiver<Session> | undefined;
}

/** Creates the receiver for a single matching subscription. */
export function receiverOf<Session>(subscription: Subscription<Session>): Receiver<Session> {
  const { session, qos, retainAsPublished, subscriptionIdentifier } = subscription;
  const subscriptionIdentifiers = subscriptionIdentifier === undefined ? undefined : [subscriptionIdentifier];
  const terms = { session, qos, retainAsPublished, subscriptionIdentifiers };
  return new MergedSubscriptions(terms, subscription.noLocal ? undefined : 'itself');
}

/**
 * Merges the receivers of all matching filters into one per session, with the highest QoS, all identifiers, and Retain
 * As Published if any subscription sets it. Sessions stay in order of first appearance.
 */
export function mergeReceivers<Session>(byFilter: readonly (readonly Receiver<Session>[])[]): Receiver<Session>[] {
  const bySession = new Map<Session, Receiver<Session> | Receiver<Session>[]>();
  for (const receivers of byFilter) {
    for (const receiver of receivers) {
      const earlier = bySession.get(receiver.session);
      if (earlier === undefined) bySession.set(receiver.session, receiver);
      else if (Array.isArray(earlier)) earlier.push(receiver);
      else bySession.set(receiver.session, [earlier, receiver]);
    }
  }
  return Array.from(bySession.values(), (found) => (Array.isArray(found) ? mergeSession(found) : found));
}

type ReceiverGrant<Session> = Omit<Receiver<Session>, 'toPublisher'>;

class MergedSubscriptions<Session> implements Receiver<Session> {
  readonly session: Session;
  readonly qos: QoS;
  readonly retainAsPublished: boolean;
  readonly subscriptionIdentifiers: readonly number[] | undefined;
  readonly toPublisher: Receiver<Session> | undefined;

  constructor(terms: ReceiverGrant<Session>, toPublisher: Receiver<Session> | 'itself' | undefined) {
    this.session = terms.session;
    this.qos = terms.qos;
    this.retainAsPublished = terms.retainAsPublished;
    this.subscriptionIdentifiers = terms.subscriptionIdentifiers;
    this.toPublisher = toPublisher === 'itself' ? this : toPublisher;
  }
}

function mergeSession<Session>(receivers: readonly Receiver<Session>[]): Receiver<Session> {
  assert(receivers.length > 1, 'merging requires several receivers');
  const foreign = receivers.filter(({ toPublisher }) => toPublisher !== undefined);
  const all = merge(receivers);
  if (foreign.length === receivers.length) return new MergedSubscriptions(all, 'itself');
  if (foreign.length === 0) return new MergedSubscriptions(all, undefined);
  return new MergedSubscriptions(all, new MergedSubscriptions(merge(foreign), 'itself'));
}

/** Merges the options of one or more receivers of the same session. */
function merge<Session>(receivers: readonly Receiver<Session>[]): ReceiverGrant<Session> {
  const first = at(receivers, 0);
  let { qos, retainAsPublished } = first;
  const identifiers: number[] = []; // duplicates are allowed (§3.3.4)
  for (const receiver of receivers) {
    assert(receiver.session === first.session, 'merged receivers must share a session');
    if (receiver.qos > qos) qos = receiver.qos;
    retainAsPublished ||= receiver.retainAsPublished;
    if (receiver.subscriptionIdentifiers !== undefined) identifiers.push(...receiver.subscriptionIdentifiers);
  }
  const subscriptionIdentifiers = identifiers.length === 0 ? undefined : identifiers;
  return { session: first.session, qos, retainAsPublished, subscriptionIdentifiers };
}
