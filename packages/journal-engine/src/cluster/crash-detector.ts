// Detects a crashed journal node without waiting for its lease to expire. If a stream to or from a node ends and the
// node's port is closed, the detector revokes the node's lease.
//
// Invariant: only the lease read before the probe is revoked, so a restarted node is not affected. A node that is
// wrongly declared dead acquires a new lease and loses only its role as writer.

import type { MetaClient } from '@robustmq/meta-raft/client';
import { assert } from '@robustmq/stdx/assert';
import { errorMessage } from '@robustmq/stdx/coded-error';
import type { Logger } from '@robustmq/stdx/logger';
import { JOURNAL_KEYS } from '../model/meta-records.js';
import type { ReplicaTransport } from '../model/replica-transport.js';

export interface CrashDetectorDeps {
  readonly node: number;
  readonly meta: MetaClient;
  readonly logger: Logger;
  readonly transport: ReplicaTransport;
}

export class CrashDetector {
  readonly #deps: CrashDetectorDeps;
  #state: 'idle' | 'looking' | 'looking, and once more' | 'stopped' = 'idle';

  constructor(deps: CrashDetectorDeps) {
    this.#deps = deps;
  }

  stop(): void {
    this.#state = 'stopped';
  }

  /** Probes the peers. Called when a connection to a peer ends. */
  probe(): void {
    if (this.#state === 'looking') this.#state = 'looking, and once more';
    if (this.#state !== 'idle' || !this.#deps.transport.isDown) return;
    this.#state = 'looking';
    void this.#probeAll()
      .catch((error: unknown) =>
        this.#deps.logger.debug(`cannot check for crashed journal nodes: ${errorMessage(error)}`),
      )
      .then(() => {
        assert(this.#state !== 'idle', 'one probe runs at a time');
        const isDue = this.#state === 'looking, and once more';
        if (this.#state !== 'stopped') this.#state = 'idle';
        if (isDue) this.probe();
      });
  }

  async #probeAll(): Promise<void> {
    const { node: self, meta, transport, logger } = this.#deps;
    // Read the leases before probing. A node that restarts in the meantime has a different lease.
    const { kvs } = await meta.range({ prefix: JOURNAL_KEYS.live });
    await Promise.all(
      kvs.map(async ({ key, lease }) => {
        const node = Number(key.slice(JOURNAL_KEYS.live.length));
        if (node === self || lease === undefined || !(await transport.isDown?.(node))) return;
        logger.warn({ node }, 'the process of a journal node has exited');
        await meta.revokeLease(lease);
      }),
    );
  }
}
