// The message shards: what is appended in a turn, and what follows when it is kept.
//
// A shard's topics are fixed (topic-shard.ts), so the order of a shard is the order of each of its topics.
// Publications of one turn are gathered into one append per shard; storage groups appends into fewer syncs.
//
// Invariants:
//   - onStored is called in the order of offsets, which is the order of enqueue() and enqueueBehind().
//   - A publication without a record (QoS 0, or nobody durable wants it) is released after everything that was
//     enqueued before it, so that it does not overtake an earlier message of its publisher.
//   - `end` is moved before onStored is called for the record that ends there: whoever reads up to `end`
//     meanwhile has seen everything that was handed out, and nothing twice.
//   - An append whose answer was lost (UNKNOWN_OUTCOME) is neither stored nor failed until the shard has been read: who
//     was told of a failure would publish again what everybody gets, or have the next packet of its id taken for it.
//     Appends behind it wait for that. Appends with a producer are repeated by their owners instead. An
//     append that is not found may still land, but not behind its successor: a fence is appended where there is none.
//     Logs without one (of sessions) take what is absent for not done: a start finds what landed later.
//   - With `behindRefused`, what was enqueued behind a record that is not kept, before anybody heard of that, is not
//     kept either: its publisher may send both again, and the first must not come behind the second. Storage sees to
//     what it was given, this class to the rest.

import { assert } from '@robustmq/stdx/assert';
import { at } from '@robustmq/stdx/at';
import type { Clock } from '@robustmq/stdx/clock';
import type {
  AppendOptions,
  AppendRecord,
  AppendResult,
  Offset,
  Producer,
  ShardId,
  ShardStorage,
} from '@robustmq/storage-adapter';
import { Backlog, backlogKinds, NO_LIMITS } from '../limits/backlog.js';
import { SESSION_OPTIONS } from '../limits/option-tables.js';
import type { LogFollower } from './log-follower.js';
import {
  type Batch,
  type BatchEnd,
  type BatchOutcome,
  isInDoubt,
  type LogShard,
  lastSent,
  noteFence,
  searchedRange,
  type WaitingBehind,
} from './log-shard.js';
import {
  findBatch,
  isAnswerLost,
  notDone,
  refusalBehind,
  type SearchedStorage,
  type SearchOutcome,
} from './lost-append.js';

/** A batch is cut here: within what one append may carry, and small enough to be written in one go. */
const BATCH_RECORDS_MAX = 8192;
const BATCH_BYTES_MAX = 4 * 1024 * 1024;
const { appendingBytesMax, appendingMessagesMax } = SESSION_OPTIONS;
assert(2 * BATCH_BYTES_MAX <= appendingBytesMax.standard, 'a batch is gathered while the one before is under way');
assert(2 * BATCH_RECORDS_MAX <= appendingMessagesMax.standard, 'the same holds for small messages');
/** Delay between attempts to read a shard whose storage is away. */
const SEARCH_RETRY_MS = 1000;
/**
 * An append can be in doubt for as long as an outage lasts. After this time it is reported as overdue, and records
 * that were enqueued after it are refused.
 */
const WAITING_MS_MAX = 30_000;

export interface ShardAppenderHandler<P> {
  /**
   * The record of this publication is kept at this offset. `later`: others have appended before it, and it is read in
   * its turn.
   */
  onStored(publication: P, shard: number, offset: Offset, handOut: 'now' | 'later'): void;
  /** An earlier attempt had put it there: it is kept, and was handed out or will be read. */
  onRepeated(publication: P, shard: number, offset: Offset): void;
  /** A publication without a record: everything before it is out. */
  onReleased(publication: P): void;
  /**
   * Called when the record of this publication is not kept; or when that cannot be known, where the error says so
   * (`next` is unknown).
   */
  onFailed(publication: P, error: unknown, shard: number): void;
  /** Called every 30 seconds while the publication depends on an append whose outcome is unknown. It stays pending. */
  onOverdue?(publication: P): void;
}

