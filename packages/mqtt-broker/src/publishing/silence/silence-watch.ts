// Reports topics that have stopped. The oldest broker watches the topics of all nodes (silence-monitor.ts). The others
// buffer the names of their published topics until it polls them (activity-polls.ts).

import type { ClusterFacade } from '../../cluster/cluster-facade.js';
import type { LiveTopicCounters } from '../../diagnostics/live-topic-counters.js';
import { MqttError } from '../../protocol/errors.js';
import type { Message } from '../../protocol/message.js';
import { whyInvalid } from '../../storage/log/stream-config-parser.js';
import { type Activity, ActivityBuffer, type Peer, type Poll, sendPoll } from './activity-polls.js';
import { AlarmStore, type AlarmStoreDeps } from './alarm-store.js';
import { SilenceMonitor, type SilenceMonitorDeps } from './silence-monitor.js';
import type { SilenceCounts, SilenceReport, WatchedQuery, WatchedTopics } from './silence-report.js';
import { START } from './topic-history.js';
import { NAME_LENGTH_MAX } from './topic-table.js';
import { type LimitLookup, limitLookup, resolveWatchRules, type WatchRule } from './watch-rules.js';

export interface SilenceWatchDeps extends AlarmStoreDeps, Pick<SilenceMonitorDeps, 'events'> {
  readonly liveTopics: LiveTopicCounters;
  readonly cluster: ClusterFacade;
  /** When a client of this broker connected, on the monotonic clock. Undefined if it is offline. */
  readonly connectMsOf: (clientId: string) => number | undefined;
}

const NO_TOPICS: SilenceCounts = { watched: 0, learning: 0, silent: 0, omitted: 0, omittedPublishers: 0 };

/** Copies, because a slice would retain the whole string. A truncated topic is still too long for the table. */
const truncate = (name: string): string =>
  name.length > NAME_LENGTH_MAX ? Buffer.from(name.slice(0, NAME_LENGTH_MAX + 1)).toString() : name;

export class SilenceWatch {
  readonly #deps: SilenceWatchDeps;
  #buffer = new ActivityBuffer();
  #rules: readonly WatchRule[];
  /** Selects the topics to buffer. The rules of the watching broker replace this broker's own. */
  #limitOf: LimitLookup = () => undefined;
  /** Exists while this is the oldest broker, even without rules, because earlier alarms must be cleared. */
  #monitor: SilenceMonitor | undefined;
  #isClosed = false;

  constructor(deps: SilenceWatchDeps, rules: readonly WatchRule[]) {
    this.#deps = deps;
    this.#rules = rules;
    this.#select(rules);
  }

  /** Call it when the broker starts serving, and whenever the broker list changes. */
  onBrokersChanged(): void {
    const { cluster, liveTopics } = this.#deps;
    if (cluster.oldest !== cluster.epoch) {
      this.#monitor?.stop();
      this.#monitor = undefined;
    }
    if (cluster.oldest !== cluster.epoch || this.#monitor !== undefined || this.#isClosed) return;
    this.#select(this.#rules);
    const peers = () =>
      cluster.listed.flatMap(({ epoch, state }) => (state !== 'joining' && cluster.peerOf(epoch)) || []);
    const { storage, clock, logger, tenant, retained, publish, events, connectMsOf } = this.#deps;
    const store = new AlarmStore({ storage, clock, logger, tenant, retained, publish });
    const isConnected = (client: string) => connectMsOf(client) !== undefined;
    this.#monitor = new SilenceMonitor(
      { clock, logger, events, store, peers, isConnected, nextSecond: () => liveTopics.nextSecond() },
      this.#rules,
    );
    for (const activity of this.#buffer.collect(0).topics) this.#monitor.record(activity, cluster.node);
    this.#buffer = new ActivityBuffer();
  }

  #select(rules: readonly WatchRule[]): void {
    this.#limitOf = limitLookup(rules);
    this.#deps.liveTopics.watch(rules.length === 0 ? undefined : this.#onPublished);
  }

  readonly #onPublished = ({ topicName, publisherId, retain, payload }: Message): void => {
    const { liveTopics, cluster } = this.#deps;
    // Deleting the retained message of a retired device is no sign of life, but the next message may be one.
    if (retain && payload.length === 0) liveTopics.nextSecond();
    else if (this.#monitor !== undefined) this.#monitor.record(this.#activity(topicName, publisherId), cluster.node);
    else {
      const limit = this.#limitOf(topicName);
      if (limit !== undefined) this.#buffer.add(this.#activity(truncate(topicName), publisherId), limit);
    }
  };

  #activity(topicName: string, publisherId: string): Activity {
    const connectMs = this.#deps.connectMsOf(publisherId);
    const isAtStart = connectMs !== undefined && this.#deps.clock.now() - connectMs < START * 1000;
    return [topicName, truncate(publisherId), isAtStart];
  }

  /** Handles a frame from a peer, which is authenticated. Errors: SyntaxError, TypeError. */
  onFrame(content: Buffer, from: Peer): void {
    const poll: Poll = JSON.parse(content.toString());
    if (poll.kind === 'response') this.#monitor?.onResponse(from, poll);
    // Responding only to the oldest broker prevents two brokers from raising alarms at once.
    if (poll.kind !== 'request' || from.epoch !== this.#deps.cluster.oldest) return;
    this.#select(poll.rules); // also starts a new second
    sendPoll(from, { kind: 'response', at: poll.at, ...this.#buffer.collect(poll.confirmed) });
  }

  /**
   * Replaces `engine.watch`. Clears the alarms of topics that are no longer watched, or are within their new limit.
   * Errors: INVALID_OPTION.
   */
  configure(entries: readonly string[]): void {
    this.#rules = resolveWatchRules(entries);
    this.#select(this.#rules);
    this.#monitor?.configure(this.#rules);
  }

  get counts(): SilenceCounts {
    return this.#monitor?.table.counts ?? NO_TOPICS;
  }

  report(): SilenceReport {
    const state = this.#rules.length === 0 ? 'off' : 'standby';
    return this.#monitor?.report() ?? { ...NO_TOPICS, state, waitingFor: [], graceMs: 0, alarms: [] };
  }

  /** Lists the known topics with their limits, and the rules. Returns undefined on a `standby` broker. */
  watched(query: WatchedQuery): (WatchedTopics & { readonly rules: readonly WatchRule[] }) | undefined {
    return this.#monitor && { ...this.#monitor.watched(query), rules: this.#rules };
  }

  /**
   * Forgets the history of the matching topics and clears their alarms. Returns their number, which is 0 on a `standby`
   * broker. They stay unwatched until resume(), except that a topic with a configured limit is watched again from its
   * next message. Errors: TOPIC_FILTER_INVALID, INVALID_OPTION, StorageError.
   */
  forget(topicFilter: string): Promise<number> {
    return this.#change('forget', topicFilter);
  }

  /** Undoes forget() for the matching topics, and returns their number. Errors: TOPIC_FILTER_INVALID, StorageError. */
  resume(topicFilter: string): Promise<number> {
    return this.#change('resume', topicFilter);
  }

  async #change(action: 'forget' | 'resume', topicFilter: string): Promise<number> {
    const why = whyInvalid(topicFilter);
    if (why !== undefined) throw new MqttError('TOPIC_FILTER_INVALID', `${JSON.stringify(topicFilter)}: ${why}`);
    return (await this.#monitor?.change(action, topicFilter)) ?? 0;
  }

  /** Saves the history. Waits at most two seconds for storage. */
  async close(): Promise<void> {
    this.#isClosed = true;
    await this.#monitor?.close();
  }
}
