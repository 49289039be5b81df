// Validates and matches topic names and filters (MQTT5 §4.7), including shared subscriptions (§4.8.2) and the broker's
// `$exclusive/` and `$replay/` prefixes. The input has already passed UTF-8 validation (protocol/decode-utf8.ts).

import { ReasonCode } from './reason-codes.js';
import type { ReplayStart } from './replay-position-parser.js';
import { parseReplayStart } from './replay-position-parser.js';

export interface TopicLimits {
  /** Maximum UTF-8 length of a name or filter. The protocol limit is 65,535 [MQTT-4.7.3-3]. */
  readonly bytesMax: number;
  /** Maximum number of levels, which bounds the trie depth and the cost of a match. */
  readonly levelsMax: number;
}

/** The target of a subscription, without its prefixes. */
export type SubscriptionTarget =
  | { readonly kind: 'plain'; readonly filter: string }
  | { readonly kind: 'shared'; readonly group: string; readonly filter: string }
  /** At most one session in the cluster may subscribe to an exclusive filter. */
  | { readonly kind: 'exclusive'; readonly filter: string }
  /** Delivers a stream's stored messages from `start`, then live messages (publishing/streams/replay-subscriptions.ts). */
  | { readonly kind: 'replay'; readonly filter: string; readonly start: ReplayStart };

export interface InvalidTopic {
  readonly kind: 'invalid';
  readonly reasonCode: ReasonCode;
  readonly why: string;
  readonly clause: string;
  /** True if the topic is well-formed but exceeds the length or level limit. */
  readonly exceedsLimit?: boolean;
}

const SHARE = '$share/';
const EXCLUSIVE = '$exclusive/';
const REPLAY = '$replay/';
/** Shorthand for `$share/$queue/` (connection/effective-topic-resolver.ts). */
const QUEUE = '$queue/';

export function parseTopicFilter(text: string, limits: TopicLimits): SubscriptionTarget | InvalidTopic {
  if (text.startsWith(SHARE)) return parseShared(text, limits);
  if (text === '$share') return invalidFilter('a shared subscription needs a group and a filter', 'MQTT-4.8.2-1');
  if (text.startsWith(EXCLUSIVE)) {
    const filter = text.slice(EXCLUSIVE.length);
    if (isPrefixed(filter)) return invalidFilter('filter prefixes cannot be nested', 'MQTT-4.8.2-2');
    return checkFilter(filter, limits) ?? { kind: 'exclusive', filter };
  }
  if (text.startsWith(REPLAY)) return parseReplay(text, limits);
  return checkFilter(text, limits) ?? { kind: 'plain', filter: text };
}

/**
 * Parses `$share/<group>/<filter>`. The group must be non-empty and contain no `/`, `+` or `#` [MQTT-4.8.2-1]
 * [MQTT-4.8.2-2].
 */
function parseShared(text: string, limits: TopicLimits): SubscriptionTarget | InvalidTopic {
  const end = text.indexOf('/', SHARE.length);
  if (end < 0) return invalidFilter('a shared subscription has no filter after its group', 'MQTT-4.8.2-2');
  const group = text.slice(SHARE.length, end);
  if (group === '') return invalidFilter('the group of a shared subscription is empty', 'MQTT-4.8.2-1');
  if (group.includes('+') || group.includes('#')) {
    return invalidFilter('the group of a shared subscription contains a wildcard', 'MQTT-4.8.2-2');
  }
  const filter = text.slice(end + 1);
  // A nested prefix could bypass the access rules for the filter inside it.
  if (isPrefixed(filter)) return invalidFilter('filter prefixes cannot be nested', 'MQTT-4.8.2-2');
  return checkFilter(filter, limits) ?? { kind: 'shared', group, filter };
}

/** Parses `$replay/<start>/<filter>`. */
function parseReplay(text: string, limits: TopicLimits): SubscriptionTarget | InvalidTopic {
  const end = text.indexOf('/', REPLAY.length);
  const start = end < 0 ? undefined : parseReplayStart(text.slice(REPLAY.length, end));
  if (start === undefined)
    return invalidFilter(
      'a replay begins at `earliest`, `latest`, `offset-<n>`, milliseconds since 1970, a duration such as 2h or a UTC time such as 2026-11-24T18:00:00Z, and needs a filter',
      'limit',
    );
  const filter = text.slice(end + 1);
  if (isPrefixed(filter)) return invalidFilter('filter prefixes cannot be nested', 'MQTT-4.8.2-2');
  return checkFilter(filter, limits) ?? { kind: 'replay', filter, start };
}

