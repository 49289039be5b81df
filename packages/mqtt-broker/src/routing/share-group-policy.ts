// The entries of `mqtt.topics.share_groups`:
//
//   <group> [filter=FILTER] [strategy=NAME] [ack_timeout=TIME] [max_deliveries=N] [max_inflight=N] [retry_delay=TIME]
//
// An entry applies to every shared subscription `$share/<group>/…`, whatever its topic filter. `filter` also declares
// a queue. It may be a JSON string.

import { parseDuration } from '@robustmq/stdx/duration';
import { invalidEntry, quoteTopic } from '../protocol/config-entry-parser.js';
import { checkOption, MqttError } from '../protocol/errors.js';
import { parseTopicFilter } from '../protocol/topic-filter.js';
import { SHARE_STRATEGIES, type ShareStrategyName } from './share-strategy.js';

export interface ShareGroupPolicy {
  /** The name in `$share/<group>/<filter>`. */
  readonly group: string;
  /** Declares `$share/<group>/<filter>` as a queue, which stores messages without members. Default: no queue. */
  readonly filter?: string | undefined;
  /** How the group chooses the member for a message. Default: `shareStrategy`. */
  readonly strategy?: ShareStrategyName | undefined;
  /** A member that takes longer to acknowledge a message is disconnected. 100 ms to 24 hours. Default: no timeout. */
  readonly ackTimeoutMs?: number | undefined;
  /** The number of failed deliveries after which a message becomes a dead letter. 1 to 1,000. Default: no limit. */
  readonly deliveriesMax?: number | undefined;
  /** Unacknowledged messages per member. 1 to 65,535. Default: 16 for a declared queue, otherwise the send window. */
  readonly inflightMax?: number | undefined;
  /** The delay before the first retry of a failed or rejected message. 10 ms to 1 hour. Default: no delay. */
  readonly retryDelayMs?: number | undefined;
}

/** The policy of a declared queue. */
export interface QueueDeclaration extends ShareGroupPolicy {
  /** The topic filter in `$share/<group>/<filter>`. */
  readonly filter: string;
}

export const isQueueDeclaration = (policy: ShareGroupPolicy): policy is QueueDeclaration => policy.filter !== undefined;

export const SHARE_GROUP_OPTIONS = [
  { name: 'filter', field: 'filter' },
  { name: 'strategy', field: 'strategy' },
  { name: 'ack_timeout', field: 'ackTimeoutMs' },
  { name: 'max_deliveries', field: 'deliveriesMax' },
  { name: 'max_inflight', field: 'inflightMax' },
  { name: 'retry_delay', field: 'retryDelayMs' },
] as const;

/** Also limits the entries of the configuration. */
export const QUEUES_MAX = 2000;
/** Small, so that the first worker leaves a backlog to those that start after it. */
export const QUEUE_INFLIGHT_MAX = 16;
const FILTER_LIMITS = { bytesMax: 512, levelsMax: 128 };
const NAME_CHARACTERS_MAX = 256;
const FIELDS = ['group', ...SHARE_GROUP_OPTIONS.map(({ field }) => field)];
const OPTION = new RegExp(`^(${SHARE_GROUP_OPTIONS.map(({ name }) => name).join('|')})=(.*)$`);
const FORMAT =
  'the format is "<group> [filter=FILTER] [strategy=NAME] [ack_timeout=N(ms|s|m|h)] [max_deliveries=N] [max_inflight=N] [retry_delay=N(ms|s|m|h)]"';

/** The policies in effect on a broker: the stored declaration of a queue, or else the group's configured entry. */
export class ShareGroupPolicies {
  #configured: ReadonlyMap<string, ShareGroupPolicy> = new Map();
  readonly #queues = new Map<string, QueueDeclaration>();
  readonly #listeners: ((groups: ReadonlySet<string>) => void)[] = [];

  constructor(policies: readonly ShareGroupPolicy[] = []) {
    this.set(policies);
  }

