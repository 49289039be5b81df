// The one-line forms of a stream and a share group, which both the settings loader and the broker library accept.
// They are frozen: a new option exists only in tables and objects.

import { parseByteSize, sizeAmbiguity } from './byte-size.js';
import { type EntryTokens, quoteTopic, readEntry, type Warn } from './config-entry.js';
import { durationAmbiguity, parseDuration } from './duration.js';

export interface StreamEntry {
  readonly name: string;
  readonly topicFilter: string;
  readonly retentionMs?: number;
  readonly retentionBytes?: number;
  readonly store?: string;
}

const STREAM_FORMAT =
  'the format is "<name> [keep=N(s|m|h|d)] [bytes=N[KiB|MiB|GiB|TiB]] [store=strict|relaxed|memory|<storage>] <topic filter>"';

/** Returns an error message if the line is invalid. Quotes delimit the filter only if it is invalid with them. */
export function parseStreamEntry(
  line: string,
  whyInvalidFilter: (filter: string) => string | undefined,
  warn?: Warn,
): StreamEntry | string {
  const parse = (tokens: EntryTokens): StreamEntry | string => {
    const [name] = tokens.word(/^([^ ]+)/) ?? [];
    const options = tokens.options(/^(keep|bytes|store)=(\S+)/);
    if (name === undefined || /^(keep|bytes|store)=/.test(tokens.rest)) return STREAM_FORMAT;
    const keep = options.get('keep');
    const bytes = options.get('bytes');
    const store = options.get('store');
    const retentionMs = parseDuration(keep ?? '0s');
    const retentionBytes = parseByteSize(bytes ?? '0');
    if (retentionMs === undefined || retentionBytes === undefined)
      return (
        durationAmbiguity(keep ?? '') ??
        sizeAmbiguity(bytes ?? '') ??
        `${STREAM_FORMAT}; keep=0s and bytes=0 mean no limit`
      );
    const topicFilter = tokens.filter();
    const limits = { ...(keep && { retentionMs: Math.ceil(retentionMs) }), ...(bytes && { retentionBytes }) };
    return whyInvalidFilter(topicFilter) ?? { name, topicFilter, ...limits, ...(store && { store }) };
  };
  return readEntry(line, { name: 'stream', separator: / \s*/y, parse }, warn);
}

/** The values are not validated. A malformed number is NaN. */
export interface ShareGroupEntry {
  readonly group: string;
  readonly filter: string | undefined;
  readonly strategy: string | undefined;
  readonly ackTimeoutMs: number | undefined;
  readonly deliveriesMax: number | undefined;
  readonly inflightMax: number | undefined;
  readonly retryDelayMs: number | undefined;
}

const GROUP_OPTION = /^(filter|strategy|ack_timeout|max_deliveries|max_inflight|retry_delay)=(.*)$/;
const GROUP_FORMAT =
  'the format is "<group> [filter=FILTER] [strategy=NAME] [ack_timeout=N(ms|s|m|h)] [max_deliveries=N] [max_inflight=N] [retry_delay=N(ms|s|m|h)]"';

/** Returns an error message if the entry is malformed. */
export function parseShareGroupEntry(entry: string): ShareGroupEntry | string {
  const [, quoted, plain, rest = ''] = /^(?:"([^"]*)"|([^\s"'=]*[^\s"'=,;:]))\s+(.+)$/s.exec(entry.trim()) ?? [];
  const group = quoted ?? plain;
  if (group === undefined) return `${GROUP_FORMAT}, with at least one option`;
  if (plain !== undefined && /[*,]/.test(plain))
    return 'an entry names one group, without wildcards; if exactly this name is meant, put it in double quotes';
  const options = new Map<string, string>();
  for (const word of rest.match(/filter="(?:[^"\\]|\\.)*"\S*|\S+/g) ?? []) {
    const [, name, value = ''] = GROUP_OPTION.exec(word) ?? [];
    if (name === undefined) return `${JSON.stringify(word)} is not an option; ${GROUP_FORMAT}`;
    if (options.has(name)) return `${name} is given twice`;
    const ambiguity = name === 'ack_timeout' || name === 'retry_delay' ? durationAmbiguity(value) : undefined;
    if (ambiguity !== undefined) return ambiguity;
    options.set(name, value);
  }
  const read = <Value>(name: string, parse: (text: string) => Value): Value | undefined => {
    const text = options.get(name);
    return text === undefined ? undefined : parse(text);
  };
  const filter = read('filter', parseFilter);
  if (filter === undefined && options.has('filter'))
    return 'a queue has one filter, whose wildcards are + and #; if exactly this text is meant, put it in double quotes';
  return {
    group,
    filter,
    strategy: options.get('strategy'),
    ackTimeoutMs: read('ack_timeout', parseMs),
    deliveriesMax: read('max_deliveries', parseCount),
    inflightMax: read('max_inflight', parseCount),
    retryDelayMs: read('retry_delay', parseMs),
  };
}

const parseMs = (text: string): number => Math.round(parseDuration(text) ?? Number.NaN);
const parseCount = (text: string): number => Number(/^\d+$/.exec(text)?.[0]);

/** Returns undefined for malformed quotes, or for an unquoted filter that looks like a mistake. */
function parseFilter(text: string): string | undefined {
  if (!text.startsWith('"')) return quoteTopic(text) === text ? text : undefined;
  try {
    return JSON.parse(text);
  } catch {
    return undefined;
  }
}
