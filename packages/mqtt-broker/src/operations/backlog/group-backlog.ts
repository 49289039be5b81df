// A share group owes the messages that no member has acknowledged or taken over. Resent dead letters are not among them,
// because they remain dead letters.

import { QUEUE_MEMBER } from '../../sessions/delivery/share-group-member.js';
import type { ShareBacklog } from '../../share-groups/dispatch/share-backlog.js';
import type { MessageShards } from '../../storage/log/message-shards.js';
import { containsOffset } from '../../storage/log/offset-ranges.js';
import {
  type Backlog,
  type BacklogPortion,
  type Droppable,
  type Includes,
  NOTHING,
  type Owed,
  type Selection,
} from './backlog.js';
import { matching, portionsAt, selected } from './backlog-portions.js';

export class GroupBacklog implements Backlog {
  readonly name: string;
  readonly #group: ShareBacklog;
  readonly #shards: Pick<MessageShards, 'streams' | 'trimmed'>;

  constructor(group: ShareBacklog, shards: Pick<MessageShards, 'streams' | 'trimmed'>) {
    this.name = group.shareName;
    this.#group = group;
    this.#shards = shards;
  }

  get kind(): Backlog['kind'] {
    if (this.#group.isDelegate) return 'delegate';
    return this.#group.group.members.some(({ session }) => session === QUEUE_MEMBER) ? 'queue' : 'group';
  }

  lowest(): (number | undefined)[] {
    return this.#group.cursors().map((offset, shard) => (this.#mayHold(shard) ? offset : undefined));
  }

  owed(selection: Selection): Owed {
    const group = this.#group;
    if (group.isEnded || selection.kind === 'subscriptions') return NOTHING;
    const { unread, loaded, unloaded, delegated } = group.contents();
    const assigned = [
      ...portionsAt(loaded, group.keepsAssigned ? 'memory' : 'consumer'),
      ...portionsAt(unloaded, 'log'),
    ];
    const includes: Includes = (message, at) =>
      group.isQueued(message, at) &&
      !assigned.some((one) => one.shard === at.shard && containsOffset(one.ranges, at.offset));
    // A delegate may have sent any message since its last report, and drops what retention deletes from its shard.
    const portions = [...new Set([...unread.keys(), ...delegated])]
      .filter((shard) => this.#mayHold(shard) && (selection.kind === 'all' || !delegated.includes(shard)))
      .map((shard): BacklogPortion => {
        const copy = delegated.includes(shard) ? 'consumer' : 'log';
        return {
          shard,
          ranges: [...(unread.get(shard)?.values() ?? [])],
          filters: [group.name.filter],
          includes,
          copy,
        };
      });
    const unlogged = group.unloggedMessages().map(({ topicName }) => topicName);
    return selected({ portions: [...assigned, ...portions], unlogged, later: matching(group.name.filter) }, selection);
  }

  drop(selection: Droppable): Owed {
    const owed = this.owed(selection);
    if (selection.kind === 'below') this.#group.dropBelow(selection.offsets);
    else this.#group.end();
    return owed;
  }

  /** The unread ranges of a restored group cover all streams. */
  #mayHold(shard: number): boolean {
    return this.#shards.trimmed.has(shard) || this.#shards.streams.mayHold(shard, [this.#group.name.filter]);
  }
}
