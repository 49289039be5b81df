// Dispatches the messages that were published on other brokers. They arrive from the peer, from the log, or both ways.

import type { PeerMessageOrigin } from '../../cluster/cluster-facade.js';
import { expiryNow, OutgoingMessage } from '../../protocol/outgoing-message.js';
import { checkArrival } from '../../sessions/delivery/message-expiry.js';
import type { StoredAt } from '../../storage/log/message-position.js';
import { StoredMessage } from '../../storage/log/stored-message.js';
import type { PublishPathDeps } from './publish-path.js';

type RemoteMessagesDeps = Pick<
  PublishPathDeps,
  'clock' | 'dispatcher' | 'stats' | 'retained' | 'queueBudget' | 'dispatched' | 'deduplicator' | 'onDispatched'
>;

export class RemoteMessages {
  readonly #deps: RemoteMessagesDeps;

  constructor(deps: RemoteMessagesDeps) {
    this.#deps = deps;
  }

  /** Reaches the subscribers that do not read the log. `stored` is valid only during this event-loop iteration. */
  onPeerMessage(stored: Buffer, from: PeerMessageOrigin): void {
    const { dispatcher, clock, stats, dispatched, queueBudget, retained, deduplicator } = this.#deps;
    if (from.producerId !== undefined && !deduplicator.addIfNew(from.producerId)) return;
    if (from.at !== undefined) dispatched.recordEnd({ shard: from.at.shard, offset: from.at.offset + 1 });
    const sent = new StoredMessage(stored);
    const nowMs = expiryNow(clock, sent);
    const message = new OutgoingMessage(sent, nowMs, 'chunk');
    const match = dispatcher.match(message.topicName);
    if (!checkArrival(message, nowMs, stats)) return;
    if (message.retain) retained.recordInTransit(message);
    queueBudget.isMessageFromPeer = true;
    if (message.qos === 0) dispatcher.dispatch(message, match);
    else dispatcher.dispatchBy('direct', message, match, from);
    queueBudget.isMessageFromPeer = false;
    if (queueBudget.isTight)
      queueBudget.pauseIfTight(from.sender.publishers.of(message.publisherId), message, {
        isStored: from.at !== undefined,
      });
  }

  /**
   * Dispatches a message read from the log. It is either a peer's message, or a local one stored after a peer's.
   * Returns whether a connected client or a stream consumer may await it.
   */
  onRead(message: OutgoingMessage, place: StoredAt, nowMs: number): boolean {
    const { dispatcher, stats, retained, onDispatched } = this.#deps;
    const match = dispatcher.match(message.topicName);
    if (message.retain) retained.recordInTransit(message);
    if (message.qos > 0 && checkArrival(message, nowMs, stats))
      dispatcher.dispatchBy('log', message, match, { at: place });
    else dispatcher.onExpired(message);
    onDispatched(message, place);
    if (match.shared.length > 0 || dispatcher.audience(match).kind === 'stream') return true;
    return match.receivers.some(({ session }) => session.openPort !== undefined);
  }
}
