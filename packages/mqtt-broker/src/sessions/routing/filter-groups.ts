import { assert } from '@robustmq/stdx/assert';
import type { ShareMember } from './share-strategy.js';
import type { SharedGroup } from './shared-group.js';

/**
 * The share groups of one filter. A group is *active* until it is *parked*. Messages are dispatched only to the active
 * groups, and recorded once for all parked ones (share-groups/README.md).
 */
export class FilterGroups<Member extends ShareMember> {
  readonly filter: string;
  readonly #byName = new Map<string, SharedGroup<Member>>();
  readonly #active = new Set<SharedGroup<Member>>();
  readonly #parked = new Set<SharedGroup<Member>>();
  /** Built on the first use after a change. */
  #activeList: readonly SharedGroup<Member>[] | undefined;

  constructor(filter: string) {
    this.filter = filter;
  }

  get size(): number {
    return this.#byName.size;
  }

  /** A snapshot, because a delivery may change the groups. */
  get active(): readonly SharedGroup<Member>[] {
    this.#activeList ??= [...this.#active];
    return this.#activeList;
  }

  get parked(): ReadonlySet<SharedGroup<Member>> {
    return this.#parked;
  }

  all(): SharedGroup<Member>[] {
    return [...this.#byName.values()];
  }

  get(name: string): SharedGroup<Member> | undefined {
    return this.#byName.get(name);
  }

  add(group: SharedGroup<Member>): SharedGroup<Member> {
    assert(!this.#byName.has(group.group), 'a group must be added only once');
    this.#byName.set(group.group, group);
    this.#active.add(group);
    this.#activeList = undefined;
    return group;
  }

  delete(group: SharedGroup<Member>): void {
    this.#byName.delete(group.group);
    this.#parked.delete(group);
    if (this.#active.delete(group)) this.#activeList = undefined;
  }

  park(group: SharedGroup<Member>): void {
    if (!this.#active.delete(group)) return;
    this.#parked.add(group);
    this.#activeList = undefined;
  }

  unpark(group: SharedGroup<Member>): void {
    if (!this.#parked.delete(group)) return;
    this.#active.add(group);
    this.#activeList = undefined;
  }
}
