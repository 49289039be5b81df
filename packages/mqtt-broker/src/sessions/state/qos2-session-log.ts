// The session log, which preserves QoS 2 exactly-once delivery across broker restarts. A graceful shutdown also saves
// the in-flight QoS 1 messages in it.
//
//   mqtt/<tenant>/session-log   entries in chronological order (session-log-entry.ts)
//
// Entries contain only the positions of messages. An inbound QoS 2 message is stored with its packet id, so recovery
// finds unreleased packets by scanning the message shards. The log records the release of each packet. It records an
// unreleased packet only if the packet's message is about to be deleted, for example when a delayed message is
// published.
//
// Invariants:
//   - A step is stored before the packet that depends on it is sent: PUBLISH after `sent`, PUBREL after `received`,
//     PUBCOMP after `released`.
//   - A snapshot supersedes all earlier entries, which are trimmed once it is stored. Recovery reads one snapshot, a
//     bounded number of steps, and the messages since the snapshot.
//   - The step that binds a share group's message to a packet id also names that group, so no crash can separate the two.
//   - Steps with an epoch below the session's first epoch belong to an ended session of the same client id.

import { assert } from '@robustmq/stdx/assert';
import type { Clock } from '@robustmq/stdx/clock';
import { errorMessage } from '@robustmq/stdx/coded-error';
import type { Logger } from '@robustmq/stdx/logger';
import { RateLimitedLog } from '@robustmq/stdx/rate-limited-log';
import type { Offset, ShardId, ShardStorage } from '@robustmq/storage-adapter';
import { MqttError } from '../../protocol/errors.js';
import { ReasonCode } from '../../protocol/reason-codes.js';
import type { StoredAt } from '../../storage/log/message-position.js';
import { ShardAppender } from '../../storage/log/shard-appender.js';
import type { StepOutcome } from '../delivery/durable-inflight.js';
import { fromLoggedPosition } from '../delivery/qos2-log-position-codec.js';
import type { SavedInflight } from '../delivery/saved-inflight.js';
import type { Session } from './session.js';
import {
  encodeSaved,
  encodeSnapshotStart,
  encodeState,
  encodeStep,
  encodeTransfers,
  type GroupTransfers,
  type SessionState,
  type SessionStep,
  type SnapshotStart,
} from './session-log-entry.js';
import type { RecoveredLog } from './session-log-recovery.js';
import { TransferredOffsets } from './transferred-offsets.js';

type LogEnds = Omit<SnapshotStart, 'kind'>;

interface PendingStep {
  readonly session: Session | undefined;
  readonly outcome: StepOutcome | undefined;
  readonly transfer?: { readonly group: string; readonly at: StoredAt } | undefined;
}

export interface SessionLogDeps {
  readonly storage: ShardStorage;
  readonly clock: Clock;
  readonly logger: Logger;
  /** Gets the transfer of each stored step, and is part of each snapshot. */
  readonly transferred: TransferredOffsets;
  /** Number of steps after which a snapshot is due. */
  readonly entriesMax: number;
  /** Returns a counter that increases with the bytes appended to the message shards. */
  readonly messageBytes: () => number;
}

/**
 * A snapshot is also due after `entriesMax` times this many messages. The limit is higher than for steps, because
 * recovery scans a message faster than it applies a step.
 */
const MESSAGES_PER_ENTRY = 4;
/**
 * Before the broker accepts clients, it scans the messages stored since the snapshot. So a new snapshot is also due
 * when those messages reach a size limit. The limit grows with the size of the snapshot, which bounds the extra writes.
 */
const MESSAGE_BYTES = { min: 16 * 1024 * 1024, perState: 4096 } as const;
/** Limit on the sessions in a snapshot: the records of one append, minus the start marker. */
const STATES_MAX = 65_535;
/**
 * How long to wait after a snapshot was skipped for having too many sessions. Counting the sessions blocks the event
 * loop for as long as a snapshot does.
 */
const OVERSIZE_BACKOFF_MS = 60_000;
/** Only a snapshot trims the log, and in the journal even a quiet log gains a segment every hour. */
const SNAPSHOT_INTERVAL_MS = 86_400_000;

/**
 * Allows writes when storage is full. QoS 2 subscribers cannot receive messages without this log, and delivering
 * messages frees space.
 */
const RECLAIM = { priority: 'reclaim' } as const;

