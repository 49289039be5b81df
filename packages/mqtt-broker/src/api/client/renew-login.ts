import type { Clock } from '@robustmq/stdx/clock';
import { pause } from '@robustmq/stdx/pause';
import type { Properties } from '../../protocol/packets.js';
import { EXPIRES_IN_MS, RENEWAL_INTERVAL_MS_MIN, userProperty } from '../../protocol/worker-protocol.js';

/**
 * With less time than this left after a renewal, `onExpiring` is called. Until then, a cached token is harmless,
 * because there is time for another attempt.
 */
const LAST_CHANCE_MS = 4 * RENEWAL_INTERVAL_MS_MIN;

export interface RenewalEvents {
  readonly onFailure: (error: unknown) => void;
  /** Called when a renewal has not extended the login, which is about to expire. */
  readonly onExpiring: () => void;
}

interface RenewalDeps extends RenewalEvents {
  readonly clock: Clock;
  /** Aborts when the connection ends. */
  readonly signal: AbortSignal;
  /** Sends a new password, and resolves with the properties of the server's answer. */
  readonly renew: () => Promise<Properties | undefined>;
}

/**
 * Renews a login whenever half of its remaining time has passed. That leaves time for further attempts if the password
 * function fails, or returns a cached token. `granted` has the properties of the CONNACK. Never rejects.
 */
export async function keepLoginRenewed(granted: Properties | undefined, deps: RenewalDeps): Promise<void> {
  const { clock, signal, renew, onFailure, onExpiring } = deps;
  const expiryOf = (properties: Properties | undefined): number =>
    clock.now() + Number(userProperty(properties, EXPIRES_IN_MS));
  for (let expiresAtMs = expiryOf(granted); Number.isFinite(expiresAtMs) && !signal.aborted; ) {
    await pause(clock, Math.max(RENEWAL_INTERVAL_MS_MIN, Math.floor((expiresAtMs - clock.now()) / 2)), signal);
    try {
      if (!signal.aborted) expiresAtMs = expiryOf(await renew());
      if (!signal.aborted && expiresAtMs - clock.now() <= LAST_CHANCE_MS) onExpiring();
    } catch (error) {
      if (!signal.aborted) onFailure(error);
    }
  }
}
