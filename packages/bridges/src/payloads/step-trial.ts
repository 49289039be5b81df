// Runs the routes and the step of a bridge over stored messages, for `bridges check --from`. It does no I/O.

import type { Properties } from '@robustmq/mqtt-broker/client';
import { OriginTrust } from '../contract/message-origin.js';
import { INVALID_DESTINATION, TopicRoutes } from '../contract/topic-routes.js';
import { PayloadRules, type PayloadSettings } from './payload-rules.js';
import { PayloadStep } from './payload-step.js';
import { CERTIFICATES_PREFIX } from './sparkplug-reader.js';

export interface TrialMessage {
  readonly topicName: string;
  readonly payload: Buffer;
  /** Whether `payload` is only the beginning. */
  readonly isTruncated: boolean;
  readonly retain: boolean;
  readonly properties: Properties;
  readonly publishedAtMs: number;
}

export type TrialOutcome =
  /** `metrics` returns the JSON of those that the target would get. */
  | { readonly kind: 'sent'; readonly metrics?: () => string[] }
  | { readonly kind: 'skipped' | 'unchecked' }
  | { readonly kind: 'refused'; readonly reason: string };

export class StepTrial {
  /** The local topics that the bridge reads. */
  readonly filters: readonly string[];
  /** The topics that addCertificate() must get before the first message. Undefined unless the bridge decodes. */
  readonly certificates: string | undefined;
  readonly #out: TopicRoutes;
  readonly #trust: OriginTrust;
  readonly #step: PayloadStep | undefined;
  #resets = 0;
  #hasTruncatedBirth = false;

  /** Errors: those of checkBridge(). */
  constructor(settings: PayloadSettings & { readonly trust_origin?: readonly string[] | undefined }) {
    const rules = PayloadRules.of(settings);
    this.#out = TopicRoutes.of(settings.out);
    this.#trust = new OriginTrust(settings.trust_origin);
    this.#step = rules && new PayloadStep(rules, () => this.#resets++);
    this.filters = this.#out.filters;
    this.certificates = rules?.isDecoded ? `${CERTIFICATES_PREFIX}spBv1.0/#` : undefined;
  }

  get warnings(): string[] {
    return [
      this.#step === undefined && 'the bridge has no when, changed, schema or decode, so it sends every message',
      this.#resets > 0 && 'changed has too many topics or metrics to remember, so it sends some unchanged values',
      this.#hasTruncatedBirth && 'a birth was too large to read, so its data is refused here, but not by the bridge',
      this.#step?.sparkplug?.problem,
    ].filter((warning) => typeof warning === 'string');
  }

  /** The certificates of a topic must come in their order. */
  addCertificate(certificate: TrialMessage): void {
    const { topicName, isTruncated } = certificate;
    if (this.#out.find(topicName.slice(CERTIFICATES_PREFIX.length)) === undefined) return;
    this.#hasTruncatedBirth ||= isTruncated;
    this.#step?.sparkplug?.addCertificate(isTruncated ? { ...certificate, payload: UNREADABLE } : certificate);
  }

  /** Takes the messages of each topic in their order. Returns undefined for a topic that the bridge does not forward. */
  apply(message: TrialMessage): TrialOutcome | undefined {
    const { topicName: source, payload, retain, properties, publishedAtMs } = message;
    const routed = this.#out.find(source);
    if (routed === undefined)
      return this.#out.hasInvalidDestination(source) ? { kind: 'refused', reason: INVALID_DESTINATION } : undefined;
    if (this.#step === undefined) return { kind: 'sent' };
    if (message.isTruncated) {
      this.#step.forget(source);
      return { kind: 'unchecked' };
    }
    const { topic, wildcards } = routed;
    const originAtMs = this.#trust.originOf(source, properties)?.atMs;
    const verdict = this.#step.apply(
      { source, topic, wildcards, payload, retain, properties, publishedAtMs, originAtMs },
      true,
    );
    if (verdict.kind === 'skip') return { kind: 'skipped' };
    if (verdict.kind === 'refuse') return { kind: 'refused', reason: verdict.reason.unredacted ?? verdict.reason.why };
    const { metrics } = verdict;
    return metrics === undefined ? { kind: 'sent' } : { kind: 'sent', metrics: () => metrics.map(({ text }) => text) };
  }
}

/** Stands in for a truncated birth, which must end the one before it, and whose beginning might decode. */
const UNREADABLE = Buffer.of(0xff);
