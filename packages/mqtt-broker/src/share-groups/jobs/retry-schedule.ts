// Holds the messages of one share group that wait for a retry, or behind a retry of their key, and rereads them from
// storage when they are due. A retried dead letter starts here too, so that it takes no memory until its turn.
//
// Invariants:
//   - A message is in the heap, being read, ready, or a follower of its key.
//   - A blocked key has one head. Its followers become the head in order, each when the previous one has ended.

import { BinaryHeap } from '@robustmq/stdx/binary-heap';
import { MiB } from '@robustmq/stdx/byte-size';
import type { Clock, Timer } from '@robustmq/stdx/clock';
import { pause } from '@robustmq/stdx/pause';
import type { GroupMessage } from './group-message.js';

interface RetryScheduleDeps {
  readonly clock: Clock;
  /** Gives the item its message again. `gone`: it has been settled instead. Never rejects. */
  readonly reload: (item: GroupMessage) => Promise<'loaded' | 'gone' | 'failed'>;
  /** Requests a call of prepare() and shift(). */
  readonly wake: () => void;
  /** Like wake(), for use in the middle of a dispatch. */
  readonly wakeSoon: () => void;
  /** Counts the messages of all schedules. */
  readonly node: { scheduled: number };
}

interface BlockedKey {
  head: GroupMessage;
  followers: BinaryHeap<GroupMessage> | undefined;
}

/** How far reading runs ahead of the members. */
const READY_MAX = { messages: 64, bytes: MiB };
/** Dead letters that are read together. Each read verifies a whole batch of storage, which may have a thousand. */
const LETTERS_MAX = 256;
const REREAD_MS = 1_000;
/** The due time of messages that have lost their key. */
const FIRST = Number.NEGATIVE_INFINITY;

const isOlder = (a: GroupMessage, b: GroupMessage): boolean => a.sequence < b.sequence;
const isDueBefore = (a: GroupMessage, b: GroupMessage): boolean =>
  a.dueMs < b.dueMs || (a.dueMs === b.dueMs && isOlder(a, b));

export class RetrySchedule {
  size = 0;
  /** The number of messages that have failed. The others only wait for their key. */
  retrying = 0;
  readonly #deps: RetryScheduleDeps;
  readonly #heap = new BinaryHeap<GroupMessage>(isDueBefore);
  readonly #keys = new Map<string, BlockedKey>();
  readonly #ready: GroupMessage[] = [];
  #reading: readonly GroupMessage[] = [];
  #timer: { readonly timer: Timer; readonly dueMs: number } | undefined;
  #isClosed = false;

  constructor(deps: RetryScheduleDeps) {
    this.#deps = deps;
  }

  get hasReady(): boolean {
    return this.#ready.length > 0;
  }

  get hasDue(): boolean {
    return this.hasReady || this.#nextDue !== undefined;
  }

  /** Whether messages have lost their key, so that a newer one could pass them. */
  get isReordering(): boolean {
    return (this.#ready[0] ?? this.#reading[0] ?? this.#heap.peek())?.dueMs === FIRST;
  }

  get #nextDue(): GroupMessage | undefined {
    const next = this.#heap.peek();
    return next !== undefined && next.dueMs <= this.#deps.clock.now() ? next : undefined;
  }

