// Decides which topics are silent, and groups them into alarms. Performs no I/O and reads no clock: times are
// arguments, in seconds of broker uptime.
//
// An alarm is named after its first silent topic, the head. Another topic of that client joins the alarm unless it was
// published after the alarm was raised. A gateway that fails is thus one alarm, but a sensor that has been dead for
// days does not hide the next one.

import { DistinctCount } from '../diagnostics/distinct-count.js';
import { topicMatches } from '../protocol/topic-filter.js';
import type { SilenceAlarm, SilenceCounts, SilentTopic } from './silence-report.js';
import { DAY, GRACE, type HistoryRow, LEARNED, type Publication, TopicHistory } from './topic-history.js';
import type { LimitLookup } from './watch-rules.js';

/** Per node. */
export const TOPICS_MAX = 20_000;
/** Topics with longer names are omitted, and longer client ids are truncated. */
export const NAME_LENGTH_MAX = 512;
export const ALARM_PREFIX = '$silent/';
/** How long an alarm lasts, and how long a topic without a limit is remembered. A single message counts for a day. */
const RETENTION = 7 * DAY;
/** A message is dated to the start of its second. */
const RESOLUTION = 1;
const LISTED_TOPICS_MAX = 100;
const NEVER = Number.NEGATIVE_INFINITY;

interface Alarm {
  readonly head: string;
  readonly client: string;
  readonly raisedAt: number;
  readonly topics: Map<string, TopicHistory>;
  /** When the head was published again. The other topics then have their limit to follow. */
  endedAt: number | undefined;
}

export type TopicRow = readonly [topic: string, history: HistoryRow, alarm?: readonly [head: string, age: number]];

