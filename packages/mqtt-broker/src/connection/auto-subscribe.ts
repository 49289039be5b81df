// Subscriptions that the broker makes for every client that connects: for clients that cannot, or should not have to.
//
//   [qos=N] [nl] [rap] [rh=N] <topic filter>
//
//   qos=1 commands/${clientid}/#
//
//   - They take the way of a SUBSCRIBE that the client would send behind its CONNECT: topics are rewritten, permission
//     is asked, limits hold, retained messages follow. Only SUBACK is missing, because nobody asked.
//   - They are made for new and for resumed sessions. A client may unsubscribe; its next connection subscribes again.
//   - ${clientid} and ${username} are taken literally and fill a level; an entry that does not fit a client (no user
//     name, a client id with `/`, `+` or `#`) is left out for it, and the log says so.

import { type ClientNames, levelOf } from '../access/client-placeholder.js';
import { type EntrySyntax, readEntry, type Warn } from '../protocol/entry.js';
import { MqttError } from '../protocol/errors.js';
import type { QoS, RetainHandling, SubscriptionRequest } from '../protocol/packets.js';
import { parseTopicFilter } from '../protocol/topic-filter.js';

export interface AutoSubscription {
  /** May hold ${clientid} and ${username}, each a whole level; `$share/<group>/` and other prefixes are legal. */
  readonly topicFilter: string;
  /** Default 0. */
  readonly qos?: QoS;
  /** Default false: what the client publishes comes back to it as well. */
  readonly noLocal?: boolean;
  /** Default false. */
  readonly retainAsPublished?: boolean;
  /** Default 0: retained messages with every connection. 1: only when the session is new to the filter. 2: never. */
  readonly retainHandling?: RetainHandling;
}

/** The largest number of entries: each is a subscription of every connection. */
const ENTRIES_MAX = 64;
const LIMITS = { bytesMax: 65_535, levelsMax: 65_535 };
const PLACEHOLDER = /^\$\{(.*)\}$/;

export class AutoSubscribe {
  readonly #entries: readonly SubscriptionRequest[];

  private constructor(entries: readonly SubscriptionRequest[]) {
    this.#entries = entries;
  }

  /** Undefined without entries. Errors: INVALID_OPTION. */
  static of(given: readonly (AutoSubscription | string)[], warn?: Warn): AutoSubscribe | undefined {
    if (given.length === 0) return undefined;
    const entries = given.map((entry) => (typeof entry === 'string' ? parseAutoSubscription(entry, warn) : entry));
    if (entries.length > ENTRIES_MAX)
      throw new MqttError(
        'INVALID_OPTION',
        `${entries.length} automatic subscriptions: at most ${ENTRIES_MAX} are legal`,
      );
    return new AutoSubscribe(entries.map(resolveEntry));
  }

  /** The subscriptions that the broker makes for a client, and the filters that do not fit it. */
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

/** One line of the configuration. Errors: INVALID_OPTION. */
export function parseAutoSubscription(line: string, warn?: Warn): AutoSubscription {
  const entry = readEntry(line, ENTRY, warn);
  if (typeof entry === 'string') throw new MqttError('INVALID_OPTION', entry);
  return entry;
}

const ENTRY: EntrySyntax<AutoSubscription> = {
  name: 'automatic subscription',
  parse(tokens) {
    const options = tokens.options(/^(qos(?==)|rh(?==)|nl(?!=)|rap(?!=))(?:=([012]))?/);
    const [qos, rh] = [options.get('qos'), options.get('rh')];
    if (tokens.rest === '' || /^(qos|rh)=/.test(tokens.rest)) return 'it is "[qos=N] [nl] [rap] [rh=N] <topic filter>"';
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

function resolveEntry(entry: AutoSubscription): SubscriptionRequest {
  const { topicFilter, qos = 0, noLocal = false, retainAsPublished = false, retainHandling = 0 } = entry;
  const why = whyInvalid(entry);
  if (why !== undefined)
    throw new MqttError('INVALID_OPTION', `the automatic subscription ${JSON.stringify(topicFilter)}: ${why}`);
  return { topicFilter, qos, noLocal, retainAsPublished, retainHandling };
}

function whyInvalid({ topicFilter, noLocal }: AutoSubscription): string | undefined {
  const sample = topicFilter.split('/').map((level) => (/^\$\{(clientid|username)\}$/.test(level) ? 'x' : level));
  if (sample.some((level) => level.includes('${')))
    return `a placeholder is \${clientid} or \${username}, and fills a level`;
  const target = parseTopicFilter(sample.join('/'), LIMITS);
  if (target.kind === 'invalid') return target.why;
  // [MQTT-3.8.3-4]
  return target.kind === 'shared' && noLocal ? 'no local is not legal for a shared subscription' : undefined;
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
