// The beginning of a replay: the text between `$replay/` and the filter, or the option of code in this process.
//
//   earliest                     the oldest message that is kept
//   1764000000000                that time, in milliseconds since 1970 UTC
//   2026-11-24T18:00:00Z         the same for people
//   offset-4711                  the message of that number, as a replay names it
//   latest                       what is published from now on
//   range-1-4711-5000            offsets 4711 to 4999 of message shard 1, and no more: only for the bridges of this broker
//
// `,acknowledged` behind it, as in `latest,acknowledged`: messages of QoS 0 come at QoS 1, where the subscription has
// at least that, so that a client that ends before it has used a message gets the message again.

export type ReplayStart = ReplayPlace & {
  /** Messages of QoS 0 are acknowledged as well. */
  readonly isAcknowledged?: true;
};

type ReplayPlace =
  | { readonly kind: 'earliest' }
  /** Messages that are published from now on. */
  | { readonly kind: 'latest' }
  | { readonly kind: 'time'; readonly timestampMs: number }
  | { readonly kind: 'offset'; readonly offset: number; readonly range?: ReplayRange };

/** `until` is the first offset that is not read. */
interface ReplayRange {
  readonly shard: number;
  readonly until: number;
}

export const rangeOf = (start: ReplayStart): ReplayRange | undefined =>
  start.kind === 'offset' ? start.range : undefined;

/** Undefined when the text names no start. */
export function parseReplayStart(text: string): ReplayStart | undefined {
  if (!text.endsWith(ACKNOWLEDGED)) return parsePlace(text);
  const place = parsePlace(text.slice(0, -ACKNOWLEDGED.length));
  return place && { ...place, isAcknowledged: true };
}

/** March 1973 in milliseconds, and the year 5138 in seconds. */
const TIME_MS_MIN = 1e11;

/**
 * Says why a new subscription may not begin there. Not part of parsing, because stored subscriptions are parsed as
 * well.
 */
export function whyImplausible(start: ReplayStart): string | undefined {
  if (start.kind !== 'time' || start.timestampMs <= 0 || start.timestampMs >= TIME_MS_MIN) return undefined;
  const { timestampMs: number } = start;
  return `a replay begins at a time in milliseconds: write ${number}000 for seconds, or offset-${number} for an offset`;
}

const ACKNOWLEDGED = ',acknowledged';

function parsePlace(text: string): ReplayPlace | undefined {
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
