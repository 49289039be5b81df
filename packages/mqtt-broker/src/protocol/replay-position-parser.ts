// Parses the start position of a replay: the text between `$replay/` and the filter, or the equivalent in-process
// option.
//
//   earliest                     the oldest stored message
//   1764000000000                a time in epoch milliseconds
//   2026-11-24T18:00:00Z         a time in ISO 8601 format
//   offset-4711                  the message at this offset, as reported by a replay
//   latest                       messages published from now on
//   range-1-4711-5000            only offsets 4711 to 4999 of message shard 1 (for this broker's bridges only)
//
// The suffix `,acknowledged`, as in `latest,acknowledged`, upgrades QoS 0 messages to QoS 1 if the subscription has at
// least QoS 1. A message is then redelivered if the client exits before processing it.

export type ReplayStart = ReplayPosition & {
  /** Whether QoS 0 messages are delivered at QoS 1. */
  readonly isAcknowledged?: true;
};

type ReplayPosition =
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

/** Read as milliseconds, this is March 1973. Read as seconds, it is the year 5138. */
const TIME_MS_MIN = 1e11;

/**
 * Returns an error message if a new subscription's start time is implausible. This is separate from parsing, because
 * stored subscriptions must still parse.
 */
export function whyImplausible(start: ReplayStart): string | undefined {
  if (start.kind !== 'time' || start.timestampMs <= 0 || start.timestampMs >= TIME_MS_MIN) return undefined;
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
  if (!/^\d{4}-\d\d-\d\dT\d\d:\d\d(:\d\d(\.\d{1,3})?)?Z$/.test(text)) return undefined;
  const timestampMs = Date.parse(text);
  return Number.isNaN(timestampMs) ? undefined : { kind: 'time', timestampMs };
}
