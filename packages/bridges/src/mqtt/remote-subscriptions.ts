// Maintains the `in` subscriptions on the remote broker. For each of them, the local session has a marker subscription.
// When a filter is removed from the configuration, its marker shows that the bridge must unsubscribe from it on the
// remote broker.

import { covers, type PublishPacket, ReasonCode } from '@robustmq/mqtt-broker/client';
import type { Clock } from '@robustmq/stdx/clock';
import { pause } from '@robustmq/stdx/pause';
import { type ClientConnection, describeReason } from '../client/client-connection.js';
import { unshared } from '../contract/topic-routes.js';
import { BridgeError } from '../errors.js';
import { INBOUND_MARKER, subscribeLocal } from '../queue/local-session.js';

const RETAIN_HANDLING = { all: 0, none: 2 } as const;
/** A backlog counts as drained after `quietMs` without a message, or after `longestMs` in total. */
const BACKLOG = { quietMs: 10_000, longestMs: 3_600_000 } as const;

/** No Local is not allowed on a shared subscription. [MQTT-3.8.3-4] */
export function requestFor(topicFilter: string, retained: keyof typeof RETAIN_HANDLING) {
  const noLocal = unshared(topicFilter) === topicFilter;
  return { topicFilter, qos: 1, noLocal, retainAsPublished: true, retainHandling: RETAIN_HANDLING[retained] } as const;
}

interface Sides {
  readonly local: ClientConnection;
  readonly remote: ClientConnection;
}

/** Errors of all calls: UNREACHED, REFUSED. */
export class RemoteSubscriptions {
  readonly #sides: Sides;
  readonly #wanted: readonly string[];
  readonly #marked: readonly string[];
  readonly #removed: readonly string[];
  /** Filters to which the remote session was already subscribed. */
  #resumed: readonly string[] = [];
  #isQuiet = true;

  /** `subscribed` has the filters of the local session. */
  constructor(sides: Sides, wanted: readonly string[], subscribed: readonly string[]) {
    this.#sides = sides;
    this.#wanted = wanted;
    this.#marked = subscribed.flatMap((filter) =>
      filter.startsWith(INBOUND_MARKER) ? filter.slice(INBOUND_MARKER.length) : [],
    );
    this.#removed = this.#marked.filter((filter) => !wanted.includes(filter));
  }

  /** Subscribes to the filters that the remote session does not have yet. */
  async open({ sessionPresent }: { readonly sessionPresent: boolean }): Promise<void> {
    this.#resumed = sessionPresent ? this.#wanted.filter((filter) => this.#marked.includes(filter)) : [];
    for (const filter of this.#wanted.filter((one) => !this.#resumed.includes(one))) {
      if (!this.#marked.includes(filter))
        await subscribeLocal(this.#sides.local, { topicFilter: `${INBOUND_MARKER}${filter}` });
      await this.#subscribe(filter);
    }
  }

  /** Resubscribes to the existing filters, to receive retained messages that changed while the bridge was offline. */
  async refresh(): Promise<void> {
    for (const filter of this.#resumed) await this.#subscribe(filter);
  }

  /**
   * Must be called for each inbound message. Returns whether the message was queued for a filter that is no longer
   * configured.
   */
  isBacklog({ qos, topicName }: PublishPacket): boolean {
    if (qos === 0 || this.#removed.length === 0) return false;
    this.#isQuiet = false;
    const isCovered = (filter: string) => covers(unshared(filter), topicName);
    return this.#removed.some(isCovered) && !this.#wanted.some(isCovered);
  }

  /**
   * Downgrades removed filters to QoS 0, so that they queue no new messages. This is used if the remote broker is
   * RobustMQ, where UNSUBSCRIBE would discard their backlog. Call end() when the backlog is drained.
   */
  async retire(): Promise<void> {
    const plain = this.#removed.filter((filter) => unshared(filter) === filter);
    for (const filter of plain) await this.#sides.remote.subscribe([{ ...requestFor(filter, 'none'), qos: 0 }]);
  }

  async untilDrained(clock: Clock, signal: AbortSignal): Promise<void> {
    if (this.#removed.length === 0) return;
    for (let waitedMs = 0; waitedMs < BACKLOG.longestMs; waitedMs += BACKLOG.quietMs) {
      this.#isQuiet = true;
      await pause(clock, BACKLOG.quietMs, signal);
      if (this.#isQuiet || signal.aborted) return;
    }
  }

  /**
   * Unsubscribes from removed filters. Their markers stay until end(), so that a backlog is still recognized after a
   * reconnect.
   */
  async unsubscribe(): Promise<void> {
    if (this.#removed.length > 0) await this.#sides.remote.unsubscribe(this.#removed);
  }

  async end(): Promise<void> {
    if (this.#removed.length === 0) return;
    await this.unsubscribe();
    await this.#sides.local.unsubscribe(this.#removed.map((filter) => `${INBOUND_MARKER}${filter}`));
  }

  async #subscribe(filter: string): Promise<void> {
    const { reasonCodes } = await this.#sides.remote.subscribe([requestFor(filter, 'all')]);
    const [code = ReasonCode.unspecifiedError] = reasonCodes;
    if (code >= ReasonCode.unspecifiedError)
      throw new BridgeError(
        'REFUSED',
        `the remote broker rejected the subscription to ${filter}: ${describeReason(code)}`,
      );
  }
}
