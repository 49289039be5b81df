// A group while this node coordinates it: its membership, its offsets, and their writes to the metadata.
//
// Invariants:
//   - Requests change the state in memory, and are answered only after save() has resolved.
//   - After a failed write the group is closed, so that state that may not be stored is never served.
//   - Members never outlive a change of a topic's shard or partition count, because their positions would skip records.

import type { Compare } from '@robustmq/meta-raft/client';
import { KiB } from '@robustmq/stdx/byte-size';
import type { Clock, Timer } from '@robustmq/stdx/clock';
import { pause } from '@robustmq/stdx/pause';
import type { GroupTopic, TopicOffsets } from './committed-offsets.js';
import type { GroupChange, GroupStore, StoredGroup, StoredMembers } from './group-store.js';
import { type Member, Membership, NO_GENERATION } from './membership.js';

const OFFSETS_BYTES_MAX = 256 * KiB;
/** Commits that arrive within this time after a write share the next one. */
const WRITE_INTERVAL_MS = 20;
const USED_RESOLUTION_MS = 3_600_000;

export interface GroupDeps {
  readonly store: GroupStore;
  readonly clock: Clock;
  readonly topics: () => readonly GroupTopic[];
  /** Holds while the partition counts are those under which the group was loaded. */
  readonly partitionsUnchanged: Compare;
  readonly onRebalanced: () => void;
  /** Called once. `cause` is the error of a failed write. */
  readonly onClosed: (cause?: unknown) => void;
}

export const topicsOf = (members: readonly Member[]): string[] => [...new Set(members.flatMap(({ topics }) => topics))];

export class Group {
  readonly id: string;
  readonly membership: Membership;
  readonly #deps: GroupDeps;
  #offsets: readonly TopicOffsets[];
  #layouts: StoredMembers['layouts'];
  #usedMs: number;
  #generation: number;
  /** The revision of the members key, and the JSON of both keys, as last written. */
  #stored: { readonly revision: number; readonly members: string; readonly offsets: string };
  #state: 'open' | 'deleted' | 'closed' = 'open';
  #timer: Timer | undefined;
  #lastWrite: Promise<unknown> = Promise.resolve();
  #nextWrite: Promise<boolean> | undefined;
  #writtenMs = Number.NEGATIVE_INFINITY;

  constructor(id: string, loaded: { group: StoredGroup | undefined; revision: number }, deps: GroupDeps) {
    const { layouts, usedMs, ...generation } = loaded.group?.members ?? { ...NO_GENERATION, layouts: [], usedMs: 0 };
    this.id = id;
    this.#deps = deps;
    this.membership = new Membership(generation, deps.clock.now());
    this.#offsets = loaded.group?.offsets ?? [];
    this.#layouts = layouts;
    this.#usedMs = usedMs;
    this.#generation = generation.generation;
    this.#stored = { revision: loaded.revision, members: this.#membersJson(), offsets: JSON.stringify(this.#offsets) };
  }

  get isOpen(): boolean {
    return this.#state === 'open';
  }

  get isStored(): boolean {
    return this.#stored.revision !== 0;
  }

  get exists(): boolean {
    return this.isStored || this.membership.state !== 'Empty' || this.#offsets.length > 0;
  }

  get offsets(): readonly TopicOffsets[] {
    return this.#offsets;
  }

  get usedMs(): number {
    return this.#usedMs;
  }

  offsetsIn({ id }: GroupTopic): TopicOffsets | undefined {
    return this.#offsets.find((one) => one.id === id);
  }