export interface ShardAppenderDeps<P> {
  readonly storage: ShardStorage;
  readonly clock: Clock;
  readonly handler: ShardAppenderHandler<P>;
  /** Appended behind a lost append when no other record is; readers of the shard pass it by. */
  readonly fence?: AppendRecord;
  readonly successorOf?: SearchedStorage['successorOf'];
  /** Says which records are handed out at once, where other brokers append, too. Default: all. */
  readonly follower?: Pick<LogFollower, 'onStored' | 'pass'>;
  /** Default: each record is kept or not, whatever became of those before it. */
  readonly behindRefused?: 'refused';
  /** Given to storage with each append that has no producer. */
  readonly priority?: AppendOptions['priority'];
  /** Makes the backlog of a storage. Default: it is never full. */
  readonly newBacklog?: () => Backlog;
}

/**
 * Appends the records of several shards. The message shards have one appender; retained messages, delayed messages and
 * the session log have one each. `P` is given back to its owner with the outcome.
 */
export class ShardAppender<P> {
  readonly #storage: ShardStorage;
  readonly #clock: Clock;
  readonly #handler: ShardAppenderHandler<P>;
  readonly #fence: AppendRecord | undefined;
  readonly #successorOf: SearchedStorage['successorOf'];
  readonly #follower: ShardAppenderDeps<P>['follower'];
  readonly #behindRefused: ShardAppenderDeps<P>['behindRefused'];
  readonly #options: AppendOptions;
  readonly #shards: readonly LogShard<P>[];
  #dirty: LogShard<P>[] = [];
  readonly #backlogs = new Map<string, Backlog>();
  #onQuiet: (() => void)[] = [];
  #searches: 'until-found-out' | 'once' = 'until-found-out';
  /** Whether the outcome of an append is unknown for good: the next start finds it out. */
  hasGivenUp = false;

