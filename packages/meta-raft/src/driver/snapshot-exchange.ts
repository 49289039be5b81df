// Sends a group's snapshots to lagging followers, and receives snapshots from the leader.

import type { Clock } from '@robustmq/stdx/clock';
import { errorMessage } from '@robustmq/stdx/coded-error';
import type { Logger } from '@robustmq/stdx/logger';
import type { InstallSnapshot, NodeId, SnapshotMetadata } from '../core/types.js';
import type { SnapshotSpool, SpooledSnapshot } from './snapshot-spool.js';
import type { StateMachine, StateSnapshot } from './state-machine-interface.js';

/** Counters since startup, and the size and duration of the last snapshot in each direction. */
export interface SnapshotStatistics {
  readonly sent: number;
  readonly received: number;
  /** The number of incomplete transfers in either direction. */
  readonly failed: number;
  readonly lastSent: SnapshotMeasure;
  readonly lastReceived: SnapshotMeasure;
  /** The snapshot being received, if any. */
  readonly incoming: IncomingState | undefined;
}

/** The number of bytes received or installed so far. */
export interface IncomingState {
  readonly phase: 'arrives' | 'is installed';
  readonly bytes: number;
}

export interface SnapshotMeasure {
  readonly bytes: number;
  readonly tookMs: number;
}

const NOTHING: SnapshotMeasure = { bytes: 0, tookMs: 0 };

export interface SnapshotExchangeDeps {
  readonly clock: Clock;
  readonly stateMachine: Pick<StateMachine<unknown>, 'snapshot'>;
  readonly spool: SnapshotSpool;
  readonly logger: Logger;
  readonly send: (message: InstallSnapshot, snapshot: StateSnapshot) => Promise<void>;
  readonly ended: (peer: NodeId, outcome: 'installed' | 'failed') => void;
}

interface Measured {
  readonly chunks: AsyncIterable<Buffer>;
  readonly taken: () => SnapshotMeasure;
}

export class SnapshotExchange {
  readonly #deps: SnapshotExchangeDeps;
  #statistics = { sent: 0, received: 0, failed: 0, lastSent: NOTHING, lastReceived: NOTHING };
  #incoming: { readonly phase: IncomingState['phase']; readonly measured: Measured } | undefined;
  readonly #arrived = new Map<SnapshotMetadata, SpooledSnapshot>();

  constructor(deps: SnapshotExchangeDeps) {
    this.#deps = deps;
  }

  get statistics(): SnapshotStatistics {
    const { phase, measured } = this.#incoming ?? {};
    const incoming = phase && measured && { phase, bytes: measured.taken().bytes };
    return { ...this.#statistics, incoming };
  }

  /**
   * Sends the current state to a peer. That state may be newer than the index in the core's message. The outcome is
   * always reported to the core, which would otherwise never resume replication to that peer.
   */
  async send(message: InstallSnapshot): Promise<void> {
    const { logger, ended } = this.#deps;
    const startedFor = { peer: message.to, index: message.snapshot.index };
    try {
      const lastSent = await this.#sendState(message);
      this.#count({ sent: this.#statistics.sent + 1, lastSent });
      logger.info(startedFor, 'snapshot sent');
      ended(message.to, 'installed');
    } catch (error) {
      this.#count({ failed: this.#statistics.failed + 1 });
      logger.warn({ ...startedFor, error: errorMessage(error) }, 'failed to send a snapshot; will retry');
      ended(message.to, 'failed');
    }
  }

  /**
   * Writes the snapshot that belongs to a message to a spool file. Resolves when it is complete. The caller then passes
   * the message to the core.
   */
  async receive(message: InstallSnapshot, chunks: AsyncIterable<Buffer>): Promise<void> {
    const measured = this.#measure(chunks);
    const arriving = { phase: 'arrives', measured } as const;
    this.#incoming = arriving;
    const over = () => {
      if (this.#incoming === arriving) this.#incoming = undefined; // two snapshots may arrive concurrently
    };
    const spooled = await this.#deps.spool
      .receive(measured.chunks)
      .catch((error: unknown) => {
        this.#count({ failed: this.#statistics.failed + 1 });
        throw error;
      })
      .finally(over);
    this.#count({ received: this.#statistics.received + 1, lastReceived: measured.taken() });
    // Two snapshots, even with the same index, may arrive before a turn. The core chooses between them.
    this.#arrived.set(message.snapshot, spooled);
  }

  /** Returns the spooled snapshot to install. The statistics show it as being installed until it is discarded. */
  take(metadata: SnapshotMetadata): SpooledSnapshot | undefined {
    const spooled = this.#removeArrived(metadata);
    if (spooled === undefined) return undefined;
    return {
      chunks: () => {
        const measured = this.#measure(spooled.chunks());
        this.#incoming = { phase: 'is installed', measured };
        return measured.chunks;
      },
      discard: async () => {
        this.#incoming = undefined;
        await spooled.discard();
      },
    };
  }

  /** Discards a snapshot that the core did not accept. */
  async dropArrived(metadata: SnapshotMetadata): Promise<void> {
    await this.#removeArrived(metadata)?.discard();
  }

  #removeArrived(metadata: SnapshotMetadata): SpooledSnapshot | undefined {
    const spooled = this.#arrived.get(metadata);
    this.#arrived.delete(metadata);
    return spooled;
  }

  async #sendState(message: InstallSnapshot): Promise<SnapshotMeasure> {
    const snapshot = await this.#deps.stateMachine.snapshot();
    try {
      const measured = this.#measure(snapshot.chunks());
      const { metadata } = snapshot;
      const release = () => snapshot.release();
      await this.#deps.send({ ...message, snapshot: metadata }, { metadata, release, chunks: () => measured.chunks });
      return measured.taken();
    } finally {
      await snapshot.release();
    }
  }

  #measure(chunks: AsyncIterable<Buffer>): Measured {
    const { clock } = this.#deps;
    const startedMs = clock.now();
    let bytes = 0;
    const counted = (async function* () {
      for await (const chunk of chunks) {
        bytes += chunk.length;
        yield chunk;
      }
    })();
    return { chunks: counted, taken: () => ({ bytes, tookMs: clock.now() - startedMs }) };
  }

  #count(change: Partial<Omit<SnapshotStatistics, 'incoming'>>): void {
    this.#statistics = { ...this.#statistics, ...change };
  }
}
