// Parses the start position of a replay: the text between `$replay/` and the filter, or the equivalent in-process
// option.
//
//   earliest                     the oldest stored message
//   1764000000000, 2h, 14:00     any time that @robustmq/stdx/time-parser accepts, in UTC
//   offset-4711                  the message at this offset, as reported by a replay
//   latest                       messages published from now on
//   range-1-4711-5000            only offsets 4711 to 4999 of message shard 1 (for this broker's bridges only)
//
// The suffix `,acknowledged`, as in `latest,acknowledged`, upgrades QoS 0 messages to QoS 1 if the subscription has at
// least QoS 1. A message is then redelivered if the client exits before processing it.

import { isDeepStrictEqual } from 'node:util';
import { EPOCH_MS_MIN, parseTime } from '@robustmq/stdx/time-parser';

export type ReplayStart = ReplayPosition & {
  /** Whether QoS 0 messages are delivered at QoS 1. */
  readonly isAcknowledged?: true;
};

/** `expression` depends on the time at which the replay starts. */
type ReplayPosition = FixedPosition | { readonly kind: 'expression'; readonly text: string };

export type FixedPosition =
  | { readonly kind: 'earliest' }
  | { readonly kind: 'latest' }
  | { readonly kind: 'time'; readonly timestampMs: number }
  | { readonly kind: 'offset'; readonly offset: number; readonly range?: ReplayRange };

/** `until` is the exclusive end offset. */
interface ReplayRange {
  readonly shard: number;
  readonly until: number;
}

export const rangeOf = (start: ReplayStart): ReplayRange | undefined =>
  start.kind === 'offset' ? start.range : undefined;

/** Returns undefined if the text is not a valid start position. */
export function parseReplayStart(text: string): ReplayStart | undefined {
  if (!text.endsWith(ACKNOWLEDGED)) return parsePosition(text);
  const place = parsePosition(text.slice(0, -ACKNOWLEDGED.length));
  return place && { ...place, isAcknowledged: true };
}

/** Returns the position at which a replay starts now. A future time means the next message. */
export function resolveReplayStart(start: ReplayStart, nowMs: number): FixedPosition {
  if (start.kind !== 'expression') return start;
  const point = parseTime(start.text, { nowMs, timeZone: 'UTC' });
  return point.kind === 'invalid' ? { kind: 'latest' } : point;
}

/** No valid time is in the future at this moment. */
const END_OF_TIME = { nowMs: Date.UTC(9999, 11, 31, 23, 59, 59, 999), timeZone: 'UTC' } as const;

/** Returns whether the start depends on when the replay starts, as `latest`, `2h` and `today` do, and a date does not. */
export function movesWithTime(start: ReplayStart): boolean {
  if (start.kind !== 'expression') return start.kind === 'latest';
  const yearBefore = { ...END_OF_TIME, nowMs: END_OF_TIME.nowMs - 365 * 86_400_000 };
  return !isDeepStrictEqual(parseTime(start.text, END_OF_TIME), parseTime(start.text, yearBefore));
}

/**
 * Returns an error message if a new subscription's start time is implausible. This is separate from parsing, because
 * stored subscriptions must still parse.
 */
export function whyImplausible(start: ReplayStart): string | undefined {
  if (start.kind !== 'time' || start.timestampMs <= 0 || start.timestampMs >= EPOCH_MS_MIN) return undefined;
  const { timestampMs: number } = start;
  return `a replay begins at a time in milliseconds: write ${number}000 for seconds, or offset-${number} for an offset`;
}

const ACKNOWLEDGED = ',acknowledged';

function parsePosition(text: string): ReplayPosition | undefined {
  if (text === 'earliest' || text === 'latest') return { kind: text };
  const [, offset] = /^offset-(\d{1,24})$/.exec(text) ?? [];
  if (Number.isSafeInteger(Number(offset))) return { kind: 'offset', offset: Number(offset) };
  const [, shard, from, until] = /^range-(\d{1,5})-(\d{1,16})-(\d{1,16})$/.exec(text) ?? [];
  if (Number.isSafeInteger(Number(until)))
    return { kind: 'offset', offset: Number(from), range: { shard: Number(shard), until: Number(until) } };
  if (/^\d{1,15}$/.test(text)) return { kind: 'time', timestampMs: Number(text) };
  // Date.parse() is more lenient than parseTime(), and stored subscriptions must still parse.
  const timestampMs = /^\d{4}-\d\d-\d\dT\d\d:\d\d(:\d\d(\.\d{1,3})?)?Z$/.test(text) ? Date.parse(text) : Number.NaN;
  if (!Number.isNaN(timestampMs)) return { kind: 'time', timestampMs };
  // In a topic filter, `+` is a wildcard.
  return !text.includes('+') && parseTime(text, END_OF_TIME).kind === 'time' ? { kind: 'expression', text } : undefined;
}
