// Reports topics that have stopped. The oldest broker watches the topics of all nodes (silence-monitor.ts). The others
// buffer the names of their published topics until it polls them (activity-polls.ts).

import { isReserved } from '../access/reserved-topics.js';
import type { ClusterFacade } from '../cluster/cluster-facade.js';
import type { LiveTopics } from '../diagnostics/live-topic-counters.js';
import { MqttError } from '../protocol/errors.js';
import type { Message } from '../protocol/message.js';
import {
  ActivityBuffer,
  type Peer,
  POLL_TIMEOUT,
  type PollRequest,
  type PollResponse,
  sendPoll,
} from './activity-polls.js';
import { HistoryStore, type HistoryStoreDeps } from './history-store.js';
import { SilenceMonitor, type SilenceMonitorDeps } from './silence-monitor.js';
import type { SilenceCounts, SilenceQuery, SilenceReport } from './silence-report.js';
import { ALARM_PREFIX, NAME_LENGTH_MAX } from './topic-table.js';
import { type LimitLookup, limitLookup, resolveWatchRules, type WatchRule, whyInvalid } from './watch-rules.js';

export interface SilenceWatchDeps
  extends HistoryStoreDeps,
    Pick<SilenceMonitorDeps, 'retained' | 'publish' | 'events'> {
  readonly live: LiveTopics;
  readonly others: ClusterFacade;
}

const NO_TOPICS: SilenceCounts = { watched: 0, learning: 0, silent: 0, omitted: 0, omittedPublishers: 0 };

export class SilenceWatch {
  readonly #deps: SilenceWatchDeps;
  readonly #buffer = new ActivityBuffer();
  #rules: readonly WatchRule[];
  /** Selects the topics to buffer. The rules of the watching broker replace this broker's own. */
  #selection: { readonly rules: string; readonly limitOf: LimitLookup } | undefined;
  /** Exists while this broker is the watching broker. */
  #monitor: SilenceMonitor | undefined;
  #lastResponse: PollResponse | undefined;
  /** The oldest broker, and when it last polled this one or became the oldest. */
  #polled: { readonly epoch: number | undefined; readonly atMs: number } = { epoch: undefined, atMs: 0 };
  #state: 'new' | 'started' | 'closed' = 'new';

  constructor(deps: SilenceWatchDeps, rules: readonly WatchRule[]) {
    this.#deps = deps;
    this.#rules = rules;
    this.#select(rules);
  }

