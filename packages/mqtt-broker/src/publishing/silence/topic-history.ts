// Learns how long one topic may be silent. Times are whole seconds of broker uptime, so that neither downtime nor a
// change of the wall clock counts as silence.
//
// The limit is twice the longest gap of the last seven days. It applies only to a topic that is driven by a timer:
//   - It has been published for a day, so a pause at night is known.
//   - One interval recurs. This excludes event-driven topics.
//   - That interval fills a quarter of the time. This excludes bursts.
//   - No gap exceeded a day.
//   - It does not pause for hours, as a machine does at night. Such a topic also stops for weekends and seasons.
//
// A gap that was reported is an outage, and is learned only if it recurs.

import type { SilentTopic } from './silence-report.js';

export const DAY = 86_400;
/** The time that clients have to reconnect after an interruption, such as a restart. */
export const GRACE = 600;
/** In place of a configured limit. */
export const LEARNED = 0;
/** A message belongs to the start of its connection for this long. */
export const START = 120;

/** Shorter silences are common in healthy networks. */
const LEARNED_LIMIT_MIN = 20;
/** A gap that equals the usual interval gains two votes, and any other gap loses one. */
const VOTES = { needed: 10, max: 64 } as const;
const BALANCE = { needed: DAY / 2, max: 3 * DAY } as const;
/** The shortest gap that can be a pause. */
const PAUSE = 4 * 3600;
/** How far a weekly pause may begin from the time of the previous one. */
const WEEKLY_TOLERANCE = 3 * 3600;
const GAP_BITS = 17n;
const GAP_MAX = 2 ** Number(GAP_BITS) - 1;
const WEEK_BITS = 7 * Number(GAP_BITS);

const clampBalance = (balance: number): number => Math.max(-BALANCE.max, Math.min(balance, BALANCE.max));

/** The origin and time of a message. */
export interface Publication {
  readonly client: string;
  readonly node: number;
  readonly now: number;
  /** In epoch seconds. Displayed, and used to recognize a weekly pause. */
  readonly wall: number;
  /** Whether the client has just connected. */
  readonly isAtStart?: boolean | undefined;
}

/** The stored form of a history. Its times are ages, because the uptime clock restarts with the broker. */
export type HistoryRow = readonly [client: string, earlierDays: string, ...numbers: number[]];

export class TopicHistory {
  client: string;
  node: number;
  first: number;
  last: number;
  wall: number;
  /** The configured limit, or LEARNED. */
  configured: number;
  /** The longest gap of today and the seven days before. Days are counted from `first`. */
  longest = 0;
  #today = 0;
  /** The longest gap of each earlier day. A bigint takes a quarter of the memory of an array. */
  #earlierDays = 0n;
  /** The longest gap that occurred yesterday, or on two earlier days. */
  #earlierPause = 0;
  /** The candidate for the usual interval, elected by a streaming majority vote. */
  #usual = 0;
  #votes = 0;
  /** Three times the time spent at the usual interval, minus the time spent in longer gaps. */
  #balance = 0;
  /** The time spent in gaps that ended at the start of a connection, minus the time spent in other gaps. */
  startBalance = 0;
  /** The last gap that was reported and not learned. */
  #outage: readonly [wall: number, length: number] | undefined;

  constructor({ client, node, now, wall }: Publication, configured = LEARNED) {
    this.configured = configured;
    this.client = client;
    this.node = node;
    this.first = now;
    this.last = now;
    this.wall = wall;
  }

  /** Undefined if the topic cannot raise an alarm. */
  get limit(): number | undefined {
    if (this.configured !== LEARNED) return this.configured;
    const isRegular = this.#votes >= VOTES.needed && this.#balance > BALANCE.needed;
    if (!isRegular || this.last - this.first < DAY || this.longest > DAY || this.hasPauses()) return undefined;
    return Math.max(LEARNED_LIMIT_MIN, 2 * this.longest, this.weeklyPauseLimit());
  }

  /** `interruptedAt` is the last time at which messages of this topic may have been missed. */
  record(
    { client, node, now, wall, isAtStart }: Publication,
    interruptedAt: number,
    { isSilent }: { readonly isSilent: boolean },
  ): void {
    const gap = now - this.last;
    if (isSilent && !this.repeatsOutage(gap)) {
      this.#outage = [this.wall, gap];
      this.first += gap; // the earlier gaps must not expire during the outage
    } else {
      this.learn(gap, interruptedAt);
      this.startBalance = clampBalance(this.startBalance + (isAtStart ? gap : 0 - gap));
    }
    this.client = client;
    this.node = node;
    this.last = now;
    this.wall = wall;
  }