/** Records the steps of all QoS 2 handshakes of one broker. */
export class Qos2SessionLog {
  readonly #deps: SessionLogDeps;
  readonly #id: ShardId;
  readonly #log: ShardAppender<PendingStep>;
  /** The steps with a transfer that are being written. */
  readonly #transferring = new Set<PendingStep>();
  /** One failed write fails every step in it. */
  readonly #failures: RateLimitedLog;
  /** The offset of the latest snapshot, and the sum of the message shard ends that it records. */
  #snapshotAt: number;
  #snapshotBeganMs: number;
  #snapshotEnds: number;
  /** The value of `messageBytes()` at which the next snapshot is due. */
  #dueAtBytes: number;
  /** The snapshot in progress. */
  #snapshot: Promise<unknown> | undefined;
  #pausedUntilMs = Number.NEGATIVE_INFINITY;

  constructor(
    deps: SessionLogDeps,
    from: Pick<RecoveredLog, 'snapshotAt' | 'messageEnds' | 'scannedBytes'> & {
      readonly id: ShardId;
      readonly end: Offset;
    },
  ) {
    this.#deps = deps;
    this.#id = from.id;
    this.#failures = new RateLimitedLog(deps.clock, deps.logger, { level: 'error' });
    this.#snapshotAt = from.snapshotAt;
    this.#snapshotBeganMs = deps.clock.now();
    this.#snapshotEnds = from.messageEnds;
    this.#dueAtBytes = deps.messageBytes() + MESSAGE_BYTES.min - from.scannedBytes;
    const handler = {
      onStored: (step: PendingStep) => this.#onStored(step),
      onRepeated: (step: PendingStep) => this.#onStored(step),
      onReleased: (step: PendingStep) => this.#onStored(step),
      onFailed: (step: PendingStep, error: unknown) => this.#onFailed(step, error),
    };
    const { storage, clock } = deps;
    this.#log = new ShardAppender({ storage, clock, handler, priority: 'reclaim' }, [{ id: from.id, end: from.end }]);
  }

  /** Appends a step and calls `outcome.then` once it is stored. If the write fails, the client is disconnected. */
  appendStep(session: Session, step: Omit<SessionStep, 'clientId' | 'epoch'>, outcome?: StepOutcome): void {
    assert(session.lifetime === 'durable', 'only persistent sessions use the session log');
    const { clientId, epoch } = session;
    assert(epoch >= session.born, 'a step must not predate its session');
    const { kind, packetId, at, subscription, group } = step;
    const payload = encodeStep({ kind, packetId, at, clientId, epoch, subscription, group });
    const transfer = group === undefined ? undefined : { group, at: fromLoggedPosition(at).at ?? at };
    const pending = { session, outcome, transfer };
    if (transfer !== undefined) this.#transferring.add(pending);
    this.#log.enqueue(0, { payload }, pending);
  }

  /** Records transfers that `transferred` has from another log. Rejects if a write fails. */
  async appendTransfers(entries: readonly GroupTransfers[]): Promise<void> {
    await Promise.all(encodeAll(entries).map((payload) => this.#append(payload)));
  }

  /** Resolves when the steps that are pending now are stored or have failed. */
  settled(): Promise<void> {
    return this.#log.settled(0);
  }

  /**
   * Records an unreleased packet whose message is about to be deleted, so that recovery still finds it. Rejects if the
   * write fails.
   */
  appendInbound({ clientId, epoch, incoming }: Session, packetId: number, at: StoredAt): Promise<void> {
    const content = incoming.contents.get(packetId);
    return this.appendState({ kind: 'state', clientId, epoch, kept: [{ kind: 'inbound', packetId, at, content }] });
  }

  /** Records the in-flight state of a session received from another broker. Rejects if the write fails. */
  appendState(state: SessionState): Promise<void> {
    return this.#append(encodeState(state));
  }

  /** Rejects if the write fails. */
  appendSaved({ clientId, epoch }: Session, inflight: SavedInflight): Promise<void> {
    return this.#append(encodeSaved({ kind: 'saved', clientId, epoch, inflight }));
  }

  #append(payload: Buffer): Promise<void> {
    return new Promise((resolve, reject) => {
      const failed = () => reject(new MqttError('CONNECTION_CLOSED', 'the session log could not be written'));
      this.#log.enqueue(0, { payload }, { session: undefined, outcome: { then: resolve, failed } });
    });
  }

  /**
   * Takes a snapshot if enough steps or messages have accumulated. `states` must return the current session states.
   * They must cover exactly the messages below the offsets in `now`. Passing `entriesMax` bypasses the backoff
   * (OVERSIZE_BACKOFF_MS).
   */
  async snapshotIfDue(
    now: LogEnds,
    states: () => Iterable<SessionState>,
    entriesMax = this.#entriesMax,
  ): Promise<void> {
    const steps = this.#log.endOf(0) - this.#snapshotAt;
    const messages = sum(now.ends) - this.#snapshotEnds;
    const isLarge = messages > 0 && Number.isFinite(entriesMax) && this.#deps.messageBytes() >= this.#dueAtBytes;
    const isOld = steps > 1 && this.#deps.clock.now() - this.#snapshotBeganMs >= SNAPSHOT_INTERVAL_MS;
    if (steps < entriesMax && messages < entriesMax * MESSAGES_PER_ENTRY && !isLarge && !isOld) return;
    if (this.#snapshot !== undefined) return;
    await this.#beginSnapshot(now, states()).catch((error: unknown) => {
      this.#deps.logger.warn({ error: errorMessage(error) }, 'a snapshot of the session log failed; retrying');
    });
  }

