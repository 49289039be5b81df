// Cursors into the message shards, of durable sessions and of share groups: committed together and not for each
// acknowledgement, because a cursor that lags costs a repeated delivery after a crash and nothing else.
//
//   consumer group  mqtt/<tenant>/sessions/<clientId>          offsets by message shard
//                   mqtt/<tenant>/shares/<group>/<filter>
//
// Invariants:
// - A committed cursor is never above what is in flight: a crash repeats, it does not lose.
// - A message shard is trimmed only below what every owner still needs. Their committed cursors may lie lower: a start
//   lifts them to the beginning of the log. Groups are asked before sessions, because a message passes from one to the
//   other (durable-inflight.ts).
// - The first acknowledgement of a quiet time is committed at once, so that every life of a broker that keeps crashing
//   gets further than the one before. Those behind it are gathered, the longer the more there was to write: a few
//   sessions are a quarter of a second behind, many at most `cursorCommitIntervalMs`.
// - Nothing is committed for a session that gets nothing, though its place moves with the log: that would be every
//   session and shard each minute. What a start has to look through for it is bounded by LAG_WORTH_A_COMMIT.

import { assert } from '@robustmq/stdx/assert';
import { at } from '@robustmq/stdx/at';
import type { Clock, Timer } from '@robustmq/stdx/clock';
import { errorMessage } from '@robustmq/stdx/coded-error';
import type { Logger } from '@robustmq/stdx/logger';
import { inPortions } from '@robustmq/stdx/portioned-loop';
import type { GroupOffset, Offset, ShardId, ShardStorage } from '@robustmq/storage-adapter';
import { SESSION_OPTIONS } from '../limits/option-tables.js';
import type { CursorOwner, CursorOwners } from '../log/cursor-owner.js';
import type { SessionRecord } from './session-record.js';

/** A log that other brokers read as well: it is trimmed to what none of them needs. */
export interface CommonLog {
  /** Called when this broker begins to find out what it needs of the log. */
  beginTrim(): void;
  /**
   * Tells the other brokers that this one needs nothing below these offsets. `knowsAll`: whether it knows all sessions
   * whose places it has to keep. Returns by shard up to where it may trim; nothing where another broker does.
   */
  agree(needed: readonly number[], knowsAll: () => boolean): Promise<readonly number[]>;
}

export interface CursorCommitterDeps {
  readonly storage: ShardStorage;
  readonly clock: Clock;
  readonly logger: Logger;
  readonly options: { readonly cursorCommitIntervalMs: number; readonly trimIntervalMs: number };
  /** The end of what was handed out of a shard. */
  readonly endOf: (shard: number) => number;
  /** The end of the shard as far as this broker has heard. */
  readonly knownEndOf: (shard: number) => number;
  /** The needs of other brokers that read the log as well. */
  readonly floors: CommonLog;
  readonly shards: {
    readonly ids: readonly ShardId[];
    readonly starts: readonly Offset[];
    readonly ends: readonly Offset[];
    /** Message shards that are trimmed. */
    readonly trimmed: ReadonlySet<number>;
  };
}

/** Commits started at once: enough to share a group commit, few enough to leave room for messages. */
const COMMITS_TOGETHER = 64;
/** A commit costs the metadata 3 ms of CPU and each offset 0.1 ms: with these rests, 1 to 3 % of a core. */
const REST_MS_MIN = 250;
const REST_MS_PER_OFFSET = 4;
assert(REST_MS_MIN < SESSION_OPTIONS.cursorCommitIntervalMs.standard, 'few cursors are committed sooner than many');
/** A start reads a million messages in a few seconds, for all sessions together (backlog-scan.ts). */
const LAG_WORTH_A_COMMIT = 1_000_000;
/** Lagging cursors that one round of trimming commits. More would take some seconds of CPU in a minute. */
const LAGGING_COMMITS_MAX = 500;

