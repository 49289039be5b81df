// Limits the inbound QoS 2 packets of all sessions that wait for PUBREL. Packet ids allow 65,535 for each session, and
// a persistent session keeps them until it ends. The more the node has, the fewer a session may have, so the clients
// that never release their packets are refused first.

import type { LimitViolationReporter } from '../../limits/limit-violation-reporter.js';
import type { Session } from '../../sessions/state/session.js';
import type { ResolvedEngineOptions } from '../contract/engine-options.js';
import type { Qos2SessionTracker } from './qos2-session-tracker.js';

/** More than the default window of Paho and Mosquitto. */
const SMALL_WINDOW = 32;
/** The packets are counted again after this many more, or after one for each session that was counted. */
const RECOUNT_PACKETS = 1024;

interface UnreleasedPacketLimitDeps {
  readonly options: Pick<ResolvedEngineOptions, 'receiveMaximum' | 'memoryShares'>;
  readonly limitReporter: Pick<LimitViolationReporter, 'report'>;
  readonly qos2Tracker: Qos2SessionTracker;
}

export class UnreleasedPacketLimit {
  readonly #deps: UnreleasedPacketLimitDeps;
  #total = 0;
  #untilRecount = 0;

  constructor(deps: UnreleasedPacketLimitDeps) {
    this.#deps = deps;
  }

  /** Returns whether the session may receive another packet, and reports a refusal. */
  admits(session: Session): boolean {
    const held = session.incoming.size;
    if (held >= SMALL_WINDOW) this.#deps.qos2Tracker.add(session);
    // An outdated total must not refuse.
    if (--this.#untilRecount <= 0 || held >= this.#window()) this.#recount();
    if (held < this.#window()) return true;
    const bound = this.#deps.options.memoryShares.unreleasedPackets;
    this.#deps.limitReporter.report('unreleased', { clientId: session.clientId, held, total: this.#total, bound });
    return false;
  }

  /** The packets that one session may have. */
  #window(): number {
    const { memoryShares, receiveMaximum } = this.#deps.options;
    const used = this.#total / memoryShares.unreleasedPackets;
    if (used < 1 / 4) return Number.POSITIVE_INFINITY;
    if (used < 3 / 4) return Math.max(receiveMaximum, SMALL_WINDOW);
    return used < 1 ? SMALL_WINDOW : 1;
  }

  #recount(): void {
    let sessions = 0;
    this.#total = 0;
    for (const session of this.#deps.qos2Tracker.sessions()) {
      sessions++;
      if (session.hasIncoming) this.#total += session.incoming.size;
    }
    this.#untilRecount = Math.max(RECOUNT_PACKETS, sessions);
  }
}
