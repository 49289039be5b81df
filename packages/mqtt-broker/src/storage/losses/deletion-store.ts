// The records of discarded messages, in the metadata. Unlike damage (data-loss-record.ts), they are no health problem.
// An operator confirms those under `deletions/`. Routine ones have their own prefix, so that they displace no others.
//
//   mqtt/<tenant>/deletions/<Unix milliseconds, 15 digits>-<writer>
//   mqtt/<tenant>/deletions/total-<subject>
//   mqtt/<tenant>/discards/<Unix milliseconds, 15 digits>-<writer>
//       {"atMs":…,"cause":"…","code":"cleanStart","isRoutine":true,"messages":1000,"isExact":true,
//        "queues":[{"name":"billing","messages":1000,"isExact":true,"atMs":…,"lastAtMs":…}]}

import type { KeyValue, MetaClient } from '@robustmq/meta-raft/client';
import { unchanged } from '@robustmq/meta-raft/internal';
import type { DiscardCause } from './discard.js';

/** The messages that were deleted for one cause. */
export interface Deletion {
  readonly atMs: number;
  readonly cause: string;
  /** Absent in a record of release 0.4, and in one that merges several causes. */
  readonly code?: DiscardCause | undefined;
  readonly isRoutine?: boolean | undefined;
  readonly messages: number;
  /** False if `messages` is an upper bound or an estimate. */
  readonly isExact: boolean;
  /** The largest queues: a client id, `$share/GROUP/FILTER`, `$delayed`, or the name of a stream. */
  readonly queues: readonly {
    readonly name: string;
    readonly messages: number;
    /** Set if the entry is a discard of its own, rather than a part of one change. */
    readonly atMs?: number;
    readonly lastAtMs?: number;
    readonly isExact?: boolean;
  }[];
}

/** The queues that are named in the record of a change, or in a merged record. */
export const QUEUES_MAX = 10;
/** The separate discards in one record. */
export const ENTRIES_MAX = 25;
/** A queue's discards within this time share an entry. */
const ENTRY_SPAN_MS = 3_600_000;
/** Above this number of records, the oldest are merged, so that the total stays correct. */
const RECORDS_MAX = 1_000;
/** Within the operation limit of an etcd transaction. */
const BATCH_SIZE = 50;
/** Within the size limit of a response. */
const PAGE_SIZE = 200;

type Counted = { readonly messages: number };

export const sumOf = (items: readonly Counted[]): number => items.reduce((sum, { messages }) => sum + messages, 0);

export const largest = <Item extends Counted>(items: Iterable<Item>, count: number): Item[] =>
  [...items].sort((one, other) => other.messages - one.messages).slice(0, count);

export function mergeDeletions(first: Deletion, second: Deletion): Deletion {
  const byName = new Map<string, number>();
  for (const { name, messages } of [...first.queues, ...second.queues])
    byName.set(name, messages + (byName.get(name) ?? 0));
  const queues = Array.from(byName, ([name, messages]) => ({ name, messages }));
  return {
    atMs: first.atMs,
    cause: first.cause === second.cause ? first.cause : 'several causes',
    code: first.code === second.code ? first.code : undefined,
    isRoutine: first.isRoutine,
    messages: first.messages + second.messages,
    isExact: first.isExact && second.isExact,
    queues: largest(queues, QUEUES_MAX),
  };
}

/** Returns undefined if the entries of both do not fit into one record. */
function extended(earlier: Deletion, later: Deletion): Deletion | undefined {
  const queues = [...earlier.queues];
  if (queues.some(({ atMs }) => atMs === undefined)) return undefined; // it has been merged
  for (const entry of later.queues) {
    const { name, messages, isExact = true, atMs: lastAtMs = later.atMs } = entry;
    const index = queues.findLastIndex((one) => one.name === name);
    const known = queues[index];
    if (known?.atMs === undefined || lastAtMs - known.atMs >= ENTRY_SPAN_MS) queues.push(entry);
    else
      queues[index] = {
        ...known,
        messages: known.messages + messages,
        isExact: isExact && known.isExact === true,
        lastAtMs,
      };
  }
  return queues.length > ENTRIES_MAX ? undefined : { ...mergeDeletions(later, earlier), queues };
}

const encode = (deletion: Deletion): Buffer => Buffer.from(JSON.stringify(deletion));
const decode = ({ value }: KeyValue): Deletion => JSON.parse(value.toString());

/** All methods reject with MetaError. */
export class DeletionStore {
  readonly #meta: MetaClient;
  readonly #prefix: string;
  readonly #routinePrefix: string;

