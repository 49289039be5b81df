// Publishes each will once, after its connection is lost and at the latest when the session ends. [MQTT-3.1.2-8]
//
// Invariants:
//   - A will is stored in the session record from CONNECT until it is published, discarded or abandoned. If the broker
//     stops or crashes first, the will becomes due at the next startup. The session does not end while it holds the
//     will (session-lifecycle.ts).
//   - If the client resumes its session while storage is rejecting the will, the record holds both the old and the new
//     will. If the client starts a new session instead, the old will is lost when this broker stops.
//   - Each will has its own producer id, so that persistent sessions do not receive it twice if the broker crashes
//     right after publishing it. Other subscribers do not survive the crash.
//   - The producer id includes the session's creation time, because a client's next session can have lower epochs if a
//     clock moves back. It also includes the will's epoch, so that the session's next will does not fence a pending
//     one.
//   - The producer epoch is always 0. A session epoch derives from the wall clock, so it does not fit in the 32 bits
//     that a journal node of version 0.1.0 accepts.
//   - The publish permission is rechecked when the will is due, because it may have been revoked since CONNECT.
//   - A will blocks its client's reconnect for at most BLOCKING_MS_MAX. Then publishing continues in the background.
//   - A will that was delayed does not overwrite a newer retained message, which may come from the reconnected client.

import { assert } from '@robustmq/stdx/assert';
import { ownCopy } from '@robustmq/stdx/buffer-slab-allocator';
import type { Timer } from '@robustmq/stdx/clock';
import { errorMessage } from '@robustmq/stdx/coded-error';
import type { Logger } from '@robustmq/stdx/logger';
import { RateLimitedLog } from '@robustmq/stdx/rate-limited-log';
import type { Producer } from '@robustmq/storage-adapter';
import type { CurrentPermissions } from '../access/policy-permissions.js';
import type { DeliveryStats } from '../delivery/delivery-stats.js';
import { isLate, READING_MS } from '../limits/process-pause-detection.js';
import { type AttemptDeps, findEarlierAttempt } from '../log/find-earlier-attempt.js';
import type { Message } from '../protocol/message.js';
import type { Will } from '../protocol/packets.js';
import type { PublishPath } from '../publish/publish-path.js';
import type { RetainedStore } from '../retained/retained-store.js';
import type { Session } from '../session/session.js';
import type { WillRecord } from '../session/session-record.js';

export interface WillPublisherDeps extends AttemptDeps {
  readonly logger: Logger;
  readonly tenant: string;
  readonly publishPath: PublishPath;
  readonly retained: RetainedStore;
  readonly permissions: CurrentPermissions;
  readonly stats: DeliveryStats;
  /** Called when a will's append starts. `stored` settles when the append completes. */
  readonly onSent?: (clientId: string, stored: Promise<void>) => void;
}

/** A will that storage rejects is retried for a minute. After a longer outage it is no longer useful. */
const RETRY_MS = 5000;
const RETRIES_MAX = 12;
/**
 * The maximum number of unpublished wills stored for a client that keeps reconnecting during a storage outage. The
 * oldest is evicted first.
 */
const LATE_WILLS_MAX = 8;

/**
 * Long enough for a disk write. An append that takes longer may take arbitrarily long, and so may a will that is queued
 * behind it.
 */
const BLOCKING_MS_MAX = 250;
assert(BLOCKING_MS_MAX < RETRY_MS, 'a retried will must not block its client');

/**
 * `gone`: published, abandoned, or there was no will. `waits`: not appended yet, so the session still holds the will.
 */
export type WillOutcome = 'gone' | 'waits';

interface DueWill {
  readonly session: Session;
  readonly record: WillRecord;
  readonly producer: Producer;
  /** When the will became due; 0 if unknown. */
  readonly sinceMs: number;
  /** Called when a will in the `waits` state is finally published or abandoned. */
  readonly onDone: () => void;
}

export class WillPublisher {
  readonly #deps: WillPublisherDeps;
  readonly #refusals: RateLimitedLog;
  readonly #retries = new Set<Timer>();
  /** The state of each due will. Ensures that a will is sent once, however often its session disconnects or ends. */
  readonly #outcomes = new WeakMap<WillRecord, WillOutcome>();
  /** The wills that were set on this broker and have had no attempt, so that no shard can have them. */
  readonly #untried = new WeakSet<WillRecord>();
  #state: 'open' | 'closed' = 'open';

  constructor(deps: WillPublisherDeps) {
    this.#deps = deps;
    this.#refusals = new RateLimitedLog(deps.clock, deps.logger, { level: 'warn' });
  }

