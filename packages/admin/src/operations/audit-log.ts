// The audit log of changes made in the dashboard or with a command. It is stored in the metadata:
//
//   dashboard/changes/<milliseconds since 1970, 15 digits>-<random>   →   {"who": …, "from": …, "what": …}
//   dashboard/publishes/<the same>                                    →   the same

import { randomBytes } from 'node:crypto';
import { type KeyValue, type MetaClient, MetaError } from '@robustmq/meta-raft/client';
import type { Clock } from '@robustmq/stdx/clock';
import { SerialQueue } from '@robustmq/stdx/serial-queue';
import * as z from 'zod';

/** Each kind has its own limit, so that a script that publishes evicts no other change. */
const KINDS = {
  change: { prefix: 'dashboard/changes/', entriesMax: 10_000 },
  publish: { prefix: 'dashboard/publishes/', entriesMax: 1_000 },
} as const;
export type AuditKind = keyof typeof KINDS;

/** The most entries that one transaction writes. As many old ones are deleted when the log exceeds its limit. */
const BATCH_SIZE = 100;

/** The maximum length of a description. Longer descriptions are truncated with "…". */
const LENGTH_MAX = 1000;

/** Reading this many entries beyond a page is cheaper than a further search. */
const SURPLUS_MAX = 200;
const TIME_MS_MAX = 10 ** 15 - 1;

const keyAt = (prefix: string, atMs: number): string => prefix + String(atMs).padStart(15, '0');
const timeOf = (id: string): number => Number(id.split('-')[0]);

const entry = z.object({ who: z.string(), from: z.string(), what: z.string() });

export const Change = entry.extend({ atMs: z.int().nonnegative() });
export type Change = z.output<typeof Change>;

/** Values by key. */
type Entries = Map<string, Buffer>;

const sharedLogs = new WeakMap<MetaClient, AuditLog>();

export class AuditLog {
  readonly #meta: MetaClient;
  readonly #clock: Clock;
  readonly #batches = new SerialQueue();
  #nextBatch: { readonly entries: Entries; readonly written: Promise<void> } | undefined;
  /** Pruning counts all entries, which costs more than writing a few. */
  #publishesUntilPrune = 0;
  /**
   * Where pruning starts, because a read also visits the deleted keys that the metadata has not compacted yet. It is
   * reset if this node's clock is behind it.
   */
  #publishesAfter: string = KINDS.publish.prefix;

  /** Returns the one log of a metadata client, so that concurrent publishes share their writes. */
  static of(meta: MetaClient, clock: Clock): AuditLog {
    const log = sharedLogs.get(meta) ?? new AuditLog(meta, clock);
    sharedLogs.set(meta, log);
    return log;
  }

  constructor(meta: MetaClient, clock: Clock) {
    this.#meta = meta;
    this.#clock = clock;
  }

  /** Errors: MetaError. */
  async add(
    { who, from, what, atMs }: Omit<Change, 'atMs'> & { readonly atMs?: number },
    kind: AuditKind = 'change',
  ): Promise<void> {
    const key = `${keyAt(KINDS[kind].prefix, atMs ?? this.#clock.wallTime())}-${randomBytes(4).toString('hex')}`;
    const short = what.length > LENGTH_MAX ? `${what.slice(0, LENGTH_MAX)}…` : what;
    const value = Buffer.from(JSON.stringify({ who, from, what: short }));
    if (kind === 'publish') return await this.#addToBatch(key, value);
    await this.#put(new Map([[key, value]]));
    await this.#prune(kind).catch(() => {}); // the next entry prunes again
  }

