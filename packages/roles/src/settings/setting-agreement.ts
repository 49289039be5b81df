// Compares the settings of this broker with those of the others. While they differ, it configures the broker not to
// delete what another broker would keep (compare-settings.ts).

import { isDeepStrictEqual } from 'node:util';
import type { AccessDifferences, Retention, RunningBroker } from '@robustmq/mqtt-broker/internal';
import { type Config, sharedSettings } from '@robustmq/node-runtime';
import type { Clock } from '@robustmq/stdx/clock';
import { errorMessage } from '@robustmq/stdx/coded-error';
import type { Logger } from '@robustmq/stdx/logger';
import { SerialQueue } from '@robustmq/stdx/serial-queue';
import { SettingDigests } from '../node-state/setting-digests.js';
import { accessDifferences, type Difference, describeSettings, longestRetention } from './compare-settings.js';
import { isOfNode, type OtherBrokers, type OwnSettings } from './other-brokers.js';

/** A difference becomes a health problem after this time. Brokers differ briefly during every change. */
const GRACE_MS = 300_000;

type AgreeingBroker = Pick<RunningBroker, 'files' | 'setAccessDifferences' | 'setRetention'>;

/** The settings that are in effect, and their source. */
export interface EffectiveSettings extends Pick<OwnSettings, 'source' | 'revision'> {
  readonly config: Config;
}

interface SettingAgreementDeps {
  readonly others: OtherBrokers;
  readonly clock: Clock;
  readonly log: Pick<Logger, 'warn'>;
}

/** Tracks how the settings of one broker instance differ from those of the other brokers. */
export class SettingAgreement {
  readonly #deps: SettingAgreementDeps;
  readonly #retentionChanges = new SerialQueue();
  #effective: EffectiveSettings;
  #probeDigests: SettingDigests | undefined;
  #broker: AgreeingBroker | undefined;
  #differences: readonly Difference[] = [];
  #differsSinceMs: number | undefined;
  #access: AccessDifferences;
  /** The retention last given to the broker. Undefined if that failed, so that review() retries it. */
  #retention: Retention | undefined;
  /** The options with which the broker must start. */
  readonly initial: { readonly accessDifferences: AccessDifferences; readonly retention: Retention };

  constructor(effective: EffectiveSettings, deps: SettingAgreementDeps) {
    this.#deps = deps;
    this.#effective = effective;
    this.review();
    this.#access = accessDifferences(this.config, this.#differences);
    this.#retention = longestRetention(effective.config, this.#differences);
    this.initial = { accessDifferences: this.#access, retention: this.#retention };
  }

  get config(): Config {
    return this.#effective.config;
  }

  get differences(): readonly Difference[] {
    return this.#differences;
  }

  get hasDifferedForLong(): boolean {
    const nowMs = this.#deps.clock.now();
    return nowMs - (this.#differsSinceMs ?? nowMs) >= GRACE_MS;
  }

  /** The digests with which this node answers probes. Computed on first use, because a single node needs none. */
  get digests(): string {
    this.#probeDigests ??= new SettingDigests(sharedSettings(this.config), this.config.grpc.secret);
    return this.#probeDigests.encode(this.#broker?.files ?? []);
  }

  attach(broker: AgreeingBroker): void {
    this.#broker = broker;
    this.review();
  }

  /** Must be called synchronously with the change of the broker's rules. Resolves when the new retention is applied. */
  update(effective: EffectiveSettings): Promise<void> {
    this.#effective = effective;
    this.#probeDigests = undefined;
    this.review();
    return this.#retentionChanges.settled();
  }

  /** Compares the settings again, and passes the resulting access differences and retention to the broker. */
  review(): void {
    const { others, clock, log } = this.#deps;
    const broker = this.#broker;
    if (others.isEmpty) {
      this.#differences = [];
      this.#differsSinceMs = undefined;
    } else {
      const own = { ...this.#effective, ...describeSettings(this.config), probed: this.digests };
      const { additional_secret: additional } = this.config.grpc;
      const probedWithAdditionalSecret =
        additional && new SettingDigests(sharedSettings(this.config), additional).encode(broker?.files ?? []);
      this.#differences = others.differences({ ...own, probedWithAdditionalSecret, hasFiles: broker !== undefined });
      const differs = this.#differences.some(({ keys }) => !keys.every(isOfNode));
      this.#differsSinceMs = differs ? (this.#differsSinceMs ?? clock.now()) : undefined;
    }
    if (broker === undefined) return;
    const access = accessDifferences(this.config, this.#differences);
    const retention = longestRetention(this.config, this.#differences);
    if (!isDeepStrictEqual(access, this.#access)) broker.setAccessDifferences(access);
    this.#access = access;
    if (isDeepStrictEqual(retention, this.#retention)) return;
    this.#retention = retention;
    this.#retentionChanges
      .run(() => broker.setRetention(retention))
      .catch((error: unknown) => {
        log.warn(`the size limit of the queued messages could not be changed, and is retried: ${errorMessage(error)}`);
        this.#retention = undefined;
      });
  }
}