/** A consumer as a start finds it. */
export interface KeptConsumer {
  readonly consumer: string;
  /** By message shard, the offset where the consumer began. */
  readonly beginnings: readonly number[];
  /** The generation of the consumer's place, where several brokers have sessions. */
  readonly generation?: number | undefined;
}

/** Used until start(). */
const NOBODY: CursorOwners = {
  groups: () => [],
  sessions: () => [],
  settledEnds: () => [],
  areComplete: () => true,
  onInterval: () => Promise.resolve(),
  beforeTrim: (offsets) => Promise.resolve(offsets),
};

/** Commits the cursors of all sessions and shared subscriptions of one broker. */
export class CursorCommitter {
  readonly #deps: CursorCommitterDeps;
  /** Owners whose cursor has moved since the last commit, with the message shards. */
  readonly #moved = new Map<CursorOwner, Set<number>>();
  #owners: CursorOwners = NOBODY;
  #restTimer: Timer | undefined;
  #intervalTimer: Timer | undefined;
  #trimTimer: Timer | undefined;
  /** The write under way of each owner: the next one begins behind it, or a place could go back. */
  readonly #writing = new Map<CursorOwner, Promise<void>>();
  /** Commits and trims, one after the other. */
  #running: Promise<void> = Promise.resolve();
  /** Commits at the interval. They run beside the others, because with many sessions a round takes minutes. */
  #onInterval: Promise<void> = Promise.resolve();
  #state: 'new' | 'open' | 'closed' = 'new';
  /** `busy`: cursors are being committed, or were just now. */
  #pace: 'quiet' | 'busy' = 'quiet';
  /** Offsets that the last round wrote. */
  #written = 0;
  /** By message shard, the offset below which messages are gone, as far as this broker knows. */
  readonly #trimmedTo: number[];

  constructor(deps: CursorCommitterDeps) {
    this.#deps = deps;
    this.#trimmedTo = [...deps.shards.starts];
  }

  /**
   * Messages that are stored and not trimmed: those that wait for a session, and those it has had since the last trim.
   */
  get keptMessages(): number {
    return this.#trimmedTo.reduce((sum, from, shard) => sum + this.#deps.endOf(shard) - from, 0);
  }

