// Limits the number and the memory of subscriptions. The limits of the node refuse the largest sessions first, so that a
// careless client leaves room for the others. Stored subscriptions are counted, but never refused.

import { assert } from '@robustmq/stdx/assert';
import { KiB, MiB } from '@robustmq/stdx/byte-size';
import type { LimitViolationReporter } from '../../limits/limit-violation-reporter.js';
import { SESSION_OPTIONS } from '../../limits/option-tables.js';
import { hasWildcard } from '../../protocol/topic-filter.js';
import type { Session } from '../../sessions/state/session.js';
import type { ResolvedEngineOptions } from '../contract/engine-options.js';

/** Subscriptions that each session may have regardless of `subscriptionsNodeMax`. */
export const OWN_SUBSCRIPTIONS = 1000;
assert(OWN_SUBSCRIPTIONS < SESSION_OPTIONS.subscriptionsMax.standard, 'the session limit must be higher');

/** Each session may use this much regardless of the node's share, which is about 40 ordinary subscriptions. */
const OWN_BYTES = 32 * KiB;
/** A session above `bytes`, which 1,000 ordinary subscriptions do not reach, may fill only this part of the share. */
const LARGE_SESSION = { bytes: 2 * MiB, part: 3 / 4 } as const;

/** A filter without wildcards is at most in its session's trie. The fixed size covers this many of its levels. */
const EXACT_SLASHES = 4;

/** The measured memory of a stored subscription. Each level is a node of a trie, and the metadata has a copy. */
function bytesOf(topicFilter: string): number {
  let slashes = hasWildcard(topicFilter) ? 0 : -EXACT_SLASHES;
  for (let at = topicFilter.indexOf('/'); at >= 0; at = topicFilter.indexOf('/', at + 1)) slashes++;
  return 640 + 3 * topicFilter.length + 160 * Math.max(0, slashes);
}

const beyondOwn = (bytes: number): number => Math.max(0, bytes - OWN_BYTES);

interface SubscriptionLimitsDeps {
  readonly options: Pick<ResolvedEngineOptions, 'subscriptionsMax' | 'subscriptionsNodeMax' | 'memoryShares'>;
  readonly limitReporter: Pick<LimitViolationReporter, 'report'>;
}

export class SubscriptionLimits {
  readonly #deps: SubscriptionLimitsDeps;
  /** The subscriptions above OWN_SUBSCRIPTIONS, and their bytes above OWN_BYTES, summed over all sessions. */
  #count = 0;
  #bytes = 0;

  constructor(deps: SubscriptionLimitsDeps) {
    this.#deps = deps;
  }

  /** Returns whether the session may add a subscription to the filter, and reports a refusal. */
  admits({ clientId, subscriptionCount: held, subscriptionBytes }: Session, topicFilter: string): boolean {
    const { options, limitReporter } = this.#deps;
    if (held >= options.subscriptionsMax) {
      limitReporter.report('subscriptions', { clientId, held, bound: options.subscriptionsMax });
      return false;
    }
    if (held >= OWN_SUBSCRIPTIONS && this.#count >= options.subscriptionsNodeMax) {
      limitReporter.report('node_subscriptions', { clientId, held, bound: options.subscriptionsNodeMax });
      return false;
    }
    const bytes = subscriptionBytes + bytesOf(topicFilter);
    const bytesMax = options.memoryShares.subscriptionBytes * (bytes > LARGE_SESSION.bytes ? LARGE_SESSION.part : 1);
    if (bytes <= OWN_BYTES || this.#bytes < bytesMax) return true;
    limitReporter.report('node_subscriptions', { clientId, held, bytes: this.#bytes, bytesMax });
    return false;
  }

  /** Called after the session has gained a subscription. */
  added(session: Session, topicFilter: string): void {
    if (session.subscriptionCount > OWN_SUBSCRIPTIONS) this.#count++;
    this.#addBytes(session, bytesOf(topicFilter));
  }

  /** Called after the session has lost a subscription. */
  removed(session: Session, topicFilter: string): void {
    if (session.subscriptionCount >= OWN_SUBSCRIPTIONS) this.#count--;
    this.#addBytes(session, -bytesOf(topicFilter));
    assert(this.#count >= 0 && session.subscriptionBytes >= 0, 'a subscription must be withdrawn only once');
  }

  #addBytes(session: Session, bytes: number): void {
    this.#bytes += beyondOwn(session.subscriptionBytes + bytes) - beyondOwn(session.subscriptionBytes);
    session.subscriptionBytes += bytes;
  }
}
