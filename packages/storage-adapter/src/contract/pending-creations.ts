// Keeps other creations of a shard from running between a check that it is missing and its creation.

import type { ShardId } from './record.js';

interface Creation {
  readonly isExclusive: boolean;
  readonly done: Promise<void>;
}

export class PendingCreations {
  readonly #pending = new Map<ShardId, Set<Creation>>();

  /** An exclusive creation overlaps with no other of its shard. Without a conflict, `create` starts synchronously. */
  run(shard: ShardId, { isExclusive }: Pick<Creation, 'isExclusive'>, create: () => Promise<void>): Promise<void> {
    const pending = this.#pending.get(shard) ?? new Set();
    const conflicts = [...pending].filter((other) => isExclusive || other.isExclusive).map(({ done }) => done);
    const done = conflicts.length === 0 ? Promise.resolve(create()) : Promise.allSettled(conflicts).then(create);
    const creation = { isExclusive, done };
    if (isExclusive) pending.clear(); // waiting for this creation includes the earlier ones
    this.#pending.set(shard, pending.add(creation));
    const remove = (): void => {
      if (pending.delete(creation) && pending.size === 0) this.#pending.delete(shard);
    };
    done.then(remove, remove);
    return done;
  }
}
