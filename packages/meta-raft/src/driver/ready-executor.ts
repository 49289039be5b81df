// Executes the core's output: issues writes in order, applies committed entries, and sends and installs snapshots.

import { assert } from '@robustmq/stdx/assert';
import type { Clock } from '@robustmq/stdx/clock';
import type { Logger } from '@robustmq/stdx/logger';
import type { Raft } from '../core/raft.js';
import type { CommittedSlice, Ready, StorageWrite } from '../core/ready.js';
import type { InstallSnapshot, LogIndex, LogPosition, Message } from '../core/types.js';
import { MetaError } from '../errors.js';
import { ApplyQueue } from './apply-queue.js';
import { type CompactionLimits, compactionPoint, limitsFor } from './log-compaction.js';
import { SnapshotExchange, type SnapshotStatistics } from './snapshot-exchange.js';
import type { SnapshotSpool } from './snapshot-spool.js';
import type { StateMachine, StateSnapshot } from './state-machine-interface.js';

/** The messages and log writes that a turn produces. */
export interface TurnOutput {
  readonly messages: Message[];
  readonly writes: StorageWrite[];
}

export interface ReadyExecutorOptions<Result> {
  readonly raft: Raft;
  readonly stateMachine: StateMachine<Result>;
  readonly spool: SnapshotSpool;
  readonly clock: Clock;
  readonly logger: Logger;
  readonly compaction: CompactionLimits;
  readonly requestTurn: () => void;
  readonly failed: (error: unknown) => void;
  readonly compact: (through: LogPosition) => Promise<void>;
  readonly sendSnapshot: (message: InstallSnapshot, snapshot: StateSnapshot) => Promise<void>;
  /** Called after the slice is applied and the core is notified. */
  readonly applied: (slice: CommittedSlice, results: readonly Result[]) => void;
}

export class ReadyExecutor<Result> {
  readonly #options: ReadyExecutorOptions<Result>;
  readonly #apply: ApplyQueue;
  readonly #snapshots: SnapshotExchange;
  /** The write whose snapshot is being installed, and all later writes. */
  #blocked: StorageWrite[] | undefined;
  #released: StorageWrite[] = [];
  #isCompacting = false;
  /** The size of the state at the last compaction. */
  #compactedStateBytes = 0;

  constructor(options: ReadyExecutorOptions<Result>) {
    const { raft, stateMachine, spool, clock, logger, requestTurn, sendSnapshot } = options;
    this.#options = options;
    this.#apply = new ApplyQueue((error) => this.#applyEnded(error));
    this.#snapshots = new SnapshotExchange({
      stateMachine,
      spool,
      clock,
      logger,
      send: sendSnapshot,
      ended: (peer, outcome) => {
        raft.snapshotEnded(peer, outcome);
        requestTurn();
      },
    });
  }

  get snapshots(): SnapshotStatistics {
    return this.#snapshots.statistics;
  }

  execute(ready: Ready | undefined, output: TurnOutput): void {
    this.#pass(this.#released.splice(0), output);
    if (!ready) return;
    for (const message of ready.messages) {
      if (message.type === 'install-snapshot') void this.#snapshots.send(message);
      else output.messages.push(message);
    }
    if (ready.write) this.#pass([ready.write], output);
    if (ready.committed) this.#applySlice(ready.committed);
  }

  /** Receives a snapshot. Resolves when it is complete. The caller then passes the message to the core. */
  receiveSnapshot(message: InstallSnapshot, chunks: AsyncIterable<Buffer>): Promise<void> {
    return this.#snapshots.receive(message, chunks);
  }

  /**
   * Discards a snapshot that the core did not accept. Call it after the core has handled the message and the core's
   * output has been executed.
   */
  snapshotStepped(message: InstallSnapshot): void {
    // The snapshot is queued after another one that is being installed.
    if (this.#blocked?.some(({ snapshot }) => snapshot === message.snapshot)) return;
    this.#snapshots.dropArrived(message.snapshot).catch(this.#options.failed);
  }

  /** Durably applies all submitted entries, then stops the apply queue. */
  async close(): Promise<void> {
    this.#apply.add(async () => {
      await this.#options.stateMachine.flush();
    });
    await this.#apply.drained();
    this.#apply.end();
  }

  end(): void {
    this.#apply.end();
  }

  /**
   * Issues writes in order. Writes that follow a snapshot wait until it is installed. Recovery can repair a state that
   * is ahead of its log (startup-recovery.ts), but not a log that is ahead of its snapshot.
   */
  #pass(writes: readonly StorageWrite[], output: TurnOutput): void {
    for (const write of writes) {
      if (this.#blocked) this.#blocked.push(write);
      else if (write.snapshot && this.#options.stateMachine.applied.index < write.snapshot.index) this.#install(write);
      else output.writes.push(write);
    }
  }

  #install(write: StorageWrite): void {
    const { stateMachine, logger, requestTurn } = this.#options;
    const { snapshot } = write;
    assert(snapshot, 'only a write with a snapshot installs one');
    const spooled = this.#snapshots.take(snapshot);
    assert(spooled, 'the snapshot to install was received');
    this.#blocked = [write];
    this.#apply.add(async () => {
      await stateMachine.restore(snapshot, spooled.chunks());
      await spooled.discard();
      logger.info({ index: snapshot.index }, 'snapshot installed');
      this.#released = this.#blocked ?? [];
      this.#blocked = undefined;
      requestTurn();
    });
  }

  #applyEnded(error: unknown): void {
    if (!waitsForSpace(error)) this.#options.failed(error);
    // A state machine rejects with NO_SPACE only during shutdown.
    else
      this.#options.logger.warn(
        {},
        'closed while the disk was full; the remaining entries will be replayed at startup',
      );
  }

  #applySlice(slice: CommittedSlice): void {
    const { raft, stateMachine, applied } = this.#options;
    this.#apply.add(async () => {
      const results = await stateMachine.apply(slice);
      raft.applied(slice);
      applied(slice, results);
      this.#compactWhenDue();
    });
  }

  #compactWhenDue(): void {
    const { raft, stateMachine, compaction } = this.#options;
    const limits = limitsFor(compaction, raft.membership, this.#compactedStateBytes);
    const point = compactionPoint(limits, raft.log, raft.membersCatchUpFrom);
    if (point === undefined || this.#isCompacting) return;
    this.#isCompacting = true;
    this.#compactedStateBytes = stateMachine.stateBytes ?? 0;
    const cut = () => this.#compact(point);
    if (stateMachine.keepCopy) void stateMachine.keepCopy().then(cut);
    else cut();
  }

  /** Compacts the log up to `point`, but not beyond the durable state. */
  #compact(point: LogIndex): void {
    const { raft, stateMachine, compact, failed } = this.#options;
    this.#apply.add(async () => {
      // If the disk is full, skip the compaction instead of waiting for space. Waiting would block the apply queue, and
      // with it all reads that wait for an entry to be applied.
      const durable = await stateMachine.flush().catch((error: unknown) => {
        if (!waitsForSpace(error)) throw error;
        return undefined;
      });
      const base = durable && raft.compact(Math.min(point, durable.index));
      const done = () => {
        this.#isCompacting = false;
      };
      if (base) compact(base).then(done, failed);
      else done();
    });
  }
}

function waitsForSpace(error: unknown): boolean {
  return error instanceof MetaError && error.code === 'NO_SPACE';
}
