// Balances each queue against the stored records of discards, after its consumer has fetched what was still queued.
//
// Invariants:
//   - An acknowledged message is delivered, a dead letter, or recorded.
//   - A record of an exact count includes no message that is delivered later, and none twice.
//   - An "up to" count is at most what the log has received. In a queue's own stream, it includes no message twice.
//   - The records of erasures cover every message that one has erased. They name shards, and so belong to no queue.
//   - A preview announces what is then recorded.
//   - A record has a cause that occurred. Otherwise a broker could balance the ledger by deleting everything.
//
// The only exemptions are the discards of the seconds before a kill, memory queues at a kill, and what followed a
// restored backup. Each excuses the messages concerned, not their queue.

import type { Discard } from '@robustmq/mqtt-broker';
import type { Deletion } from '@robustmq/mqtt-broker/internal';
import type { Account, Entry, Period } from './account.js';
import { MEMORY_ROOT, PRIVATE_ROOT } from './settings.js';

/** A discard that a process reported through its hook, before it wrote the record. */
interface Announcement {
  readonly discard: Pick<Discard, 'queue' | 'messages' | 'isExact'> & Partial<Discard>;
  readonly process: string;
  readonly atMs: number;
}

/** The period whose records a kill or a restore may have lost. A restore affects all processes. */
interface Gap extends Period {
  readonly process?: string;
}

type Counted = { readonly messages: number };
type QueueRecord = Pick<Deletion, 'cause' | 'code' | 'messages' | 'isExact'> & { readonly name: string };

/** A discard is recorded within this time, unless a fault delays it. */
export const RECORDED_MS = 3_000;

const NEVER = Number.POSITIVE_INFINITY;
const FILTER_CHANGED = 'the filter of the queue was changed';
const ERASED = 'an operator erased messages';
/** This record shares its code with retention. */
const NOT_STORED = 'they were queued in memory, and could not be stored before the shutdown';
/** The steps after which a queue spans settled messages again. */
const REREADS = /^(rewind|restart replay|change filter)/;

const total = (items: readonly Counted[]): number => items.reduce((sum, { messages }) => sum + messages, 0);
const overlaps = (one: Period, other: Period): boolean => one.fromMs <= other.toMs && other.fromMs <= one.toMs;
const contains = ({ fromMs, toMs }: Period, atMs: number): boolean => fromMs <= atMs && atMs <= toMs;

export class Ledger {
  readonly accounts: Account[] = [];
  /** The number of missing messages that were recorded, and that were exempt; and of compared previews. Set by check(). */
  readonly counts = { recorded: 0, exempt: 0, previews: 0 };
  readonly #announced: Announcement[] = [];
  readonly #gaps: Gap[] = [];
  readonly #stopsMs: number[] = [];
  readonly #deferredChecks: (() => string | undefined)[] = [];
  readonly #hasPeers: boolean;
  haveClocksDiffered = false;
  mayBeErased = (_entry: Entry): boolean => false;
  /** The number of messages whose records were seen to be erased. */
  fenced = 0;

  constructor({ hasPeers }: { readonly hasPeers: boolean }) {
    this.#hasPeers = hasPeers;
  }

  onDiscard(announcement: Announcement): void {
    if (!announcement.discard.details?.startsWith(ERASED)) this.#announced.push(announcement);
  }

  onStop(atMs: number): void {
    this.#stopsMs.push(atMs);
  }

  onKill(gap: Gap): void {
    this.#gaps.push(gap);
  }

  /** `lost` is the time from the start of the backup until the restore. */
  onRestore(lost: Period, recordedUntilMs: number): void {
    this.#gaps.push({ fromMs: recordedUntilMs, toMs: lost.toMs });
    for (const { entries } of this.accounts)
      for (const entry of entries.values()) if ((entry.ackedMs ?? lost.toMs) >= lost.fromMs) entry.isOwed = false;
  }

  hasKillSince(sinceMs: number): boolean {
    return this.#gaps.some(({ toMs }) => toMs >= sinceMs);
  }

  /** A broker that is cut off learns only later that it has been replaced. */
  violateUnlessFenced(what: string, processes: readonly string[], atMs: number): void {
    this.#deferredChecks.push(() => (processes.some((process) => this.#isInGap({ process, atMs })) ? undefined : what));
  }

