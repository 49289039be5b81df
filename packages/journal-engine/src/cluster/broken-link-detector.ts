// Finds the peers that are live in the metadata, but do not respond to this node. The heartbeat publishes them, so that
// placement and the choice of writers avoid these links.
//
// Invariants:
//   - Only a peer that has missed a response is probed, so a healthy cluster sends no probes.
//   - A peer is reported only after its lease would have expired, had it crashed or paused.

import { setMaxListeners } from 'node:events';
import type { Clock } from '@robustmq/stdx/clock';
import type { Logger } from '@robustmq/stdx/logger';
import { pause } from '@robustmq/stdx/pause';
import type { ResolvedJournalOptions } from '../model/options.js';
import type { ReplicaRequest, ReplicaTransport } from '../model/replica-transport.js';
import type { NodeListCache } from '../registry/node-list-cache.js';

type BrokenLinkDetectorOptions = Pick<ResolvedJournalOptions, 'livenessMs' | 'requestTimeoutMs'>;

interface BrokenLinkDetectorDeps {
  readonly clock: Clock;
  readonly logger: Logger;
  readonly transport: ReplicaTransport;
  readonly directory: NodeListCache;
}

/** Every version responds without I/O to a request for a disk that it does not have. */
const NO_DISK = 'probe';
const PROBE: ReplicaRequest = {
  kind: 'read',
  shardUid: 0,
  epoch: 0,
  generation: 0,
  from: { position: 0 },
  maxBytes: 1,
};
/** One probe may fail because this process was paused. */
const FAILED_PROBES_MIN = 2;

export class BrokenLinkDetector {
  readonly #options: BrokenLinkDetectorOptions;
  readonly #deps: BrokenLinkDetectorDeps;
  readonly #peers = new Map<number, 'suspected' | 'unreachable'>();
  readonly #stopped = new AbortController();

  constructor(options: BrokenLinkDetectorOptions, deps: BrokenLinkDetectorDeps) {
    this.#options = options;
    this.#deps = deps;
    setMaxListeners(0, this.#stopped.signal); // one for each peer
  }

  get unreachable(): number[] {
    return [...this.#peers].flatMap(([node, state]) => (state === 'unreachable' ? node : []));
  }

  /** Probes a peer until it responds or is down. */
  suspect(node: number): void {
    if (this.#peers.has(node) || !this.#isLive(node)) return;
    this.#peers.set(node, 'suspected');
    void this.#probe(node).finally(() => this.#peers.delete(node));
  }

  stop(): void {
    this.#stopped.abort();
  }

  async #probe(node: number): Promise<void> {
    const { clock, logger, transport } = this.#deps;
    const { livenessMs, requestTimeoutMs: timeoutMs } = this.#options;
    const { signal } = this.#stopped;
    const dueMs = clock.now() + 2 * livenessMs;
    for (let probes = 1; ; probes++) {
      await pause(clock, livenessMs / 4, signal);
      if (signal.aborted || !this.#isLive(node)) return;
      if (await transport.call({ node, incarnation: NO_DISK }, PROBE, { timeoutMs }).catch(() => undefined)) return;
      if (probes < FAILED_PROBES_MIN || clock.now() < dueMs || this.#peers.get(node) === 'unreachable') continue;
      this.#peers.set(node, 'unreachable');
      logger.warn(
        { otherNode: node },
        'a running journal node is unreachable from this node; new segments avoid the link',
      );
    }
  }

  #isLive(node: number): boolean {
    return this.#deps.directory.known.some(({ replica, standing }) => replica.node === node && standing === 'live');
  }
}