  constructor(meta: MetaClient, tenant = 'default') {
    this.#meta = meta;
    this.#prefix = `mqtt/${tenant}/deletions/`;
    this.#routinePrefix = `mqtt/${tenant}/discards/`;
  }

  /** `writer` distinguishes the records of one millisecond, and makes a retry idempotent. */
  async add(deletion: Deletion, writer: string): Promise<void> {
    await this.append(deletion, writer, undefined);
  }

  /** Like add(), but absorbs the record with the key `previous` if its entries fit. Returns the new record's key. */
  async append(deletion: Deletion, writer: string, previous: string | undefined): Promise<string> {
    const key = this.#keyOf(deletion, writer);
    const isNew = unchanged(key, undefined);
    const found = previous === undefined ? undefined : await this.#meta.get(previous);
    const both = found && extended(decode(found), deletion);
    if (found && both) {
      const { succeeded } = await this.#meta.transact({
        when: [isNew, unchanged(found.key, found)],
        then: [{ delete: { key: found.key } }, { put: { key, value: encode(both) } }],
      });
      if (succeeded) return key;
    }
    await this.#meta.transact({ when: [isNew], then: [{ put: { key, value: encode(deletion) } }] });
    await this.#mergeOldest(this.#prefixOf(deletion)).catch(() => {}); // the next record tries again
    return key;
  }

  /** Writes a record, or overwrites the one with the same time and writer. */
  async replace(deletion: Deletion, writer: string): Promise<void> {
    await this.#meta.put(this.#keyOf(deletion, writer), encode(deletion));
  }

  async remove(deletion: Deletion, writer: string): Promise<void> {
    await this.#meta.delete({ key: this.#keyOf(deletion, writer) });
  }

  #prefixOf({ isRoutine }: Deletion): string {
    return isRoutine ? this.#routinePrefix : this.#prefix;
  }

  #keyOf(deletion: Deletion, writer: string): string {
    return `${this.#prefixOf(deletion)}${String(Math.floor(deletion.atMs)).padStart(15, '0')}-${writer}`;
  }

  /** Adds to one record per `subject`, for a cause that keeps deleting. Returns false after a concurrent change. */
  async accumulate(deletion: Deletion, subject: string): Promise<boolean> {
    const key = `${this.#prefix}total-${subject}`;
    const found = await this.#meta.get(key);
    const value = encode(found ? mergeDeletions(decode(found), deletion) : deletion);
    const { succeeded } = await this.#meta.transact({ when: [unchanged(key, found)], then: [{ put: { key, value } }] });
    if (!found) await this.#mergeOldest(this.#prefix).catch(() => {}); // the next record tries again
    return succeeded;
  }

  /** Returns the records, oldest first. */
  async list(which: 'unconfirmed' | 'all' = 'unconfirmed'): Promise<Deletion[]> {
    const routine = which === 'all' ? await this.#read(this.#routinePrefix) : [];
    return [...(await this.#read(this.#prefix)), ...routine].map(decode).sort((one, other) => one.atMs - other.atMs);
  }

  async hasUnconfirmed(): Promise<boolean> {
    return (await this.#meta.range({ prefix: this.#prefix }, { limit: 1 })).count > 0;
  }

  /** Deletes and returns the records that are not routine. */
  async confirm(): Promise<Deletion[]> {
    const kvs = await this.#read(this.#prefix);
    for (let from = 0; from < kvs.length; from += BATCH_SIZE) {
      const batch = kvs.slice(from, from + BATCH_SIZE);
      await this.#meta.transact({ when: [], then: batch.map(({ key }) => ({ delete: { key } })) });
    }
    return kvs.map(decode);
  }

  async #read(prefix: string): Promise<readonly KeyValue[]> {
    const all: KeyValue[] = [];
    for (;;) {
      const after = all.at(-1)?.key;
      const { kvs } = await this.#meta.range({ prefix }, { limit: PAGE_SIZE, ...(after && { after }) });
      all.push(...kvs);
      if (kvs.length < PAGE_SIZE) return all;
    }
  }

  async #mergeOldest(prefix: string): Promise<void> {
    if ((await this.#meta.range({ prefix }, { limit: 1 })).count <= RECORDS_MAX) return;
    const { count, kvs } = await this.#meta.range({ prefix }, { limit: BATCH_SIZE });
    if (count <= RECORDS_MAX) return;
    const value = encode(kvs.map(decode).reduce(mergeDeletions));
    await this.#meta.transact({
      when: kvs.map((entry) => unchanged(entry.key, entry)),
      then: kvs.map(({ key }, index) => (index === 0 ? { put: { key, value } } : { delete: { key } })),
    });
  }
}