export class TopicTable {
  capacity = TOPICS_MAX;
  /** Topics whose change must not wait for the periodic save. The caller stores them and clears the set. */
  readonly changed = new Set<string>();
  /** Alarms that need a retained message, by head. */
  readonly #raised = new Map<string, Alarm>();
  readonly #topics = new Map<string, TopicHistory>();
  readonly #silent = new Map<string, Alarm>();
  #limitOf: LimitLookup;
  /** When messages may last have been missed: of all topics, by node id and by client id. */
  #interruptedAt = NEVER;
  readonly #interrupted = new Map<number | string, number>();
  #unobservedAt = NEVER;
  #omitted = { today: new DistinctCount(), yesterday: 0, day: 0 };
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
    else {
      topic.record(publication, this.#interruptionOf(topic));
      if (this.#silent.size > 0) this.#endSilence(name, publication.now);
    }
  }

  #admit(name: string, publication: Publication): void {
    const limit = this.#limitOf(name);
    if (limit === undefined) return;
    const hasRoom = () => this.size < this.capacity || (limit !== LEARNED && this.#evictOne(publication.now));
    if (name.length > NAME_LENGTH_MAX || !hasRoom()) {
      this.#omitted.today.add(name);
      return;
    }
    const topic = new TopicHistory(publication);
    topic.configured = limit;
    this.#topics.set(name, topic);
    if (limit !== LEARNED) this.changed.add(name); // it must be watched after a crash
  }

  /** Makes room for a topic with a configured limit. */
  #evictOne(now: number): boolean {
    this.#evictable ??= this.#topics.entries();
    for (const [name, { configured }] of this.#evictable) {
      if (configured !== LEARNED || this.#silent.has(name)) continue;
      this.#remove(name, now);
      this.#omitted.today.add(name);
      return true;
    }
    return false;
  }

  /** Records that messages before `at` may have been missed: of one node, of one client, or of all topics. */
  interrupt(at: number, nodeOrClient?: number | string): void {
    if (nodeOrClient === undefined) this.#interruptedAt = at;
    else this.#interrupted.set(nodeOrClient, at);
  }

  /** Like interrupt(), but any number of messages may have been missed, so the silence restarts. */
  unobserved(at: number, client?: string): void {
    this.interrupt(at, client);
    if (client === undefined) this.#unobservedAt = at;
  }

  #interruptionOf({ node, client }: TopicHistory): number {
    const some = this.#interrupted;
    if (some.size === 0) return this.#interruptedAt;
    return Math.max(this.#interruptedAt, some.get(node) ?? NEVER, some.get(client) ?? NEVER);
  }

  graceLeft(now: number): number {
    return Math.max(0, this.#interruptedAt + GRACE - now);
  }

  #deadlineOf(topic: TopicHistory, limit: number): number {
    const interruptedAt = this.#interruptionOf(topic);
    if (topic.last >= interruptedAt) return topic.last + limit;
    // A learned limit has just enough margin for one missed message, so the time to reconnect is added to it.
    return Math.max(interruptedAt + GRACE, topic.last + limit + (topic.configured === LEARNED ? GRACE : 0));
  }

  /**
   * Raises alarms and drops old topics. All messages before `knownUntil` must have been recorded. Returns the topics
   * that became silent.
   */
  sweep(now: number, knownUntil = now): readonly string[] {
    const due: [string, TopicHistory][] = [];
    this.#watched = 0;
    this.#topics.forEach((topic, name) => {
      const { limit, first, last } = topic;
      if (limit === undefined) {
        if (now - last > (first === last ? DAY : RETENTION)) this.#remove(name, now);
        return;
      }
      this.#watched++;
      const unobservedAt = Math.max(this.#unobservedAt, this.#interrupted.get(topic.client) ?? NEVER);
      if (last < unobservedAt && !this.#silent.has(name)) topic.last = unobservedAt - 1;
      if (knownUntil <= this.#deadlineOf(topic, limit) + RESOLUTION) return;
      const alarm = this.#silent.get(name);
      if (alarm === undefined || knownUntil > (alarm.endedAt ?? now) + limit) due.push([name, topic]);
      else if (now - alarm.raisedAt > RETENTION) this.#remove(name, now);
    });
    if (due.length > 0) this.#raise(due, now);
    this.#expire(now);
    return due.map(([name]) => name);
  }

  #raise(due: readonly [string, TopicHistory][], now: number): void {
    const latest = new Map(Array.from(this.#raised.values(), (alarm) => [alarm.client, alarm]));
    for (const [name, topic] of due) {
      this.#endSilence(name, now);
      let alarm = latest.get(topic.client);
      if (alarm === undefined || topic.last > alarm.raisedAt) {
        alarm = { head: name, client: topic.client, raisedAt: now, topics: new Map(), endedAt: undefined };
        latest.set(topic.client, alarm);
        this.#raised.set(name, alarm);
      }
      alarm.topics.set(name, topic);
      this.#silent.set(name, alarm);
      this.changed.add(name);
    }
  }

  #expire(now: number): void {
    this.#evictable = undefined;
    for (const [source, at] of this.#interrupted)
      if (now - at > (typeof source === 'string' ? GRACE : RETENTION)) this.#interrupted.delete(source);
    const { today, day } = this.#omitted;
    if (now >= (day + 1) * DAY)
      this.#omitted = { today: new DistinctCount(), yesterday: today.value, day: Math.floor(now / DAY) };
  }

  #endSilence(name: string, now: number): void {
    const alarm = this.#silent.get(name);
    if (alarm === undefined) return;
    this.#silent.delete(name);
    alarm.topics.delete(name);
    this.changed.add(name);
    if (alarm.head === name && this.#raised.delete(name)) alarm.endedAt = now;
  }

  #remove(name: string, now: number): void {
    this.#endSilence(name, now);
    this.#topics.delete(name);
  }

  /** Returns the number of forgotten topics. */
  forget(filter: string, now: number): number {
    const names = [...this.#topics.keys()].filter((name) => topicMatches(filter, name));
    for (const name of names) {
      this.#remove(name, now);
      this.changed.add(name);
    }
    return names.length;
  }

  /** Applies new rules, and ends the silence of topics that are within their new limit. */
  configure(limitOf: LimitLookup, now: number): void {
    this.#limitOf = limitOf;
    for (const [name, topic] of this.#topics) {
      const configured = limitOf(name);
      topic.configured = configured ?? LEARNED;
      if (configured === undefined) this.#remove(name, now);
      else if (now - topic.last <= (topic.limit ?? Number.POSITIVE_INFINITY)) this.#endSilence(name, now);
    }
  }

  /** The heads of the alarms that need a retained message. */
  get heads(): Pick<ReadonlyMap<string, unknown>, 'has' | 'keys'> {
    return this.#raised;
  }

  /** Returns the alarm that a silent topic belongs to. */
  alarmOf(name: string, now: number): SilenceAlarm | undefined {
    const alarm = this.#silent.get(name);
    return alarm && describeAlarm(alarm, now);
  }

  describe(name: string, now: number): (SilentTopic & { readonly clientId: string }) | undefined {
    const topic = this.#topics.get(name);
    return topic && { ...describeTopic(name, topic, now), clientId: topic.client };
  }

  alarms(now: number, limit: number): { readonly alarms: readonly SilenceAlarm[]; readonly alarmCount: number } {
    const all = [...new Set(this.#silent.values())].sort((one, other) => other.raisedAt - one.raisedAt);
    return { alarms: all.slice(0, limit).map((alarm) => describeAlarm(alarm, now)), alarmCount: all.length };
  }

  /** `watched` is as of the last sweep. */
  get counts(): SilenceCounts {
    const watched = Math.min(this.#watched, this.size);
    const omitted = Math.max(0, this.#omitted.today.value, this.#omitted.yesterday);
    let omittedPublishers = 0;
    for (const source of this.#interrupted.keys()) if (typeof source === 'string') omittedPublishers++;
    return { watched, learning: this.size - watched, silent: this.#silent.size, omitted, omittedPublishers };
  }

  names(): Iterable<string> {
    return this.#topics.keys();
  }

  rowOf(name: string, now: number): TopicRow | undefined {
    const history = this.#topics.get(name)?.toRow(now);
    const alarm = this.#silent.get(name);
    return history && (alarm === undefined ? [name, history] : [name, history, [alarm.head, now - alarm.raisedAt]]);
  }

  /**
   * Loads stored topics after an interruption. `published` has the heads whose retained message exists. The topics of
   * any other alarm are evaluated again.
   */
  restore(rows: Iterable<TopicRow>, published: ReadonlySet<string>, now: number): void {
    const alarms = new Map<string, Alarm>();
    const clients = new Map<string, string>(); // shares equal strings
    for (const [name, row, silence] of rows) {
      const topic = TopicHistory.fromRow(row, now);
      topic.client = clients.get(topic.client) ?? topic.client;
      clients.set(topic.client, topic.client);
      this.#topics.set(name, topic);
      if (silence === undefined || !published.has(silence[0])) continue;
      const [head, age] = silence;
      const alarm = alarms.get(head) ?? {
        head,
        client: topic.client,
        raisedAt: now - age - 1,
        topics: new Map(),
        endedAt: now,
      };
      alarms.set(head, alarm);
      alarm.topics.set(name, topic);
      this.#silent.set(name, alarm);
    }
    for (const alarm of [...alarms.values()].sort((one, other) => one.raisedAt - other.raisedAt)) {
      if (!alarm.topics.has(alarm.head)) continue;
      alarm.endedAt = undefined;
      this.#raised.set(alarm.head, alarm);
    }
    if (this.size > 0) this.interrupt(now);
    this.configure(this.#limitOf, now);
  }
}

function describeAlarm({ head, client, topics, endedAt }: Alarm, now: number): SilenceAlarm {
  const first = topics.get(head);
  const listed = first === undefined ? [] : [describeTopic(head, first, now)];
  for (const [name, topic] of topics) {
    if (listed.length === LISTED_TOPICS_MAX) break;
    if (name !== head) listed.push(describeTopic(name, topic, now));
  }
  const alarmTopic = endedAt === undefined ? ALARM_PREFIX + head : undefined;
  return { clientId: client, alarmTopic, topics: listed, topicCount: topics.size };
}

function describeTopic(name: string, topic: TopicHistory, now: number): SilentTopic {
  const { wall, last, limit = 0, configured, interval, longest } = topic;
  return {
    topic: name,
    lastPublishedAtMs: wall * 1000,
    silentMs: (now - last) * 1000,
    limitMs: limit * 1000,
    limitSource: configured === LEARNED ? 'learned' : 'configured',
    intervalMs: interval === undefined ? undefined : interval * 1000,
    longestGapMs: longest * 1000,
  };
}
