// A cache of the partitions of topics, and of their leaders.

import type { Clock } from '@robustmq/stdx/clock';
import { pause } from '@robustmq/stdx/pause';
import { isUnwritable, UNKNOWN_TOPIC } from './answers.js';
import type { KafkaCluster } from './kafka-cluster.js';

/** Waits for a topic that is unknown, in milliseconds: Kafka may be about to create it. */
const CREATED_MS = [100, 250, 500, 1000];
/** The default of `metadata.max.age.ms` in Kafka's own client: a topic may get more partitions. */
const AGE_MS_MAX = 300_000;
const REMEMBERED_MAX = 1000;
const NO_LEADER = 5;

export class KafkaTopics {
  readonly #cluster: KafkaCluster;
  readonly #clock: Clock;
  readonly #configured: ReadonlySet<string>;
  readonly #leaders = new Map<string, readonly number[]>();
  /** Topics that Kafka did not create while they were waited for. */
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

  /** The leader of each partition; undefined for a topic that find() has not found. */
  leadersOf(topic: string): readonly number[] | undefined {
    return this.#leaders.get(topic);
  }

  /** Whether the error refuses messages: the name came from their MQTT topic, and cannot be written to. */
  refuses(topic: string, errorCode: number): boolean {
    return isUnwritable(errorCode) && !this.#configured.has(topic);
  }

  /** The next find() fetches the topic again. */
  expire(topic: string): void {
    this.#expired.add(topic);
  }

  /** Resolves with the error codes of the topics that were not found. Errors: UNREACHED, REFUSED. */
  async find(topics: readonly string[], signal?: AbortSignal): Promise<ReadonlyMap<string, number>> {
    const nowMs = this.#clock.now();
    if (this.#leaders.size + this.#awaited.size > REMEMBERED_MAX || nowMs - this.#clearedAtMs >= AGE_MS_MAX) {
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
      const waitMs = [...failed].some(mayAppear) ? CREATED_MS[attempt] : undefined;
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
