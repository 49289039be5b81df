import type { GroupMessage } from './group-message.js';
import type { InheritedJob } from './inherited-job.js';

export interface AdoptedJob {
  readonly id: string;
  /** The ordering key, such as the topic, if the group keeps the jobs of one key in order. */
  readonly key: string | undefined;
  readonly item: GroupMessage;
  /** What the previous coordinator knew about the job. */
  readonly job: InheritedJob;
}

/**
 * The jobs that one share group has inherited from its previous coordinator. Each stays here until the group's reader,
 * or a retry of its dead letter, reaches its message.
 */
export class AdoptedJobs {
  readonly #byId = new Map<string, AdoptedJob>();
  readonly #byKey = new Map<string | undefined, Set<AdoptedJob>>();

  get size(): number {
    return this.#byId.size;
  }

  get ids(): Iterable<string> {
    return this.#byId.keys();
  }

  get all(): AdoptedJob[] {
    return [...this.#byId.values()];
  }

  has(id: string): boolean {
    return this.#byId.has(id);
  }

  ofKey(key: string): AdoptedJob[] {
    return [...(this.#byKey.get(key) ?? [])];
  }

  add(adopted: AdoptedJob): void {
    this.take(adopted.id);
    this.#byId.set(adopted.id, adopted);
    this.#byKey.set(adopted.key, (this.#byKey.get(adopted.key) ?? new Set()).add(adopted));
  }

  take(id: string): AdoptedJob | undefined {
    const adopted = this.#byId.get(id);
    if (adopted === undefined) return undefined;
    this.#byId.delete(id);
    const siblings = this.#byKey.get(adopted.key);
    if (siblings?.delete(adopted) && siblings.size === 0) this.#byKey.delete(adopted.key);
    return adopted;
  }
}
