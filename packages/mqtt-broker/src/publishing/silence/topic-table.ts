// Decides which topics are silent, and groups them into alarms. Performs no I/O and reads no clock: times are
// arguments, in seconds of broker uptime.
//
// An alarm is named after its first silent topic, the head. Another topic of that client joins the alarm unless it was
// published after the alarm was raised. A gateway that fails is thus one alarm, but a sensor that has been dead for
// days does not hide the next one. When the head returns, the other topics have their limit to follow.

import { DistinctCount } from '../../diagnostics/distinct-count.js';
import { TopK } from '../../diagnostics/top-k.js';
import { MqttError } from '../../protocol/errors.js';
import { topicMatches } from '../../protocol/topic-filter.js';
import type {
  SilenceAlarm,
  SilenceCounts,
  SilentTopic,
  WatchedQuery,
  WatchedTopic,
  WatchedTopics,
} from './silence-report.js';
import { DAY, GRACE, type HistoryRow, LEARNED, type Publication, START, TopicHistory } from './topic-history.js';
import type { LimitLookup } from './watch-rules.js';

/** Per node. */
export const TOPICS_MAX = 20_000;
/** Topics with longer names are omitted. */
export const NAME_LENGTH_MAX = 512;
/** How long an alarm lasts, and how long a topic without a limit is remembered. A single message counts for a day. */
const RETENTION = 7 * DAY;
const DISMISSED_MAX = 100_000;
/** Below this limit, the connection of a dead client may not have timed out yet. */
const CONNECTED_LIMIT_MIN = 2 * 3600;
const NEVER = Number.NEGATIVE_INFINITY;

interface Alarm {
  readonly head: string;
  readonly client: string;
  /** When the alarm was raised, or when its head returned. */
  since: number;
}

export type TopicRow = readonly [topic: string, history: HistoryRow, alarm?: readonly [head: string, age: number]];

export class TopicTable {
  capacity = TOPICS_MAX;
  /** Set by a change that must not wait for the periodic save. The caller resets it. */
  isChanged = false;
  /** The forgotten topics, which get no learned limit. Replaced on every change. */
  dismissed: ReadonlySet<string> = new Set();
  readonly #topics = new Map<string, TopicHistory>();
  readonly #silent = new Map<string, Alarm>();
  #limitOf: LimitLookup;
  /** When messages may last have been missed: of all topics, and by node id or client id. */
  interruptedAt = NEVER;
  readonly #interrupted = new Map<number | string, number>();
  #omitted = { topics: new DistinctCount(), since: 0 };
  /** Continues the search for a topic to evict, so that the table is scanned at most once per sweep. */
  #evictable: MapIterator<[string, TopicHistory]> | undefined;
  #watched = 0;

  constructor(limitOf: LimitLookup) {
    this.#limitOf = limitOf;
  }

  get size(): number {
    return this.#topics.size;
  }

  record(name: string, publication: Publication): void {
    const topic = this.#topics.get(name);
    if (topic === undefined) this.#admit(name, publication);
    else topic.record(publication, this.#interruptionOf(topic), { isSilent: this.#silent.has(name) });
    this.#endSilence(name, publication.now);
  }

  #configuredLimit(name: string): number | undefined {
    const limit = this.#limitOf(name);
    return limit === LEARNED && this.dismissed.has(name) ? undefined : limit;
  }

  #admit(name: string, publication: Publication): void {
    const limit = this.#configuredLimit(name);
    if (limit === undefined) return;
    if (name.length <= NAME_LENGTH_MAX && (this.size < this.capacity || (limit !== LEARNED && this.#evictOne()))) {
      this.#topics.set(name, new TopicHistory(publication, limit));
      this.isChanged ||= limit !== LEARNED; // it must be watched after a crash
    } else this.#omitted.topics.add(name);
  }

  /** Makes room for a topic with a configured limit. */
  #evictOne(): boolean {
    this.#evictable ??= this.#topics.entries();
    for (const [name, { configured }] of this.#evictable) {
      if (configured !== LEARNED || this.#silent.has(name)) continue;
      this.#omitted.topics.add(name);
      return this.#topics.delete(name);
    }
    return false;
  }

  /** Records that messages of one node or client before `at` may have been missed. */
  interrupt(at: number, nodeOrClient: number | string): void {
    this.#interrupted.set(nodeOrClient, at);
  }

  #interruptionOf({ node, client }: TopicHistory): number {
    return Math.max(this.interruptedAt, this.#interrupted.get(node) ?? NEVER, this.#interrupted.get(client) ?? NEVER);
  }

  #deadlineOf(topic: TopicHistory, limit: number): number {
    const interruptedAt = this.#interruptionOf(topic);
    if (topic.last >= interruptedAt) return topic.last + limit;
    // Allow for one missed message, and for the time to reconnect.
    return Math.max(interruptedAt + GRACE, topic.last + Math.max(limit, 2 * Math.min(topic.longest, limit) + GRACE));
  }

