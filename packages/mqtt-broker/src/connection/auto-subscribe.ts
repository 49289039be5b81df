// Subscriptions that the broker creates automatically for every client that connects.
//
//   [qos=N] [nl] [rap] [rh=N] <topic filter>
//
//   qos=1 commands/${clientid}/#
//
//   - They are processed like a SUBSCRIBE sent right after CONNECT: rewrites, authorization and limits apply, and
//     retained messages are delivered. No SUBACK is sent.
//   - They apply to new and resumed sessions. A client may unsubscribe, but is subscribed again when it reconnects.
//   - ${clientid} and ${username} each fill a whole level. A client cannot fill a placeholder if it has no user name,
//     or if its id contains `/`, `+` or `#`. The entry is then skipped for that client, and this is logged.

import { type ClientNames, levelOf } from '../access/topic-placeholders.js';
import { type EntrySyntax, readEntry, readFilter, type Warn } from '../protocol/config-entry-parser.js';
import { checkOption, MqttError } from '../protocol/errors.js';
import type { QoS, RetainHandling, SubscriptionRequest } from '../protocol/packets.js';
import { parseTopicFilter } from '../protocol/topic-filter.js';

export interface AutoSubscription {
  /** May contain ${clientid} and ${username} as whole levels, and a prefix such as `$share/<group>/`. */
  readonly topicFilter: string;
  /** Default 0. */
  readonly qos?: QoS;
  /** Default false: the client also receives its own messages. */
  readonly noLocal?: boolean;
  /** Default false. */
  readonly retainAsPublished?: boolean;
  /** When to send retained messages. 0 (default): on every connection. 1: only for a new subscription. 2: never. */
  readonly retainHandling?: RetainHandling;
}

/** Maximum number of entries. Each entry adds a subscription to every connection. */
const ENTRIES_MAX = 64;
const LIMITS = { bytesMax: 65_535, levelsMax: 65_535 };
const PLACEHOLDER = /^\$\{(.*)\}$/;

export class AutoSubscribe {
  readonly #entries: readonly SubscriptionRequest[];

  private constructor(entries: readonly SubscriptionRequest[]) {
    this.#entries = entries;
  }

  /** Returns undefined if there are no entries. Errors: INVALID_OPTION. */
  static of(given: readonly (AutoSubscription | string)[], warn?: Warn): AutoSubscribe | undefined {
    if (given.length === 0) return undefined;
    const entries = given.map((entry) =>
      typeof entry === 'string' ? parseAutoSubscription(entry, warn) : readObject(entry, warn),
    );
    if (entries.length > ENTRIES_MAX)
      throw new MqttError(
        'INVALID_OPTION',
        `${entries.length} automatic subscriptions: at most ${ENTRIES_MAX} are allowed`,
      );
    return new AutoSubscribe(entries.map(resolveEntry));
  }

  /** Returns the subscriptions for a client, and the filters whose placeholders the client cannot fill. */
  requestsFor(client: ClientNames): {
    readonly requests: readonly SubscriptionRequest[];
    readonly unfit: readonly string[];
  } {
    const requests: SubscriptionRequest[] = [];
    const unfit: string[] = [];
    for (const entry of this.#entries) {
      const topicFilter = fill(entry.topicFilter, client);
      if (topicFilter === undefined) unfit.push(entry.topicFilter);
      else requests.push({ ...entry, topicFilter });
    }
    return { requests, unfit };
  }
}

/** Parses one configuration entry. Errors: INVALID_OPTION. */
export function parseAutoSubscription(line: string, warn?: Warn): AutoSubscription {
  const entry = readEntry(line, ENTRY, warn);
  if (typeof entry === 'string') throw new MqttError('INVALID_OPTION', entry);
  return entry;
}

const ENTRY: EntrySyntax<AutoSubscription> = {
  name: 'automatic subscription',
  parse(tokens) {
    const options = tokens.options(/^(qos(?==)|rh(?==)|nl(?!=)|rap(?!=))(?:=([012]))?/);
    const qos = options.get('qos');
    const rh = options.get('rh');
    if (tokens.rest === '' || /^(qos|rh)=/.test(tokens.rest))
      return 'the format is "[qos=N] [nl] [rap] [rh=N] <topic filter>"';
    const isQuoted = tokens.isQuoted;
    const filter = tokens.template();
    const entry: AutoSubscription = {
      ...(qos !== undefined && { qos: Number(qos) as QoS }), // 0, 1 or 2
      ...(rh !== undefined && { retainHandling: Number(rh) as RetainHandling }), // 0, 1 or 2
      ...(options.has('nl') && { noLocal: true }),
      ...(options.has('rap') && { retainAsPublished: true }),
      topicFilter: isQuoted ? filter : filter.replace(/ +/g, ' '),
    };
    return whyInvalid(entry) ?? entry;
  },
};

function readObject(entry: AutoSubscription, warn: Warn | undefined): AutoSubscription {
  const written = checkOption.string('topicFilter in autoSubscribe', entry.topicFilter);
  return { ...entry, topicFilter: readFilter(written, 'the automatic subscription', warn, { hasPlaceholders: true }) };
}

function resolveEntry(entry: AutoSubscription): SubscriptionRequest {
  const { topicFilter, qos = 0, noLocal = false, retainAsPublished = false, retainHandling = 0 } = entry;
  for (const [name, value] of Object.entries({ qos, retainHandling }))
    checkOption.integer(`${name} in autoSubscribe`, value, { high: 2 });
  for (const [name, value] of Object.entries({ noLocal, retainAsPublished }))
    checkOption.boolean(`${name} in autoSubscribe`, value ?? false);
  const why = whyInvalid(entry);
  if (why !== undefined)
    throw new MqttError('INVALID_OPTION', `the automatic subscription ${JSON.stringify(topicFilter)}: ${why}`);
  return { topicFilter, qos, noLocal, retainAsPublished, retainHandling };
}

function whyInvalid({ topicFilter, noLocal }: AutoSubscription): string | undefined {
  const sample = topicFilter.split('/').map((level) => (/^\$\{(clientid|username)\}$/.test(level) ? 'x' : level));
  if (sample.some((level) => level.includes('${')))
    return `a placeholder is \${clientid} or \${username}, and must fill a whole level`;
  const target = parseTopicFilter(sample.join('/'), LIMITS);
  if (target.kind === 'invalid') return target.why;
  // [MQTT-3.8.3-4]
  return target.kind === 'shared' && noLocal ? 'no local is not allowed on a shared subscription' : undefined;
}

function fill(topicFilter: string, client: ClientNames): string | undefined {
  const levels: string[] = [];
  for (const level of topicFilter.split('/')) {
    const name = PLACEHOLDER.exec(level)?.[1];
    const value = name === 'clientid' || name === 'username' ? levelOf(name, client) : level;
    if (value === undefined) return undefined;
    levels.push(value);
  }
  return levels.join('/');
}
