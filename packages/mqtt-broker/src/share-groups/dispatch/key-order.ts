// Keeps the order of each key in a share group with a hash strategy.
//
// Invariants:
//   - A key's messages are sent in order, and those in flight are all on one connection of one member.
//   - After a message is returned, its key waits until its other messages are acknowledged or returned too.
//   - If members can reject messages for a retry, a key has one message in flight, so that no later one passes it.
//   - A message that waits for its member delays only the later messages of that member.

import { assert } from '@robustmq/stdx/assert';

interface Ordered {
  readonly sequence: number;
}

interface Connected {
  readonly connection?: number | undefined;
}

export interface KeyOrderDeps<Item, Member> {
  readonly keyOf: (item: Item) => string;
  /** Returns the member that must get the item, if any can. */
  readonly memberFor: (item: Item) => Member | undefined;
  /** Returns whether an item without a member is given up when it is sent. */
  readonly isUndeliverable: (item: Item) => boolean;
  /** A taken item is in flight until settled() or returned(). `excluded`: memberFor() now has another answer. */
  readonly send: (item: Item, member: Member | undefined) => 'taken' | 'refused' | 'excluded';
  /** Called when an item starts (1) or stops (-1) waiting. */
  readonly onWaiting: (item: Item, change: 1 | -1) => void;
}

/** A key that has items waiting or in flight. */
interface KeyState<Item, Member> {
  readonly key: string;
  /** By sequence. */
  readonly waiting: Item[];
  inflight: number;
  /** The member that has the items in flight. Undefined once it has returned one. */
  holder: Member | undefined;
  connection: number | undefined;
  /** Whether the key is in a member's queue, and its position there. */
  isQueued: boolean;
  sequence: number;
}

export class KeyOrder<Item extends Ordered, Member extends Connected> {
  readonly #deps: KeyOrderDeps<Item, Member>;
  readonly #keys = new Map<string, KeyState<Item, Member>>();
  readonly #inflight = new Map<Item, KeyState<Item, Member>>();
  /** The keys that wait for each member's capacity, oldest item first. `undefined`: no member will ever take it. */
  readonly #queues = new Map<Member | undefined, KeyState<Item, Member>[]>();
  /** The number of waiting items. */
  size = 0;
  /** Whether a key has at most one item in flight. Call reroute() after a change. */
  isSerial = false;

  constructor(deps: KeyOrderDeps<Item, Member>) {
    this.#deps = deps;
  }

