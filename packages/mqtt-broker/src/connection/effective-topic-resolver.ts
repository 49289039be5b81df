// Resolves a client's topic to the effective topic by applying `$delayed/` and then the rewrite rules. Authorization
// applies to the result.

import type { ClientNames } from '../access/topic-placeholders.js';
import { parseDelayedTopic } from '../protocol/delayed-topic.js';
import type { SubscriptionRequest } from '../protocol/packets.js';
import type { AutoSubscribe } from './auto-subscribe.js';
import type { TopicRewrite } from './topic-rewrite.js';

/** The effective topic of a PUBLISH, and its delay, if any. */
export interface PublishAddress {
  readonly topicName: string;
  readonly delaySeconds: number | undefined;
}

/** An invalid topic, with a human-readable reason. */
export interface NoAddress {
  readonly why: string;
}

export interface TopicResolverOptions {
  readonly rewrite: TopicRewrite | undefined;
  readonly autoSubscribe: AutoSubscribe | undefined;
  /** The maximum delay that a client may request, in seconds. */
  readonly delayMaxSeconds: number;
}

const DOLLAR = 0x24;
/** As in EMQX, `$queue/<filter>` is shorthand for the shared subscription `$share/$queue/<filter>`. */
const QUEUE = '$queue/';
const NOT_DELAYED: NoAddress = { why: 'a delayed topic must be $delayed/<seconds>/<topic>, within the maximum delay' };
const NOT_REWRITTEN: NoAddress = { why: 'the rewrite rule produces no valid topic name for this client' };

export class EffectiveTopicResolver {
  readonly autoSubscribe: AutoSubscribe | undefined;
  readonly #rewrite: TopicRewrite | undefined;
  readonly #delayMaxSeconds: number;

  constructor({ rewrite, autoSubscribe, delayMaxSeconds }: TopicResolverOptions) {
    this.autoSubscribe = autoSubscribe;
    this.#rewrite = rewrite;
    this.#delayMaxSeconds = delayMaxSeconds;
  }

  /** Returns whether the topic needs no resolution. This is the fast path for almost every PUBLISH. */
  isFinal(topicName: string): boolean {
    return this.#rewrite === undefined && topicName.charCodeAt(0) !== DOLLAR;
  }

  /** Rewrite rules apply to the topic after `$delayed/<seconds>/`, and may themselves produce a delayed topic. */
  addressOf(topicName: string, client: ClientNames): PublishAddress | NoAddress {
    const written = parseDelayedTopic(topicName, this.#delayMaxSeconds);
    if (written === 'invalid') return NOT_DELAYED;
    const rewritten = this.#rewritten(written?.topicName ?? topicName, client);
    if (rewritten === undefined) return NOT_REWRITTEN;
    if (written !== undefined) return { topicName: rewritten, delaySeconds: written.delaySeconds };
    const made = parseDelayedTopic(rewritten, this.#delayMaxSeconds);
    return made === 'invalid' ? NOT_REWRITTEN : (made ?? { topicName: rewritten, delaySeconds: undefined });
  }

  /** Returns the request with its effective filter, or undefined if the filter cannot be rewritten. */
  requestOf(request: SubscriptionRequest, client: ClientNames): SubscriptionRequest | undefined {
    const topicFilter = this.#effectiveFilter(request.topicFilter, client);
    if (topicFilter === undefined) return undefined;
    return topicFilter === request.topicFilter ? request : { ...request, topicFilter };
  }

  /** Resolves an UNSUBSCRIBE filter as for SUBSCRIBE. A filter that cannot be rewritten was never subscribed. */
  filterOf(topicFilter: string, client: ClientNames): string {
    return this.#effectiveFilter(topicFilter, client) ?? topicFilter;
  }

  #effectiveFilter(written: string, client: ClientNames): string | undefined {
    const topicFilter = written.startsWith(QUEUE) ? `$share/${written}` : written;
    return this.#rewrite === undefined ? topicFilter : this.#rewrite.topicFilter(topicFilter, client);
  }

  #rewritten(topicName: string, client: ClientNames): string | undefined {
    return this.#rewrite === undefined ? topicName : this.#rewrite.topicName(topicName, client);
  }
}
