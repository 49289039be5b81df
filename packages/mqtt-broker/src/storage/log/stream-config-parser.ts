// The configuration of a stream, which retains all messages of its topics, at any QoS, for replay.
//
//   - A topic belongs to at most one stream, so the filters of two policies must not overlap.
//   - A stream cannot be renamed, because its messages and session cursors are stored under its name.

import { parseStreamEntry } from '@robustmq/stdx/config-entry-formats';
import { milliseconds } from '@robustmq/stdx/duration';
import { readFilter, type Warn } from '../../protocol/config-entry-parser.js';
import { checkOption, MqttError } from '../../protocol/errors.js';
import { overlaps, parseTopicFilter } from '../../protocol/topic-filter.js';

export interface StreamPolicy {
  /** 1 to 64 characters of A-Z a-z 0-9 _ - */
  readonly name: string;
  /** The topics whose messages the stream stores. Setting: `streams.NAME.filter`. */
  readonly topicFilter: string;
  /**
   * How long a message can be replayed, in milliseconds; 0 means unlimited. It also limits how long messages of these
   * topics are queued for offline sessions. Default: 7 days, as for other queued messages. Setting:
   * `streams.NAME.retention`.
   */
  readonly retentionMs?: number;
  /**
   * Size limit in bytes, above which the oldest messages are deleted. Default: 0 (unlimited), because a suitable limit
   * depends on the disk. Setting: `streams.NAME.max_size`.
   */
  readonly retentionBytes?: number;
  /**
   * The durability of acknowledged messages. Default: `strict`.
   *   - `strict`: stored like any other message.
   *   - `relaxed`: acknowledged immediately, and synced within 100 ms or 256 KiB. A crash may lose the newest messages.
   *   - `memory`: never written to disk, and lost when the process exits.
   *   - Any other value names the non-default storage that holds the messages.
   */
  readonly store?: string;
}

export type ResolvedStreamPolicy = Required<StreamPolicy>;

/** Bounded because every persistent session has a cursor in every stream. */
const STREAMS_MAX = 64;
const STORES: readonly string[] = ['strict', 'relaxed', 'memory'];
const LIMITS = { bytesMax: 65_535, levelsMax: 65_535 };
const DEFAULT_RETENTION = '7d';

/** Returns whether `store` is a durability level of the default storage, rather than the name of another storage. */
export const isKindOfStore = (store: string): boolean => STORES.includes(store);

/** Validates the policies and applies defaults. Errors: INVALID_OPTION. */
export function resolveStreamPolicies(
  given: readonly (StreamPolicy | string)[],
  warn?: Warn,
): readonly ResolvedStreamPolicy[] {
  if (checkOption.array('streams', given).length > STREAMS_MAX)
    throw new MqttError('INVALID_OPTION', `${given.length} streams: at most ${STREAMS_MAX} are allowed`);
  const policies = given.map((policy, i) =>
    typeof policy === 'string'
      ? resolvePolicy(parsePolicy(policy, warn))
      : resolvePolicy(checkOption.object(`streams[${i}]`, policy), warn),
  );
  for (const [i, one] of policies.entries())
    for (const other of policies.slice(i + 1)) {
      if (one.name === other.name) throw new MqttError('INVALID_OPTION', `two streams are named ${one.name}`);
      if (overlaps(one.topicFilter, other.topicFilter))
        throw new MqttError(
          'INVALID_OPTION',
          `the streams ${one.name} (${one.topicFilter}) and ${other.name} (${other.topicFilter}) overlap: a topic can belong to only one stream`,
        );
    }
  return policies;
}

/** Checks that a running broker can change from one list of streams to the other. Errors: INVALID_OPTION. */
export function checkStreamChange(from: readonly ResolvedStreamPolicy[], to: readonly ResolvedStreamPolicy[]): void {
  const inMemory = (all: typeof from) => all.flatMap((one) => (one.store === 'memory' ? one.name : []));
  const before = inMemory(from);
  const after = inMemory(to);
  const name = after.find((one) => !before.includes(one)) ?? before.find((one) => !after.includes(one));
  if (name === undefined) return;
  const isMoved = after.includes(name) && from.some((one) => one.name === name);
  const needs = isMoved ? 'a restart, and a new name for a stream that is on disk' : 'a restart';
  throw new MqttError('INVALID_OPTION', `the stream ${name}: adding or removing a memory stream requires ${needs}`);
}

function resolvePolicy(
  {
    name,
    topicFilter: written,
    retentionMs = milliseconds(DEFAULT_RETENTION),
    retentionBytes = 0,
    store = 'strict',
  }: StreamPolicy,
  warn?: Warn,
): ResolvedStreamPolicy {
  for (const [field, text] of Object.entries({ name, topicFilter: written, store }))
    checkOption.string(`a stream's ${field}`, text);
  const topicFilter = readFilter(written, `the stream ${name}: the filter`, warn);
  const wrong = (why: string) => new MqttError('INVALID_OPTION', `the stream ${JSON.stringify(name)}: ${why}`);
  if (!/^[A-Za-z0-9_-]{1,64}$/.test(name)) throw wrong('a name must be 1 to 64 characters of A-Z a-z 0-9 _ -');
  const why = whyInvalid(topicFilter);
  if (why !== undefined) throw wrong(why);
  for (const [option, value] of Object.entries({ retentionMs, retentionBytes }))
    if (!Number.isSafeInteger(value) || value < 0)
      throw wrong(`${option} is ${String(value)}: expected a non-negative integer`);
  if (!/^[A-Za-z0-9_-]{1,32}$/.test(store))
    throw wrong(`store is ${store}: expected one of ${STORES.join(', ')}, or the name of a storage`);
  return { name, topicFilter, retentionMs, retentionBytes, store };
}

export function whyInvalid(topicFilter: string): string | undefined {
  const target = parseTopicFilter(topicFilter, LIMITS);
  if (target.kind === 'invalid') return target.why;
  return target.kind === 'plain' ? undefined : 'the filter must not have $share/ or another prefix';
}

function parsePolicy(line: string, warn: Warn | undefined): StreamPolicy {
  const policy = parseStreamEntry(line, whyInvalid, warn);
  if (typeof policy === 'string') throw new MqttError('INVALID_OPTION', policy);
  return policy;
}