  /**
   * Publishes the will of a lost connection, immediately or after its delay [MQTT-3.1.3-9]. `elapsedMs` of the delay
   * have already passed. If the will is due now, resolves after the first attempt. `onDone` is called if the will
   * completes later.
   */
  async connectionLost(session: Session, elapsedMs: number, onDone: () => void): Promise<void> {
    const delaySeconds = session.will?.will.properties?.willDelayInterval ?? 0;
    const delayMs = Math.min(delaySeconds, session.expirySeconds) * 1000;
    if (delayMs <= Math.max(0, elapsedMs)) {
      await this.publish(session, onDone);
      return;
    }
    if (session.will === undefined || this.#state === 'closed') return;
    assert(session.willTimer === undefined, 'a will must have only one delay timer');
    const { clock } = this.#deps;
    const dueMs = clock.now() + delayMs - elapsedMs;
    const publish = () => {
      session.willTimer = undefined;
      void notifyWhenDone(this.publish(session, onDone), onDone);
    };
    session.willTimer = clock.setTimer(dueMs - clock.now(), () => {
      if (isLate(clock, dueMs)) session.willTimer = clock.setTimer(READING_MS, publish);
      else publish();
    });
  }

  /** Cancels the will delay timer, because the client has reconnected or sent DISCONNECT. */
  cancelDelay(session: Session): void {
    session.willTimer?.cancel();
    session.willTimer = undefined;
  }

  /** Stops retrying. From now on a due will gets one attempt, and the next startup publishes the rest. */
  close(): void {
    this.#state = 'closed';
    for (const timer of this.#retries) timer.cancel();
    this.#retries.clear();
  }

  discard(session: Session): void {
    this.cancelDelay(session);
    session.will = undefined;
  }

  /** Sets the will of a new connection. The previous will moves to `lateWills` if it is due but not appended yet. */
  replace(session: Session, next: WillRecord | undefined): void {
    const last = session.will;
    assert(!last || !next || next.epoch > last.epoch, 'will epochs must increase');
    session.will = next && { ...next, will: ownWill(next.will) };
    if (session.will !== undefined) this.#untried.add(session.will);
    if (last === undefined || this.#outcomes.get(last) !== 'waits') return;
    const late = [...(session.lateWills ?? []), last];
    session.lateWills = late.slice(-LATE_WILLS_MAX);
    const { clientId } = session;
    if (late.length > LATE_WILLS_MAX)
      this.#deps.logger.warn(
        { clientId, wills: late.length, bound: LATE_WILLS_MAX },
        'storage rejects wills: the oldest will of this client is lost if this broker stops',
      );
  }

  /** Moves a will that is due but not appended yet to `lateWills`, before the session migrates to another broker. */
  persistDue(session: Session): void {
    if (session.will !== undefined && this.#outcomes.get(session.will) === 'waits') this.replace(session, undefined);
  }

  /** Publishes the wills that a peer or a previous broker instance could not publish. `onDone` is called for each. */
  resumeLate(session: Session, onDone: () => void): void {
    for (const record of session.lateWills ?? []) {
      assert(record !== session.will, 'a late will must be from an earlier connection');
      if (!this.#outcomes.has(record))
        void notifyWhenDone(this.#begin({ session, record, sinceMs: 0, onDone }), onDone);
    }
  }

  /**
   * Publishes the session's will, if any. After a result of `waits`, attempts continue and `onDone` is called when they
   * end.
   */
  async publish(session: Session, onDone: () => void): Promise<WillOutcome> {
    this.cancelDelay(session);
    const record = session.will;
    if (record === undefined) return 'gone';
    const outcome = this.#outcomes.get(record);
    if (outcome === 'gone') session.will = undefined; // completed during a CONNECT that was then refused
    return outcome ?? (await this.#begin({ session, record, sinceMs: this.#deps.clock.wallTime(), onDone }));
  }

  async #begin(given: Omit<DueWill, 'producer'>): Promise<WillOutcome> {
    const { session, record } = given;
    assert(!this.#outcomes.has(record), 'a will must become due only once');
    this.#outcomes.set(record, 'waits');
    const { clientId, born } = session;
    // The producer id is unique to this will and the same for all attempts.
    const id = `mqtt/${this.#deps.tenant}/will/${clientId}/${born}/${record.epoch}`;
    const due = { ...given, producer: { id, epoch: 0, sequence: 0 } };
    return this.#mayPublish(due) ? await this.#sendWithTimeout(due) : this.#settle(due);
  }

  /** Resolves after the first attempt or after BLOCKING_MS_MAX, so that a will cannot block a reconnect. */
  #sendWithTimeout(due: DueWill): Promise<WillOutcome> {
    const attempt = this.#send(due, RETRIES_MAX);
    return new Promise((resolve) => {
      const timer = this.#deps.clock.setTimer(BLOCKING_MS_MAX, () => {
        resolve('waits');
        void notifyWhenDone(attempt, due.onDone);
      });
      void attempt.then((outcome) => {
        timer.cancel();
        resolve(outcome);
      });
    });
  }

  /** Rechecks the publish permission, which may have been revoked since CONNECT. */
  #mayPublish({ session: { clientId }, record: { will, username } }: DueWill): boolean {
    if (this.#deps.permissions.mayPublish({ clientId, username, due: 'will' }, will) === 'allow') return true;
    this.#deps.stats.drop('revoked', { client: clientId, topic: will.topicName });
    const fields = { clientId, username, topic: will.topicName };
    this.#refusals.log(fields, 'a will is not published: its client no longer has permission');
    return false;
  }

  async #send(due: DueWill, retries: number): Promise<WillOutcome> {
    const { clientId } = due.session;
    const { will } = due.record;
    const { publishPath, logger, retained, clock, shards } = this.#deps;
    try {
      if (!this.#untried.delete(due.record)) {
        await shards.bridgesMoved;
        await findEarlierAttempt(will.topicName, due.producer, this.#deps);
      }
      // Clients of other brokers may have retained a message on the topic since the will became due. Wait for those
      // writes, so that the will does not overwrite them.
      if (will.retain && clock.wallTime() > due.sinceMs) await retained.settledSoon();
      const stored = publishPath.publishWill(this.#messageOf(due), due.producer);
      this.#deps.onSent?.(clientId, stored);
      await stored;
    } catch (error) {
      const fields = { clientId, topic: will.topicName, retries, error: errorMessage(error) };
      if (retries > 0) {
        logger.warn(fields, 'a will could not be published; retrying');
        this.#sendLater(due, retries - 1);
        return 'waits';
      }
      logger.error(fields, 'a will could not be published and is discarded');
    }
    return this.#settle(due);
  }

  /** Schedules a retry. Storage deduplicates the attempts. */
  #sendLater(due: DueWill, retries: number): void {
    assert(retries >= 0 && retries < RETRIES_MAX, 'will retries must stay bounded');
    if (this.#state === 'closed') return;
    const timer = this.#deps.clock.setTimer(RETRY_MS, () => {
      this.#retries.delete(timer);
      void notifyWhenDone(this.#send(due, retries), due.onDone);
    });
    this.#retries.add(timer);
  }

  #settle({ session, record }: DueWill): WillOutcome {
    assert(this.#outcomes.get(record) === 'waits', 'a will must end only once');
    this.#outcomes.set(record, 'gone');
    if (session.will === record) session.will = undefined; // a later connection may have set a new will
    const late = session.lateWills?.filter((one) => one !== record);
    session.lateWills = late?.length === 0 ? undefined : late;
    return 'gone';
  }

  #messageOf({ session: { clientId: publisherId }, record: { will }, sinceMs }: DueWill): Message {
    const { topicName, payload, qos, properties: given } = will;
    const nowMs = this.#deps.clock.wallTime();
    const hasWaited = nowMs > sinceMs; // a will that has not waited is the newest, whatever the clock says
    // A newer retained message may come from the reconnected client.
    const retain = will.retain && !(hasWaited && this.#deps.retained.isChangedSince(topicName, sinceMs));
    const { messageExpiryInterval, willDelayInterval: _, ...properties } = given ?? {};
    const expiresAtMs = messageExpiryInterval === undefined ? undefined : nowMs + messageExpiryInterval * 1000;
    return { topicName, payload, qos, retain, properties, publisherId, publishedAtMs: nowMs, expiresAtMs };
  }
}

/** Copies a will's buffers. They are views of the socket's read buffer and would otherwise keep all of it in memory. */
function ownWill(will: Will): Will {
  const { payload, properties } = will;
  const correlationData = properties?.correlationData && ownCopy(properties.correlationData);
  return {
    ...will,
    payload: ownCopy(payload),
    properties: correlationData === undefined ? properties : { ...properties, correlationData },
  };
}

async function notifyWhenDone(attempt: Promise<WillOutcome>, onDone: () => void): Promise<void> {
  if ((await attempt) === 'gone') onDone();
}
