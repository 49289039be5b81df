// The end of a connection whose client id comes again.
//
// What the client sent there before is served first, where it waits here: its last packet may be DISCONNECT, and then
// no will is due. A connection of which nothing waits ends at once, and every other after LAST_PACKETS_MS: its client
// may still be sending. A large message waits no longer for other brokers.

import { assert } from '@robustmq/stdx/assert';
import type { Clock } from '@robustmq/stdx/clock';
import { LimitedLog } from '@robustmq/stdx/limited-log';
import type { Logger } from '@robustmq/stdx/logger';
import type { DetachReason } from '../engine-api/engine-contract.js';
import type { LimitReport } from '../limits/limit-report.js';
import type { LinkToClient } from '../session/session.js';
import { addressOf } from '../transport/transport.js';
import type { NewOwner } from './session-checks.js';

/** The client waits so long for CONNACK. */
const LAST_PACKETS_MS = 1000;

interface TakeoversDeps {
  readonly clock: Clock;
  readonly logger: Logger;
  readonly reached: LimitReport;
}

/** Serves the last packets of connections whose clients have connected again, and logs why they end. */
export class Takeovers {
  readonly #clock: Clock;
  readonly #log: LimitedLog;
  /** Connections that are served to the end, and who hears of that. */
  readonly #served = new Map<LinkToClient, (reason: DetachReason | undefined) => void>();

  readonly #reached: LimitReport;

  constructor({ clock, logger, reached }: TakeoversDeps) {
    this.#clock = clock;
    this.#reached = reached;
    this.#log = new LimitedLog(clock, logger);
  }

  /**
   * Resolves when a connection of which packets wait has ended by itself, with the reason, or has had its time.
   * Undefined when nothing waits. Only in the turn of the client.
   */
  lastPackets(link: LinkToClient): Promise<DetachReason | undefined> | undefined {
    if (link.port.isBehind !== true) return undefined;
    assert(!this.#served.has(link), 'one connection at a time takes a client id over');
    return new Promise((resolve) => {
      const settle = (reason: DetachReason | undefined) => {
        timer.cancel();
        this.#served.delete(link);
        resolve(reason);
      };
      const timer = this.#clock.setTimer(LAST_PACKETS_MS, () => settle(undefined));
      this.#served.set(link, settle);
      queueMicrotask(() => link.publishNow()); // it may end at once, which needs the next turn of the client
    });
  }

  /** A connection has ended by itself. */
  onEnded(link: LinkToClient, reason: DetachReason): void {
    this.#served.get(link)?.(reason);
  }

  /** The connection is ended for the new one. */
  say({ port }: LinkToClient, { clientId, username, address }: NewOwner): DetachReason {
    const addresses = { address, before: addressOf(port.peer) };
    this.#log.say({ clientId, username, ...addresses }, 'a client id was taken over by a new connection');
    const client = { client: clientId, user: username, address };
    this.#reached.events.add('taken over', { ...client, reason: `before it came from ${addresses.before}` });
    return { kind: 'lost', cause: 'the session was taken over' };
  }
}
