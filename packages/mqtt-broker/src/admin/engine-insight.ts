// Answers questions of people about the engine: what is published, and which clients get it. Costs nothing while nobody
// asks.

import { assert } from '@robustmq/stdx/assert';
import type { Clock } from '@robustmq/stdx/clock';
import { SharedPortions } from '@robustmq/stdx/portioned-loop';
import type { BrokerEvent, EventQuery } from '../diagnostics/event-log.js';
import type { Counting, LiveTopics } from '../diagnostics/live-topics.js';
import type { NewMessages } from '../diagnostics/recent-messages.js';
import type { LastMessage, TopicNode } from '../diagnostics/topic-node.js';
import {
  FirstRows,
  type FlowQuery,
  nodeAt,
  Publishers,
  type PublishersReport,
  type RowsQuery,
  topicsBelow,
} from '../diagnostics/topic-report.js';
import { TopicSample } from '../diagnostics/topic-sample.js';
import type { Traces } from '../diagnostics/traces.js';
import type { LimitReport } from '../limits/limit-report.js';
import { StoredMessage } from '../log/stored-message.js';
import type { Message } from '../protocol/message.js';
import type { QoS } from '../protocol/packets.js';
import type { Dispatcher } from '../publish/dispatcher.js';
import { type AskedMessage, type Fate, type ReceiversReport, reportReceivers } from '../publish/receivers.js';
import type { RetainedStore } from '../retained/retained-store.js';
import { type ComparedRights, compareRights, type RightChanges } from './acl-impact.js';
import { BridgeInsight, type BridgeInsightDeps } from './bridge-insight.js';
import { type ClientDetails, ClientReports, type ClientsQuery } from './client-reports.js';
import { RetainedReports } from './retained-reports.js';

export interface EngineInsightDeps extends BridgeInsightDeps {
  readonly clock: Clock;
  readonly live: LiveTopics;
  readonly retained: RetainedStore;
  readonly dispatcher: Dispatcher;
  readonly reached: LimitReport;
  readonly endClient: (clientId: string, what: 'connection' | 'session') => Promise<'connected' | 'away' | 'unknown'>;
}

export interface TopicReportRow {
  readonly path: string;
  /** Messages a second, at and below this name. */
  readonly rate: number;
  /** Topics at and below this name. */
  readonly topics: number;
  /** Topics among them that were retained before anybody looked. */
  readonly retained: number;
  readonly sample: readonly number[] | undefined;
  readonly isBranch: boolean;
  /** The last message of this very topic. */
  readonly last: LastMessage | undefined;
  readonly isRetained: boolean;
}

export interface TopicsReport {
  readonly rows: readonly TopicReportRow[];
  /** How many rows there are beyond the limit: by branch, and '' for the first level or the matches. */
  readonly more: ReadonlyMap<string | undefined, number>;
  /** The round for `since` of the next question. */
  readonly round: number;
  /** Messages a second that clients publish here. */
  readonly rate: number;
  /** One of this many messages is looked at. */
  readonly oneOf: number;
  /** Topics that are not in the tree. Their messages count for their branch. */
  readonly uncounted: number;
  readonly uncountedSample: readonly number[];
}

export interface TopicReport {
  readonly rate: number;
  /** For how long messages have been counted. */
  readonly countedMs: number;
  readonly last: LastMessage | undefined;
  readonly retained: Message | undefined;
}

/** Topics whose receivers are asked for, with the group that each belongs to in the picture. */
export interface FlowTopic {
  readonly path: string;
  readonly group: string;
  readonly rate: number;
  readonly qos: QoS;
  readonly payloadBytes: number;
}

export interface FlowReceiver {
  readonly group: string;
  readonly clientId: string;
  readonly rate: number;
  readonly fate: Fate;
  readonly waiting: number;
}

export interface FlowReport {
  readonly receivers: readonly FlowReceiver[];
  /** How many receivers of one topic were not looked at, where there were most. */
  readonly more: number;
}

/** Receivers of one topic that are looked at for the picture of the flow. */
const FLOW_RECEIVERS_MAX = 100;
/** The live tree shows at once this many of the retained messages. */
const RETAINED_MAX = 20_000;
const PAGE = { valuesMax: 256, visitsMax: 2048 } as const;

