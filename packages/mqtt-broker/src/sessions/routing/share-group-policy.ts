// The options of share groups and queues. They apply to every shared subscription `$share/<group>/…`, whatever its
// topic filter. `filter` also declares a queue.

import { parseShareGroupEntry } from '@robustmq/stdx/config-entry-formats';
import { foldName, nearestKey } from '@robustmq/stdx/spelling-suggestion';
import { withoutUndefined } from '@robustmq/stdx/without-undefined';
import { filterMistake, invalidEntry, readFilter, type Warn } from '../../protocol/config-entry-parser.js';
import { checkOption, MqttError } from '../../protocol/errors.js';
import { parseTopicFilter } from '../../protocol/topic-filter.js';
import { SHARE_STRATEGIES, type ShareStrategyName } from './share-strategy.js';

export interface ShareGroupPolicy {
  /** The name in `$share/<group>/<filter>`. */
  readonly group: string;
  /** Declares `$share/<group>/<filter>` as a queue, which stores messages without members. Default: no queue. */
  readonly filter?: string | undefined;
  /** How the group chooses the member for a message. Default: `shareStrategy`. */
  readonly strategy?: ShareStrategyName | undefined;
  /**
   * A member that takes longer to acknowledge a message is disconnected. 100 ms to 24 hours. Default: no timeout.
   * Setting: `queues.NAME.ack_timeout`.
   */
  readonly ackTimeoutMs?: number | undefined;
  /**
   * The number of failed deliveries after which a message becomes a dead letter. 1 to 1,000. Default: no limit.
   * Setting: `queues.NAME.max_deliveries`.
   */
  readonly deliveriesMax?: number | undefined;
  /**
   * Unacknowledged messages per member. 1 to 65,535. Default: 16 for a declared queue, otherwise the send window.
   * Setting: `queues.NAME.max_inflight`.
   */
  readonly inflightMax?: number | undefined;
  /**
   * The delay before the first retry of a failed or rejected message. 10 ms to 1 hour. Default: no delay. Setting:
   * `queues.NAME.retry_delay`.
   */
  readonly retryDelayMs?: number | undefined;
  /**
   * The users who may subscribe, up to 1,000, or `['*']` for all who may read the topics. It does not restrict work().
   * A new queue needs it if there are access rules, and work() then sets `[]`. Default: all who may read the topics.
   */
  readonly consumers?: readonly string[] | undefined;
  /** Whether a queue sends MQTT 5 workers the user properties `job-id` and `attempt`. Default false. */
  readonly jobProperties?: boolean | undefined;
  /** Whether several brokers dispatch a queue, given several message shards. Each applies `inflightMax`. Default false. */
  readonly parallelDispatch?: boolean | undefined;
}

/** The policy of a declared queue. */
export interface QueueDeclaration extends ShareGroupPolicy {
  /** The topic filter in `$share/<group>/<filter>`. */
  readonly filter: string;
}

/** The options of a queue. `null` turns an option off. A new queue has `deliveriesMax` 10 and `retryDelayMs` 1,000. */
export type QueueOptions = {
  readonly [Field in keyof Omit<ShareGroupPolicy, 'group' | 'filter'>]: ShareGroupPolicy[Field] | null;
} & Pick<ShareGroupPolicy, 'filter'>;

/** A change of a group's options: `null` removes one, and one that is undefined keeps its value. */
export type QueueEntry = QueueOptions & Pick<ShareGroupPolicy, 'group'>;

/** The options of a new queue. These retries outlast an outage of a few minutes. */
export const NEW_QUEUE_DEFAULTS = { deliveriesMax: 10, retryDelayMs: 1000 } as const;

export function withOptions<Policy extends ShareGroupPolicy>(policy: Policy, options: QueueOptions): Policy {
  const merged = Object.entries({ ...policy, ...withoutUndefined(options) });
  return Object.fromEntries(merged.filter(([, value]) => value !== null)) as Policy; // only options can be null
}

