// Admits the workers that connect over MQTT (protocol/worker-protocol.ts) to declared queues, and disconnects them when
// their queue no longer suits them. An undeclared share group is refused, because it would not keep the jobs that are
// published while no worker is connected.

import { shellQuoted } from '@robustmq/stdx/shell-quoting';
import type { Properties } from '../../protocol/packets.js';
import type { ReasonCode } from '../../protocol/reason-codes.js';
import type { SubscriptionTarget } from '../../protocol/topic-filter.js';
import { MAX_INFLIGHT, WORKER_CODES } from '../../protocol/worker-protocol.js';
import type { SessionPort } from '../../sessions/delivery/session-connection-interface.js';
import type { Consumer } from '../../sessions/delivery/share-group-member.js';
import type { ShareGroupPolicies } from '../../sessions/routing/share-group-policy.js';
import type { ShareStrategyName } from '../../sessions/routing/share-strategy.js';
import type { GroupName } from '../jobs/share-groups.js';
import type { MemberInboxes } from '../members/member-inboxes.js';

interface RemoteWorkersDeps {
  readonly sharePolicies: ShareGroupPolicies;
  readonly inboxes: MemberInboxes;
  readonly options: { readonly shareStrategy: ShareStrategyName; readonly inflightMax: number };
}

interface Refusal {
  readonly reasonCode: ReasonCode;
  readonly why: string;
}

const conflict = (why: string): Refusal => ({ reasonCode: WORKER_CODES.conflict, why });

export class RemoteWorkers {
  readonly #deps: RemoteWorkersDeps;

  constructor(deps: RemoteWorkersDeps) {
    this.#deps = deps;
    deps.sharePolicies.onChange((groups) => this.#evictFrom(groups));
  }

  /** Binds a worker's connection to the queue, or returns why not. Does nothing for another client. */
  admit(consumer: Consumer, target: SubscriptionTarget): Refusal | undefined {
    const worker = consumer.channel?.remoteWorker;
    if (worker === undefined) return undefined;
    if (target.kind !== 'shared' || (worker.queue ?? target).group !== target.group)
      return conflict("a worker's connection subscribes only to one queue, as $share/NAME/FILTER");
    const refusal = this.#refusalFor(target);
    if (refusal !== undefined) return refusal;
    worker.queue = target;
    this.#deps.inboxes.open(consumer); // so that a change of the queue finds it
    return undefined;
  }

  /** Tells a worker how many jobs it may hold. Returns undefined for another client. */
  subackProperties({ remoteWorker }: SessionPort): Properties | undefined {
    if (remoteWorker?.queue === undefined) return undefined;
    const { sharePolicies, options } = this.#deps;
    const { inflightMax = options.inflightMax } = sharePolicies.get(remoteWorker.queue.group) ?? {};
    return { userProperties: [[MAX_INFLIGHT, String(Math.min(inflightMax, options.inflightMax))]] };
  }

  #refusalFor({ group, filter }: GroupName): Refusal | undefined {
    const { sharePolicies, options } = this.#deps;
    const declared = sharePolicies.queueFilterOf(group);
    const command = `robust-server queues add ${shellQuoted(group)}`;
    if (declared === undefined)
      return {
        reasonCode: WORKER_CODES.undeclared,
        why: `there is no queue ${group}: declare it with ${command} --filter ${shellQuoted(filter)}`,
      };
    if (declared !== filter) return conflict(`the queue ${group} has the filter ${declared}: pass exactly that one`);
    const { strategy = options.shareStrategy, retryDelayMs } = sharePolicies.get(group) ?? {};
    // Only with retries does a queue send one job of a key at a time.
    if (retryDelayMs !== undefined || !strategy.startsWith('hash_')) return undefined;
    return conflict(
      `the queue ${group} needs a retry delay to keep concurrent jobs in order: set it with ${command} --retry-delay 1s`,
    );
  }

  #evictFrom(groups: ReadonlySet<string>): void {
    for (const consumer of this.#deps.inboxes.consumers()) {
      const queue = consumer.channel?.remoteWorker?.queue;
      const refusal = queue && groups.has(queue.group) ? this.#refusalFor(queue) : undefined;
      if (refusal !== undefined) consumer.evict('operator', refusal.why);
    }
  }
}