  /** Call it when the broker is ready for clients. */
  start(): void {
    if (this.#state === 'new') this.#state = 'started';
    this.onBrokersChanged();
  }

  onBrokersChanged(): void {
    if (this.#state !== 'started') return;
    const { others, live, clock } = this.#deps;
    if (this.#polled.epoch !== others.oldest) this.#polled = { epoch: others.oldest, atMs: clock.now() };
    if (others.oldest !== others.epoch) {
      this.#monitor?.stop();
      this.#monitor = undefined;
    } else if (this.#monitor === undefined && (this.#rules.length > 0 || this.#hasAlarms())) {
      this.#select(this.#rules);
      const peers = () => (others.admitsPeers ? this.#servingPeers() : undefined);
      const activity = { nextSecond: () => live.nextSecond(), takeBuffered: () => this.#buffer.take() };
      const history = new HistoryStore(this.#deps);
      this.#monitor = new SilenceMonitor(
        { ...this.#deps, ...activity, history, node: others.node, peers },
        this.#rules,
      );
    }
  }

  #hasAlarms(): boolean {
    const { values, state } = this.#deps.retained.match(`${ALARM_PREFIX}#`).next({ valuesMax: 1, visitsMax: 64 });
    return values.length > 0 || state === 'more';
  }

  #servingPeers(): readonly Peer[] {
    const { others } = this.#deps;
    return others.listed.flatMap(({ epoch, state }) => (state === 'joining' ? [] : (others.peerOf(epoch) ?? [])));
  }

  #select(rules: readonly WatchRule[]): void {
    const text = JSON.stringify(rules);
    if (this.#selection?.rules === text) return;
    this.#selection = { rules: text, limitOf: limitLookup(rules) };
    this.#deps.live.watch(rules.length === 0 ? undefined : this.#onPublished);
  }

  readonly #onPublished = ({ topicName, publisherId }: Message): void => {
    if (isReserved(topicName)) return; // $SYS would keep an idle monitor awake
    const client = publisherId.length > NAME_LENGTH_MAX ? `${publisherId.slice(0, NAME_LENGTH_MAX)}…` : publisherId;
    if (this.#monitor?.isRunning) {
      this.#monitor.record(topicName, client, this.#deps.others.node);
      return;
    }
    const limit = this.#selection?.limitOf(topicName);
    // A truncated name is still too long for the table, which counts it as omitted.
    if (limit !== undefined) this.#buffer.add(topicName.slice(0, NAME_LENGTH_MAX + 1), client, limit);
  };

  /** Handles a frame from a peer, which is authenticated. Errors: SyntaxError, TypeError. */
  onFrame(content: Buffer, from: Peer): void {
    const poll: PollRequest | PollResponse = JSON.parse(content.toString());
    const { others, live, clock } = this.#deps;
    if (poll.kind === 'response') this.#monitor?.onResponse(from, poll);
    // Responding only to the oldest broker prevents two brokers from raising alarms at once.
    if (poll.kind !== 'request' || from.epoch !== others.oldest || this.#state === 'closed') return;
    this.#polled = { epoch: from.epoch, atMs: clock.now() };
    this.#select(poll.rules);
    if (this.#lastResponse && this.#lastResponse.at !== poll.confirmed) this.#buffer.restore(this.#lastResponse);
    this.#lastResponse = { kind: 'response', at: poll.at, ...this.#buffer.take() };
    live.nextSecond();
    sendPoll(from, this.#lastResponse);
  }

  /**
   * Replaces `engine.watch`. Clears the alarms of topics that are no longer watched, or are within their new limit.
   * Errors: INVALID_OPTION.
   */
  configure(entries: readonly string[]): void {
    const rules = resolveWatchRules(entries);
    if (JSON.stringify(rules) === JSON.stringify(this.#rules)) return;
    this.#rules = rules;
    if (this.#monitor !== undefined || !this.#isPolled) this.#select(rules);
    this.#monitor?.configure(rules);
    this.onBrokersChanged();
  }

  get #isPolled(): boolean {
    return this.#deps.clock.now() - this.#polled.atMs <= 3 * POLL_TIMEOUT * 1000;
  }

  get counts(): SilenceCounts {
    return this.#monitor?.counts ?? NO_TOPICS;
  }

  report(query: SilenceQuery): SilenceReport {
    if (this.#monitor !== undefined) return this.#monitor.report(query);
    const isOff = this.#rules.length === 0;
    const oldest = isOff || this.#isPolled ? undefined : this.#deps.others.peerOf(this.#polled.epoch ?? 0);
    const waitingFor = oldest
      ? [{ node: oldest.node, reason: oldest.isHeard ? 'too old' : 'unreachable' } as const]
      : [];
    return { ...NO_TOPICS, state: isOff ? 'off' : 'standby', waitingFor, graceMs: 0, alarms: [], alarmCount: 0 };
  }

  /**
   * Forgets the history of the matching topics and clears their alarms. Returns their number, which is 0 on a `standby`
   * broker. A topic that is published again is watched again. Errors: TOPIC_FILTER_INVALID, StorageError.
   */
  async forget(topicFilter: string): Promise<number> {
    const why = whyInvalid(topicFilter);
    if (why !== undefined) throw new MqttError('TOPIC_FILTER_INVALID', `${JSON.stringify(topicFilter)}: ${why}`);
    return (await this.#monitor?.forget(topicFilter)) ?? 0;
  }

  /** Saves the history. Waits at most two seconds for storage. */
  async close(): Promise<void> {
    this.#state = 'closed';
    this.#deps.live.watch(undefined);
    await this.#monitor?.close();
  }
}
