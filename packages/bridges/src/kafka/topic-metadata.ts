// A cache of topic metadata: the partitions of each topic and their leaders.

import type { Clock } from '@robustmq/stdx/clock';
import { pause } from '@robustmq/stdx/pause';
import { isUnwritable, UNKNOWN_TOPIC } from './error-codes.js';
import type { KafkaCluster } from './kafka-cluster.js';

/** Retry delays for an unknown topic, which Kafka may be auto-creating. */
const AUTO_CREATE_RETRY_MS = [100, 250, 500, 1000];
/** The default `metadata.max.age.ms` of the Java client. A refresh discovers added partitions. */
const AGE_MS_MAX = 300_000;
const CACHE_MAX = 1000;
const NO_LEADER = 5;

export class TopicMetadata {
  readonly #cluster: KafkaCluster;
  readonly #clock: Clock;
  readonly #configured: ReadonlySet<string>;
  readonly #leaders = new Map<string, readonly number[]>();
  /** Topics that were still missing after all retries. */
  readonly #awaited = new Set<string>();
  readonly #expired = new Set<string>();
  #clearedAtMs: number;

  constructor(
    cluster: KafkaCluster,
    { configured, clock }: { readonly configured: readonly string[]; readonly clock: Clock },
  ) {
    this.#cluster = cluster;
    this.#clock = clock;
    this.#configured = new Set(configured);
    this.#clearedAtMs = clock.now();
  }

  /** Returns the leader of each partition, or undefined if find() has not found the topic. */
  leadersOf(topic: string): readonly number[] | undefined {
    return this.#leaders.get(topic);
  }

  /**
   * Whether the error rejects messages permanently. It does if the Kafka topic is not writable and its name was derived
   * from an MQTT topic.
   */
  isPermanentError(topic: string, errorCode: number): boolean {
    return isUnwritable(errorCode) && !this.#configured.has(topic);
  }

  /** Makes the next find() fetch the topic again. */
  expire(topic: string): void {
    this.#expired.add(topic);
  }

  /** Resolves with the error codes of the topics that were not found. Errors: UNREACHED, REFUSED. */
  async find(topics: readonly string[], signal?: AbortSignal): Promise<ReadonlyMap<string, number>> {
    const nowMs = this.#clock.now();
    if (this.#leaders.size + this.#awaited.size > CACHE_MAX || nowMs - this.#clearedAtMs >= AGE_MS_MAX) {
      this.#leaders.clear();
      this.#awaited.clear();
      this.#clearedAtMs = nowMs;
    }
    for (const topic of this.#expired) this.#leaders.delete(topic);
    this.#expired.clear();
    for (let attempt = 0; ; attempt++) {
      const failed = await this.#fetch([...new Set(topics)].filter((topic) => !this.#leaders.has(topic)));
      const mayAppear = ([topic, code]: [string, number]) =>
        (code === UNKNOWN_TOPIC || code === NO_LEADER) && !this.#awaited.has(topic);
      const waitMs = [...failed].some(mayAppear) ? AUTO_CREATE_RETRY_MS[attempt] : undefined;
      if (waitMs === undefined) {
        for (const topic of failed.keys()) this.#awaited.add(topic);
        return failed;
      }
      await pause(this.#clock, waitMs, signal);
      signal?.throwIfAborted();
    }
  }

  async #fetch(names: readonly string[]): Promise<Map<string, number>> {
    const failed = new Map(names.map((name) => [name, NO_LEADER]));
    for (const { name, errorCode, leaders } of names.length === 0 ? [] : await this.#cluster.topics(names)) {
      if (errorCode !== 0) failed.set(name, errorCode);
      else if (leaders.length > 0) {
        this.#leaders.set(name, leaders);
        failed.delete(name);
      }
    }
    return failed;
  }
}
