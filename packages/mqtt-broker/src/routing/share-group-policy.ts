// The entries of `mqtt.topics.share_groups`:
//
//   <group> [strategy=NAME] [ack_timeout=N(ms|s|m|h)] [max_deliveries=N]
//
// An entry applies to every shared subscription `$share/<group>/…`, whatever its topic filter.

import { parseDuration } from '@robustmq/stdx/duration';
import { invalidEntry } from '../protocol/config-entry-parser.js';
import { checkOption, MqttError } from '../protocol/errors.js';
import { SHARE_STRATEGIES, type ShareStrategyName } from './share-strategy.js';

export interface ShareGroupPolicy {
  /** The name in `$share/<group>/<filter>`. */
  readonly group: string;
  /** How the group chooses the member for a message. Default: `shareStrategy`. */
  readonly strategy?: ShareStrategyName | undefined;
  /** A member that takes longer to acknowledge a message is disconnected. 100 ms to 24 hours. Default: no timeout. */
  readonly ackTimeoutMs?: number | undefined;
  /** The number of failed deliveries after which a message becomes a dead letter. 1 to 1,000. Default: no limit. */
  readonly deliveriesMax?: number | undefined;
}

const POLICIES_MAX = 256;
const NAME_CHARACTERS_MAX = 256;
const FIELDS = ['group', 'strategy', 'ackTimeoutMs', 'deliveriesMax'];
const FORMAT = 'the format is "<group> [strategy=NAME] [ack_timeout=N(ms|s|m|h)] [max_deliveries=N]"';

/** The current policies of a broker. */
export class ShareGroupPolicies {
  #byGroup: ReadonlyMap<string, ShareGroupPolicy> = new Map();
  readonly #listeners: (() => void)[] = [];

  constructor(policies: readonly ShareGroupPolicy[] = []) {
    this.set(policies);
  }

  get all(): readonly ShareGroupPolicy[] {
    return [...this.#byGroup.values()];
  }

  get(group: string): ShareGroupPolicy | undefined {
    return this.#byGroup.get(group);
  }

  set(policies: readonly ShareGroupPolicy[]): void {
    this.#byGroup = new Map(policies.map((policy) => [policy.group, policy]));
    for (const listener of this.#listeners) listener();
  }

  /** The listener is called after every set(), even if no policy differs. */
  onChange(listener: () => void): void {
    this.#listeners.push(listener);
  }
}

/** Errors: INVALID_OPTION. */
export function resolveShareGroups(given: readonly (ShareGroupPolicy | string)[]): readonly ShareGroupPolicy[] {
  const refuse = (why: string) => new MqttError('INVALID_OPTION', why);
  if (checkOption.array('shareGroups', given).length > POLICIES_MAX)
    throw refuse(`${given.length} share group entries: at most ${POLICIES_MAX} are allowed`);
  const policies = new Map<string, ShareGroupPolicy>();
  for (const [index, entry] of given.entries()) {
    const option = `shareGroups[${index}]`;
    const invalid = (why: string) =>
      refuse(typeof entry === 'string' ? invalidEntry('share group entry', entry, why) : `${option}: ${why}`);
    const policy = typeof entry === 'string' ? parsePolicy(entry) : { ...checkOption.object(option, entry) };
    if (typeof policy === 'string') throw invalid(policy);
    const why = whyInvalid(policy);
    if (why !== undefined) throw invalid(why);
    if (policies.has(policy.group))
      throw refuse(`the share group ${policy.group} has two entries: put all of its options into one`);
    policies.set(policy.group, policy);
  }
  return [...policies.values()];
}

/** Returns an error message if the entry is malformed. */
function parsePolicy(entry: string): ShareGroupPolicy | string {
  const [, quoted, plain, rest = ''] = /^(?:"([^"]*)"|([^\s"'=]*[^\s"'=,;:]))\s+(.+)$/s.exec(entry.trim()) ?? [];
  const group = quoted ?? plain;
  if (group === undefined) return `${FORMAT}, with at least one option`;
  if (plain !== undefined && /[*,]/.test(plain))
    return 'an entry names one group, without wildcards; if exactly this name is meant, put it in double quotes';
  const options = new Map<string, string>();
  for (const word of rest.split(/\s+/)) {
    const [, name, value = ''] = /^(strategy|ack_timeout|max_deliveries)=(.*)$/.exec(word) ?? [];
    if (name === undefined) return `${JSON.stringify(word)} is not an option; ${FORMAT}`;
    if (options.has(name)) return `${name} is given twice`;
    options.set(name, value);
  }
  const [timeout, limit] = [options.get('ack_timeout'), options.get('max_deliveries')];
  return {
    group,
    strategy: options.get('strategy') as ShareStrategyName | undefined, // whyInvalid() checks it
    ackTimeoutMs: timeout === undefined ? undefined : Math.round(parseDuration(timeout) ?? Number.NaN),
    deliveriesMax: limit === undefined ? undefined : Number(/^\d+$/.exec(limit)?.[0]),
  };
}

function whyInvalid(policy: ShareGroupPolicy): string | undefined {
  const { group, strategy, ackTimeoutMs, deliveriesMax } = policy;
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
  return undefined;
}