  /** Replaces the offsets of these topics. Returns false, and changes nothing, if the result would be too large. */
  setOffsets(changed: readonly TopicOffsets[]): boolean {
    const offsets = [...this.#offsets.filter(({ id }) => !changed.some((one) => one.id === id)), ...changed]
      .filter(({ commits }) => commits.some((commit) => commit !== null))
      .sort((one, other) => (one.id < other.id ? -1 : 1));
    if (Buffer.byteLength(JSON.stringify(offsets)) > OFFSETS_BYTES_MAX) return false;
    this.#offsets = offsets;
    const nowMs = this.#deps.clock.wallTime();
    if (this.exists && Math.abs(nowMs - this.#usedMs) > USED_RESOLUTION_MS) this.#usedMs = nowMs;
    return true;
  }

  /** Removes the members if one of their topics has changed. To be called before and after each request. */
  update(): void {
    const { clock, topics, onRebalanced } = this.#deps;
    const { membership } = this;
    if (!this.isOpen) return;
    const layouts = new Map(topics().map(({ name, id, epoch }) => [name, `${id} ${epoch}`]));
    const layoutOf = (name: string): string | undefined => layouts.get(name);
    if (this.#layouts.some(([name, layout]) => (layoutOf(name) ?? layout) !== layout))
      membership.removeAll('UNKNOWN_MEMBER_ID', clock.now());
    const known = new Map(this.#layouts);
    this.#layouts = topicsOf([...membership.completed.members, ...membership.current.members]).flatMap((name) => {
      const layout = layoutOf(name) ?? known.get(name);
      return layout === undefined ? [] : [[name, layout] as const];
    });
    if (membership.completed.generation !== this.#generation) {
      this.#generation = membership.completed.generation;
      this.#usedMs = clock.wallTime();
      onRebalanced();
      void this.save();
    }
    this.#timer?.cancel();
    const dueMs = membership.nextDeadlineMs;
    if (dueMs === Number.POSITIVE_INFINITY) return;
    this.#timer = clock.setTimer(Math.max(0, dueMs - clock.now()), () => {
      membership.tick(clock.now());
      this.update();
    });
  }

  /** Resolves with true when the current state is stored and this node is known to be the coordinator still. */
  save(): Promise<boolean> {
    const { clock } = this.#deps;
    this.#nextWrite ??= this.#lastWrite.then(async () => {
      const waitMs = this.#writtenMs + WRITE_INTERVAL_MS - clock.now();
      if (waitMs > 0 && this.#stored.offsets !== JSON.stringify(this.#offsets)) await pause(clock, waitMs);
      this.#nextWrite = undefined;
      return await this.#write();
    });
    this.#lastWrite = this.#nextWrite;
    return this.#nextWrite;
  }

  async delete(): Promise<boolean> {
    if (this.isOpen) this.#state = 'deleted';
    const isDeleted = await this.save();
    this.close();
    return isDeleted;
  }

  /** Answers the waiting requests, and writes nothing more. */
  close(cause?: unknown): void {
    if (this.#state === 'closed') return;
    this.#state = 'closed';
    this.#timer?.cancel();
    this.membership.removeAll('NOT_COORDINATOR', this.#deps.clock.now());
    this.#deps.onClosed(cause);
  }

  async #write(): Promise<boolean> {
    const { store, clock, partitionsUnchanged } = this.#deps;
    if (this.#state === 'closed') return false;
    const before = this.#stored;
    if (this.exists && this.#usedMs === 0) this.#usedMs = clock.wallTime();
    const [members, offsets] = [this.#membersJson(), JSON.stringify(this.#offsets)];
    const change: GroupChange =
      this.#state === 'deleted'
        ? null
        : {
            members: members === before.members ? undefined : members,
            offsets: offsets === before.offsets ? undefined : offsets,
          };
    if (change?.offsets !== undefined) this.#writtenMs = clock.now();
    try {
      const revision = await store.write({ id: this.id, revision: before.revision }, change, partitionsUnchanged);
      if (revision === 'conflict') this.close();
      else this.#stored = { revision, members, offsets };
      return revision !== 'conflict';
    } catch (error) {
      this.close(error);
      return false;
    }
  }

  #membersJson(): string {
    const members: StoredMembers = { ...this.membership.completed, layouts: this.#layouts, usedMs: this.#usedMs };
    return JSON.stringify(members);
  }
}