  get all(): readonly ShareGroupPolicy[] {
    return [...this.#configured.values()]
      .filter(({ group }) => !this.#queues.has(group))
      .concat(...this.#queues.values());
  }

  /** This broker's entries, by group. */
  get configured(): ReadonlyMap<string, ShareGroupPolicy> {
    return this.#configured;
  }

  get(group: string): ShareGroupPolicy | undefined {
    return this.#queues.get(group) ?? this.#configured.get(group);
  }

  /** Returns the filter of the group's declared queue. */
  queueFilterOf(group: string): string | undefined {
    return this.#queues.get(group)?.filter;
  }

  isQueue({ group, filter }: { readonly group: string; readonly filter: string }): boolean {
    return this.queueFilterOf(group) === filter;
  }

  set(policies: readonly ShareGroupPolicy[]): void {
    const before = this.#configured;
    this.#configured = new Map(policies.map((policy) => [policy.group, policy]));
    this.#notify([...before.keys(), ...this.#configured.keys()]);
  }

  /** Sets or removes the declarations of these groups. */
  setQueues(changes: readonly (readonly [group: string, queue: QueueDeclaration | undefined])[]): void {
    for (const [group, queue] of changes) {
      if (queue === undefined) this.#queues.delete(group);
      else this.#queues.set(group, { ...queue, inflightMax: queue.inflightMax ?? QUEUE_INFLIGHT_MAX });
    }
    this.#notify(changes.map(([group]) => group));
  }

  /** The listener receives the groups whose policy may have changed. */
  onChange(listener: (groups: ReadonlySet<string>) => void): void {
    this.#listeners.push(listener);
  }

  #notify(groups: readonly string[]): void {
    for (const listener of this.#listeners) listener(new Set(groups));
  }
}

const refuse = (why: string): MqttError => new MqttError('INVALID_OPTION', why);

/** Errors: INVALID_OPTION. */
export function resolveShareGroups(given: readonly (ShareGroupPolicy | string)[]): readonly ShareGroupPolicy[] {
  if (checkOption.array('shareGroups', given).length > QUEUES_MAX)
    throw refuse(`${given.length} share group entries: at most ${QUEUES_MAX} are allowed`);
  const policies = new Map<string, ShareGroupPolicy>();
  for (const [index, entry] of given.entries()) {
    const policy = resolvePolicy(`shareGroups[${index}]`, entry);
    if (policies.has(policy.group))
      throw refuse(`the share group ${policy.group} has two entries: put all of its options into one`);
    policies.set(policy.group, policy);
  }
  return [...policies.values()];
}

/** Errors: INVALID_OPTION. */
export function resolveQueue(given: QueueDeclaration | string): QueueDeclaration {
  const policy = resolvePolicy('queue', given);
  if (!isQueueDeclaration(policy)) throw refuse(`the queue ${policy.group} needs a filter, such as jobs/#`);
  return policy;
}

function resolvePolicy(option: string, entry: ShareGroupPolicy | string): ShareGroupPolicy {
  const invalid = (why: string) =>
    refuse(typeof entry === 'string' ? invalidEntry('share group entry', entry, why) : `${option}: ${why}`);
  const policy = typeof entry === 'string' ? parsePolicy(entry) : { ...checkOption.object(option, entry) };
  if (typeof policy === 'string') throw invalid(policy);
  const why = whyInvalid(policy);
  if (why !== undefined) throw invalid(why);
  return policy;
}

/** Returns a warning if the strategy orders each topic, which several shards do only for each publisher. */
export function shardOrderWarning(subject: string, strategy: ShareStrategyName | undefined, shards: number): string[] {
  if (strategy !== 'hash_topic' || shards === 1) return [];
  return [
    `${subject} uses hash_topic with ${shards} message shards, so a topic stays in order only while one client id publishes it. Give each device a fixed client id, or store its topics in a stream`,
  ];
}

/** Returns an error message if the entry is malformed. */
function parsePolicy(entry: string): ShareGroupPolicy | string {
  const [, quoted, plain, rest = ''] = /^(?:"([^"]*)"|([^\s"'=]*[^\s"'=,;:]))\s+(.+)$/s.exec(entry.trim()) ?? [];
  const group = quoted ?? plain;
  if (group === undefined) return `${FORMAT}, with at least one option`;
  if (plain !== undefined && /[*,]/.test(plain))
    return 'an entry names one group, without wildcards; if exactly this name is meant, put it in double quotes';
  const options = new Map<string, string>();
  for (const word of rest.match(/filter="(?:[^"\\]|\\.)*"\S*|\S+/g) ?? []) {
    const [, name, value = ''] = OPTION.exec(word) ?? [];
    if (name === undefined) return `${JSON.stringify(word)} is not an option; ${FORMAT}`;
    if (options.has(name)) return `${name} is given twice`;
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
    strategy: options.get('strategy') as ShareStrategyName | undefined, // whyInvalid() checks it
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

function whyInvalid(policy: ShareGroupPolicy): string | undefined {
  const { group, filter, strategy, ackTimeoutMs, deliveriesMax, inflightMax, retryDelayMs } = policy;
  const isOutside = (value: number | undefined, low: number, high: number): boolean =>
    value !== undefined && !(Number.isInteger(value) && value >= low && value <= high);
  const unknown = Object.keys(policy).find((field) => !FIELDS.includes(field));
  if (unknown !== undefined) return `${unknown} is not one of ${FIELDS.join(', ')}`;
  if (typeof group !== 'string' || !/^[^/+#\p{C}]+$/u.test(group) || group.length > NAME_CHARACTERS_MAX)
    return `a group name has 1 to ${NAME_CHARACTERS_MAX} printable characters other than / + #; for $share/workers/jobs/#, it is workers`;
  if (strategy !== undefined && !SHARE_STRATEGIES.includes(strategy))
    return `the strategy must be one of ${SHARE_STRATEGIES.join(', ')}`;
  if (isOutside(ackTimeoutMs, 100, 86_400_000))
    return 'the acknowledgement timeout must be a time from 100ms to 24h; omit it for no timeout';
  if (isOutside(deliveriesMax, 1, 1000))
    return 'the delivery limit must be an integer from 1 to 1000; omit it for no limit';
  if (isOutside(inflightMax, 1, 65_535)) return 'the limit of messages in flight must be an integer from 1 to 65535';
  if (isOutside(retryDelayMs, 10, 3_600_000))
    return 'the retry delay must be a time from 10ms to 1h; omit it for no delay';
  return filter === undefined ? undefined : whyInvalidFilter(filter);
}

function whyInvalidFilter(filter: string): string | undefined {
  if (typeof filter !== 'string' || /[\p{Cc}\p{Cs}]/u.test(filter)) return 'the filter must be printable text';
  if (/^\$(?:share|queue|exclusive|replay|delayed)(?:\/|$)/.test(filter))
    return 'the filter must not have a prefix; for $share/workers/jobs/#, it is jobs/#';
  if (filter.startsWith('$SYS/')) return 'the $SYS topics are not stored';
  const target = parseTopicFilter(filter, FILTER_LIMITS);
  return target.kind === 'invalid' ? `the filter is invalid: ${target.why}` : undefined;
}
