// Wills: published once when their connection is lost, at the latest when the session ends. [MQTT-3.1.2-8]
//
// Invariants:
//   - A will is kept in the session's record from CONNECT until it is published, discarded or given up: one whose
//     broker ended before that, in whatever way, comes due when a broker starts. A session does not end before
//     (session-registry.ts). When its client comes back while storage does not take the will, the record has it beside
//     that of the new connection; of a session that the client begins anew it goes with this broker.
//   - It is published with a producer of its own, so that a broker killed between publishing it and noting so does
//     not publish it again to durable sessions; everybody else lost the connection. The session is part of the
//     producer's name, because an epoch may be lower than in an earlier one where a clock went back; the epoch is,
//     because a will that waits must not be fenced by the next one of its session. The producer's own epoch is 0:
//     a session's epoch is made of the wall clock, and a journal node of version 0.1.0 takes 32 bits.
//   - The right to publish is asked again when it comes due: it may have gone since CONNECT.
//   - No client is kept away by its own will: its turn ends when storage has had PATIENCE_MS, and the will goes on
//     alone.
//   - One that had to wait is not retained over what the topic got since: that may be of its client, which is back.

import { assert } from '@robustmq/stdx/assert';
import type { Clock, Timer } from '@robustmq/stdx/clock';
import { errorMessage } from '@robustmq/stdx/coded-error';
import { LimitedLog } from '@robustmq/stdx/limited-log';
import type { Logger } from '@robustmq/stdx/logger';
import { ownCopy } from '@robustmq/stdx/packed-bytes';
import type { Producer } from '@robustmq/storage-adapter';
import type { CurrentRights } from '../access/current-rights.js';
import type { DeliveryStats } from '../delivery/delivery-stats.js';
import { isLate, READING_MS } from '../limits/late-timers.js';
import type { Message } from '../protocol/message.js';
import type { Will } from '../protocol/packets.js';
import type { PublishPath } from '../publish/publish-path.js';
import type { RetainedStore } from '../retained/retained-store.js';
import type { Session } from '../session/session.js';
import type { WillRecord } from '../session/session-record.js';

export interface WillPublisherDeps {
  readonly clock: Clock;
  readonly logger: Logger;
  readonly tenant: string;
  readonly publishPath: PublishPath;
  readonly retained: RetainedStore;
  readonly rights: CurrentRights;
  readonly stats: DeliveryStats;
  /** A will of this client is on its way to storage, until the promise settles. */
  readonly onSent?: (clientId: string, stored: Promise<void>) => void;
}

/** A will that storage does not take is tried again for a minute; a longer outage outlives its use. */
const RETRY_MS = 5000;
const RETRIES_MAX = 12;
/** Late wills of a client that comes and goes while storage is away: the oldest go. */
const LATE_WILLS_MAX = 8;

/** Enough for a disk. What takes longer may take any time, also for a will that only follows what waits for storage. */
const PATIENCE_MS = 250;
assert(PATIENCE_MS < RETRY_MS, 'nobody waits for a will that is tried again');

/** `gone`: published, given up, or there was none. `waits`: storage has not taken it yet; the session keeps it. */
export type WillFate = 'gone' | 'waits';

interface DueWill {
  readonly session: Session;
  readonly record: WillRecord;
  readonly producer: Producer;
  /** When the will came due; 0 when nobody knows. */
  readonly sinceMs: number;
  /** Called when the will is gone after it had to wait. */
  readonly onGone: () => void;
}

export class WillPublisher {
  readonly #deps: WillPublisherDeps;
  readonly #refusals: LimitedLog;
  readonly #retries = new Set<Timer>();
  /** The fates of wills that have come due: each is sent once, however often its session loses a connection or ends. */
  readonly #fates = new WeakMap<WillRecord, WillFate>();
  #state: 'open' | 'closed' = 'open';

  constructor(deps: WillPublisherDeps) {
    this.#deps = deps;
    this.#refusals = new LimitedLog(deps.clock, deps.logger, { level: 'warn' });
  }