/** Returns the policy of an entry whose group has no stored queue. */
export const initialPolicy = (entry: QueueEntry): ShareGroupPolicy =>
  withOptions({ group: entry.group, ...(entry.filter !== undefined && NEW_QUEUE_DEFAULTS) }, entry);

/** `*` is never stored: an absent list admits every reader, also in the previous release. */
export const admitsEveryReader = (consumers: QueueOptions['consumers']): boolean =>
  consumers === null || (consumers?.length === 1 && consumers[0] === '*');

export const isQueueDeclaration = (policy: ShareGroupPolicy): policy is QueueDeclaration => policy.filter !== undefined;

export const SHARE_GROUP_OPTIONS = [
  { name: 'filter', field: 'filter' },
  { name: 'strategy', field: 'strategy' },
  { name: 'ack_timeout', field: 'ackTimeoutMs' },
  { name: 'max_deliveries', field: 'deliveriesMax' },
  { name: 'max_inflight', field: 'inflightMax' },
  { name: 'retry_delay', field: 'retryDelayMs' },
  { name: 'consumers', field: 'consumers' },
  { name: 'job_properties', field: 'jobProperties' },
  { name: 'parallel_dispatch', field: 'parallelDispatch' },
] as const;

/** Also limits the entries of the configuration. */
export const QUEUES_MAX = 2000;
/** Small, so that the first worker leaves a backlog to those that start after it. */
export const QUEUE_INFLIGHT_MAX = 16;
const FILTER_LIMITS = { bytesMax: 512, levelsMax: 128 };
const CONSUMERS_MAX = 1000;
const NAME_CHARACTERS_MAX = 256;
/** One node's outdated entry must not open a queue. */
const KEPT_OPTIONS = ['consumers', 'jobProperties', 'parallelDispatch'];
const FIELDS = ['group', ...SHARE_GROUP_OPTIONS.map(({ field }) => field)];

/** The policies in effect on a broker: the stored declaration of a queue, or else the group's configured entry. */
export class ShareGroupPolicies {
  #entries: ReadonlyMap<string, QueueEntry> = new Map();
  /** Without the defaults of a new queue, because its stored declaration may not be loaded yet. */
  #configured: ReadonlyMap<string, ShareGroupPolicy> = new Map();
  readonly #queues = new Map<string, QueueDeclaration>();
  readonly #listeners: ((groups: ReadonlySet<string>) => void)[] = [];

  constructor(entries: readonly QueueEntry[] = []) {
    this.set(entries);
  }

