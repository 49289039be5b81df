// Records of undelivered messages that were deleted by an operator's change, or by retention before a Kafka consumer
// group read them. They are stored in the metadata until an operator confirms them. Unlike damage
// (data-loss-record.ts), they are no health problem.
//
//   mqtt/<tenant>/deletions/<Unix milliseconds, 15 digits>-<writer>
//   mqtt/<tenant>/deletions/total-<subject>
//       {"atMs":…,"cause":"…","messages":1000,"isExact":true,"queues":[{"name":"billing","messages":1000}]}

import { type KeyValue, type MetaClient, unchanged } from '@robustmq/meta-raft/client';

/** The messages that were deleted at about the same time, for one cause. */
export interface Deletion {
  readonly atMs: number;
  readonly cause: string;
  readonly messages: number;
  /** False if `messages` is an upper bound or an estimate. */
  readonly isExact: boolean;
  /** The largest queues: a client id, `$share/GROUP/FILTER`, `$delayed`, or the name of a stream. */
  readonly queues: readonly { readonly name: string; readonly messages: number }[];
}

const QUEUES_MAX = 10;
/** Above this number of records, the oldest are merged, so that the total stays correct. */
const RECORDS_MAX = 1_000;
/** Within the operation limit of an etcd transaction. */
const BATCH_SIZE = 50;

export function mergeDeletions(first: Deletion, second: Deletion): Deletion {
  const byName = new Map<string, number>();
  for (const { name, messages } of [...first.queues, ...second.queues])
    byName.set(name, messages + (byName.get(name) ?? 0));
  const queues = Array.from(byName, ([name, messages]) => ({ name, messages }));
  return {
    atMs: first.atMs,
    cause: first.cause === second.cause ? first.cause : 'several changes',
    messages: first.messages + second.messages,
    isExact: first.isExact && second.isExact,
    queues: queues.sort((one, other) => other.messages - one.messages).slice(0, QUEUES_MAX),
  };
}

const encode = (deletion: Deletion): Buffer => Buffer.from(JSON.stringify(deletion));
const decode = ({ value }: KeyValue): Deletion => JSON.parse(value.toString());

/** All methods reject with MetaError. */
export class DeletionStore {
  readonly #meta: MetaClient;
  readonly #prefix: string;

  constructor(meta: MetaClient, tenant = 'default') {
    this.#meta = meta;
    this.#prefix = `mqtt/${tenant}/deletions/`;
  }

  /** `writer` distinguishes the records of one millisecond, and makes a retry idempotent. */
  async add(deletion: Deletion, writer: string): Promise<void> {
    const time = String(Math.floor(deletion.atMs)).padStart(15, '0');
    await this.#meta.put(`${this.#prefix}${time}-${writer}`, encode(deletion));
    await this.#mergeOldest().catch(() => {}); // the next record tries again
  }

  /** Adds to one record per `subject`, for a cause that keeps deleting. Returns false after a concurrent change. */
  async accumulate(deletion: Deletion, subject: string): Promise<boolean> {
    const key = `${this.#prefix}total-${subject}`;
    const found = await this.#meta.get(key);
    const value = encode(found ? mergeDeletions(decode(found), deletion) : deletion);
    const { succeeded } = await this.#meta.transact({ when: [unchanged(key, found)], then: [{ put: { key, value } }] });
    if (!found) await this.#mergeOldest().catch(() => {}); // the next record tries again
    return succeeded;
  }

  /** Returns the records, oldest first. */
  async list(): Promise<Deletion[]> {
    return (await this.#meta.range({ prefix: this.#prefix })).kvs
      .map(decode)
      .sort((one, other) => one.atMs - other.atMs);
  }

  /** Deletes and returns the records. */
  async confirm(): Promise<Deletion[]> {
    const { kvs } = await this.#meta.range({ prefix: this.#prefix });
    for (let from = 0; from < kvs.length; from += BATCH_SIZE) {
      const batch = kvs.slice(from, from + BATCH_SIZE);
      await this.#meta.transact({ when: [], then: batch.map(({ key }) => ({ delete: { key } })) });
    }
    return kvs.map(decode);
  }

  async #mergeOldest(): Promise<void> {
    const { count, kvs } = await this.#meta.range({ prefix: this.#prefix }, { limit: BATCH_SIZE });
    if (count <= RECORDS_MAX) return;
    const value = encode(kvs.map(decode).reduce(mergeDeletions));
    await this.#meta.transact({
      when: kvs.map((entry) => unchanged(entry.key, entry)),
      then: kvs.map(({ key }, index) => (index === 0 ? { put: { key, value } } : { delete: { key } })),
    });
  }
}