  constructor(
    deps: ShardAppenderDeps<P>,
    shards: readonly { readonly id: ShardId; readonly end: Offset; readonly storage?: string }[],
  ) {
    assert(shards.length > 0, 'a log has a shard to append to');
    this.#storage = deps.storage;
    this.#clock = deps.clock;
    this.#handler = deps.handler;
    this.#fence = deps.fence;
    this.#successorOf = deps.successorOf;
    this.#follower = deps.follower;
    this.#behindRefused = deps.behindRefused;
    this.#options = deps.priority === undefined ? {} : { priority: deps.priority };
    const { newBacklog = () => new Backlog(backlogKinds(deps.clock).storage, NO_LIMITS) } = deps;
    for (const { storage = '' } of shards) if (!this.#backlogs.has(storage)) this.#backlogs.set(storage, newBacklog());
    this.#shards = shards.map(({ id, end, storage = '' }) => ({
      id,
      end,
      backlog: this.#backlogs.get(storage) ?? newBacklog(),
      gathering: undefined,
      underWay: [],
      lastRefused: undefined,
      search: 'none',
    }));
  }

  get shards(): number {
    return this.#shards.length;
  }

  /** The records that wait for the storage of this shard, in all its shards. */
  backlogOf(shard: number): Backlog {
    return this.#at(shard).backlog;
  }

  idOf(shard: number): ShardId {
    return this.#at(shard).id;
  }

  /** The offset behind the last record whose append has ended well. */
  endOf(shard: number): Offset {
    return this.#at(shard).end;
  }

  isBusy(shard: number): boolean {
    const { gathering, underWay } = this.#at(shard);
    return gathering !== undefined || underWay.length > 0;
  }

  enqueue(shard: number, record: AppendRecord, publication: P): void {
    const target = this.#at(shard);
    const gathered = target.gathering?.bytes ?? 0;
    // a large one goes alone
    if (gathered > 0 && gathered + record.payload.length > BATCH_BYTES_MAX) this.#submit(target);
    const batch = target.gathering ?? this.#open(target);
    assert(batch.producer === undefined, 'a record that counts once travels alone');
    batch.records.push(record);
    batch.publications.push(publication);
    batch.bytes += record.payload.length;
    target.backlog.add(record.payload.length);
    if (batch.records.length >= BATCH_RECORDS_MAX || batch.bytes >= BATCH_BYTES_MAX) this.#submit(target);
  }

  /** The record counts once for this producer, also when a restart tries it again: it travels alone. */
  enqueueOnce(
    shard: number,
    record: AppendRecord,
    { publication, producer }: { publication: P; producer: Producer },
  ): void {
    const target = this.#at(shard);
    this.#submit(target);
    const batch = this.#open(target, producer);
    batch.records.push(record);
    batch.publications.push(publication);
    batch.bytes = record.payload.length;
    target.backlog.add(record.payload.length);
    this.#submit(target);
  }

  /** Hands what was gathered to storage now instead of at the end of the turn. */
  flush(shard: number): void {
    this.#submit(this.#at(shard));
  }

  /**
   * Releases the publication after all that is under way in the shard; only while isBusy(). `bytes`: what it holds
   * until then.
   */
  enqueueBehind(shard: number, publication: P, bytes: number): void {
    const target = this.#at(shard);
    const batch = target.gathering ?? target.underWay.at(-1);
    assert(batch, 'a publication waits behind something');
    target.backlog.add(bytes);
    this.#putBehind(batch, { publication, bytes });
  }

  /** Resolves when all that is under way now is kept, or will not be: the newest batch of a shard ends last. */
  async settled(): Promise<void> {
    const newest = this.#shards.flatMap(({ gathering, underWay }) => gathering ?? underWay.at(-1) ?? []);
    await Promise.all(newest.map((batch) => endOf(batch).promise));
  }

  /**
   * Resolves when nothing is under way in any shard. From the first call on, a storage that is away is not waited for:
   * this is the end.
   */
  quiet(): Promise<void> {
    this.#searches = 'once';
    if (!this.#shards.some((_, shard) => this.isBusy(shard))) return Promise.resolve();
    for (const target of this.#shards) this.#searchNow(target);
    return new Promise((resolve) => {
      this.#onQuiet.push(resolve);
    });
  }

  #at(shard: number): LogShard<P> {
    const found = this.#shards[shard];
    assert(found, 'the message shard exists', shard);
    return found;
  }

  #open(target: LogShard<P>, producer?: Producer): Batch<P> {
    assert(target.gathering === undefined, 'one batch of a shard is gathered at a time');
    const batch: Batch<P> = {
      records: [],
      publications: [],
      waitingBehind: new Map(),
      bytes: 0,
      producer,
      outcome: { kind: 'under-way' },
    };
    target.gathering = batch;
    this.#dirty.push(target);
    if (this.#dirty.length === 1) this.#clock.setImmediate(() => this.#submitAll());
    return batch;
  }

  #submitAll(): void {
    const dirty = this.#dirty;
    this.#dirty = [];
    for (const target of dirty) this.#submit(target);
  }

  #submit(target: LogShard<P>): void {
    const batch = target.gathering;
    if (!batch) return; // it went earlier in the turn
    assert(batch.records.length > 0, 'a batch has a record');
    target.gathering = undefined;
    const isBehindWaiting = target.underWay.at(-1)?.outcome.kind === 'waiting'; // nothing overtakes what waits
    const mustWait = isBehindWaiting || (this.#behindRefused === 'refused' && isInDoubt(target));
    target.underWay.push(batch);
    if (mustWait) {
      batch.outcome = { kind: 'waiting' };
      target.waitLimit ??= this.#clock.setTimer(WAITING_MS_MAX, () => this.#refuseWaiting(target));
    } else this.#send(target, batch);
  }

  /** Storage was never given these batches, so it is certain that they are not stored. */
  #refuseWaiting(target: LogShard<P>): void {
    target.waitLimit = undefined;
    const error = notDone('the outcome of an earlier append is still unknown');
    for (const batch of this.#notSent(target)) this.#drop(target, batch, error);
  }

  #sendWaiting(target: LogShard<P>): void {
    const isAnyWaiting = target.underWay.at(-1)?.outcome.kind === 'waiting';
    if (isAnyWaiting && isInDoubt(target)) return;
    target.waitLimit?.cancel();
    target.waitLimit = undefined;
    if (!isAnyWaiting) return;
    const waiting = target.underWay.filter(({ outcome }) => outcome.kind === 'waiting');
    for (const batch of waiting) batch.outcome = { kind: 'under-way' };
    for (const batch of waiting) this.#send(target, batch);
  }

  #send(target: LogShard<P>, batch: Batch<P>): void {
    const { producer } = batch;
    batch.sentMs = this.#clock.now();
    this.#storage.append(target.id, batch.records, producer === undefined ? this.#options : { producer }).then(
      (result) => {
        // Storage may answer a repeated append, which it had done before, while earlier appends are under way.
        if (target.underWay[0] === batch) this.#stored(target, batch, result);
        else this.#settleLater(target, batch, { kind: 'stored', result });
      },
      (error: unknown) => {
        if (producer === undefined && isAnswerLost(error)) this.#settleLater(target, batch, { kind: 'lost', error });
        else this.#failed(target, batch, error);
      },
    );
  }

  #settleLater(target: LogShard<P>, batch: Batch<P>, outcome: BatchOutcome): void {
    assert(batch.outcome.kind === 'under-way', 'storage answers for a batch once');
    batch.outcome = outcome;
    if (outcome.kind === 'lost') this.#reportOverdue(batch, (batch.sentMs ?? 0) + WAITING_MS_MAX - this.#clock.now());
    this.#searchNow(target);
  }

  #reportOverdue(batch: Batch<P>, afterMs: number): void {
    if (this.#handler.onOverdue === undefined) return;
    // The search gets a moment even after a long append: storage may just have recovered.
    batch.overdue = this.#clock.setTimer(Math.max(afterMs, SEARCH_RETRY_MS), () => {
      this.#reportOverdue(batch, WAITING_MS_MAX);
      const followers = [...batch.waitingBehind.values()].flat().map(({ publication }) => publication);
      for (const publication of [...batch.publications, ...followers]) this.#handler.onOverdue?.(publication);
    });
  }

  /** Called whenever something has changed that a search may have waited for. */
  #searchNow(target: LogShard<P>): void {
    const first = target.underWay[0]?.outcome.kind ?? 'under-way';
    if (target.search === 'running' || first === 'under-way' || first === 'waiting') return;
    if (target.search !== 'none') target.search.cancel();
    target.search = 'running';
    void this.#search(target);
  }

  /** Settles batches from the first on, as far as it can be found out what became of them. */
  async #search(target: LogShard<P>): Promise<void> {
    const storage = { storage: this.#storage, fence: this.#fence, successorOf: this.#successorOf };
    let away: SearchOutcome | undefined;
    for (let first = target.underWay[0]; first !== undefined; first = target.underWay[0]) {
      const { outcome } = first;
      if (outcome.kind === 'stored') {
        this.#stored(target, first, outcome.result);
        continue;
      }
      const range = outcome.kind === 'lost' ? searchedRange(target) : undefined;
      if (outcome.kind !== 'lost' || range === undefined) break; // the next one that is settled calls again
      const last = lastSent(target);
      const found = away ?? (await findBatch(storage, first.records, range));
      if (found.kind === 'unread' && found.next === 'later') {
        if (this.#searches === 'until-found-out') {
          target.search = this.#clock.setTimer(SEARCH_RETRY_MS, () => this.#searchNow(target));
          return;
        }
        away = found; // for the others too: each attempt may take as long as storage has patience
        this.hasGivenUp = true;
      }
      if (range.to === undefined && lastSent(target) !== last) continue; // it may be one that came meanwhile
      if (found.kind === 'absent' && found.before !== undefined) noteFence(target, found.before);
      if (found.kind === 'found') this.#stored(target, first, found);
      else this.#failed(target, first, found.kind === 'absent' ? notDone(outcome.error) : outcome.error);
      if (found.kind !== 'unread' && found.before === target.end) {
        target.end = (found.before + 1) as Offset; // one record
        this.#follower?.pass({ shard: this.#shards.indexOf(target), offset: found.before });
      }
    }
    assert(target.search === 'running', 'a shard has one search at a time');
    target.search = 'none';
  }

  #stored(target: LogShard<P>, batch: Batch<P>, { firstOffset }: Pick<AppendResult, 'firstOffset'>): void {
    assert(batch.publications.length === batch.records.length, 'each record has its publication');
    this.#leave(target, batch);
    const shard = this.#shards.indexOf(target);
    if (firstOffset < target.end) {
      this.#repeated(batch, shard, firstOffset);
      return;
    }
    for (let i = 0; i < batch.publications.length; i++) {
      const offset = (firstOffset + i) as Offset; // the offsets of a batch follow each other
      target.end = (offset + 1) as Offset; // before anybody is told: who reads up to the end has everything below
      const handOut = this.#follower?.onStored({ shard, offset }) ?? 'now';
      this.#handler.onStored(at(batch.publications, i), shard, offset, handOut);
      if (batch.waitingBehind.size > 0) this.#release(target, batch, i);
    }
    this.#sendWaiting(target);
    if (target.underWay.length > 0) this.#searchNow(target);
    else if (this.#onQuiet.length > 0) this.#checkQuiet();
  }

  #checkQuiet(): void {
    if (this.#onQuiet.length === 0 || this.#shards.some((_, shard) => this.isBusy(shard))) return;
    for (const { messages } of this.#backlogs.values())
      assert(messages === 0, 'nothing waits in a quiet log', messages);
    for (const resolve of this.#onQuiet.splice(0)) resolve();
  }

  /** Called when the record of a producer was stored before: it is safe, and readers of the log get it from there. */
  #repeated(batch: Batch<P>, shard: number, offset: Offset): void {
    assert(batch.producer, 'only a repeated append has an old offset');
    assert(batch.records.length === 1, 'a record that counts once travels alone');
    this.#handler.onRepeated(at(batch.publications, 0), shard, offset);
    this.#release(this.#at(shard), batch, 0);
    this.#sendWaiting(this.#at(shard));
    this.#searchNow(this.#at(shard));
    this.#checkQuiet();
  }

  #failed(target: LogShard<P>, batch: Batch<P>, error: unknown): void {
    const reason = batch.producer === undefined ? refusalBehind(error) : undefined;
    const takesOthers = this.#behindRefused === 'refused' && reason !== undefined;
    // These are taken first: a caller that hears of a refusal may append at once, as a will does, and would hand on the
    // gathered records.
    const behind = takesOthers ? this.#notSent(target) : [];
    this.#drop(target, batch, error);
    for (const next of behind) this.#drop(target, next, reason);
    if (takesOthers) target.lastRefused = lastSent(target);
    this.#sendWaiting(target);
    if (target.search === 'none') this.#searchNow(target); // else storage is away, and it has its time
    this.#checkQuiet();
  }

  /** Batches that storage was not given yet, but for records that count once: their owners repeat those. */
  #notSent(target: LogShard<P>): readonly Batch<P>[] {
    const { gathering, underWay } = target;
    if (gathering !== undefined) {
      target.gathering = undefined;
      gathering.outcome = { kind: 'waiting' };
      underWay.push(gathering);
    }
    return underWay.filter(({ outcome, producer }) => outcome.kind === 'waiting' && producer === undefined);
  }

  /** A refusal may come out of turn, while earlier batches are under way: what waited behind it waits behind those. */
  #drop(target: LogShard<P>, batch: Batch<P>, error: unknown): void {
    const place = target.underWay.indexOf(batch);
    assert(place >= 0, 'a batch ends once');
    target.underWay.splice(place, 1);
    batch.overdue?.cancel();
    target.backlog.remove(batch.bytes, batch.records.length);
    const before = target.underWay[place - 1];
    if (batch.ended !== undefined) {
      if (before === undefined) batch.ended.resolve();
      else void endOf(before).promise.then(batch.ended.resolve); // who waits for it waits for those before it, too
    }
    const shard = this.#shards.indexOf(target);
    for (let i = 0; i < batch.publications.length; i++) {
      this.#handler.onFailed(at(batch.publications, i), error, shard);
      if (before === undefined) this.#release(target, batch, i);
      else for (const waiting of batch.waitingBehind.get(i) ?? []) this.#putBehind(before, waiting);
    }
  }

  #putBehind(batch: Batch<P>, waiting: WaitingBehind<P>): void {
    const behind = batch.records.length - 1;
    assert(behind >= 0, 'it stands behind a record: it would never be released otherwise');
    const others = batch.waitingBehind.get(behind);
    if (others) others.push(waiting);
    else batch.waitingBehind.set(behind, [waiting]);
  }

  #release(target: LogShard<P>, { waitingBehind }: Batch<P>, behind: number): void {
    const released = waitingBehind.get(behind);
    if (released === undefined) return;
    for (const { publication, bytes } of released) {
      target.backlog.remove(bytes);
      this.#handler.onReleased(publication);
    }
  }

  #leave(target: LogShard<P>, batch: Batch<P>): void {
    assert(target.underWay.shift() === batch, 'appends to a shard resolve in the order of their calls');
    batch.overdue?.cancel();
    target.backlog.remove(batch.bytes, batch.records.length);
    batch.ended?.resolve();
  }
}

function endOf(batch: Batch<unknown>): BatchEnd {
  if (batch.ended === undefined) {
    let resolve = () => {};
    const promise = new Promise<void>((done) => {
      resolve = done;
    });
    batch.ended = { promise, resolve };
  }
  return batch.ended;
}
