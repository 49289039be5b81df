// The session log: QoS 2 exactly once, also across a restart of the broker.
//
//   mqtt/<tenant>/session-log   session-log-entry.ts, in the order things happened
//
// Messages are in the message shards and their place is all that is written here. What a client has sent at
// QoS 2 and not released is found by reading the message shards, where its packet id lies with the message:
// the log only says what was released; and what is not, where a delayed message is published and goes from its shard.
//
// Invariants:
// - A step is kept before the packet that depends on it is sent: PUBLISH after `sent`, PUBREL after
//   `received`, PUBCOMP after `released`.
// - A snapshot supersedes everything before it, and the log is cut there once the snapshot is kept: a
//   start reads one snapshot, at most so many steps, and the messages since.
// - Steps of an epoch below the session's first one belong to an ended session of the same client id.

import { assert } from '@robustmq/stdx/assert';
import type { Clock } from '@robustmq/stdx/clock';
import { errorMessage } from '@robustmq/stdx/coded-error';
import type { Logger } from '@robustmq/stdx/logger';
import type { Offset, ShardId, ShardStorage } from '@robustmq/storage-adapter';
import type { StepOutcome } from '../delivery/durable-inflight.js';
import { ShardAppender } from '../log/shard-appender.js';
import type { StoredAt } from '../log/stored-at.js';
import { MqttError } from '../protocol/errors.js';
import { ReasonCode } from '../protocol/reason-codes.js';
import type { Session } from './session.js';
import {
  encodeSnapshotStart,
  encodeState,
  encodeStep,
  type SessionState,
  type SessionStep,
  type SnapshotStart,
} from './session-log-entry.js';

type LogEnds = Omit<SnapshotStart, 'kind'>;

interface PendingStep {
  readonly session: Session | undefined;
  readonly outcome: StepOutcome | undefined;
}

export interface SessionLogDeps {
  readonly storage: ShardStorage;
  readonly clock: Clock;
  readonly logger: Logger;
  /** Steps after which a snapshot is due. */
  readonly entriesMax: number;
}

/** Messages are read faster than steps are applied: so many more of them may lie behind a snapshot. */
const MESSAGES_PER_ENTRY = 4;
/** Sessions in one append, less the mark that begins the snapshot. */
const STATES_MAX = 65_535;
/**
 * Pause before sessions are counted again when they were too many: counting takes a turn as long as a snapshot does.
 */
const TOO_MANY_REST_MS = 60_000;

/** Subscribers cannot consume at QoS 2 without this log, and consuming is what frees a full storage. */
const RECLAIM = { priority: 'reclaim' } as const;

/** Notes the steps of all QoS 2 handshakes of one broker. */
export class SessionLog {
  readonly #deps: SessionLogDeps;
  readonly #id: ShardId;
  readonly #log: ShardAppender<PendingStep>;
  /** The offset where the newest snapshot begins, and the sum of the ends of message shards that it names. */
  #snapshotAt: number;
  #snapshotEnds: number;
  #snapshot: 'idle' | 'running' = 'idle';
  #restsUntilMs = Number.NEGATIVE_INFINITY;

  constructor(
    deps: SessionLogDeps,
    from: { readonly id: ShardId; readonly end: Offset; readonly snapshotAt: number; readonly messageEnds: number },
  ) {
    this.#deps = deps;
    this.#id = from.id;
    this.#snapshotAt = from.snapshotAt;
    this.#snapshotEnds = from.messageEnds;
    const handler = {
      onStored: ({ outcome }: PendingStep) => outcome?.then(),
      onRepeated: ({ outcome }: PendingStep) => outcome?.then(),
      onReleased: ({ outcome }: PendingStep) => outcome?.then(),
      onFailed: (step: PendingStep, error: unknown) => this.#onFailed(step, error),
    };
    this.#log = new ShardAppender({ ...deps, handler, ...RECLAIM }, [{ id: from.id, end: from.end }]);
  }