  // Methods named with # would add a field to each instance.
  private learn(gap: number, interruptedAt: number): void {
    const span = this.last - this.first;
    const days = Math.floor((span + gap) / DAY) - Math.floor(span / DAY);
    const before = this.longest;
    if (days > 0) this.rotate(days);
    if (this.last >= interruptedAt) this.observe(gap);
    // A message that was missed in the interruption explains up to twice the longest gap.
    else this.noteGap(gap - GRACE > 2 * before ? gap - GRACE : Math.min(gap - GRACE, before));
  }

  /** A similar gap within a day of an outage is a new interval or schedule. */
  private repeatsOutage(gap: number): boolean {
    if (this.#outage === undefined) return false;
    const [wall, length] = this.#outage;
    return gap <= 2 * length && length <= 2 * gap && this.wall - (wall + length) <= DAY;
  }

  /** A topic that stops a week after a long outage began may have a weekend. It gets the time to return. */
  private weeklyPauseLimit(): number {
    if (this.#outage === undefined) return 0;
    const [wall, length] = this.#outage;
    const isDue = length >= PAUSE && length <= 4 * DAY && Math.abs(this.wall - wall - 7 * DAY) <= WEEKLY_TOLERANCE;
    return isDue ? Math.ceil(1.25 * length) + WEEKLY_TOLERANCE : 0;
  }

  /** A single pause counts only until a whole day has passed without one. */
  private hasPauses(): boolean {
    return Math.max(this.#today, this.#earlierPause) >= Math.max(PAUSE, 3 * (this.#usual + 1));
  }

  private observe(gap: number): void {
    if (gap <= 0) return;
    this.noteGap(gap);
    if (this.#votes === 0) this.#usual = gap;
    const isUsual = Math.abs(gap - this.#usual) <= 1 + this.#usual / 4;
    this.#votes = isUsual ? Math.min(this.#votes + 2, VOTES.max) : this.#votes - 1;
    const change = gap <= 3 * (this.#usual + 1) ? 3 * gap : 0 - gap;
    this.#balance = clampBalance(this.#balance + change);
  }

  private noteGap(gap: number): void {
    this.#today = Math.max(this.#today, Math.min(gap, GAP_MAX));
    this.longest = Math.max(this.longest, this.#today);
  }

  private rotate(days: number): void {
    const all = (this.#earlierDays << GAP_BITS) | BigInt(this.#today);
    this.#earlierDays = BigInt.asUintN(WEEK_BITS, all << (GAP_BITS * BigInt(Math.min(days, 8) - 1)));
    this.#today = 0;
    this.summarizeDays();
  }

  private summarizeDays(): void {
    const gaps: number[] = [];
    for (let rest = this.#earlierDays; rest > 0n; rest >>= GAP_BITS) gaps.push(Number(rest & BigInt(GAP_MAX)));
    const [longest = 0, second = 0] = gaps.toSorted((one, other) => other - one);
    this.longest = Math.max(longest, this.#today);
    this.#earlierPause = Math.max(gaps[0] ?? 0, second);
  }

  describe(topic: string, now: number): SilentTopic {
    const intervalMs = this.#votes >= VOTES.needed ? this.#usual * 1000 : undefined;
    return {
      topic,
      lastPublishedAtMs: this.wall * 1000,
      silentMs: (now - this.last) * 1000,
      limitMs: (this.limit ?? 0) * 1000,
      limitSource: this.configured === LEARNED ? 'learned' : 'configured',
      intervalMs,
      longestGapMs: this.longest * 1000,
    };
  }

  toRow(now: number): HistoryRow {
    const times = [this.node, now - this.last, this.last - this.first, this.wall];
    const learned = [this.longest, this.#today, this.#usual, this.#votes, this.#balance, this.startBalance];
    return [this.client, this.#earlierDays.toString(16), ...times, ...learned, ...(this.#outage ?? [])];
  }

  /** The topic was last published before `now`, even if its stored age is 0. */
  static fromRow([client, earlierDays, ...numbers]: HistoryRow, now: number): TopicHistory {
    const [node = 0, age = 0, span = 0, wall = 0, _longest, today = 0, usual = 0, votes = 0, balance = 0] = numbers;
    const [startBalance = 0, outageWall = 0, outageLength] = numbers.slice(9);
    const history = new TopicHistory({ client, node, now: now - age - 1, wall });
    history.first -= span;
    history.#today = today;
    history.#earlierDays = BigInt(`0x${earlierDays}`);
    history.summarizeDays();
    history.#usual = usual;
    history.#votes = votes;
    history.#balance = balance;
    history.startBalance = startBalance;
    if (outageLength !== undefined) history.#outage = [outageWall, outageLength];
    return history;
  }
}
