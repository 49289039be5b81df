// Reads the history of a shard once for many replays of one session. A replay is a subscription that reads a stream
// from an earlier point, and each would otherwise read all of it.
//
// The replays that share a scan are its members. Each is at the scan's position, unless it was already further ahead.
// If one member cannot take a message, the whole scan waits, because all members deliver to the same client. At the end
// of the log, the members leave the scan.

import type { OutgoingMessage } from '../../protocol/outgoing-message.js';
import type { CachedPageReader } from '../../storage/log/cached-page-reader.js';
import type { StoredAt } from '../../storage/log/message-position.js';
import { type LogConsumer, ShardReader } from '../../storage/log/shard-reader.js';
import type { UnreadRange } from '../../storage/log/unread-offset-tracker.js';
import type { Followed, ReplayCursor } from './replay-cursor.js';
import { ReplaysByFilter } from './replays-by-filter.js';

export interface ReplayScanDeps {
  readonly reader: CachedPageReader;
  readonly endOf: (shard: number) => number;
  /** Whether the replay's client has capacity for a message. */
  readonly canTake: (replay: ReplayCursor) => boolean;
  readonly offer: (replay: ReplayCursor, ...read: Parameters<LogConsumer['offer']>) => 'taken' | 'refused';
  /** How the scan takes turns with the session's other readers. */
  readonly turns: Required<Pick<LogConsumer, 'rivals' | 'isHalfFull'>>;
  readonly onLeft: (replay: ReplayCursor, scan: ReplayScan) => void;
}

/** A replay joins only a scan that is this close, so that a recent one never waits for a long history. */
const JOIN_OFFSETS_MAX = 100_000;

export class ReplayScan implements Followed, LogConsumer {
  readonly consumer: string;
  readonly queue: string;
  readonly keepsPage = true;
  readonly shard: number;
  /** The scan's position: the next offset to read. */
  end: number;
  readonly #deps: ReplayScanDeps;
  readonly #members = new ReplaysByFilter();
  readonly #reader: ShardReader;
  #isStarted = false;
  /** The member whose capacity decides whether to read: the last one that has refused a message, or any. */
  #pacingMember: ReplayCursor | undefined;

  constructor({ consumer, session, shard, position = 0 }: ReplayCursor, deps: ReplayScanDeps) {
    this.consumer = consumer;
    this.queue = session.clientId;
    this.shard = shard;
    this.end = position;
    this.#deps = deps;
    this.#reader = new ShardReader(deps.reader, this);
    this.#startWhenComplete();
  }

  /** Starts after an event-loop iteration in which no replay has joined. */
  #startWhenComplete(): void {
    const { size } = this.#members.all;
    this.#deps.reader.clock.setImmediate(() => {
      this.#isStarted = this.#members.all.size <= size;
      if (this.#isStarted) this.wake();
      else this.#startWhenComplete();
    });
  }

  get isEmpty(): boolean {
    return this.#members.all.size === 0;
  }

  /** Returns whether the replay has joined. */
  add(replay: ReplayCursor): boolean {
    const { position = 0 } = replay;
    if (Math.abs(position - this.end) > JOIN_OFFSETS_MAX || (this.#isStarted && position <= this.end)) return false;
    this.end = Math.min(this.end, position);
    this.#members.add(replay);
    replay.follow(this);
    return true;
  }

  onUnfollowed(replay: ReplayCursor): void {
    this.#members.delete(replay);
    if (this.#pacingMember === replay) this.#pacingMember = undefined;
    if (this.isEmpty) this.close();
    this.#deps.onLeft(replay, this);
  }

  wake(): void {
    if (this.#isStarted && this.next() !== undefined) this.#reader.start();
  }

  close(): void {
    this.#reader.cancelRetry();
  }

  next(): UnreadRange | undefined {
    const to = this.#deps.endOf(this.shard);
    if (this.end >= to)
      for (const replay of this.#members.all) {
        replay.reportIfCaughtUp();
        replay.unfollow();
      }
    this.#pacingMember ??= this.#members.all.values().next().value;
    return this.#pacingMember && this.#deps.canTake(this.#pacingMember)
      ? { shard: this.shard, offset: this.end, to }
      : undefined;
  }

  endOfRange({ offset }: UnreadRange): number | undefined {
    return offset === this.end ? this.next()?.to : undefined;
  }

  rivals(): Iterable<ShardReader> {
    return this.#deps.turns.rivals();
  }

  isHalfFull(): boolean {
    return this.#deps.turns.isHalfFull();
  }

  offer(message: OutgoingMessage, at: StoredAt, nowMs: number): 'taken' | 'refused' {
    this.moveTo(at);
    for (const replay of this.#members.matching(message.topicName)) {
      if (replay.followed !== this || replay.position !== at.offset) continue;
      if (this.#deps.offer(replay, message, at, nowMs) === 'refused') {
        this.#pacingMember = replay;
        return 'refused';
      }
      replay.moveTo(at.offset + 1);
    }
    return 'taken';
  }

  moveTo({ offset }: StoredAt): void {
    this.end = offset;
  }
}
