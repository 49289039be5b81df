import { randomBytes } from 'node:crypto';
import { type Clock, systemClock } from '@robustmq/stdx/clock';
import { MetaError } from '../errors.js';
import type { RequestIdentity } from '../state/command.js';
import { REQUESTS_PER_CLIENT_MAX } from '../state/request-dedup-table.js';

/** The state evicts a client after an idle hour (request-dedup-table.ts). This interval is a third of that time. */
const REGISTRATION_INTERVAL_MS = 20 * 60_000;

/**
 * Numbers a client's writes, so that the state machine can deduplicate retries.
 *
 * Two clients with the same id would get each other's results. The client id therefore comes from the system's random
 * source, not from a Prng argument. Tests may pass a fixed id.
 */
export class RequestSequence {
  readonly #client: string;
  readonly #clock: Clock;
  #next = 1;
  #registration: Promise<void> | undefined;
  #registeredMs = 0;
  /** The outstanding sequence numbers, in ascending order. */
  readonly #outstanding = new Set<number>();

  constructor(client: string = randomBytes(12).toString('base64url'), clock: Clock = systemClock) {
    this.#client = client;
    this.#clock = clock;
  }

  /**
   * Starts a write. The state can deduplicate only a limited number of concurrent writes per client. Throws OVERLOADED
   * beyond that number.
   */
  begin(): RequestIdentity {
    if (this.#outstanding.size >= REQUESTS_PER_CLIENT_MAX) {
      throw new MetaError(
        'OVERLOADED',
        `${REQUESTS_PER_CLIENT_MAX} writes of this client are already in flight. Wait for some to complete.`,
      );
    }
    const sequence = this.#next++;
    this.#outstanding.add(sequence);
    const [oldest = sequence] = this.#outstanding;
    return { client: this.#client, sequence, settledBelow: oldest, attempt: 1 };
  }

  /**
   * Resolves when the client is registered, so that a retry of its first write can be recognized. `register` sends an
   * empty transaction with the given identity, and may retry it freely.
   *
   * The state machine evicts a client after an idle hour, so the registration is renewed periodically. It is not
   * renewed while a write is in flight. If the client was evicted after that write, a new registration would make a
   * retry look like a new write. The write would then be applied twice.
   */
  ensureRegistered(register: (identity: RequestIdentity) => Promise<void>): Promise<void> {
    const isOld = this.#clock.now() - this.#registeredMs > REGISTRATION_INTERVAL_MS;
    if (isOld && this.#outstanding.size === 0) this.#registration = undefined;
    this.#registration ??= this.#register(register);
    return this.#registration;
  }

  /** Ends a write, regardless of its outcome. It will not be retried. */
  end(identity: RequestIdentity): void {
    this.#outstanding.delete(identity.sequence);
  }

  async #register(register: (identity: RequestIdentity) => Promise<void>): Promise<void> {
    const identity = this.begin();
    try {
      const sentMs = this.#clock.now();
      await register({ ...identity, attempt: 0 });
      this.#registeredMs = sentMs;
    } catch (error) {
      this.#registration = undefined; // the next write tries again
      throw error;
    } finally {
      this.end(identity);
    }
  }
}