  /** The entries that arrive while a batch is being written form the next one. Their callers wait, which bounds them. */
  #addToBatch(key: string, value: Buffer): Promise<void> {
    if (this.#nextBatch === undefined || this.#nextBatch.entries.size === BATCH_SIZE) {
      const entries: Entries = new Map();
      this.#nextBatch = { entries, written: this.#batches.run(() => this.#writeBatch(entries)) };
    }
    this.#nextBatch.entries.set(key, value);
    return this.#nextBatch.written;
  }

  async #writeBatch(entries: Entries): Promise<void> {
    if (this.#nextBatch?.entries === entries) this.#nextBatch = undefined;
    for (const key of entries.keys()) if (key <= this.#publishesAfter) this.#publishesAfter = KINDS.publish.prefix;
    await this.#put(entries);
    this.#publishesUntilPrune -= entries.size;
    if (this.#publishesUntilPrune > 0) return;
    this.#publishesUntilPrune = BATCH_SIZE;
    const oldest = await this.#prune('publish', this.#publishesAfter).catch(() => {}); // a later batch prunes again
    if (oldest !== undefined) this.#publishesAfter = oldest.slice(0, -1);
  }

  async #put(entries: Entries): Promise<void> {
    const puts = { when: [], then: Array.from(entries, ([key, value]) => ({ put: { key, value } })) };
    await this.#meta.transact(puts).catch((error: unknown) => {
      // A member that has removed itself loses the write in flight, and then connects to the other members.
      if (!(error instanceof MetaError) || !['REMOVED', 'OUTCOME_UNKNOWN'].includes(error.code)) throw error;
      return this.#meta.transact(puts);
    });
  }

  /** Deletes the oldest entries beyond the limit. Returns the oldest remaining key. */
  async #prune(kind: AuditKind, after: string = KINDS[kind].prefix): Promise<string | undefined> {
    const { prefix, entriesMax } = KINDS[kind];
    const readOldest = () => this.#meta.range({ prefix }, { after, limit: BATCH_SIZE });
    let { count, kvs } = await readOldest();
    // Other nodes add and delete entries too, so each round reads again. The first count bounds the rounds.
    for (let left = count; Math.min(left, count) >= entriesMax + BATCH_SIZE; left -= BATCH_SIZE) {
      await this.#meta.transact({ when: [], then: kvs.map(({ key }) => ({ delete: { key } })) });
      ({ count, kvs } = await readOldest());
    }
    return kvs[0]?.key;
  }

  /** Returns the latest changes, newest first, before the entry with the id `before`. Errors: MetaError. */
  async newest(
    limit: number,
    before?: string,
    kinds: readonly AuditKind[] = ['change', 'publish'],
  ): Promise<readonly (Change & { readonly id: string })[]> {
    const read = async ({ prefix }: (typeof KINDS)[AuditKind]) =>
      (await this.#readTail(prefix, limit, before)).map(({ key, value }) => ({ id: key.slice(prefix.length), value }));
    const stored = await Promise.all(kinds.map((kind) => read(KINDS[kind])));
    return stored
      .flat()
      .filter(({ id }) => before === undefined || id < before)
      .sort((one, other) => (one.id < other.id ? 1 : -1))
      .slice(0, limit)
      .map(({ id, value }) => ({
        ...entry.parse(JSON.parse(value.toString('utf8'))),
        id,
        atMs: timeOf(id),
      }));
  }

  /**
   * Returns at least the last `limit` entries before an id. The metadata reads only in ascending order, but it counts
   * the keys of a range, so a bisection over time finds where to start.
   */
  async #readTail(prefix: string, limit: number, before: string | undefined): Promise<readonly KeyValue[]> {
    const { kvs, count: total, revision } = await this.#meta.range({ prefix }, { limit: 1 });
    if (kvs[0] === undefined) return [];
    const read = (after: string, most = 1) => this.#meta.range({ prefix }, { after, limit: most, revision });
    const newer = before === undefined ? 0 : (await read(prefix + before)).count;
    let lowMs = timeOf(kvs[0].key.slice(prefix.length));
    let count = total - newer;
    let highMs = Math.min(before === undefined ? this.#clock.wallTime() : timeOf(before), TIME_MS_MAX) + 1;
    while (count > limit + SURPLUS_MAX && highMs - lowMs > 1) {
      const middleMs = Math.floor((lowMs + highMs) / 2);
      const rest = (await read(keyAt(prefix, middleMs))).count - newer;
      if (rest > limit) {
        lowMs = middleMs;
        count = rest;
      } else highMs = middleMs;
    }
    return count === 0 ? [] : (await read(keyAt(prefix, lowMs), count)).kvs;
  }
}
