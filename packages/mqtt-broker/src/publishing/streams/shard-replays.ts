// The replays of one shard (subscriptions that read a stream from an earlier point), indexed by filter, so that a new
// message visits only those that it concerns.
//
// A replay that has caught up follows the shard. It is told the offsets of its own messages, and otherwise advances with
// the shard. If its client is slow or offline, it later reads only those offsets. Any other replay is visited for each
// message, unless it is parked: it lags, and something else will wake it.

import type { Followed, ReplayCursor } from './replay-cursor.js';
import { ReplaysByFilter } from './replays-by-filter.js';

/** For each message, this many followers report their progress in turn, so that their stored cursors keep advancing. */
const REPORTS_PER_MESSAGE = 4;

export class ShardReplays implements Followed {
  readonly #replays = new ReplaysByFilter();
  readonly all: ReadonlySet<ReplayCursor> = this.#replays.all;
  /** The replays that are neither followers nor parked. */
  readonly #visitedForEachMessage = new Set<ReplayCursor>();
  #reportCursor = this.all.values();
  /** The offset after the last message that advance() has seen. */
  end = 0;

  add(replay: ReplayCursor): void {
    this.#replays.add(replay);
    this.#visitedForEachMessage.add(replay);
  }

  delete(replay: ReplayCursor): void {
    replay.unfollow();
    this.#replays.delete(replay);
    this.#visitedForEachMessage.delete(replay);
  }

  matching(topicName: string): Iterable<ReplayCursor> {
    return this.#replays.matching(topicName);
  }

  /** Stops visiting a lagging replay that something else will wake. */
  park(replay: ReplayCursor): void {
    this.#visitedForEachMessage.delete(replay);
  }

  unpark(replay: ReplayCursor): void {
    if (replay.followed === undefined) this.#visitedForEachMessage.add(replay);
  }

  onUnfollowed(replay: ReplayCursor): void {
    this.unpark(replay);
  }

  /**
   * Moves past a new message, and returns the replays to visit. For the followers among them, the message is marked as
   * unread.
   */
  advance(topicName: string, offset: number): ReplayCursor[] {
    // Offsets were skipped, and may contain messages for the followers, so they must read the log again.
    if (offset !== this.end) for (const replay of this.all) if (replay.followed === this) replay.unfollow();
    this.end = offset;
    const due: ReplayCursor[] = [];
    for (const replay of this.#visitedForEachMessage)
      if (replay.position === offset && replay.mayFollow) {
        replay.follow(this);
        this.#visitedForEachMessage.delete(replay);
      } else due.push(replay);
    for (const replay of this.#replays.matching(topicName))
      if (replay.followed === this && replay.markUnread(offset)) due.push(replay);
    this.end = offset + 1;
    return due;
  }

  reportProgress(): void {
    for (let left = Math.min(REPORTS_PER_MESSAGE, this.all.size); left > 0; left--) {
      let replay = this.#reportCursor.next().value;
      if (replay === undefined) {
        this.#reportCursor = this.all.values();
        replay = this.#reportCursor.next().value;
      }
      replay?.reportIfCaughtUp();
    }
  }
}
