// One version of the access rules. A change costs time in proportion to the changed sets only.
//
// The current version owns the index. A preview or an earlier version is an overlay: it holds the sets in which it
// differs, and reads the others from its base. So the rules of a version never change, and nothing is copied.

import { assert } from '@robustmq/stdx/assert';
import type { AclRule } from './acl-rule.js';
import { AclRuleIndex, type RuleEntry, type SetName, type Subject } from './acl-rule-index.js';

/** The new rules of some sets. A set without rules is removed. */
export type RuleChanges = ReadonlyMap<SetName, readonly AclRule[]>;

type Sets = Map<SetName, readonly RuleEntry[]>;

/** Compares by evaluation order: the configured rules, and then the stored sets by name. */
export function compareEntries(a: RuleEntry, b: RuleEntry): number {
  if (a.set === b.set) return a.position - b.position;
  return a.set === undefined || (b.set !== undefined && a.set < b.set) ? -1 : 1;
}

export class RuleTable {
  /** The number of rules. */
  readonly size: number;
  #sets: Sets;
  /** An overlay builds it on first use. */
  #index: AclRuleIndex | undefined;
  #base: RuleTable | undefined;

  private constructor(sets: Sets, size: number) {
    this.#sets = sets;
    this.size = size;
  }

  static of(configured: readonly AclRule[]): RuleTable {
    return new RuleTable(new Map(), 0).update(new Map([[undefined, configured]]));
  }

  /** Returns a preview of a change. */
  with(changes: RuleChanges): RuleTable {
    const sets: Sets = new Map();
    let { size } = this;
    for (const [set, rules] of changes) {
      size += rules.length - this.entriesOf(set).length;
      const entries = rules.map((rule, position) => ({ rule, set, position }));
      sets.set(set, entries);
    }
    const overlay = new RuleTable(sets, size);
    overlay.#base = this;
    return overlay;
  }

  /** Returns the next version. This one becomes an overlay that undoes the change. */
  update(changes: RuleChanges): RuleTable {
    assert(this.#base === undefined, 'only the current rules can be updated');
    const next = this.with(changes);
    const all = this.#sets;
    const index = this.#indexed();
    const changed = next.#sets;
    for (const [set, entries] of changed) {
      const replaced = all.get(set) ?? [];
      index.delete(replaced);
      for (const entry of entries) index.add(entry);
      if (entries.length === 0) all.delete(set);
      else all.set(set, entries);
      changed.set(set, replaced);
    }
    next.#sets = all;
    next.#index = index;
    next.#base = undefined;
    this.#sets = changed;
    this.#index = undefined;
    this.#base = next;
    return next;
  }

  entriesOf(set: SetName): readonly RuleEntry[] {
    for (let table: RuleTable | undefined = this; table !== undefined; table = table.#base) {
      const entries = table.#sets.get(set);
      if (entries !== undefined) return entries;
    }
    return [];
  }

  rulesOf(set: SetName): readonly AclRule[] {
    return this.entriesOf(set).map(({ rule }) => rule);
  }

  /** Yields all rules in no order. A set that is updated during the iteration may be omitted. */
  *entries(): Generator<RuleEntry> {
    for (const sets of this.#layers().map((table) => table.#sets))
      for (const [set, entries] of sets) if (entries === this.entriesOf(set)) yield* entries;
  }

  /** See AclRuleIndex. */
  candidates(topic: string, client: Subject): RuleEntry[] {
    if (this.#base === undefined) return this.#indexed().candidates(topic, client);
    const all = this.#layers().flatMap((table) => table.#indexed().candidates(topic, client));
    return all.filter((entry) => this.entriesOf(entry.set)[entry.position] === entry);
  }

  /** Returns the first candidate in evaluation order that matches. */
  find(topic: string, client: Subject, matches: (entry: RuleEntry) => boolean): RuleEntry | undefined {
    let first: RuleEntry | undefined;
    for (const entry of this.candidates(topic, client))
      if ((first === undefined || compareEntries(entry, first) < 0) && matches(entry)) first = entry;
    return first;
  }

  #layers(): RuleTable[] {
    const layers: RuleTable[] = [];
    for (let table: RuleTable | undefined = this; table !== undefined; table = table.#base) layers.push(table);
    return layers;
  }

  #indexed(): AclRuleIndex {
    if (this.#index !== undefined) return this.#index;
    this.#index = new AclRuleIndex();
    for (const entries of this.#sets.values()) for (const entry of entries) this.#index.add(entry);
    return this.#index;
  }
}