  /**
   * Raises alarms and drops old topics. All messages before `knownUntil` must have been recorded. Returns the topics
   * that became silent.
   */
  sweep(
    now: number,
    knownUntil = now,
    isConnected: (client: string) => boolean = () => false,
  ): readonly (readonly [string, TopicHistory])[] {
    const overdue: [string, TopicHistory][] = [];
    this.#watched = 0;
    this.#evictable = undefined;
    this.#topics.forEach((topic, name) => {
      const { limit, first, last } = topic;
      if (limit === undefined && now - last > (first === last ? DAY : RETENTION)) this.#topics.delete(name);
      if (limit === undefined) return;
      this.#watched++;
      // A message is dated to the start of its second, hence the extra second.
      if (knownUntil <= last + limit || knownUntil <= this.#deadlineOf(topic, limit) + 1) return;
      const alarm = this.#silent.get(name);
      // Passing `since` leaves it unchanged, so the other topics of the alarm expire too.
      if (alarm !== undefined && now - alarm.since > RETENTION) this.#remove(name, alarm.since);
      else if (!alarm || (!this.#isRaised(alarm) && knownUntil > alarm.since + limit)) overdue.push([name, topic]);
    });
    const due = this.#dropAnnouncements(overdue, isConnected);
    if (due.length > 0) this.#raise(due, now);
    for (const [source, at] of this.#interrupted)
      if (now - at > (typeof source === 'string' ? GRACE : RETENTION)) this.#interrupted.delete(source);
    if (now - this.#omitted.since > DAY) this.#omitted = { topics: new DistinctCount(), since: now };
    return due;
  }

  /**
   * A topic that is published only at the start of a connection, such as a discovery message, is not missing while the
   * connection lasts. A sensor that connects for each reading has no lasting connection, so it is still reported.
   */
  #dropAnnouncements(overdue: [string, TopicHistory][], isConnected: (client: string) => boolean) {
    const isStartOnly = ({ configured, startBalance }: TopicHistory) => configured === LEARNED && startBalance > 0;
    if (!overdue.some(([, topic]) => isStartOnly(topic))) return overdue;
    const lastActive = new Map<string, number>();
    for (const { client, last, startBalance } of this.#topics.values())
      if (startBalance < 0) lastActive.set(client, Math.max(last, lastActive.get(client) ?? NEVER));
    return overdue.filter(([name, topic]) => {
      const { client, last, limit = 0 } = topic;
      const hasLasted =
        (lastActive.get(client) ?? NEVER) > last + START || (limit >= CONNECTED_LIMIT_MIN && isConnected(client));
      if (!isStartOnly(topic) || !hasLasted || this.#silent.has(name)) return true;
      this.#topics.delete(name);
      return false;
    });
  }

  #isRaised(alarm: Alarm): boolean {
    return this.#silent.get(alarm.head) === alarm;
  }

  #raise(due: readonly [string, TopicHistory][], now: number): void {
    const raised = [...new Set(this.#silent.values())].filter((alarm) => this.#isRaised(alarm));
    const latest = new Map(raised.sort((one, other) => one.since - other.since).map((alarm) => [alarm.client, alarm]));
    for (const [name, { client, last }] of due) {
      const earlier = latest.get(client);
      const alarm = earlier !== undefined && last <= earlier.since ? earlier : { head: name, client, since: now };
      latest.set(client, alarm);
      this.#silent.set(name, alarm);
    }
    this.isChanged = true;
  }

  #endSilence(name: string, now: number): void {
    const alarm = this.#silent.get(name);
    if (alarm?.head === name) alarm.since = now;
    if (this.#silent.delete(name)) this.isChanged = true;
  }

  #remove(name: string, now: number): void {
    this.#endSilence(name, now);
    this.#topics.delete(name);
    this.isChanged = true;
  }

  /** Removes topics, and dismisses those without a configured limit. Returns their number. Errors: INVALID_OPTION. */
  forget(filter: string, now: number): number {
    const names = [...this.#topics.keys()].filter((name) => topicMatches(filter, name));
    const learned = names.filter((name) => this.#limitOf(name) === LEARNED);
    if (this.dismissed.size + learned.length > DISMISSED_MAX)
      throw new MqttError(
        'INVALID_OPTION',
        `at most ${DISMISSED_MAX} topics can be forgotten: exclude their filter with silent=off instead`,
      );
    if (learned.length > 0) this.dismissed = new Set([...this.dismissed, ...learned]);
    for (const name of names) this.#remove(name, now);
    return names.length;
  }

  /** Undoes the dismissal of topics. Returns their number. */
  resume(filter: string): number {
    const remaining = [...this.dismissed].filter((name) => !topicMatches(filter, name));
    const count = this.dismissed.size - remaining.length;
    if (count === 0) return 0;
    this.dismissed = new Set(remaining);
    this.isChanged = true;
    return count;
  }

  /** Applies new rules. A configured limit ends a dismissal, and the silence of a topic that is within it. */
  configure(limitOf: LimitLookup, now: number): void {
    this.#limitOf = limitOf;
    const dismissed = [...this.dismissed].filter((name) => (limitOf(name) ?? LEARNED) === LEARNED);
    if (dismissed.length < this.dismissed.size) this.dismissed = new Set(dismissed);
    for (const [name, topic] of this.#topics) {
      const configured = this.#configuredLimit(name);
      topic.configured = configured ?? LEARNED;
      if (configured === undefined) this.#remove(name, now);
      else if (now - topic.last <= (topic.limit ?? Number.POSITIVE_INFINITY)) this.#endSilence(name, now);
    }
  }

  /** Newest first. */
  alarms(now: number): readonly SilenceAlarm[] {
    const members = new Map<Alarm, SilentTopic[]>(Array.from(this.#silent.values(), (alarm) => [alarm, []]));
    for (const [name, alarm] of this.#silent) {
      const topic = this.#topics.get(name)?.describe(name, now);
      if (topic !== undefined) members.get(alarm)?.[name === alarm.head ? 'unshift' : 'push'](topic);
    }
    return [...members]
      .sort(([one], [other]) => other.since - one.since)
      .map(([alarm, topics]) => ({ clientId: alarm.client, isRetained: this.#isRaised(alarm), topics }));
  }

  list({ search = '', topicFilter, state: wanted, after, limit }: WatchedQuery, now: number): WatchedTopics {
    const part = search.toLowerCase();
    const first = new TopK<string>(limit, (one, other) => (one < other ? -1 : 1));
    let total = 0;
    for (const name of [...this.#topics.keys(), ...this.dismissed]) {
      if (part !== '' && !name.toLowerCase().includes(part)) continue;
      if (topicFilter !== undefined && !topicMatches(topicFilter, name)) continue;
      if (wanted !== undefined && this.#stateOf(name) !== wanted) continue;
      total++;
      if (after === undefined || name > after) first.offer(name);
    }
    const topics = first.items.map((topic): WatchedTopic => {
      const history = this.#topics.get(topic);
      const state = this.#stateOf(topic);
      return history ? { ...history.describe(topic, now), state, clientId: history.client } : { topic, state };
    });
    return { topics, total };
  }

  #stateOf(name: string): WatchedTopic['state'] {
    const history = this.#topics.get(name);
    if (history === undefined) return 'forgotten';
    if (this.#silent.has(name)) return 'silent';
    return history.limit === undefined ? 'learning' : 'watched';
  }

  /** `watched` is as of the last sweep. */
  get counts(): SilenceCounts {
    const watched = Math.min(this.#watched, this.size);
    const omitted = Math.max(0, this.#omitted.topics.value);
    const omittedPublishers = [...this.#interrupted.keys()].filter((source) => typeof source === 'string').length;
    return { watched, learning: this.size - watched, silent: this.#silent.size, omitted, omittedPublishers };
  }

  rows(now: number): readonly TopicRow[] {
    return Array.from(this.#topics, ([name, topic]): TopicRow => {
      const alarm = this.#silent.get(name);
      return alarm ? [name, topic.toRow(now), [alarm.head, now - alarm.since]] : [name, topic.toRow(now)];
    });
  }

  /** Loads stored topics after an interruption. A head whose alarm is not among `published` is evaluated again. */
  restore(rows: Iterable<TopicRow>, published: ReadonlyMap<string, unknown>, now: number): void {
    const alarms = new Map<string, Alarm>();
    const early = [...this.#topics]; // published while the rows were read
    this.#topics.clear();
    for (const [name, row, [head, age = 0] = []] of rows) {
      const topic = TopicHistory.fromRow(row, now);
      this.#topics.set(name, topic);
      if (head === undefined || (head === name && !published.has(`$silent/${head}`))) continue;
      const alarm = alarms.get(head) ?? { head, client: topic.client, since: now - age - 1 };
      alarms.set(head, alarm);
      this.#silent.set(name, alarm);
    }
    if (this.size > 0) this.interruptedAt = now;
    this.isChanged = published.size > 0; // some alarms may have to be cleared
    this.configure(this.#limitOf, now);
    for (const [name, topic] of early) this.record(name, { ...topic, now });
  }
}