  /** Sends a new item. If it cannot be sent now, it waits, or is refused unless `mayWait`. */
  offer(item: Item, mayWait: boolean): 'taken' | 'refused' {
    const state = this.#open(item);
    for (let outcome = 'excluded'; outcome === 'excluded' && state.waiting.length === 0; ) {
      const member = this.#deps.memberFor(item);
      if (this.#isBlocked(state, member) || (member !== undefined && this.#queues.has(member))) break;
      outcome = this.#send(state, item, member);
      if (outcome === 'taken') return 'taken';
    }
    if (mayWait) this.#wait(state, item);
    this.#schedule(state);
    return mayWait ? 'taken' : 'refused';
  }

  /** Returns whether the key has items waiting or in flight. */
  has(key: string): boolean {
    return this.#keys.has(key);
  }

  /** Returns the member that has messages of the key in flight. */
  holderOf(key: string): Member | undefined {
    const state = this.#keys.get(key);
    return state !== undefined && state.inflight > 0 ? state.holder : undefined;
  }

  /** Returns whether this has freed a key to move, so that drain() must be called. */
  settled(item: Item): boolean {
    const state = this.#inflight.get(item);
    if (state === undefined) return false; // sent under another strategy
    this.#inflight.delete(item);
    assert(state.inflight > 0, 'a settled item must be in flight');
    if (--state.inflight > 0) return false;
    this.#schedule(state);
    return state.waiting.length > 0;
  }

  /** Holds back the later items of a key until this item, which no member has, is returned. */
  delayed(item: Item): void {
    const state = this.#inflight.get(item);
    if (state !== undefined) state.holder = undefined;
  }

  /** Forgets a delayed item, and returns the waiting items of its key. The caller keeps their order from now on. */
  evict(item: Item): Item[] {
    const state = this.#inflight.get(item);
    if (state === undefined) return [];
    const followers = state.waiting.splice(0);
    for (const follower of followers) this.#count(follower, -1);
    for (const queue of state.isQueued ? this.#queues.values() : [])
      if (queue.includes(state)) queue.splice(queue.indexOf(state), 1);
    state.isQueued = false;
    this.settled(item);
    return followers;
  }

  /** Records that a member has an item. */
  acquired(item: Item, member: Member | undefined, state = this.#open(item)): void {
    if (member !== undefined) {
      state.holder = member;
      state.connection = member.connection;
    }
    state.inflight++;
    this.#inflight.set(item, state);
  }

  /** Puts an item back before the later items of its key. Call reroute() before the next drain(). */
  returned(item: Item): void {
    const state = this.#open(item);
    state.holder = undefined;
    this.#wait(state, item);
    this.settled(item);
  }

  /** Must be called when memberFor() may have other answers. */
  reroute(): void {
    if (this.size === 0) return;
    this.#queues.clear();
    for (const state of this.#keys.values()) {
      state.isQueued = false;
      this.#schedule(state);
    }
  }

  /** Sends waiting items until their members are full. */
  drain(): void {
    for (const [member, queue] of this.#queues) {
      for (let state = queue[0]; state !== undefined && this.#advance(state, member); state = queue[0]) {
        queue.splice(queue.indexOf(state), 1);
        state.isQueued = false;
        this.#schedule(state);
      }
      if (queue.length === 0) this.#queues.delete(member);
    }
  }

  *waiting(): Generator<Item> {
    for (const { waiting } of this.#keys.values()) yield* waiting;
  }

  /** Forgets everything, and returns the waiting items in order. */
  clear(): Item[] {
    const items = [...this.waiting()].sort((a, b) => a.sequence - b.sequence);
    for (const item of items) this.#count(item, -1);
    for (const map of [this.#keys, this.#inflight, this.#queues]) map.clear();
    return items;
  }

  /** Offers a key's oldest item, if it is still the member's. Returns false if the member is full. */
  #advance(state: KeyState<Item, Member>, member: Member | undefined): boolean {
    const [item] = state.waiting;
    assert(item !== undefined, 'a queued key must have a waiting item');
    const chosen = this.#deps.memberFor(item);
    if (chosen !== member || this.#isBlocked(state, member)) return true;
    const outcome = this.#send(state, item, member);
    if (outcome === 'refused') return false;
    if (outcome === 'taken') {
      state.waiting.splice(state.waiting.indexOf(item), 1);
      this.#count(item, -1);
    }
    return true;
  }

  #send(state: KeyState<Item, Member>, item: Item, member: Member | undefined): 'taken' | 'refused' | 'excluded' {
    this.acquired(item, member, state); // first, because send() may settle the item
    const outcome = this.#deps.send(item, member);
    if (outcome !== 'taken' && this.#inflight.delete(item)) state.inflight--;
    return outcome;
  }

  #isBlocked({ inflight, holder, connection }: KeyState<Item, Member>, member: Member | undefined): boolean {
    if (inflight === 0) return false;
    return this.isSerial || (member !== undefined && (holder !== member || connection !== member.connection));
  }

  /** Queues a key for its member, or forgets an idle key. */
  #schedule(state: KeyState<Item, Member>): void {
    const [item] = state.waiting;
    if (item === undefined && state.inflight === 0) this.#keys.delete(state.key);
    if (item === undefined || state.isQueued) return;
    const member = this.#deps.memberFor(item);
    if ((member === undefined && !this.#deps.isUndeliverable(item)) || this.#isBlocked(state, member)) return;
    const queue = this.#queues.get(member) ?? [];
    this.#queues.set(member, queue);
    state.isQueued = true;
    state.sequence = item.sequence;
    insert(queue, state);
  }

  #wait(state: KeyState<Item, Member>, item: Item): void {
    insert(state.waiting, item);
    this.#count(item, 1);
  }

  #count(item: Item, change: 1 | -1): void {
    this.size += change;
    this.#deps.onWaiting(item, change);
  }

  #open(item: Item): KeyState<Item, Member> {
    const key = this.#deps.keyOf(item);
    let state = this.#keys.get(key);
    if (state === undefined) {
      state = { key, waiting: [], inflight: 0, holder: undefined, connection: undefined, isQueued: false, sequence: 0 };
      this.#keys.set(key, state);
    }
    return state;
  }
}

function insert<T extends Ordered>(sorted: T[], added: T): void {
  let low = 0;
  let high = sorted.length;
  while (low < high) {
    const middle = (low + high) >>> 1;
    if ((sorted[middle]?.sequence ?? 0) < added.sequence) low = middle + 1;
    else high = middle;
  }
  sorted.splice(low, 0, added);
}