  /** `outcome.then` runs when the step is kept. When it cannot be, the client is disconnected and comes back. */
  note(session: Session, step: Omit<SessionStep, 'clientId' | 'epoch'>, outcome?: StepOutcome): void {
    assert(session.lifetime === 'durable', 'the session log is of sessions that outlive their connections');
    const { clientId, epoch } = session;
    assert(epoch >= session.born, 'a step of a lower epoch would be taken for one of an ended session');
    const { kind, packetId, at } = step;
    const payload = encodeStep({ kind, packetId, at, clientId, epoch });
    this.#log.enqueue(0, { payload }, { session, outcome });
  }

  /**
   * A packet of the session that it has not released, and whose message is about to go from storage: a start finds it
   * here then. Errors: when it cannot be kept.
   */
  noteInbound({ clientId, epoch, incoming }: Session, packetId: number, at: StoredAt): Promise<void> {
    const content = incoming.contents.get(packetId);
    return this.noteState({ kind: 'state', clientId, epoch, kept: [{ kind: 'inbound', packetId, at, content }] });
  }

  /** Notes all that is under way in a session that came from another broker. Errors: when it cannot be kept. */
  noteState(state: SessionState): Promise<void> {
    const payload = encodeState(state);
    return new Promise((resolve, reject) => {
      const failed = () => reject(new MqttError('CONNECTION_CLOSED', 'the session log could not be written'));
      this.#log.enqueue(0, { payload }, { session: undefined, outcome: { then: resolve, failed } });
    });
  }

  /**
   * Takes a snapshot when enough has happened since the last one. `states` is what the sessions hold at this very
   * moment, and speaks of all that their clients have published below `now`, and of nothing above. With an `entriesMax`
   * of its own a caller is not made wait after sessions were too many.
   */
  async snapshotIfDue(
    now: LogEnds,
    states: () => Iterable<SessionState>,
    entriesMax = this.#entriesMax,
  ): Promise<void> {
    const steps = this.#log.endOf(0) - this.#snapshotAt;
    const messages = sum(now.ends) - this.#snapshotEnds;
    if (steps < entriesMax && messages < entriesMax * MESSAGES_PER_ENTRY) return;
    if (this.#snapshot === 'running') return;
    this.#snapshot = 'running';
    try {
      await this.snapshot(now, states());
    } catch (error) {
      this.#deps.logger.warn({ error: errorMessage(error) }, 'a snapshot of the session log failed; trying again');
    } finally {
      this.#snapshot = 'idle';
    }
  }

  get #entriesMax(): number {
    const { clock, entriesMax } = this.#deps;
    return clock.now() < this.#restsUntilMs ? Number.POSITIVE_INFINITY : entriesMax;
  }

  /** Resolves when every step is kept or has failed. */
  quiet(): Promise<void> {
    return this.#log.quiet();
  }

  /** Errors: StorageError. */
  async snapshot({ ends, delayedEnd }: LogEnds, states: Iterable<SessionState>): Promise<void> {
    assert(ends.length > 0, 'a snapshot says from where on messages are to be read');
    const records = [{ payload: encodeSnapshotStart({ kind: 'snapshot', ends, delayedEnd }) }];
    for (const state of states) {
      if (records.length > STATES_MAX) {
        this.#restsUntilMs = this.#deps.clock.now() + TOO_MANY_REST_MS;
        this.#deps.logger.warn(
          { sessionsMax: STATES_MAX },
          'too many sessions are in a QoS 2 handshake for a snapshot of the session log: it grows until they are fewer',
        );
        return;
      }
      records.push({ payload: encodeState(state) });
    }
    this.#log.flush(0); // steps up to this moment are in the states, and must lie before them
    const { firstOffset } = await this.#deps.storage.append(this.#id, records, RECLAIM);
    assert(firstOffset >= this.#snapshotAt, 'a snapshot takes the place of the one before');
    this.#snapshotAt = firstOffset;
    this.#snapshotEnds = sum(ends);
    await this.#deps.storage.trim(this.#id, firstOffset); // the snapshot supersedes what lies before it
  }

  #onFailed({ session, outcome }: PendingStep, error: unknown): void {
    outcome?.failed();
    this.#deps.logger.error(
      { error: errorMessage(error), clientId: session?.clientId },
      'the session log could not be written',
    );
    session?.link?.port.disconnect(ReasonCode.implementationSpecificError, 'the session could not be kept');
  }
}

function sum(numbers: readonly number[]): number {
  return numbers.reduce((total, number) => total + number, 0);
}
