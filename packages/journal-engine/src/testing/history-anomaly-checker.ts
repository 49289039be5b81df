// Records the operations of journal clients and checks the history for anomalies. Applies to shards without compaction,
// and ignores trimmed records. Every sent value must be unique.
//
// The anomaly classes follow Jepsen's Kafka workload:
//   lost-write            an acknowledged record is missing from the final read
//   unseen                the final read ended before an acknowledged offset
//   duplicate             one value at two offsets
//   inconsistent-offsets  two values at one offset
//   poll-skip             a reader skipped a record, within a poll, between polls or before its first poll
//   nonmonotonic-poll     a reader went backwards, within a poll or between polls
//   nonmonotonic-send     a send that started after another was acknowledged got a lower offset
//   failed-read           a value was read although its send definitely failed
//   invented              a value was read that was never sent
//   uncommitted-read      a reader saw a record that is missing from the final read
//   group-offset-regress  a group's offset is lower than one acknowledged earlier

import { assert } from '@robustmq/stdx/assert';
import { at } from '@robustmq/stdx/at';
import { firstWhere } from '@robustmq/stdx/binary-search';

/** Start and end times from one clock, in any unit. If A ended before B started, then A.ended <= B.began. */
export interface Timed {
  readonly client: string;
  readonly shard: string;
  readonly began: number;
  readonly ended: number;
}

export interface HistoryRecord {
  readonly offset: number;
  readonly value: string;
}

export interface SendEvent extends Timed {
  readonly kind: 'send';
  readonly value: string;
  /** `refused`: definitely not stored. `unknown`: possibly stored. */
  readonly outcome:
    | { readonly kind: 'acknowledged'; readonly offset: number }
    | { readonly kind: 'refused' | 'unknown' };
}

export interface PollEvent extends Timed {
  readonly kind: 'poll';
  /** `next` continues after the client's previous poll of the shard. A client's first poll gives an offset. */
  readonly from: 'next' | number;
  readonly records: readonly HistoryRecord[];
}

/** A group commits only increasing offsets, so fetching a lower offset later means that a commit was lost. */
export interface GroupEvent extends Timed {
  readonly kind: 'committed' | 'fetched';
  readonly group: string;
  readonly offset: number;
}

/** The final read of a whole shard, after all faults have ended. */
export interface LastRead {
  readonly shard: string;
  readonly records: readonly HistoryRecord[];
  /** The log start. Earlier records were trimmed. */
  readonly start: number;
  readonly end: number;
}

export type HistoryEvent = SendEvent | PollEvent | GroupEvent;

export interface RecordHistory {
  readonly events: readonly HistoryEvent[];
  /** One final read per shard, required to detect missing records. */
  readonly last: readonly LastRead[];
}

export const ANOMALIES = [
  'lost-write',
  'unseen',
  'duplicate',
  'inconsistent-offsets',
  'poll-skip',
  'nonmonotonic-poll',
  'nonmonotonic-send',
  'failed-read',
  'invented',
  'uncommitted-read',
  'group-offset-regress',
] as const;

export interface Anomaly {
  readonly kind: (typeof ANOMALIES)[number];
  readonly shard: string;
  readonly what: string;
}

export type PendingEvent<Event> = Event extends unknown ? Omit<Event, 'ended'> : never;

/** Records the operations of the clients in one process. Uses a logical clock, so all times are distinct. */
export class HistoryRecorder {
  readonly events: HistoryEvent[] = [];
  #moment = 0;

  begin(): number {
    return this.#moment++;
  }

