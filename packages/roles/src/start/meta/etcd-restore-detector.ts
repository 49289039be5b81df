// Detects that etcd was restored from a snapshot while this node is running.
//
// The revision alone cannot show this, because a restore may raise it (--bump-revision), and other applications advance
// it too. So the nodes also keep rewriting a marker key as long as the store changes. Only a restore can lower that
// key's version.

import { type MetaClient, MetaError } from '@robustmq/meta-raft/client';
import { LossStore } from '@robustmq/mqtt-broker/access';
import type { Clock } from '@robustmq/stdx/clock';
import { errorMessage } from '@robustmq/stdx/coded-error';
import type { Logger } from '@robustmq/stdx/logger';
import { PeriodicTask } from '@robustmq/stdx/periodic-task';
import { WRITE_PROBE } from '../../health/metadata-write-health.js';

const MARKER_KEY = 'restore-marker';
const CHECK_EVERY_MS = 1_000;
const MARK_EVERY_MS = 5_000;
const LOSS_DESCRIPTION = 'changes to users, access rules, bans, sessions and subscriptions since its snapshot are lost';

interface MarkerState {
  /** The revision of the whole store. */
  readonly revision: number;
  /** How often the marker key has been written. */
  readonly version: number;
  /** The revision of the marker key's last write. */
  readonly modRevision: number;
}

export interface EtcdRestoreDetectorDeps {
  readonly meta: MetaClient;
  readonly clock: Clock;
  readonly logger: Logger;
}

export class EtcdRestoreDetector {
  readonly #deps: EtcdRestoreDetectorDeps;
  readonly #rounds: PeriodicTask;
  readonly #closing = new AbortController();
  #nextRestore = new AbortController();
  #lastSeen = { revision: 0, version: 0 };
  #markerWrittenMs = Number.NEGATIVE_INFINITY;
  /** Set from the detection of a restore until the loss is recorded in the metadata. */
  #isLossUnrecorded = false;

  constructor(deps: EtcdRestoreDetectorDeps) {
    this.#deps = deps;
    this.#rounds = new PeriodicTask(() => this.#round(), { clock: deps.clock, intervalMs: CHECK_EVERY_MS });
    this.#rounds.start();
  }

  /** Aborts at the next restore, with a MetaError FUTURE_REVISION. */
  get next(): AbortSignal {
    return this.#nextRestore.signal;
  }

  async close(): Promise<void> {
    this.#closing.abort();
    await this.#rounds.stop();
  }

  async #round(): Promise<void> {
    await this.#check().catch((error: unknown) => {
      this.#deps.logger.debug(`the check for a restore of etcd failed: ${errorMessage(error)}`);
    });
  }

  async #read(): Promise<MarkerState> {
    const { kvs, revision } = await this.#deps.meta.range({ key: MARKER_KEY }, { signal: this.#closing.signal });
    const { version = 0, modRevision = 0 } = kvs[0] ?? {};
    return { revision, version, modRevision };
  }

  async #check(): Promise<void> {
    const { meta, clock, logger } = this.#deps;
    const { signal } = this.#closing;
    const before = this.#lastSeen;
    const isEarlier = (state: MarkerState) => state.revision < before.revision || state.version < before.version;
    let state = await this.#read();
    if (isEarlier(state)) {
      // A member that was paused can serve a stale read. So send a write and read again. Once the member confirms the
      // write, it has applied all earlier writes.
      await meta.transact(WRITE_PROBE, { signal });
      state = await this.#read();
    }
    const { revision, version, modRevision } = state;
    this.#lastSeen = { revision, version };
    if (isEarlier(state)) {
      const text = `etcd was restored to an earlier state: ${LOSS_DESCRIPTION}`;
      logger.error({ revision, revisionBefore: before.revision }, text);
      this.#isLossUnrecorded = true;
      const restored = this.#nextRestore;
      this.#nextRestore = new AbortController();
      restored.abort(new MetaError('FUTURE_REVISION', text));
    }
    if (this.#isLossUnrecorded) {
      const loss = {
        kind: 'metadata',
        why: `etcd was restored, and ${LOSS_DESCRIPTION}`,
        atMs: clock.wallTime(),
      } as const;
      await meta.transact({ when: [], then: [new LossStore(meta, clock).recording(loss)] }, { signal });
      this.#isLossUnrecorded = false;
    } else if (revision > modRevision && clock.now() - this.#markerWrittenMs >= MARK_EVERY_MS) {
      this.#markerWrittenMs = clock.now();
      const written = await meta.put(MARKER_KEY, Buffer.alloc(0), { signal });
      this.#lastSeen = { revision: written.revision, version: version + 1 };
    }
  }
}