/** Answers questions of people about one broker. */
export class EngineInsight {
  readonly #deps: EngineInsightDeps;
  readonly #clients: ClientReports;
  /** Time for questions, so that clients do not wait for them. */
  readonly portions: SharedPortions;
  readonly retained: RetainedReports;
  readonly bridges: BridgeInsight;

  constructor(deps: EngineInsightDeps) {
    const { clock, reached, replays, retained, sessions } = deps;
    this.#deps = deps;
    this.portions = new SharedPortions(clock);
    this.retained = new RetainedReports({ clock, retained, portions: this.portions });
    this.bridges = new BridgeInsight(deps, this.portions);
    const { events } = reached;
    this.#clients = new ClientReports({ clock, events, replays, sessions: () => sessions.values() });
  }

  clients(query: ClientsQuery): ReturnType<ClientReports['list']> {
    return this.#clients.list(query);
  }

  /** How many subscriptions have each filter, of 2,000 filters at most. */
  filters(): Promise<ReadonlyMap<string, number>> {
    return this.#clients.filters();
  }

  /** Undefined for a client that is not connected and has no session here. */
  async client(clientId: string): Promise<ClientDetails | undefined> {
    const session = this.#deps.sessions.get(clientId);
    return session && this.#clients.of(session);
  }

  /**
   * Disconnects a client, which may come back; with `session` all that waits for it goes as well. Resolves when it is
   * done, to what there was. Errors: MetaError.
   */
  endClient(clientId: string, what: 'connection' | 'session'): Promise<'connected' | 'away' | 'unknown'> {
    return this.#deps.endClient(clientId, what);
  }

  /** Says which clients of this broker would gain or lose a right. */
  compareRights(compared: ComparedRights): Promise<RightChanges> {
    const { clock, reached, sessions } = this.#deps;
    return compareRights({ clock, events: reached.events, sessions: () => sessions.values() }, compared);
  }

  /** Events of clients and their messages, the newest first. */
  events(query: EventQuery): readonly BrokerEvent[] {
    return this.#deps.reached.events.find(query);
  }

  /** The time since which `events()` misses nothing of this kind, or of any kind. */
  eventsCompleteSinceMs(kind?: EventQuery['kind']): number {
    return this.#deps.reached.events.completeSinceMs(kind);
  }

  /** Ends the live view and all traces. */
  close(): void {
    this.#deps.live.close();
    this.traces.close();
  }

  /** Traces of the packets between a client and this broker. */
  get traces(): Traces {
    return this.#deps.reached.events.traces;
  }

  /** Looks at the topics in portions, so that clients do not wait for it. */
  async topics(query: RowsQuery): Promise<TopicsReport> {
    const counting = this.#look();
    const { clock, retained } = this.#deps;
    const { root, round, sinceMs } = counting; // what changes meanwhile belongs to a later round
    const rows: TopicReportRow[] = [];
    let shown = 0;
    const more = new Map<string | undefined, number>();
    for (const branch of query.matching === undefined ? query.open : [undefined]) {
      const node = branch === undefined ? root : nodeAt(root, branch);
      if (node === undefined) continue;
      const limit = Math.min(query.limit, (query.limitAll ?? Number.POSITIVE_INFINITY) - shown);
      const first = new FirstRows(counting, { ...query, limit }, clock.now());
      const nodes = query.matching === undefined ? node.children.values() : topicsBelow(root);
      await this.portions.visit(nodes, (one) => first.offer(one));
      shown += Math.min(first.total, limit);
      const changed = first.changed();
      if (query.isSampled) for (const one of changed) await this.#sample(one);
      await this.portions.visit(changed, ({ path, rate, topics, retained: known, children, own, sample }) =>
        rows.push({
          ...{ path, topics, retained: known, rate: rate.perSecond(clock.now(), sinceMs), sample: sample?.hashes },
          ...{ isBranch: children.size > 0, last: own?.last, isRetained: retained.bytesOf(path) !== undefined },
        }),
      );
      if (first.total > limit) more.set(branch, first.total - limit);
    }
    return {
      ...{ round, more, oneOf: counting.oneOf },
      // of very many retained messages the tree has the first ones only
      uncounted: Math.max(counting.uncounted.value, retained.size - RETAINED_MAX),
      uncountedSample: counting.uncounted.sample.hashes,
      rows,
      rate: root.rate.perSecond(clock.now(), sinceMs),
    };
  }

