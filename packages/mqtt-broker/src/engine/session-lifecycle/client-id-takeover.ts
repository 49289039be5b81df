// Closes a connection that is taken over by a new connection with the same client id.
//
// Buffered packets of the old connection are processed first, because the last one may be a DISCONNECT that cancels the
// will. A connection without buffered packets closes immediately. A connection with buffered packets gets at most
// LAST_PACKETS_MS, because its client may keep sending. A large message is published without waiting for peers.

import { assert } from '@robustmq/stdx/assert';
import type { Clock } from '@robustmq/stdx/clock';
import type { Logger } from '@robustmq/stdx/logger';
import { RateLimitedLog } from '@robustmq/stdx/rate-limited-log';
import type { LimitViolationReporter } from '../../limits/limit-violation-reporter.js';
import { addressOf } from '../../network/transport/transport.js';
import { ReasonCode } from '../../protocol/reason-codes.js';
import { DISCARD_MS } from '../../sessions/delivery/session-connection-interface.js';
import type { LinkToClient } from '../../sessions/state/session.js';
import type { DetachReason } from '../contract/engine-contract.js';

/** A takeover delays the new connection's CONNACK by at most this long. */
const LAST_PACKETS_MS = 1000;

/** The client that takes over a client id. */
export interface NewOwner {
  readonly cleanStart: boolean;
  readonly username: string | undefined;
  readonly address: string;
}

interface ClientIdTakeoverDeps {
  readonly clock: Clock;
  readonly logger: Logger;
  readonly events: Pick<LimitViolationReporter['events'], 'add'>;
}

/** Drains connections that are being taken over, and logs the takeover. */
export class ClientIdTakeover {
  readonly #clock: Clock;
  readonly #log: RateLimitedLog;
  /** Connections being drained, each with its completion callback. */
  readonly #draining = new Map<LinkToClient, (reason: DetachReason | undefined) => void>();

  readonly #events: ClientIdTakeoverDeps['events'];

  constructor({ clock, logger, events }: ClientIdTakeoverDeps) {
    this.#clock = clock;
    this.#events = events;
    this.#log = new RateLimitedLog(clock, logger);
  }

  /**
   * Drains a connection's buffered packets. Resolves with the reason if the connection closes by itself, or with
   * undefined on timeout. Returns undefined if nothing is buffered. Requires the client lock.
   */
  lastPackets(link: LinkToClient): Promise<DetachReason | undefined> | undefined {
    if (link.port.isBehind !== true) return undefined;
    assert(!this.#draining.has(link), 'only one takeover can run per connection');
    return new Promise((resolve) => {
      const settle = (reason: DetachReason | undefined) => {
        timer.cancel();
        this.#draining.delete(link);
        resolve(reason);
      };
      let timer = this.#clock.setTimer(LAST_PACKETS_MS - DISCARD_MS, () => {
        timer = this.#clock.setTimer(DISCARD_MS, () => settle(undefined));
        link.port.discardThrottledInput?.();
      });
      this.#draining.set(link, settle);
      queueMicrotask(() => link.publishNow()); // deferred: it may detach, which needs the client lock
    });
  }

  /** Called when a connection has closed by itself. */
  onEnded(link: LinkToClient, reason: DetachReason): void {
    this.#draining.get(link)?.(reason);
  }

  /** Returns the detach reason for the old connection, and logs the takeover unless the broker had closed it already. */
  report({ port, session: { clientId } }: LinkToClient, { username, address }: NewOwner): DetachReason {
    if (port.deferredEnd !== undefined) return { kind: 'lost', ...port.deferredEnd };
    const addresses = { address, before: addressOf(port.peer) };
    this.#log.log({ clientId, username, ...addresses }, 'a client id was taken over by a new connection');
    const client = { client: clientId, user: username, address };
    this.#events.add('taken over', { ...client, reason: `previously connected from ${addresses.before}` });
    return { kind: 'lost', cause: 'the session was taken over', reasonCode: ReasonCode.sessionTakenOver };
  }
}
