// The subscriptions of `in` at the other side. The session here has a marker for each, so that one which has left the
// configuration is known, and ended there.

import { covers, type PublishPacket, ReasonCode } from '@robustmq/mqtt-broker/client';
import type { Clock } from '@robustmq/stdx/clock';
import { pause } from '@robustmq/stdx/pause';
import { unshared } from '../contract/routes.js';
import { BridgeError } from '../errors.js';
import { type ClientConnection, reasonInWords } from '../link/client-connection.js';
import { ASKED_FOR, subscribeHere } from '../link/own-session.js';

const RETAIN_HANDLING = { all: 0, none: 2 } as const;
/** A backlog has arrived when nothing has come for `quietMs`, or at the latest after `longestMs`. */
const BACKLOG = { quietMs: 10_000, longestMs: 3_600_000 } as const;

/** No Local is not allowed on a shared subscription. [MQTT-3.8.3-4] */
export function requestFor(topicFilter: string, retained: keyof typeof RETAIN_HANDLING) {
  const noLocal = unshared(topicFilter) === topicFilter;
  return { topicFilter, qos: 1, noLocal, retainAsPublished: true, retainHandling: RETAIN_HANDLING[retained] } as const;
}

interface Sides {
  readonly link: ClientConnection;
  readonly line: ClientConnection;
}

/** Errors of all calls: UNREACHED, REFUSED. */
export class RemoteSubscriptions {
  readonly #sides: Sides;
  readonly #wanted: readonly string[];
  readonly #marked: readonly string[];
  readonly #removed: readonly string[];
  /** Filters that the other side had before this connection. */
  #resumed: readonly string[] = [];
  #isQuiet = true;

  /** `subscribed`: the filters of the session here. */
  constructor(sides: Sides, wanted: readonly string[], subscribed: readonly string[]) {
    this.#sides = sides;
    this.#wanted = wanted;
    this.#marked = subscribed.flatMap((filter) => (filter.startsWith(ASKED_FOR) ? filter.slice(ASKED_FOR.length) : []));
    this.#removed = this.#marked.filter((filter) => !wanted.includes(filter));
  }

  /** Subscribes to what the other side does not have yet. */
  async open({ sessionPresent }: { readonly sessionPresent: boolean }): Promise<void> {
    this.#resumed = sessionPresent ? this.#wanted.filter((filter) => this.#marked.includes(filter)) : [];
    for (const filter of this.#wanted.filter((one) => !this.#resumed.includes(one))) {
      if (!this.#marked.includes(filter))
        await subscribeHere(this.#sides.link, { topicFilter: `${ASKED_FOR}${filter}` });
      await this.#subscribe(filter);
    }
  }

  /** Subscribes again to the others, for retained messages that have changed while the bridge was offline. */
  async refresh(): Promise<void> {
    for (const filter of this.#resumed) await this.#subscribe(filter);
  }

  /** Called with each message. Returns whether it was queued for a filter that has left the configuration. */
  isBacklog({ qos, topicName }: PublishPacket): boolean {
    if (qos === 0 || this.#removed.length === 0) return false;
    this.#isQuiet = false;
    const isCovered = (filter: string) => covers(unshared(filter), topicName);
    return this.#removed.some(isCovered) && !this.#wanted.some(isCovered);
  }

  /**
   * Has filters that have left the configuration queue nothing new. For a broker like this one, which would discard
   * their backlog with them; end() follows once that has arrived.
   */
  async retire(): Promise<void> {
    const plain = this.#removed.filter((filter) => unshared(filter) === filter);
    for (const filter of plain) await this.#sides.line.subscribe([{ ...requestFor(filter, 'none'), qos: 0 }]);
  }

  async untilDrained(clock: Clock, signal: AbortSignal): Promise<void> {
    if (this.#removed.length === 0) return;
    for (let waitedMs = 0; waitedMs < BACKLOG.longestMs; waitedMs += BACKLOG.quietMs) {
      this.#isQuiet = true;
      await pause(clock, BACKLOG.quietMs, signal);
      if (this.#isQuiet || signal.aborted) return;
    }
  }

  /** Ends removed filters at the other side. Markers stay until end(), to recognize a backlog after a reconnect. */
  async unsubscribe(): Promise<void> {
    if (this.#removed.length > 0) await this.#sides.line.unsubscribe(this.#removed);
  }

  async end(): Promise<void> {
    if (this.#removed.length === 0) return;
    await this.unsubscribe();
    await this.#sides.link.unsubscribe(this.#removed.map((filter) => `${ASKED_FOR}${filter}`));
  }

  async #subscribe(filter: string): Promise<void> {
    const [code = ReasonCode.unspecifiedError] = await this.#sides.line.subscribe([requestFor(filter, 'all')]);
    if (code >= ReasonCode.unspecifiedError)
      throw new BridgeError('REFUSED', `the other side refuses the subscription to ${filter}: ${reasonInWords(code)}`);
  }
}
