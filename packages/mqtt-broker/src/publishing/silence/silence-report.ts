// What operators see of silent topics.

export interface SilentTopic {
  readonly topic: string;
  /** In epoch milliseconds. */
  readonly lastPublishedAtMs: number;
  /** Time since the last message, excluding broker downtime. */
  readonly silentMs: number;
  readonly limitMs: number;
  readonly limitSource: 'learned' | 'configured';
  /** The usual interval between messages, or undefined if the topic has none. */
  readonly intervalMs: number | undefined;
  /** The longest gap of the last seven days, or 0 if none was observed. */
  readonly longestGapMs: number;
}

export interface WatchedTopic extends Partial<SilentTopic> {
  readonly topic: string;
  /** `learning`: it has no limit yet, and `limitMs` is 0. `forgotten`: it has no history. */
  readonly state: 'silent' | 'watched' | 'learning' | 'forgotten';
  readonly clientId?: string;
}

export interface WatchedQuery {
  /** A part of the topic name, in any case. */
  readonly search?: string | undefined;
  readonly topicFilter?: string | undefined;
  readonly state?: WatchedTopic['state'] | undefined;
  /** The list starts after this topic. */
  readonly after?: string | undefined;
  readonly limit: number;
}

export interface WatchedTopics {
  /** Sorted by name. */
  readonly topics: readonly WatchedTopic[];
  /** The number of topics that match, on all pages. */
  readonly total: number;
}

/** Topics of one client that stopped together. */
export interface SilenceAlarm {
  /** The client that last published the topics. Empty for the embedding application and the HTTP API. */
  readonly clientId: string;
  /** Whether it is retained below `$silent/`. False while the topic that raised it is back and the others are not. */
  readonly isRetained: boolean;
  /** Starting with the topic that raised the alarm. */
  readonly topics: readonly SilentTopic[];
}

export interface SilenceCounts {
  /** Topics that have a limit, including the silent ones. */
  readonly watched: number;
  /** Topics without a limit: too new, irregular, or with long pauses. */
  readonly learning: number;
  readonly silent: number;
  /** Estimated number of topics that did not fit in the table. It is reset once a day. */
  readonly omitted: number;
  /** Publishers whose topics cannot raise an alarm, because their node exceeded 20,000 distinct topics a second. */
  readonly omittedPublishers: number;
}

/** In a cluster, one broker watches the topics of all nodes. The others report `standby`, with no topics. */
export interface SilenceReport extends SilenceCounts {
  /** `paused`: no alarm is raised until the nodes in `waitingFor` respond. */
  readonly state: 'off' | 'loading' | 'watching' | 'paused' | 'standby';
  readonly waitingFor: readonly { readonly node: number }[];
  /** The remaining time that clients have to reconnect after a start. */
  readonly graceMs: number;
  /** Forgotten topics, which are not watched until they are resumed or get a configured limit. */
  readonly dismissed?: readonly string[];
  /** Newest first. */
  readonly alarms: readonly SilenceAlarm[];
}