function isPrefixed(filter: string): boolean {
  return filter === '$share' || [SHARE, EXCLUSIVE, REPLAY, QUEUE].some((prefix) => filter.startsWith(prefix));
}

function checkFilter(filter: string, limits: TopicLimits): InvalidTopic | undefined {
  if (filter === '') return invalidFilter('the filter is empty', 'MQTT-4.7.3-1');
  if (isTooLong(filter, limits))
    return {
      ...invalidFilter(`the filter is longer than ${limits.bytesMax} bytes`, 'MQTT-4.7.3-3'),
      exceedsLimit: true,
    };
  let levels = 1;
  for (let i = 0; i < filter.length; i++) {
    const unit = filter.charCodeAt(i);
    if (unit === SLASH) levels++;
    else if (unit === HASH) {
      if (i !== filter.length - 1) return invalidFilter('# is not the last character', 'MQTT-4.7.1-1');
      if (i > 0 && filter.charCodeAt(i - 1) !== SLASH) return invalidFilter('# does not fill a level', 'MQTT-4.7.1-1');
    } else if (unit === PLUS && !fillsLevel(filter, i)) return invalidFilter('+ does not fill a level', 'MQTT-4.7.1-2');
  }
  if (levels > limits.levelsMax)
    return { ...invalidFilter(`the filter has more than ${limits.levelsMax} levels`, 'limit'), exceedsLimit: true };
  return undefined;
}

/** Validates a topic name. Returns undefined if it is valid. */
export function checkTopicName(topicName: string, limits: TopicLimits): InvalidTopic | undefined {
  if (topicName === '') return invalidName('the topic name is empty', 'MQTT-4.7.3-1');
  if (isTooLong(topicName, limits))
    return invalidName(`the topic name is longer than ${limits.bytesMax} bytes`, 'MQTT-4.7.3-3');
  let levels = 1;
  for (let i = 0; i < topicName.length; i++) {
    const unit = topicName.charCodeAt(i);
    if (unit === SLASH) levels++;
    else if (unit === PLUS || unit === HASH) return invalidName('the topic name holds a wildcard', 'MQTT-4.7.0-1');
    else if (unit === 0) return invalidName('the topic name contains U+0000', 'MQTT-4.7.3-2');
  }
  if (levels > limits.levelsMax) return invalidName(`the topic name has more than ${limits.levelsMax} levels`, 'limit');
  return undefined;
}

export function hasWildcard(filter: string): boolean {
  return filter.endsWith('#') || filter.includes('+');
}

/** Returns whether `topicName` matches `filter` (§4.7.2, §4.7.3). Use a TopicTrie to match against many filters. */
export function topicMatches(filter: string, topicName: string): boolean {
  return covers(filter, topicName);
}

/**
 * Tests an encoded topic name, from `start` to `end`, without decoding it. False means that it does not match. True is
 * only likely, because the comparison ends at the filter's first character that is not ASCII, and ignores a leading `$`.
 */
export function mayMatchBytes(filter: string, bytes: Uint8Array, start: number, end: number): boolean {
  let at = start;
  for (let i = 0; i < filter.length; i++) {
    const unit = filter.charCodeAt(i);
    if (unit === HASH || unit > ASCII_MAX) return true;
    if (unit === PLUS) while (at < end && bytes[at] !== SLASH) at++;
    else if (at === end)
      return unit === SLASH && filter.charCodeAt(i + 1) === HASH; // `a/#` matches `a`
    else if (bytes[at++] !== unit) return false;
  }
  return at === end;
}

/**
 * Returns whether `wide` matches every topic that `narrow` matches, so that a permission for `wide` allows a
 * subscription to `narrow`. `narrow` may also be a topic name.
 */