  get all(): readonly ShareGroupPolicy[] {
    return [...this.#configured.values()]
      .filter(({ group }) => !this.#queues.has(group))
      .concat(...this.#queues.values());
  }

  get hasQueues(): boolean {
    return this.#queues.size > 0;
  }

  /** This broker's entries, by group. */
  get configured(): ReadonlyMap<string, QueueEntry> {
    return this.#entries;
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

  set(entries: readonly QueueEntry[]): void {
    const before = this.#configured;
    this.#entries = new Map(entries.map((entry) => [entry.group, entry]));
    this.#configured = new Map(entries.map((entry) => [entry.group, withOptions({ group: entry.group }, entry)]));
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

export type ConfiguredQueues = Readonly<Record<string, QueueOptions>>;

/** The replacement of the option `shareGroups`. */
export const USE_QUEUES =
  "use queues, such as { workers: { filter: 'jobs/#' } }. For a queue without retries, set deliveriesMax and retryDelayMs to null";

/**
 * An entry with a filter turns off the options that it omits. The exception is the retries, which get their
 * defaults when the queue is created, and then keep their value. The options in KEPT_OPTIONS also keep theirs.
 * Errors: INVALID_OPTION.
 */
export function resolveQueueEntries(queues: ConfiguredQueues, warn?: Warn): readonly QueueEntry[] {
  const completed = (entry: QueueEntry): QueueEntry => {
    if (entry.filter === undefined) return entry;
    const omitted = SHARE_GROUP_OPTIONS.filter(
      ({ field }) => entry[field] === undefined && !(field in NEW_QUEUE_DEFAULTS) && !KEPT_OPTIONS.includes(field),
    );
    return { ...entry, ...Object.fromEntries(omitted.map(({ field }) => [field, null])) };
  };
  const entries: QueueEntry[] = [];
  if (Symbol.iterator in Object(queues))
    throw refuse("queues must be an object by name, such as { workers: { filter: 'jobs/#' } }");
  for (const [group, options] of Object.entries(checkOption.object('queues', queues))) {
    const place = `queues.${group}`;
    const { filter } = resolveConfigured(
      place,
      { ...withOptions({ group }, checkOption.object(place, options)), group },
      warn,
    );
    const opened = admitsEveryReader(options.consumers) && { consumers: null };
    entries.push(completed({ ...options, ...opened, group, filter }));
  }
  if (entries.length > QUEUES_MAX) throw refuse(`${entries.length} queues: at most ${QUEUES_MAX} are allowed`);
  return entries;
}

/** Errors: INVALID_OPTION. */
export function resolveQueue(given: QueueDeclaration | string): QueueDeclaration {
  const policy = resolvePolicy('queue', given);
  if (!isQueueDeclaration(policy)) throw refuse(`the queue ${policy.group} needs a filter, such as jobs/#`);
  return policy;
}

function resolveConfigured(option: string, entry: ShareGroupPolicy, warn?: Warn): ShareGroupPolicy {
  const { group, filter } = entry;
  const policy = resolvePolicy(
    option,
    typeof filter === 'string'
      ? { ...entry, filter: readFilter(filter, `the queue ${group}: the filter`, warn) }
      : entry,
  );
  for (const warning of consumerWarnings(policy)) warn?.(warning);
  return policy;
}

export function filterWarnings({ group, filter }: QueueDeclaration): string[] {
  const mistake = filterMistake(filter);
  return mistake === undefined ? [] : [`The queue ${group} may miss its jobs: its filter ${mistake}.`];
}

/** A comma is ordinary in a distinguished name, such as `CN=a,O=b`. */
export const consumerWarnings = ({ group, consumers = [] }: ShareGroupPolicy): string[] =>
  consumers
    .filter((name) => /^[^=]*[,;][^=]*$|^\[.*\]$/.test(name))
    .map((name) => `The queue ${group} has the single consumer ${JSON.stringify(name)}. Name each user separately.`);

/** Finds entries that only set options, and miss a queue by the spelling of its name, as a variable may. */
export function misspelledEntryWarnings(entries: Iterable<QueueEntry>, queues: readonly QueueDeclaration[]): string[] {
  const loose = [...entries].filter(({ filter }) => filter === undefined);
  if (loose.length === 0) return [];
  const names = new Set(queues.map(({ group }) => group));
  const byFolded = new Map(queues.map(({ group }) => [foldName(group), group]));
  return loose.flatMap(({ group }) => {
    const meant = names.has(group) ? undefined : byFolded.get(foldName(group));
    if (meant === undefined) return [];
    return `The options of queues.${group} do not apply to the queue ${meant}, whose name differs in case or punctuation. Set them in a table with its exact name.`;
  });
}

function resolvePolicy(option: string, entry: ShareGroupPolicy | string): ShareGroupPolicy {
  const invalid = (why: string) =>
    refuse(typeof entry === 'string' ? invalidEntry('share group entry', entry, why) : `${option}: ${why}`);
  const parsed = typeof entry === 'string' ? parseShareGroupEntry(entry) : { ...checkOption.object(option, entry) };
  if (typeof parsed === 'string') throw invalid(parsed);
  const policy = parsed as ShareGroupPolicy; // whyInvalid() checks the strategy
  const why = whyInvalid(policy);
  if (why !== undefined) throw invalid(why);
  return policy.consumers === undefined ? policy : { ...policy, consumers: Object.freeze([...policy.consumers]) };
}

/** Returns a warning if the strategy orders each topic, which several shards do only for each publisher. */
export function shardOrderWarning(subject: string, strategy: ShareStrategyName | undefined, shards: number): string[] {
  if (strategy !== 'hash_topic' || shards === 1) return [];
  return [
    `${subject} uses hash_topic with ${shards} message shards, so a topic stays in order only while one client id publishes it. Give each device a fixed client id, or store its topics in a stream`,
  ];
}

function whyInvalid(policy: ShareGroupPolicy): string | undefined {
  const { group, filter, strategy, ackTimeoutMs, deliveriesMax, inflightMax, retryDelayMs } = policy;
  const isOutside = (value: number | undefined, low: number, high: number): boolean =>
    value !== undefined && !(Number.isInteger(value) && value >= low && value <= high);
  const unknown = Object.keys(policy).find((field) => !FIELDS.includes(field));
  if (unknown !== undefined) {
    const nearest = nearestKey(unknown, FIELDS);
    return `${unknown} is not one of ${FIELDS.join(', ')}${nearest === undefined ? '' : `; did you mean ${nearest}?`}`;
  }
  if (typeof group !== 'string' || !/^[^/+#\p{C}]+$/u.test(group) || group.length > NAME_CHARACTERS_MAX)
    return `a group name has 1 to ${NAME_CHARACTERS_MAX} printable characters other than / + #; for $share/workers/jobs/#, it is workers`;
  if (strategy !== undefined && !SHARE_STRATEGIES.includes(strategy))
    return `the strategy must be one of ${SHARE_STRATEGIES.join(', ')}`;
  if (isOutside(ackTimeoutMs, 100, 86_400_000))
    return 'the acknowledgement timeout must be a time from 100ms to 24h; omit it for no timeout';
  if (isOutside(deliveriesMax, 1, 1000)) return 'the delivery limit must be an integer from 1 to 1000';
  if (isOutside(inflightMax, 1, 65_535)) return 'the limit of messages in flight must be an integer from 1 to 65535';
  if (isOutside(retryDelayMs, 10, 3_600_000)) return 'the retry delay must be a time from 10ms to 1h';
  if (![true, false, undefined].includes(policy.jobProperties)) return 'jobProperties must be true or false';
  if (![true, false, undefined].includes(policy.parallelDispatch)) return 'parallelDispatch must be true or false';
  return whyInvalidConsumers(policy) ?? (filter === undefined ? undefined : whyInvalidFilter(filter));
}

function whyInvalidConsumers({ consumers = [] }: ShareGroupPolicy): string | undefined {
  const isName = (name: unknown) => typeof name === 'string' && name !== '' && name.length <= NAME_CHARACTERS_MAX;
  if (!Array.isArray(consumers) || consumers.length > CONSUMERS_MAX || !consumers.every(isName))
    return `consumers must be a list of up to ${CONSUMERS_MAX} user names, each of 1 to ${NAME_CHARACTERS_MAX} characters`;
  return consumers.length > 1 && consumers.includes('*') ? 'consumers must have either "*" or user names' : undefined;
}

function whyInvalidFilter(filter: string): string | undefined {
  if (typeof filter !== 'string' || /[\p{Cc}\p{Cs}]/u.test(filter)) return 'the filter must be printable text';
  if (/^\$(?:share|queue|exclusive|replay|delayed)(?:\/|$)/.test(filter))
    return 'the filter must not have a prefix; for $share/workers/jobs/#, it is jobs/#';
  if (filter.startsWith('$SYS/')) return 'the $SYS topics are not stored';
  const target = parseTopicFilter(filter, FILTER_LIMITS);
  return target.kind === 'invalid' ? `the filter is invalid: ${target.why}` : undefined;
}