  /** Chooses some of the topics at and below a node, unless that is done already. */
  async #sample(node: TopicNode): Promise<void> {
    const { topics } = node;
    if (node.sample?.of === topics) return;
    const sample = new TopicSample();
    await this.portions.visit(topicsBelow(node), ({ path, own }) => {
      if (own !== undefined) sample.add(path);
    });
    node.sample = { of: topics, hashes: sample.hashes };
  }

  topic(topicName: string): TopicReport {
    const { root, sinceMs } = this.#look();
    const { clock, live, retained } = this.#deps;
    live.open(topicName);
    const own = nodeAt(root, topicName)?.own;
    return {
      rate: own?.perSecond(clock.now(), sinceMs) ?? 0,
      countedMs: clock.now() - sinceMs,
      last: own?.last,
      retained: retained.get(topicName),
    };
  }

  /** Messages that came to the topic behind this number. Without a number, those from now on. */
  messages(topicName: string, number: number | undefined): NewMessages {
    this.#look();
    return this.#deps.live.open(topicName)?.behind(number) ?? { messages: [], number: number ?? 0, more: 0 };
  }

  /**
   * Calls back for each message that is published here to one of these topics, also while nobody looks. Takes the place
   * of the call before.
   */
  follow(topicNames: ReadonlySet<string>, onMessage: (message: Message) => void): void {
    this.#deps.live.follow(topicNames, onMessage);
  }

  /** Looks at the topics in portions, so that clients do not wait for it. */
  async publishers(query: FlowQuery): Promise<PublishersReport> {
    const counting = this.#look();
    const { clock } = this.#deps;
    const publishers = new Publishers(counting, query);
    await this.portions.visit(topicsBelow(counting.root), (topic) => publishers.offer(topic, clock.now()));
    return publishers.report();
  }

  /**
   * Reports who would get the message. The live tree begins to count, too: whoever asks usually publishes next, and
   * then looks for the message in the tree.
   */
  receivers(message: AskedMessage): ReceiversReport {
    this.#look();
    const { dispatcher } = this.#deps;
    const match = dispatcher.match(message.topicName);
    return reportReceivers(message, match, dispatcher.groupsOf(match));
  }

  /** The clients of this broker that get these topics, by group: of each topic those that subscribed first. */
  async flowTo(topics: readonly FlowTopic[]): Promise<FlowReport> {
    this.#look();
    const { dispatcher } = this.#deps;
    const found = new Map<string, { -readonly [Field in keyof FlowReceiver]: FlowReceiver[Field] }>();
    let most = 0;
    await this.portions.visit(topics, ({ path, group, rate, qos, payloadBytes }) => {
      const match = dispatcher.match(path);
      const message = { topicName: path, qos, payloadBytes, publisherId: '' };
      const { receivers, more } = reportReceivers(message, match, dispatcher.groupsOf(match), FLOW_RECEIVERS_MAX);
      most = Math.max(most, more);
      for (const { clientId, fate, waiting, group: shared } of receivers) {
        if (fate === 'no local' || fate === 'nobody') continue;
        const share = rate / (shared?.members ?? 1);
        const key = JSON.stringify([group, clientId]);
        const known = found.get(key);
        if (known === undefined) found.set(key, { group, clientId, rate: share, fate, waiting });
        else {
          known.rate += share;
          if (known.fate === 'got') known.fate = fate;
        }
      }
    });
    return { receivers: [...found.values()], more: most };
  }

  #look(): Counting {
    const { counting, state } = this.#deps.live.look();
    if (state === 'begun') void this.#addRetained();
    return counting;
  }

  /** Adds the retained messages to the live tree: the first portion at once, the rest soon after. */
  async #addRetained(): Promise<void> {
    const { live, retained } = this.#deps;
    const match = retained.match('#');
    let left = RETAINED_MAX;
    const pages = function* () {
      for (;;) {
        const { values, state } = match.next(PAGE);
        yield values;
        left -= values.length;
        if (state === 'done' || left <= 0 || !live.isOn) return;
      }
    };
    await this.portions.visit(pages(), (values) => {
      for (const bytes of values) live.addRetained(new StoredMessage(bytes));
    });
    assert(left <= RETAINED_MAX, 'each page gets further');
  }
}
