// Polls the other founders until the bootstrap succeeds or fails (driver/bootstrap.ts).

import type { Clock } from '@robustmq/stdx/clock';
import { errorMessage } from '@robustmq/stdx/coded-error';
import type { Logger } from '@robustmq/stdx/logger';
import { pause } from '@robustmq/stdx/pause';
import type { NodeId } from './core/types.js';
import type { Bootstrap } from './driver/bootstrap.js';
import type { Introduce } from './driver/bootstrap-handshake.js';
import { MetaError } from './errors.js';

export interface BootstrapClusterOptions {
  readonly founding: Bootstrap;
  readonly self: NodeId;
  readonly meet: Introduce;
  readonly clock: Clock;
  readonly logger: Logger;
  readonly timeoutMs: number;
  readonly signal: AbortSignal | undefined;
  /** Returns a node's address, for error messages. */
  readonly addressOf: (node: NodeId) => string | undefined;
}

/** The delay between rounds. It starts short, because founders are usually started together. */
const FIRST_PAUSE_MS = 20;
const PAUSE_MS_MAX = 500;
/** The interval at which an unchanged list of missing founders is logged again. */
const LOG_INTERVAL_MS = 30_000;

/** Resolves when the cluster is bootstrapped. Rejects with UNAVAILABLE, ALREADY_FOUNDED or WRONG_INCARNATION. */
export async function bootstrapCluster(options: BootstrapClusterOptions): Promise<void> {
  const { founding, self, clock, timeoutMs, signal } = options;
  const waiting = new WaitingLog(options);
  const untilMs = clock.now() + timeoutMs;
  await founding.start();
  for (let pauseMs = FIRST_PAUSE_MS; ; pauseMs = Math.min(PAUSE_MS_MAX, 2 * pauseMs)) {
    const others = founding.founders.filter((node) => node !== self);
    if (founding.state.state === 'meeting')
      await Promise.all(others.map((peer) => exchangeIntroductions(options, peer)));
    const now = founding.state;
    if (now.state === 'refused') throw now.error;
    if (now.state === 'founded') return;
    if (clock.now() >= untilMs) throw timedOut(options);
    waiting.log();
    await pause(clock, pauseMs, signal);
    signal?.throwIfAborted();
  }
}

/** Exchanges introductions with a founder. If the exchange changed this node's `standing`, repeats it immediately. */
async function exchangeIntroductions({ founding, meet, logger }: BootstrapClusterOptions, peer: NodeId): Promise<void> {
  for (let times = 0; times < 3; times++) {
    const sent = founding.introduction;
    try {
      await founding.handleIntroduction(await meet(peer, sent));
    } catch (error) {
      if (error instanceof MetaError && (error.code === 'FAILED' || error.code === 'DAMAGED')) throw error;
      if (error instanceof MetaError && isPermanent(error)) founding.handleRejection(peer, error.message);
      logger.debug({ peer, error: errorMessage(error) }, 'a founder has not been reached yet');
      return;
    }
    if (founding.introduction.standing === sent.standing) return;
  }
}

/**
 * Returns whether the error is permanent, such as a wrong secret, id, address or version. An error from a peer that is
 * starting or stopping is not permanent.
 */
function isPermanent({ next, code }: MetaError): boolean {
  return next === 'never' && code !== 'NOT_SUPPORTED' && code !== 'CLOSED';
}

function timedOut({ founding, timeoutMs, addressOf }: BootstrapClusterOptions): MetaError {
  const all = founding.founders.map((node) => `${node} at ${addressOf(node)}`).join(', ');
  const message = `The cluster was not bootstrapped within ${timeoutMs / 1000} s: this node is waiting for ${founding.waitingFor().join(', ')}. All founders (${all}) must run with the same meta.peers and secret and reach each other once. To bootstrap with only this node, start it with --bootstrap, and the other nodes with meta.join.`;
  return new MetaError('UNAVAILABLE', message);
}

/** Logs the missing founders whenever the list changes, and every 30 seconds. */
class WaitingLog {
  readonly #options: BootstrapClusterOptions;
  #last = '';
  #againMs: number;

  constructor(options: BootstrapClusterOptions) {
    this.#options = options;
    // Stay quiet for the first second, because the other founders are probably still starting.
    this.#againMs = options.clock.now() + 1_000;
  }

  log(): void {
    const { founding, clock, logger } = this.#options;
    const now = clock.now();
    const who = founding.waitingFor().join(', ');
    if (now < this.#againMs && (this.#last === '' || who === this.#last)) return;
    this.#last = who;
    this.#againMs = now + LOG_INTERVAL_MS;
    const text =
      'waiting for all founders of the cluster: bootstrap completes once all can reach each other. Start the missing nodes';
    logger.info({ waitingFor: who }, text);
  }
}