  /** Yields all messages, in no particular order. */
  *items(): Generator<GroupMessage> {
    yield* this.#ready;
    yield* this.#reading;
    yield* this.#heap;
    for (const { followers = [] } of this.#keys.values()) yield* followers;
  }

  isBlocked(key: string): boolean {
    return this.#keys.has(key);
  }

  /** Holds the item until its `dueMs`. With a `key`, the key is blocked until onEnded(). */
  add(item: GroupMessage, key: string | undefined): void {
    this.#count(item, 1);
    item.blockedKey ??= key;
    const blocked = key === undefined ? undefined : this.#keys.get(key);
    if (blocked !== undefined && blocked.head !== item) {
      blocked.followers ??= new BinaryHeap(isOlder);
      blocked.followers.push(item);
      return;
    }
    if (key !== undefined && blocked === undefined) this.#keys.set(key, { head: item, followers: undefined });
    this.#push(item);
  }

  /** Called when any message of the group is settled or given up. */
  onEnded(item: GroupMessage): void {
    if (item.blockedKey === undefined) return;
    const blocked = this.#keys.get(item.blockedKey);
    if (blocked?.head !== item) return;
    const next = blocked.followers?.shift();
    if (next === undefined) this.#keys.delete(item.blockedKey);
    else {
      blocked.head = next;
      this.#push(next);
    }
  }

  /** Starts to read the due messages, once the earlier ones are taken. */
  prepare(): void {
    if (this.#reading.length === 0 && !this.hasReady && this.#nextDue !== undefined) void this.#read();
  }

  /** Takes a message that is due and loaded. */
  shift(): GroupMessage | undefined {
    const item = this.#ready.shift();
    if (item !== undefined) this.#count(item, -1);
    return item;
  }

  /** Removes and returns the matching messages that wait for their time or their key. The caller must end them. */
  remove(matches: (item: GroupMessage) => boolean): GroupMessage[] {
    const removed: GroupMessage[] = [];
    for (const heap of [this.#heap, ...[...this.#keys.values()].flatMap(({ followers }) => followers ?? [])]) {
      const items = [...heap];
      heap.clear();
      for (const item of items) (matches(item) ? removed : heap).push(item);
    }
    for (const item of removed) this.#count(item, -1);
    if (removed.length > 0) this.#arm(this.#deps.wakeSoon);
    return removed;
  }

  endDelays(): void {
    this.#reschedule([...this.#heap], this.#deps.clock.now());
  }

  /** Makes all messages due in their original order, because their keys have changed. */
  forgetKeys(): void {
    const blocked = [...this.#keys.values()];
    const followers = blocked.flatMap((key) => [...(key.followers ?? [])]);
    for (const item of [...followers, ...blocked.map(({ head }) => head)]) item.blockedKey = undefined;
    this.#keys.clear();
    for (const item of this.#reading) item.dueMs = FIRST;
    this.#reschedule([...this.#ready.splice(0), ...this.#heap, ...followers], FIRST);
  }

  close(): void {
    if (!this.#isClosed) this.#deps.node.scheduled -= this.size;
    this.#isClosed = true;
    this.#timer?.timer.cancel();
    this.#ready.length = 0;
    this.#heap.clear();
    this.#keys.clear();
  }

  #reschedule(items: readonly GroupMessage[], dueMs: number): void {
    this.#heap.clear();
    for (const item of items) {
      item.dueMs = Math.min(item.dueMs, dueMs);
      this.#push(item);
    }
  }

  async #read(): Promise<void> {
    const { clock, reload, wake } = this.#deps;
    const room = { ...READY_MAX };
    for (let first = this.#nextDue; first !== undefined && room.messages > 0 && room.bytes > 0; first = this.#nextDue) {
      const { dueMs } = first;
      const items = this.#takeDue(room.bytes);
      this.#reading = items;
      const outcomes = await Promise.all(items.map((item) => (item.isLoaded ? 'loaded' : reload(item))));
      const hasFailed = outcomes.includes('failed');
      if (hasFailed && !this.#isClosed) await pause(clock, REREAD_MS);
      if (this.#isClosed) return;
      const haveLostKeys = first.dueMs !== dueMs;
      room.messages -= items.length;
      for (const [i, item] of items.entries()) {
        if (outcomes[i] === 'gone') this.#count(item, -1);
        else if (outcomes[i] === 'failed' || haveLostKeys) {
          if (item.dueMs !== FIRST) item.dueMs = clock.now(); // the messages of other shards may be readable
          this.#heap.push(item);
        } else {
          room.bytes -= item.message.heldBytes;
          this.#ready.push(item);
        }
      }
      if (hasFailed) break;
    }
    this.#reading = [];
    this.#arm(() => {});
    wake();
  }

  /** Takes one due message, or consecutive dead letters, which share their reads. Only their size is known in advance. */
  #takeDue(bytesMax: number): GroupMessage[] {
    const items: GroupMessage[] = [];
    let bytes = 0;
    for (let next = this.#nextDue; next !== undefined; next = this.#nextDue) {
      const isFull = items.length === LETTERS_MAX || bytes >= bytesMax;
      if (isFull || (items.length > 0 && next.letter === undefined)) break;
      this.#heap.shift();
      items.push(next);
      bytes += next.letter?.bytes ?? bytesMax;
    }
    return items;
  }

  #push(item: GroupMessage): void {
    this.#heap.push(item);
    if (this.#heap.peek() === item) this.#arm(this.#deps.wakeSoon);
  }

  #arm(ifDue: () => void): void {
    const { clock, wake } = this.#deps;
    const dueMs = this.#heap.peek()?.dueMs;
    if (dueMs === undefined) return;
    const waitMs = Math.ceil(dueMs - clock.now());
    if (waitMs <= 0) ifDue();
    else if (this.#timer === undefined || dueMs < this.#timer.dueMs) {
      this.#timer?.timer.cancel();
      const timer = clock.setTimer(waitMs, () => {
        this.#timer = undefined;
        this.#arm(wake);
      });
      this.#timer = { timer, dueMs };
    }
  }

  #count({ history }: GroupMessage, change: 1 | -1): void {
    this.size += change;
    this.#deps.node.scheduled += change;
    if (history.failures > 0) this.retrying += change;
  }
}