  start(owners: CursorOwners): void {
    assert(this.#state === 'new', 'cursors are committed from one start on');
    this.#owners = owners;
    this.#state = 'open';
    this.#armInterval();
    this.#armTrim();
    this.#hasten();
  }

  /** Called for every ack: cheap. */
  moved(owner: CursorOwner, shard: number): void {
    if (owner.cursorState !== 'kept') return;
    assert(shard < this.#trimmedTo.length, 'a cursor moves in a message shard');
    const shards = this.#moved.get(owner);
    if (shards === undefined) this.#moved.set(owner, new Set([shard]));
    else shards.add(shard);
    if (this.#pace === 'quiet') this.#hasten();
  }

  /**
   * The offsets where a consumer goes on reading: where it began, if nothing was committed since. Errors: StorageError.
   */
  async read(
    consumer: string,
    { beginnings, holder }: Pick<SessionRecord, 'beginnings' | 'holder'>,
  ): Promise<readonly number[]> {
    const [places = []] = await this.readAll([{ consumer, beginnings, generation: holder?.since }]);
    return places;
  }

  /** Does what `read()` does for many consumers, in their order. */
  async readAll(consumers: readonly KeptConsumer[]): Promise<readonly (readonly number[])[]> {
    const found = await this.#findAll(consumers);
    const lowered = found.flatMap(({ beyond }, i) => {
      const { consumer = '', generation } = consumers[i] ?? {};
      const options = generation === undefined ? {} : { generation };
      return beyond.length > 0 ? [this.#deps.storage.commitOffsets(consumer, beyond, options)] : [];
    });
    await Promise.all(lowered);
    return found.map(({ places }) => places);
  }

  /**
   * Like `readAll()`, but changes nothing, because another broker may have the consumers by now. Undefined for each
   * consumer whose place would have to be lowered.
   */
  async lookAt(consumers: readonly KeptConsumer[]): Promise<readonly (readonly number[] | undefined)[]> {
    return (await this.#findAll(consumers)).map(({ places, beyond }) => (beyond.length > 0 ? undefined : places));
  }

  async #findAll(consumers: readonly KeptConsumer[]) {
    const found = await this.#deps.storage.committedOffsetsOf(consumers.map(({ consumer }) => consumer));
    assert(found.length === consumers.length, 'storage says of each consumer how far it has come');
    return consumers.map((one, i) => {
      const offsets = found[i] ?? [];
      const places = this.#placesOf(one, offsets);
      return { places, beyond: this.#beyond(offsets, places) };
    });
  }

  /**
   * The offsets where a consumer goes on reading; undefined when nothing was committed for it. Errors: StorageError.
   */
  async find(consumer: string): Promise<readonly number[] | undefined> {
    const offsets = await this.#deps.storage.committedOffsets(consumer);
    return offsets.length === 0 ? undefined : this.#placesOf({ consumer, beginnings: [] }, offsets);
  }

  #placesOf({ beginnings }: KeptConsumer, offsets: readonly GroupOffset[]): readonly number[] {
    const { knownEndOf, shards } = this.#deps;
    const { ids, starts } = shards;
    const places = ids.map((id, n) => {
      const committed = offsets.find(({ shard }) => shard === id)?.offset ?? 0;
      return Math.min(Math.max(committed, starts[n] ?? 0, beginnings[n] ?? 0), knownEndOf(n));
    });
    const isBeginning = places.length === beginnings.length && places.every((place, n) => place === beginnings[n]);
    return isBeginning ? beginnings : places; // of most sessions of a fleet: they need no list of their own
  }

  /**
   * Committed offsets beyond the end of their shard, because messages are gone (load-sessions.ts), with the offsets to
   * which they are to be lowered.
   */
  #beyond(offsets: readonly GroupOffset[], places: readonly number[]): readonly GroupOffset[] {
    const { ids } = this.#deps.shards;
    return offsets.flatMap(({ shard, offset }) => {
      const place = places[ids.indexOf(shard)] ?? offset;
      return place < offset ? [{ shard, offset: place as Offset }] : []; // between offsets
    });
  }

  /** Takes the places that were read from storage as the owner's committed places. */
  restored(owner: CursorOwner, cursors: readonly number[]): void {
    assert(cursors.length === this.#trimmedTo.length, 'a place names an offset of each message shard');
    owner.committedAt = cursors;
    owner.committed(cursors);
  }

  /** The places at which a start would find the owner now; undefined when nothing was committed for it yet. */
  committedOf(owner: CursorOwner): readonly number[] | undefined {
    return owner.committedAt;
  }

  /**
   * Commits now where the owner has moved, and waits for what is being written of it. A failure is logged: the cursor
   * then lags, which costs a repetition after a crash.
   */
  async commit(owner: CursorOwner): Promise<void> {
    while (this.#writing.has(owner)) await this.#writing.get(owner);
    const moved = this.#moved.get(owner);
    if (moved !== undefined) await this.#begin(owner, moved);
  }

  /** Commits its whole place. */
  async commitWhole(owner: CursorOwner): Promise<void> {
    while (this.#writing.has(owner)) await this.#writing.get(owner);
    await this.#begin(owner, this.#deps.shards.ids.keys());
  }

  #begin(owner: CursorOwner, moved: Iterable<number>): Promise<void> {
    assert(!this.#writing.has(owner), 'a place is written by one at a time');
    const writing = this.#write(owner, moved).finally(() => this.#writing.delete(owner));
    this.#writing.set(owner, writing);
    return writing;
  }

  async #write(owner: CursorOwner, moved: Iterable<number>): Promise<void> {
    this.#moved.delete(owner);
    if (owner.cursorState !== 'kept') return;
    const { storage, shards, options, logger } = this.#deps;
    const now = owner.cursors();
    assert(now.length === shards.ids.length, 'a place names an offset of each message shard');
    const before = owner.committedAt; // only a difference is written
    const changed = [...moved].filter((n) => before?.[n] !== now[n]);
    if (changed.length === 0) {
      if (before !== undefined) owner.committed(before); // a handshake may have ended below it meanwhile
      return;
    }
    const after = [...(before ?? shards.starts)];
    for (const n of changed) after[n] = at(now, n);
    // a cursor is an offset
    const offsets = changed.map((n) => ({ shard: at(shards.ids, n), offset: at(now, n) as Offset }));
    try {
      const { consumer, generation } = owner;
      await storage.commitOffsets(consumer, offsets, generation === undefined ? {} : { generation });
      if (isForgotten(owner)) return; // meanwhile: its place is deleted behind this commit
      owner.committedAt = after;
      owner.committed(after);
      this.#written += offsets.length;
    } catch (error) {
      this.#written += options.cursorCommitIntervalMs; // no hurry: storage is not there
      for (const n of changed) this.moved(owner, n);
      const { consumer } = owner;
      logger.warn({ consumer, error: errorMessage(error) }, 'a cursor could not be committed; trying again');
    }
  }

  /** The owner has ended: its place is deleted. Errors: StorageError. */
  async forget(owner: CursorOwner): Promise<void> {
    owner.cursorState = 'forgotten';
    this.#moved.delete(owner);
    owner.committedAt = undefined;
    await this.remove(owner.consumer);
  }

  /** Deletes a place that has no owner. Errors: StorageError. */
  async remove(consumer: string): Promise<void> {
    await this.#deps.storage.deleteGroup(consumer);
  }

  /** Called when the owner is given to another broker, which commits for it once it has taken it. */
  lend(owner: CursorOwner): void {
    assert(owner.cursorState !== 'forgotten', 'what has ended here goes nowhere');
    owner.cursorState = 'lent';
    this.#moved.delete(owner);
  }

  /** Called when the other broker has not taken the owner. */
  takeBack(owner: CursorOwner): void {
    assert(owner.cursorState === 'lent', 'what comes back was given');
    owner.cursorState = 'kept';
    for (const shard of this.#deps.shards.ids.keys()) this.moved(owner, shard);
  }

  /** The owner goes on elsewhere: its place stays as it was committed. */
  release(owner: CursorOwner): void {
    owner.cursorState = 'forgotten';
    this.#moved.delete(owner);
    owner.committedAt = undefined;
  }

  async close(): Promise<void> {
    this.#state = 'closed';
    for (const timer of [this.#restTimer, this.#intervalTimer, this.#trimTimer]) timer?.cancel();
    await Promise.all([this.#running, this.#onInterval]);
    await this.#inCrowds([...this.#moved.keys()], (owner) => this.commit(owner));
    // what went out at QoS 0 moved them too
    await this.#inCrowds([...this.#owners.groups()], (group) => this.commitWhole(group));
  }

  /** Commits at the end of the turn, with all acknowledgements that it brings, and then rests. */
  #hasten(): void {
    if (this.#state !== 'open' || this.#moved.size === 0) return;
    this.#pace = 'busy';
    this.#deps.clock.setImmediate(() =>
      this.#run(async () => {
        this.#written = 0;
        await this.#inCrowds([...this.#moved.keys()], (owner) => this.commit(owner));
        this.#rest();
      }),
    );
  }

  #rest(): void {
    if (this.#state !== 'open') return;
    const { cursorCommitIntervalMs } = this.#deps.options;
    assert(this.#pace === 'busy', 'who rests has worked: there is one round at a time');
    const restMs = Math.min(Math.max(this.#written * REST_MS_PER_OFFSET, REST_MS_MIN), cursorCommitIntervalMs);
    this.#restTimer = this.#deps.clock.setTimer(restMs, () => {
      this.#pace = 'quiet';
      this.#hasten();
    });
  }

  #armInterval(): void {
    if (this.#state !== 'open') return;
    this.#intervalTimer = this.#deps.clock.setTimer(this.#deps.options.cursorCommitIntervalMs, () => {
      this.#onInterval = this.#owners.onInterval().then(() => this.#armInterval());
    });
  }

  #armTrim(): void {
    if (this.#state !== 'open') return;
    this.#trimTimer = this.#deps.clock.setTimer(this.#deps.options.trimIntervalMs, () =>
      this.#run(async () => {
        await this.#trim();
        this.#armTrim();
      }),
    );
  }

  #run(task: () => Promise<void>): void {
    this.#running = this.#running.then(task);
  }

  async #inCrowds(owners: readonly CursorOwner[], commit: (owner: CursorOwner) => Promise<void>): Promise<void> {
    for (let i = 0; i < owners.length; i += COMMITS_TOGETHER)
      await Promise.all(owners.slice(i, i + COMMITS_TOGETHER).map(commit));
  }

  /** Removes messages that no session needs any more, and keeps short what a start would have to look through. */
  async #trim(): Promise<void> {
    const { storage, logger, shards, endOf, floors } = this.#deps;
    floors.beginTrim();
    // first: an owner made meanwhile begins above
    const lowest = this.#owners.settledEnds().map((end, shard) => Math.min(end, endOf(shard)));
    assert(lowest.length === shards.ids.length, 'every message shard has an end below which all is settled');
    const lagging: CursorOwner[] = [...this.#owners.groups()]; // few, and each reads for itself after a start
    await this.#lower(lowest, { owners: lagging, onLag: () => {} });
    const onLag = (owner: CursorOwner) => lagging.length < LAGGING_COMMITS_MAX && lagging.push(owner);
    await this.#lower(lowest, { owners: this.#owners.sessions(), onLag });
    await this.#inCrowds(lagging, (owner) => this.commitWhole(owner));
    const failed = (error: unknown, shard?: ShardId) =>
      logger.warn({ shard, error: errorMessage(error) }, 'messages that everybody has stay for now: trying again');
    let unneeded: readonly number[];
    try {
      unneeded = await this.#owners.beforeTrim(lowest);
      unneeded = await floors.agree(unneeded, () => this.#owners.areComplete());
    } catch (error) {
      failed(error);
      return;
    }
    for (const [n, id] of shards.ids.entries()) {
      const before = unneeded[n] as Offset | undefined; // all were offsets
      if (before === undefined || !shards.trimmed.has(n)) continue;
      assert(before <= at(lowest, n), 'nothing is trimmed that somebody here needs');
      await storage.trim(id, before).then(
        () => {
          this.#trimmedTo[n] = Math.max(before, this.#trimmedTo[n] ?? 0);
        },
        (error: unknown) => failed(error, id),
      );
    }
  }

  /** Lowers the offsets to what the owners need. */
  async #lower(
    lowest: number[],
    { owners, onLag }: { readonly owners: Iterable<CursorOwner>; readonly onLag: (owner: CursorOwner) => void },
  ): Promise<void> {
    await inPortions(this.#deps.clock, owners, (owner) => {
      const committed = owner.committedAt ?? this.#deps.shards.starts;
      let lag = 0;
      for (const [shard, offset] of owner.needed().entries()) {
        lowest[shard] = Math.min(lowest[shard] ?? 0, offset);
        lag += offset - (committed[shard] ?? 0);
      }
      if (lag > LAG_WORTH_A_COMMIT) onLag(owner);
    });
  }
}

function isForgotten({ cursorState }: CursorOwner): boolean {
  return cursorState === 'forgotten';
}
