// Lets a standby probe the holder of the claim. The lease is short, so a broker on a busy machine may miss a renewal.
// Without the probe, a failover would then disconnect its clients needlessly.

import type { PeerState } from '@robustmq/node-runtime';
import type { Clock, Timer } from '@robustmq/stdx/clock';

const PROBE_INTERVAL_MS = 250;
/** A holder that does not respond for this long has failed. A garbage collection pause is shorter. */
const UNRESPONSIVE_MS_MAX = 3_000;
/** A holder that responds but cannot reach the metadata serves nobody, so it is replaced after this time. */
const WITHOUT_CLAIM_MS_MAX = 10_000;

/** The address of the holder, and the id of the process that must respond there. */
export interface HolderAddress {
  readonly grpc: string;
  readonly process: string;
}

/** Never rejects: the failure of a probe is its result. */
export type ProbeHolder = (holder: HolderAddress) => Promise<PeerState>;

export class ActiveBrokerMonitor {
  readonly #probe: ProbeHolder;
  readonly #clock: Clock;
  #node: number | undefined;
  #holder: HolderAddress | undefined;
  /** The result of the last probe. Also `gone` while there is no holder to probe. */
  #state: PeerState = 'gone';
  #lastResponseMs = 0;
  /** When the holder was last seen with the claim. */
  #lastHeldMs = 0;
  #timer: Timer | undefined;

  constructor(probe: ProbeHolder, clock: Clock) {
    this.#probe = probe;
    this.#clock = clock;
  }

  /** The last node that was seen holding the claim. */
  get node(): number | undefined {
    return this.#node;
  }

  /** Records the current holder. A holder without an address cannot be probed. */
  observe(node: number | undefined, holder: HolderAddress | undefined): void {
    this.#node = node;
    this.#lastHeldMs = this.#clock.now();
    if (holder?.process === this.#holder?.process) return;
    this.#reset();
    this.#holder = holder;
    this.#state = holder ? 'silent' : 'gone';
    this.#lastResponseMs = this.#lastHeldMs;
    if (holder) void this.#poll(holder);
  }

  /** Whether the holder's host reports that the process has exited. */
  get isDead(): boolean {
    return this.#holder !== undefined && this.#state === 'gone';
  }

  /** Whether a holder whose lease has expired may be replaced. */
  hasFailed(): boolean {
    if (this.#state === 'gone') return true;
    const nowMs = this.#clock.now();
    return nowMs - this.#lastResponseMs > UNRESPONSIVE_MS_MAX || nowMs - this.#lastHeldMs > WITHOUT_CLAIM_MS_MAX;
  }

  close(): void {
    this.#reset();
  }

  #reset(): void {
    this.#holder = undefined;
    this.#state = 'gone';
    this.#timer?.cancel();
  }

  async #poll(holder: HolderAddress): Promise<void> {
    const state = await this.#probe(holder);
    if (this.#holder !== holder) return;
    this.#state = state;
    if (state === 'gone') return; // final: a restarted process has another id
    if (state === 'answers') this.#lastResponseMs = this.#clock.now();
    this.#timer = this.#clock.setTimer(PROBE_INTERVAL_MS, () => void this.#poll(holder));
  }
}
