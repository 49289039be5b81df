// Decides whether a bridge sends, skips or refuses an outbound message. The order is decode, schema, changed, when.
// So `changed` also sees the messages that `when` skips: fault, ok, fault gives two alarms.
//
// A step serves one connection of a bridge, and sees each message once, when it arrives. It does no I/O.

import { covers, type PublishPacket } from '@robustmq/mqtt-broker/client/internal';
import { refusedAtMsOf } from '../contract/dead-letter-format.js';
import type { Reason } from '../contract/reason.js';
import type { Content, Metric, SinkMessage } from '../contract/sink-interface.js';
import { BoundedContent } from './bounded-content.js';
import { LastValues } from './last-values.js';
import { PayloadError } from './message-fields.js';
import type { PayloadRules } from './payload-rules.js';
import { ownerOf, SparkplugReader } from './sparkplug-reader.js';

export type StepMessage = Pick<
  SinkMessage,
  'source' | 'topic' | 'wildcards' | 'payload' | 'retain' | 'properties' | 'publishedAtMs' | 'originAtMs'
>;

export type Verdict =
  | { readonly kind: 'send'; readonly metrics?: undefined }
  /** `bytes` is the size of the decoded message. */
  | { readonly kind: 'send'; readonly metrics: readonly Metric[]; readonly bytes: number }
  | { readonly kind: 'skip' }
  | { readonly kind: 'refuse'; readonly reason: Reason };

/** How long a bridge may apply its step before it lets other clients run. */
export const STEP_SLICE_MS = 5;

const SEND = { kind: 'send' } as const;
const SKIP = { kind: 'skip' } as const;
/** The group of LastValues that has all topics of a bridge without `decode`. */
const TOPICS = '';

/**
 * Whether a message follows the previous one of its topic. A resent dead letter does not. Nor may a redelivery, because
 * the messages that were skipped or sent behind it are acknowledged, and do not come again.
 */
export const isInQueueOrder = (packet: PublishPacket): boolean => !packet.dup && refusedAtMsOf(packet) === undefined;

export class PayloadStep {
  /** Set if the bridge decodes. It needs the certificates before the first message. */
  readonly sparkplug: SparkplugReader | undefined;
  readonly #rules: PayloadRules;
  readonly #last: LastValues | undefined;

  /** `onReset` is called whenever `changed` forgets all values. `filters` may add those of a former backlog. */
  constructor(rules: PayloadRules, onReset: () => void, filters: readonly string[] = rules.filters) {
    this.#rules = rules;
    this.#last = rules.changed && new LastValues(onReset);
    this.sparkplug = rules.isDecoded ? new SparkplugReader(filters) : undefined;
  }

  /** A message that is out of order counts as a change, and so does the next one of its topic. */
  apply(message: StepMessage, isInOrder: boolean): Verdict {
    const isDeletion = message.retain && message.payload.length === 0;
    if (isDeletion || !isInOrder) this.forget(message.source);
    if (isDeletion) return this.sparkplug === undefined ? SEND : SKIP;
    const verdict = this.#judge(message, isInOrder);
    if (verdict.kind === 'refuse') this.forget(message.source);
    return verdict;
  }

  /** Must be called if the target may not end up with the last value that was sent on a local topic. */
  forget(topicName: string): void {
    if (this.sparkplug === undefined) this.#last?.forget(TOPICS, topicName);
    else this.#last?.forgetGroup(ownerOf(topicName));
  }

  #judge(message: StepMessage, isInOrder: boolean): Verdict {
    try {
      return this.sparkplug === undefined
        ? this.#judgePayload(message, isInOrder)
        : this.#judgeMetrics(message, isInOrder, this.sparkplug);
    } catch (error) {
      if (!(error instanceof PayloadError)) throw error;
      return { kind: 'refuse', reason: { why: error.message } };
    }
  }

  #judgePayload(message: StepMessage, isInOrder: boolean): Verdict {
    const content = new BoundedContent(message.payload);
    for (const schema of this.#rules.schemas) {
      const reason = covers(schema.filter, message.source) ? schema.violationOf(content.json) : undefined;
      if (reason !== undefined) return { kind: 'refuse', reason };
    }
    return this.#passes(content, message, TOPICS, isInOrder ? message.source : undefined) ? SEND : SKIP;
  }

  #judgeMetrics(message: StepMessage, isInOrder: boolean, sparkplug: SparkplugReader): Verdict {
    const decoded = sparkplug.decode(message, isInOrder);
    if (decoded === undefined) return SKIP;
    const owner = this.#last === undefined ? '' : ownerOf(message.source);
    // After a death, the target must learn that the metrics are valid again.
    if (!decoded.isData) this.#last?.forgetGroup(owner);
    const metrics = decoded.metrics.filter((metric) => {
      const { name, historical } = metric.json;
      return this.#passes(metric, message, owner, isInOrder && !historical ? (name ?? undefined) : undefined);
    });
    return metrics.length === 0 ? SKIP : { kind: 'send', metrics, bytes: decoded.bytes };
  }

  /** Without a `name`, the value counts as a change, and is not remembered. */
  #passes(content: Content, message: StepMessage, group: string, name: string | undefined): boolean {
    const { changed, when } = this.#rules;
    const value = changed?.(content, message);
    // A retained message also changes what the remote broker retains.
    const state = value !== undefined && message.retain ? `${value} retained` : value;
    if (state !== undefined && name !== undefined && !this.#last?.update(group, name, state)) return false;
    return when === undefined || when(content, message);
  }
}