  /** Takes a snapshot as soon as no other is in progress. Errors: StorageError, QUOTA_EXCEEDED, those of `current`. */
  async snapshotNow(current: () => { readonly now: LogEnds; readonly states: Iterable<SessionState> }): Promise<void> {
    while (this.#snapshot !== undefined) await this.#snapshot.catch(() => {}); // its caller reports the error
    const { now, states } = current();
    if ((await this.#beginSnapshot(now, states)) === 'skipped')
      throw new MqttError('QUOTA_EXCEEDED', 'too many sessions are in a QoS 2 handshake to snapshot the session log');
  }

  #beginSnapshot(now: LogEnds, states: Iterable<SessionState>): Promise<unknown> {
    this.#snapshotBeganMs = this.#deps.clock.now();
    this.#snapshot = this.snapshot(now, states).finally(() => {
      this.#snapshot = undefined;
    });
    return this.#snapshot;
  }

  get #entriesMax(): number {
    const { clock, entriesMax } = this.#deps;
    return clock.now() < this.#pausedUntilMs ? Number.POSITIVE_INFINITY : entriesMax;
  }

  /** For shutdown: stops retrying appends, and resolves when every pending step has been stored or has failed. */
  stopRetriesAndDrain(): Promise<void> {
    return this.#log.stopRetriesAndDrain();
  }

  /** Errors: StorageError. */
  async snapshot({ ends, delayedEnd }: LogEnds, states: Iterable<SessionState>): Promise<'stored' | 'skipped'> {
    assert(ends.length > 0, 'a snapshot must have message end offsets');
    const records = [{ payload: encodeSnapshotStart({ kind: 'snapshot', ends, delayedEnd }) }];
    // The states have the handshakes of pending steps, so the snapshot needs their transfers too.
    const transfers = this.#deps.transferred.entries();
    for (const { transfer } of this.#transferring)
      if (transfer) transfers.push({ kind: 'transfers', group: transfer.group, positions: [transfer.at] });
    for (const payload of encodeAll(transfers)) records.push({ payload });
    for (const state of states) {
      if (records.length > STATES_MAX) {
        this.#pausedUntilMs = this.#deps.clock.now() + OVERSIZE_BACKOFF_MS;
        this.#deps.logger.warn(
          { sessionsMax: STATES_MAX },
          'too many sessions are in a QoS 2 handshake to snapshot the session log: it grows until their number drops',
        );
        return 'skipped';
      }
      records.push({ payload: encodeState(state) });
    }
    const dueAtBytes = this.#deps.messageBytes() + Math.max(MESSAGE_BYTES.min, records.length * MESSAGE_BYTES.perState);
    this.#log.flush(0); // pending steps are in the states, so they must precede the snapshot
    const { firstOffset } = await this.#deps.storage.append(this.#id, records, RECLAIM);
    assert(firstOffset >= this.#snapshotAt, 'a snapshot must follow the previous one');
    this.#snapshotAt = firstOffset;
    this.#snapshotEnds = sum(ends);
    this.#dueAtBytes = dueAtBytes;
    await this.#deps.storage.trim(this.#id, firstOffset); // the snapshot supersedes earlier entries
    return 'stored';
  }

  #onStored(step: PendingStep): void {
    const { transfer, outcome } = step;
    if (transfer !== undefined) {
      this.#transferring.delete(step);
      this.#deps.transferred.add(transfer.group, transfer.at);
    }
    outcome?.then();
  }

  #onFailed(step: PendingStep, error: unknown): void {
    const { session, outcome } = step;
    this.#transferring.delete(step);
    outcome?.failed();
    this.#failures.log(
      { error: errorMessage(error), clientId: session?.clientId },
      'the session log could not be written',
    );
    session?.link?.port.disconnect(ReasonCode.implementationSpecificError, 'broker', 'the session could not be stored');
  }
}

/** Returns one record for each group and shard. */
function encodeAll(entries: readonly GroupTransfers[]): Buffer[] {
  const merged = new TransferredOffsets();
  merged.addAll(entries);
  return merged.entries().map(encodeTransfers);
}

function sum(numbers: readonly number[]): number {
  return numbers.reduce((total, number) => total + number, 0);
}
