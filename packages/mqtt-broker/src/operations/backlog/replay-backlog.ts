// A replay owes the messages of its streams from its position on. Those that it has sent belong to its session.

import type { ReplayCursor } from '../../publishing/streams/replay-cursor.js';
import type { StreamShards } from '../../storage/log/stream-shards.js';
import {
  ALL,
  type Backlog,
  type BacklogPortion,
  type Droppable,
  type Includes,
  NOTHING,
  type Owed,
  type Selection,
} from './backlog.js';
import { matching, selected } from './backlog-portions.js';

interface ReplayBacklogDeps {
  readonly shards: { readonly streams: StreamShards };
  readonly ends: () => readonly number[];
}

export class ReplayBacklog implements Backlog {
  readonly kind = 'replay';
  readonly name: string;
  readonly #replay: ReplayCursor;
  readonly #deps: ReplayBacklogDeps;

  constructor(replay: ReplayCursor, deps: ReplayBacklogDeps) {
    this.name = replay.session.clientId;
    this.#replay = replay;
    // A restart may still fail, so the backlog is that of the replay before it.
    while (this.#replay.replaced !== undefined) this.#replay = this.#replay.replaced;
    this.#deps = deps;
  }

  lowest(): (number | undefined)[] {
    const lowest: (number | undefined)[] = [];
    for (const { shard, ranges } of this.owed(ALL).portions) lowest[shard] ??= ranges[0]?.from;
    return lowest;
  }

  owed(selection: Selection): Owed {
    const replay = this.#replay;
    const { filter, record, isDropped } = replay;
    if (isDropped || (selection.kind === 'subscriptions' && !selection.topicFilters.includes(record.topicFilter)))
      return NOTHING;
    // A restart may skip messages that this broker has not dispatched yet.
    const ends = selection.kind === 'below' ? selection.offsets : this.#deps.ends();
    const includes: Includes = (message, { offset }) => replay.wants(message, offset);
    const portions = replay
      .unreadRanges(this.#deps.shards.streams, (shard) => ends[shard] ?? 0)
      .filter(({ offset, to }) => offset < to)
      .map(
        ({ shard, offset: from, to }): BacklogPortion => ({
          shard,
          ranges: [{ from, to }],
          filters: [filter],
          includes,
          copy: 'log',
        }),
      );
    return selected({ portions, unlogged: [], later: record.qos > 0 ? matching(filter) : undefined }, selection);
  }

  drop(selection: Droppable): Owed {
    const owed = this.owed(selection);
    if (selection.kind === 'below') this.#replay.dropBelow(selection.offsets);
    else this.#replay.isDropped = true;
    return owed;
  }
}
