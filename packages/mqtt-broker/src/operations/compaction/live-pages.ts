// Remembers the pages of a shard in which a round found only live records. They stay live, and need no second read,
// until one of their readers moves or ends. A page that is wrongly remembered is only kept for longer. Pure.

import type { LiveSet, OffsetRange } from './live-set.js';

export class LivePages {
  /** Ascending, without overlaps. */
  #pages: readonly OffsetRange[] = [];
  #foundWith: LiveSet | undefined;

  /** Returns the pages that are still all live, in order. `start` is the first offset of the round. */
  stillLive(live: LiveSet, start: number): OffsetRange[] {
    const released = (this.#foundWith?.releasedIn(live) ?? []).sort(([one], [other]) => one - other);
    let next = 0;
    let releasedTo = 0;
    return this.#pages.filter(([from, to]) => {
      for (let range = released[next]; range && range[0] < to; range = released[++next])
        releasedTo = Math.max(releasedTo, range[1]);
      return to > start && releasedTo <= Math.max(from, start);
    });
  }

  remember(pages: readonly OffsetRange[], live: LiveSet): void {
    this.#pages = pages;
    this.#foundWith = pages.length === 0 ? undefined : live;
  }
}
