import { TopicTrie } from '../../sessions/routing/topic-trie.js';
import type { ReplayCursor } from './replay-cursor.js';

/** A set of replays that finds those of a topic without visiting the others. */
export class ReplaysByFilter {
  readonly all = new Set<ReplayCursor>();
  readonly #byFilter = new TopicTrie<Set<ReplayCursor>>();

  add(replay: ReplayCursor): void {
    this.all.add(replay);
    this.#byFilter.set(replay.filter, (this.#byFilter.get(replay.filter) ?? new Set<ReplayCursor>()).add(replay));
  }

  delete(replay: ReplayCursor): void {
    this.all.delete(replay);
    const same = this.#byFilter.get(replay.filter);
    if (same?.delete(replay) && same.size === 0) this.#byFilter.delete(replay.filter);
  }

  matching(topicName: string): ReplayCursor[] {
    const sets: Set<ReplayCursor>[] = [];
    this.#byFilter.collect(topicName, sets);
    const found: ReplayCursor[] = [];
    for (const replays of sets) for (const replay of replays) found.push(replay);
    return found;
  }
}