  /** `preview` has the period of its change. Time must not have changed the queue, and a dead letter is in no backlog. */
  onPreview(account: Account, preview: Period & Pick<Discard, 'messages' | 'isExact'>): void {
    this.#deferredChecks.push(() => {
      const { causes, entries, name, steps } = account;
      const isChanging = [...entries.values()].some(({ isDelayed, hasFailed }) => isDelayed || hasFailed);
      if ([...entries.values()].some(this.mayBeErased)) return undefined;
      if (isChanging || causes.has('retention') || causes.has('expired')) return undefined;
      if (this.#gaps.some((gap) => overlaps(gap, preview))) return undefined;
      // A group whose last member has just migrated is recorded only when that member cannot return.
      const isLate = ({ discard, atMs }: Announcement) =>
        this.#hasPeers && discard.cause === 'sessionEnded' && !discard.isExact && atMs > preview.toMs;
      const discards = this.#announced.flatMap((one) =>
        account.isNamed(one.discard.queue) && (contains(preview, one.atMs) || isLate(one)) ? one.discard : [],
      );
      if (discards.some(({ cause }) => cause === 'unsubscribed')) return undefined; // it moved with messages in flight
      this.counts.previews++;
      const isTooLow = preview.messages < total(discards.filter(({ isExact }) => isExact));
      return isTooLow || (preview.isExact && preview.messages > total(discards))
        ? `a preview at ${Math.round(preview.fromMs)} ms announced ${preview.messages} messages, and ${total(discards)} were recorded: ${name} (${steps.join(', ')})`
        : undefined;
    });
  }

  /** Returns the violations. */
  check(all: readonly Deletion[]): string[] {
    const deletions = all.filter(({ cause }) => !cause.startsWith(ERASED));
    let erased = total(all) - total(deletions);
    const records = deletions.flatMap(({ queues, ...deletion }) =>
      queues.map((queue): QueueRecord => ({ ...deletion, ...queue })),
    );
    // A record names a limited number of queues, and only the shard if the broker could not tell whose messages it had.
    const ofShards = records.filter(({ name }) => name.startsWith('mqtt/'));
    let unnamed = total(deletions) - total(records) + total(ofShards);
    const violations = this.#deferredChecks.flatMap((check) => check() ?? []);
    if (erased < this.fenced) violations.push(`${this.fenced} messages were erased, and ${erased} recorded`);
    if (ofShards.length > 0 && !this.accounts.some(({ causes }) => causes.has('retention')))
      violations.push(`no limit was reached, but a shard has records: ${describe(ofShards)}`);
    for (const account of this.accounts) {
      const own = records.filter(({ name }) => account.isNamed(name));
      const report = (what: string) =>
        violations.push(`${what}: ${account.name} (${account.steps.join(', ')}); records: ${describe(own)}`);
      const unjustified = own.find((record) => !this.#isJustified(account, record));
      if (unjustified) report(`nothing justifies the cause ${unjustified.code}`);
      const healthy = [...account.entries.values()].find((one) => one.isDeadLetter && !one.hasFailed);
      if (healthy && account.hasWorkers) report(`the healthy job ${healthy.id} is a dead letter`);
      const excess = this.#overcounted(account, own);
      // A job that a clock which is ahead has dated may outlive a change of the filter, because it looks like a later one.
      const mayBeKept = this.haveClocksDiffered && own.some(({ cause }) => cause === FILTER_CHANGED);
      if (excess > 0 && !mayBeKept) report(`exact records count ${excess} messages too many`);
      const limit = this.#upperLimit(account);
      if (own.some(({ isExact }) => !isExact) && total(own) > limit)
        report(`the records exceed the upper limit of ${limit}`);
      const missing = [...account.entries.values()].filter(
        (one) => one.isOwed && one.deliveredMs === undefined && !one.isDeadLetter,
      );
      const required = missing.filter((entry) => !this.#isExempt(account, entry));
      const beyondOwn = Math.max(0, required.length - total(own) - total(this.#inGaps(account)));
      const ofErasures = Math.min(beyondOwn, required.filter(this.mayBeErased).length, erased);
      const unrecorded = beyondOwn - ofErasures;
      erased -= ofErasures;
      if (account.causes.has('retention') && unrecorded <= unnamed) unnamed -= unrecorded;
      else if (unrecorded > 0)
        report(`${unrecorded} messages vanished without a record, among ${required.slice(0, 12).map(({ id }) => id)}`);
      const recorded = Math.min(missing.length, total(own) + beyondOwn);
      this.counts.recorded += recorded;
      this.counts.exempt += missing.length - recorded;
    }
    return violations;
  }

  #isJustified({ causes, events }: Account, { cause, code, isExact }: QueueRecord): boolean {
    if (code !== undefined && causes.has(code)) return true;
    // A broker stopped during a fault, before the declaration of a memory group was complete.
    if (cause === NOT_STORED)
      return events.some(
        (event) => event.causes.includes('sessionEnded') && this.#gaps.some((gap) => overlaps(event, gap)),
      );
    // A group has ended, and its coordinator cannot know why, or whether it had members elsewhere.
    const endings = events.filter((event) => event.causes.length > 0);
    return (
      code === 'sessionEnded' &&
      !isExact &&
      endings.some((event) => this.#hasPeers || this.#gaps.some((gap) => overlaps(event, gap)))
    );
  }

  /** Whether a kill may have come between the discard of a message and its count. */
  #isExempt({ events, causes, root }: Account, { sentMs, ackedMs = sentMs, receivedMs = NEVER }: Entry): boolean {
    if (root === MEMORY_ROOT && this.hasKillSince(sentMs)) return true;
    const endings = events.filter((event) => event.causes.length > 0 && sentMs <= event.toMs);
    // It was delivered before its subscription was revoked, and only the memory of the broker held it for a resend.
    const sentBefore = endings.find((event) => receivedMs <= event.toMs && event.causes.includes('revoked'));
    if (sentBefore && this.hasKillSince(sentBefore.fromMs)) return true;
    // Retention during downtime is counted from a checkpoint, which lacks the newest messages.
    const isUnnoted = (gap: Gap) => causes.has('retention') && ackedMs >= gap.fromMs;
    return this.#gaps.some(
      (gap) => sentMs <= gap.toMs && (isUnnoted(gap) || endings.some((event) => overlaps(event, gap))),
    );
  }

  /** Returns the discards of which a kill may have lost either the record or the deletion. */
  #inGaps(account: Account): Counted[] {
    return this.#announced
      .filter((one) => account.isNamed(one.discard.queue) && this.#isInGap(one))
      .map(({ discard }) => discard);
  }

  #isInGap({ process, atMs }: Omit<Announcement, 'discard'>): boolean {
    return this.#gaps.some((gap) => (gap.process ?? process) === process && contains(gap, atMs));
  }

  /** Compares the exact counts with the messages that can have been discarded: at each discard, and in the end. */
  #overcounted(account: Account, records: readonly QueueRecord[]): number {
    const discardable = (atMs: number) =>
      [...account.entries.values()].reduce((sum, entry) => sum + this.#discardableCopies(account, entry, atMs), 0);
    const stored = total(records.filter(({ isExact }) => isExact)) - total(this.#inGaps(account));
    let excess = stored - discardable(NEVER);
    let announced = 0;
    for (const one of this.#announced) {
      if (!one.discard.isExact || !account.isNamed(one.discard.queue) || this.#isInGap(one)) continue;
      announced += one.discard.messages;
      excess = Math.max(excess, announced - discardable(one.atMs));
    }
    return excess;
  }

  /** Returns how high all records of a queue may be together, including the "up to" counts. */
  #upperLimit(account: Account): number {
    const { root, entries, events, steps } = account;
    const openedMs = events[0]?.fromMs ?? 0;
    // A message in flight may be recorded and still arrive.
    const copiesOf = (entry: Entry) =>
      Math.max(
        this.#discardableCopies(account, entry, NEVER),
        Number((entry.receivedMs ?? NEVER) < (entry.deliveredMs ?? 0)),
      );
    // One that is in flight at an UNSUBSCRIBE stays in its queue, and a later discard counts it again.
    const unsubscribes = events.filter(({ causes }) => causes.includes('unsubscribed'));
    const inflightOf = ({ sentMs }: Entry) => unsubscribes.filter(({ toMs }) => sentMs <= toMs).length;
    const own = [...entries.values()].reduce((sum, entry) => sum + copiesOf(entry) + inflightOf(entry), 0);
    // A successor counts from a checkpoint or a cursor, and two peers may both count a queue that moves.
    const repeats = this.#stopsMs.filter((atMs) => atMs >= openedMs).length + Number(this.#hasPeers);
    const rereads = steps.filter((step) => REREADS.test(step)).length;
    if (root === PRIVATE_ROOT) return own + entries.size * (repeats + rereads);
    const logged = this.accounts.flatMap((one) => [...one.entries.values()]);
    return (
      own +
      logged.filter(({ ackedMs = NEVER }) => rereads > 0 || ackedMs >= openedMs - RECORDED_MS).length *
        (1 + repeats + rereads)
    );
  }

  #discardableCopies(
    { isRewound }: Account,
    { sentMs, deliveredMs, hasFailed, mayEndWithMember, mayRepeat, replays = 0 }: Entry,
    atMs: number,
  ): number {
    if (sentMs > atMs) return 0;
    // A kill can lose an acknowledgement.
    const isRequeued = isRewound || this.#gaps.some(({ fromMs, toMs }) => toMs >= sentMs && fromMs <= atMs);
    const isQueued = deliveredMs === undefined || (deliveredMs <= atMs && (mayRepeat === true || isRequeued));
    // A message that is queued again keeps its copy among the dead letters, or in a clean member's session.
    return replays + Number(isQueued) + Number(isRequeued && (hasFailed === true || mayEndWithMember));
  }
}

const describe = (records: readonly QueueRecord[]): string =>
  records.map(({ isExact, messages, cause }) => `${isExact ? '' : 'up to '}${messages} (${cause})`).join(', ') ||
  'none';