export function covers(wide: string, narrow: string): boolean {
  const byWildcard = wide.charCodeAt(0) === PLUS || wide.charCodeAt(0) === HASH;
  if (byWildcard && narrow.charCodeAt(0) === DOLLAR) return false; // [MQTT-4.7.2-1]
  let w = 0;
  let n = 0;
  while (w <= wide.length) {
    const wEnd = endOfLevel(wide, w);
    if (wEnd === w + 1 && wide.charCodeAt(w) === HASH) return true; // also the parent: `a/#` covers `a`
    if (n > narrow.length) return false;
    const nEnd = endOfLevel(narrow, n);
    const isPlus = wEnd === w + 1 && wide.charCodeAt(w) === PLUS;
    if (nEnd === n + 1 && narrow.charCodeAt(n) === HASH) return false; // matches more levels than `wide`
    if (!isPlus && !isSameLevel(wide, w, narrow, n)) return false;
    w = wEnd + 1;
    n = nEnd + 1;
    if (n > narrow.length && w <= wide.length) return w === wide.length - 1 && wide.charCodeAt(w) === HASH;
  }
  return n > narrow.length;
}

/**
 * Returns whether any topic matches both filters, in which case a deny rule for one affects a subscription to the
 * other.
 */
export function overlaps(one: string, other: string): boolean {
  const oneHides = one.charCodeAt(0) === PLUS || one.charCodeAt(0) === HASH;
  const otherHides = other.charCodeAt(0) === PLUS || other.charCodeAt(0) === HASH;
  if (oneHides !== otherHides && (oneHides ? other : one).charCodeAt(0) === DOLLAR) return false; // [MQTT-4.7.2-1]
  return levelsMeet(one, other);
}

/** Returns the filter for the topics that match both filters, or undefined if there are none. */
export function intersectionOf(one: string, other: string): string | undefined {
  if (!overlaps(one, other)) return undefined;
  const a = one.split('/');
  const b = other.split('/');
  const levels: string[] = [];
  for (const [i, level] of a.entries()) {
    if (level === '#') return [...levels, ...b.slice(i)].join('/');
    if (b[i] === '#') return [...levels, ...a.slice(i)].join('/');
    levels.push(level === '+' ? (b[i] ?? level) : level);
  }
  return levels.join('/');
}

/** Like `overlaps()`, but a first-level wildcard also matches a level that starts with `$`. */
export function levelsMeet(one: string, other: string): boolean {
  let a = 0;
  let b = 0;
  while (a <= one.length && b <= other.length) {
    if (one.charCodeAt(a) === HASH || other.charCodeAt(b) === HASH) return true;
    if (one.charCodeAt(a) !== PLUS && other.charCodeAt(b) !== PLUS && !isSameLevel(one, a, other, b)) return false;
    a = endOfLevel(one, a) + 1;
    b = endOfLevel(other, b) + 1;
  }
  if (a > one.length && b > other.length) return true;
  return one.charCodeAt(a) === HASH || other.charCodeAt(b) === HASH; // `a/#` also matches its parent `a`
}

/** Compares the levels at the two offsets. Allocates no strings, because it runs for every rule and client. */
function isSameLevel(one: string, oneStart: number, other: string, otherStart: number): boolean {
  for (let at = 0; ; at++) {
    const a = one.charCodeAt(oneStart + at); // NaN past the end
    const b = other.charCodeAt(otherStart + at);
    const isOver = a === SLASH || oneStart + at >= one.length;
    if (isOver) return b === SLASH || otherStart + at >= other.length;
    if (a !== b) return false;
  }
}

export function endOfLevel(text: string, start: number): number {
  const slash = text.indexOf('/', start);
  return slash < 0 ? text.length : slash;
}

const SLASH = 0x2f;
const PLUS = 0x2b;
const HASH = 0x23;
const DOLLAR = 0x24;
const ASCII_MAX = 0x7f;

function fillsLevel(filter: string, at: number): boolean {
  const opens = at === 0 || filter.charCodeAt(at - 1) === SLASH;
  const closes = at === filter.length - 1 || filter.charCodeAt(at + 1) === SLASH;
  return opens && closes;
}

function isTooLong(text: string, { bytesMax }: TopicLimits): boolean {
  return text.length > bytesMax || (text.length * 3 > bytesMax && Buffer.byteLength(text) > bytesMax);
}

function invalidFilter(why: string, clause: string): InvalidTopic {
  return { kind: 'invalid', reasonCode: ReasonCode.topicFilterInvalid, why, clause };
}

function invalidName(why: string, clause: string): InvalidTopic {
  return { kind: 'invalid', reasonCode: ReasonCode.topicNameInvalid, why, clause };
}