  /**
   * The connection is lost: publishes now, or when its delay has passed [MQTT-3.1.3-9]. `elapsedMs` of the
   * delay have passed already. Resolves when a will that was due was tried; `onGone` hears of what is gone later.
   */
  async connectionLost(session: Session, elapsedMs: number, onGone: () => void): Promise<void> {
    const delaySeconds = session.will?.will.properties?.willDelayInterval ?? 0;
    const delayMs = Math.min(delaySeconds, session.expirySeconds) * 1000;
    if (delayMs <= Math.max(0, elapsedMs)) {
      await this.publish(session, onGone);
      return;
    }
    if (session.will === undefined || this.#state === 'closed') return;
    assert(session.willTimer === undefined, 'a will waits for its delay once');
    const { clock } = this.#deps;
    const dueMs = clock.now() + delayMs - elapsedMs;
    const publish = () => {
      session.willTimer = undefined;
      void tellWhenGone(this.publish(session, onGone), onGone);
    };
    session.willTimer = clock.setTimer(dueMs - clock.now(), () => {
      if (isLate(clock, dueMs)) session.willTimer = clock.setTimer(READING_MS, publish);
      else publish();
    });
  }

  /** The client is back, or said good-bye: what was due later is not any more. */
  cancelDelay(session: Session): void {
    session.willTimer?.cancel();
    session.willTimer = undefined;
  }

  /** Ends repetitions: from now on a will is tried once when it is due. The next start does the rest. */
  close(): void {
    this.#state = 'closed';
    for (const timer of this.#retries) timer.cancel();
    this.#retries.clear();
  }

  discard(session: Session): void {
    this.cancelDelay(session);
    session.will = undefined;
  }

  /** Puts the will of a new connection in the place of the last one, which is kept if storage has not taken it yet. */
  replace(session: Session, next: WillRecord | undefined): void {
    const last = session.will;
    assert(!last || !next || next.epoch > last.epoch, 'a will is told from the last one of its client by its epoch');
    session.will = next && { ...next, will: ownWill(next.will) };
    if (last === undefined || this.#fates.get(last) !== 'waits') return;
    const late = [...(session.lateWills ?? []), last];
    session.lateWills = late.slice(-LATE_WILLS_MAX);
    const { clientId } = session;
    if (late.length > LATE_WILLS_MAX)
      this.#deps.logger.warn(
        { clientId, wills: late.length, bound: LATE_WILLS_MAX },
        'storage takes no wills: the oldest of this client ends with this broker',
      );
  }

  /**
   * Keeps a will that is due and that storage has not taken yet, beside that of the next connection, because another
   * broker gets the session.
   */
  keepDue(session: Session): void {
    if (session.will !== undefined && this.#fates.get(session.will) === 'waits') this.replace(session, undefined);
  }

  /**
   * Publishes wills that another broker could not publish, or this one before it was started again. `onGone` is called
   * for each.
   */
  resumeLate(session: Session, onGone: () => void): void {
    for (const record of session.lateWills ?? []) {
      assert(record !== session.will, 'a late will is of an earlier connection');
      if (!this.#fates.has(record)) void tellWhenGone(this.#begin({ session, record, sinceMs: 0, onGone }), onGone);
    }
  }

  /** Publishes the will if there is one. One that waits is tried again, and `onGone` hears when that has ended. */
  async publish(session: Session, onGone: () => void): Promise<WillFate> {
    this.cancelDelay(session);
    const record = session.will;
    if (record === undefined) return 'gone';
    const fate = this.#fates.get(record);
    if (fate === 'gone') session.will = undefined; // it went while a CONNECT was under way that was then refused
    return fate ?? (await this.#begin({ session, record, sinceMs: this.#deps.clock.wallTime(), onGone }));
  }

  async #begin(given: Omit<DueWill, 'producer'>): Promise<WillFate> {
    const { session, record } = given;
    assert(!this.#fates.has(record), 'a will comes due once');
    this.#fates.set(record, 'waits');
    const { clientId, born } = session;
    // one producer for all tries of this will, and for no other will
    const id = `mqtt/${this.#deps.tenant}/will/${clientId}/${born}/${record.epoch}`;
    const due = { ...given, producer: { id, epoch: 0, sequence: 0 } };
    return this.#mayPublish(due) ? await this.#inTime(due) : this.#settle(due);
  }

  /** Resolves when the will is gone or storage has had its time: no client is kept away by its own will. */
  #inTime(due: DueWill): Promise<WillFate> {
    const attempt = this.#send(due, RETRIES_MAX);
    return new Promise((resolve) => {
      const timer = this.#deps.clock.setTimer(PATIENCE_MS, () => {
        resolve('waits');
        void tellWhenGone(attempt, due.onGone);
      });
      void attempt.then((fate) => {
        timer.cancel();
        resolve(fate);
      });
    });
  }

  /** Whether its client may still publish it: the right may have gone since CONNECT. */
  #mayPublish({ session: { clientId }, record: { will, username } }: DueWill): boolean {
    if (this.#deps.rights.mayPublish({ clientId, username, due: 'will' }, will) === 'allow') return true;
    this.#deps.stats.drop('revoked', { client: clientId, topic: will.topicName });
    const fields = { clientId, username, topic: will.topicName };
    this.#refusals.say(fields, 'a will is not published: its client may not any more');
    return false;
  }

  async #send(due: DueWill, retries: number): Promise<WillFate> {
    const { clientId } = due.session;
    const { will } = due.record;
    const { publishPath, logger, retained, clock } = this.#deps;
    try {
      // others may have retained on its topic
      if (will.retain && clock.wallTime() > due.sinceMs) await retained.settledSoon();
      const stored = publishPath.publishWill(this.#messageOf(due), due.producer);
      this.#deps.onSent?.(clientId, stored);
      await stored;
    } catch (error) {
      const fields = { clientId, topic: will.topicName, retries, error: errorMessage(error) };
      if (retries > 0) {
        logger.warn(fields, 'a will could not be published; trying again');
        this.#sendLater(due, retries - 1);
        return 'waits';
      }
      logger.error(fields, 'a will could not be published, and is given up');
    }
    return this.#settle(due);
  }

  /** Tries again later: storage takes it once, however often it is tried. */
  #sendLater(due: DueWill, retries: number): void {
    assert(retries >= 0 && retries < RETRIES_MAX, 'a will is tried so often and no more');
    if (this.#state === 'closed') return;
    const timer = this.#deps.clock.setTimer(RETRY_MS, () => {
      this.#retries.delete(timer);
      void tellWhenGone(this.#send(due, retries), due.onGone);
    });
    this.#retries.add(timer);
  }

  #settle({ session, record }: DueWill): WillFate {
    assert(this.#fates.get(record) === 'waits', 'a will ends once');
    this.#fates.set(record, 'gone');
    if (session.will === record) session.will = undefined; // otherwise it is that of a later connection
    const late = session.lateWills?.filter((one) => one !== record);
    session.lateWills = late?.length === 0 ? undefined : late;
    return 'gone';
  }

  #messageOf({ session: { clientId: publisherId }, record: { will }, sinceMs }: DueWill): Message {
    const { topicName, payload, qos, properties: given } = will;
    const nowMs = this.#deps.clock.wallTime();
    const hasWaited = nowMs > sinceMs; // one that has not is the newest, also where the clock went back
    // it may be of the client itself, which is back
    const retain = will.retain && !(hasWaited && this.#deps.retained.isChangedSince(topicName, sinceMs));
    const { messageExpiryInterval, willDelayInterval: _, ...properties } = given ?? {};
    const expiresAtMs = messageExpiryInterval === undefined ? undefined : nowMs + messageExpiryInterval * 1000;
    return { topicName, payload, qos, retain, properties, publisherId, publishedAtMs: nowMs, expiresAtMs };
  }
}

/** Copies a will. In CONNECT it is a view of all that was read from the socket, and would keep that in memory. */
function ownWill(will: Will): Will {
  const { payload, properties } = will;
  const correlationData = properties?.correlationData && ownCopy(properties.correlationData);
  return {
    ...will,
    payload: ownCopy(payload),
    properties: correlationData === undefined ? properties : { ...properties, correlationData },
  };
}

async function tellWhenGone(attempt: Promise<WillFate>, onGone: () => void): Promise<void> {
  if ((await attempt) === 'gone') onGone();
}