  end(event: PendingEvent<HistoryEvent>): void {
    this.events.push({ ...event, ended: this.#moment++ } as HistoryEvent); // complete once it has its end time
  }
}

/** Returns all anomalies, or an empty list for a valid history. */
export function findAnomalies({ events, last }: RecordHistory): Anomaly[] {
  const found: Anomaly[] = [];
  for (const shard of new Set([...events, ...last].map((one) => one.shard))) {
    const note = (kind: Anomaly['kind'], what: string) => found.push({ kind, shard, what });
    // filtered by kind
    const sends = events.filter((event) => event.kind === 'send' && event.shard === shard) as SendEvent[];
    // filtered by kind
    const polls = events.filter((event) => event.kind === 'poll' && event.shard === shard) as PollEvent[];
    // filtered by field
    const groups = events.filter((event) => 'group' in event && event.shard === shard) as GroupEvent[];
    const end = last.find((read) => read.shard === shard);
    assert(end, `${shard} was not read at the end`);
    checkSendOrder(sends, note);
    checkPlaces(sends, { polls, end }, note);
    checkPolls(polls, offsetsOf(sends, { polls, end }), note);
    checkLastRead(sends, { polls, end }, note);
    checkGroups(groups, note);
  }
  return found;
}

type Note = (kind: Anomaly['kind'], what: string) => void;
interface Seen {
  readonly polls: readonly PollEvent[];
  readonly end: LastRead;
}

function* seenRecords({ polls, end }: Seen): Generator<HistoryRecord> {
  for (const { records } of polls) yield* records;
  yield* end.records;
}

function* acknowledgedOf(sends: readonly SendEvent[]): Generator<HistoryRecord & { readonly send: SendEvent }> {
  for (const send of sends)
    if (send.outcome.kind === 'acknowledged') yield { send, value: send.value, offset: send.outcome.offset };
}

/** Returns all offsets known to hold a record, in ascending order. */
function offsetsOf(sends: readonly SendEvent[], seen: Seen): number[] {
  const offsets = new Set<number>();
  for (const { offset } of acknowledgedOf(sends)) offsets.add(offset);
  for (const { offset } of seenRecords(seen)) offsets.add(offset);
  return [...offsets].sort((a, b) => a - b);
}

function checkSendOrder(sends: readonly SendEvent[], note: Note): void {
  const acknowledged = [...acknowledgedOf(sends)];
  const byBegin = acknowledged.slice().sort((a, b) => a.send.began - b.send.began);
  const byEnd = acknowledged.slice().sort((a, b) => a.send.ended - b.send.ended);
  let ended = 0;
  let highest = -1;
  for (const { send, offset, value } of byBegin) {
    for (let next = byEnd[ended]; next && next.send.ended <= send.began && next.send !== send; next = byEnd[++ended])
      highest = Math.max(highest, next.offset);
    if (offset < highest) note('nonmonotonic-send', `${value} got ${offset} after ${highest} was acknowledged`);
  }
}

function checkPlaces(sends: readonly SendEvent[], seen: Seen, note: Note): void {
  const sent = new Map(sends.map((send) => [send.value, send]));
  const places = new Map<string, number>();
  const values = new Map<number, string>();
  const take = ({ offset, value }: HistoryRecord) => {
    const place = places.get(value) ?? offset;
    if (place !== offset) note('duplicate', `${value} is at ${place} and at ${offset}`);
    const other = values.get(offset) ?? value;
    if (other !== value) note('inconsistent-offsets', `${offset} has ${other} and ${value}`);
    places.set(value, place);
    values.set(offset, other);
  };
  for (const acknowledged of acknowledgedOf(sends)) take(acknowledged);
  for (const record of seenRecords(seen)) {
    take(record);
    const send = sent.get(record.value);
    if (!send) note('invented', `${record.value} at ${record.offset} was never sent`);
    else if (send.outcome.kind === 'refused')
      note('failed-read', `${record.value} was refused, is at ${record.offset}`);
  }
}

function checkPolls(polls: readonly PollEvent[], offsets: readonly number[], note: Note): void {
  const lastOf = new Map<string, number>();
  for (const { client, from, records } of polls) {
    let before = from === 'next' ? lastOf.get(client) : from - 1;
    assert(before !== undefined, `${client} continues without a previous poll`);
    for (const { offset } of records) {
      const next = firstAbove(offsets, before);
      if (offset <= before) note('nonmonotonic-poll', `${client} read ${offset} after ${before}`);
      else if (offset > next) note('poll-skip', `${client} read ${offset} after ${before}, and not ${next}`);
      before = offset;
    }
    lastOf.set(client, before);
  }
}

/** Returns the first of the sorted offsets above `before`, or infinity. */
function firstAbove(offsets: readonly number[], before: number): number {
  return offsets[firstWhere(0, offsets.length, (index) => at(offsets, index) > before)] ?? Number.POSITIVE_INFINITY;
}

function checkLastRead(sends: readonly SendEvent[], { polls, end }: Seen, note: Note): void {
  const stored = new Map(end.records.map(({ offset, value }) => [offset, value]));
  for (const { offset, value } of acknowledgedOf(sends)) {
    if (offset < end.start) continue;
    if (offset >= end.end) note('unseen', `${value} was acknowledged at ${offset}, the shard ends at ${end.end}`);
    else if (stored.get(offset) !== value) note('lost-write', `${value} was acknowledged at ${offset}, is not there`);
  }
  for (const { client, records } of polls)
    for (const { offset, value } of records)
      if (offset >= end.start && stored.get(offset) !== value)
        note('uncommitted-read', `${client} saw ${value} at ${offset}, it is not there`);
}

function checkGroups(events: readonly GroupEvent[], note: Note): void {
  const committed = events.filter(({ kind }) => kind === 'committed');
  for (const { kind, group, offset, began } of events) {
    if (kind !== 'fetched') continue;
    const before = committed.filter((one) => one.group === group && one.ended <= began).map((one) => one.offset);
    const highest = Math.max(-1, ...before);
    if (offset < highest) note('group-offset-regress', `${group} is at ${offset} after ${highest} was acknowledged`);
  }
}
