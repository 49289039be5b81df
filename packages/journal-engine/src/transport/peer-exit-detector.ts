import type { Clock } from '@robustmq/stdx/clock';
import { findListener, stillListens, type Taken } from '@robustmq/stdx/port-liveness-probe';

/**
 * The lease of a node that has exited expires within this time. If a node still holds a lease after that, it is not
 * declared dead again.
 */
const REFUSES_MS_MAX = 10_000;

interface Reached {
  /** The node's registered host:port. */
  readonly address: string;
  readonly at: Taken;
  refusesSinceMs?: number | undefined;
}

/** Detects journal nodes whose process has exited, as opposed to nodes that this node has never reached. */
export class PeerExitDetector {
  readonly #clock: Clock;
  readonly #addressOf: (node: number) => Promise<string | undefined>;
  readonly #reached = new Map<number, Reached>();

  constructor(clock: Clock, addressOf: (node: number) => Promise<string | undefined>) {
    this.#clock = clock;
    this.#addressOf = addressOf;
  }

  /** Records that the node is listening. Call it when a connection to or from the node is established. */
  async markListening(node: number): Promise<void> {
    const address = await this.#addressOf(node).catch(() => undefined);
    const known = this.#reached.get(node);
    if (address === undefined || (known?.address === address && known.refusesSinceMs === undefined)) return;
    const colon = address.lastIndexOf(':');
    const host = address.slice(0, colon).replace(/^\[(.*)\]$/, '$1');
    const at = await findListener({ host, port: Number(address.slice(colon + 1)) }, this.#clock);
    if (at !== undefined) this.#reached.set(node, { address, at });
  }

  /** Returns whether the node's process has exited, or false if that is unknown. */
  async hasExited(node: number): Promise<boolean> {
    const known = this.#reached.get(node);
    if (known === undefined || known.address !== (await this.#addressOf(node).catch(() => undefined))) return false;
    if ((await stillListens(known.at, this.#clock)) !== 'no') return false;
    const nowMs = this.#clock.now();
    known.refusesSinceMs ??= nowMs;
    return nowMs - known.refusesSinceMs < REFUSES_MS_MAX;
  }
}
