// The audit log of changes made in the dashboard or with a command. It is stored in the metadata:
//
//   dashboard/changes/<milliseconds since 1970, 15 digits>-<random>   →   {"who": …, "from": …, "what": …}
//   dashboard/publishes/<the same>                                    →   the same

import { randomBytes } from 'node:crypto';
import type { MetaClient } from '@robustmq/meta-raft/client';
import type { Clock } from '@robustmq/stdx/clock';
import * as z from 'zod';

/** Each kind has its own limit, so that a script that publishes evicts no other change. */
const KINDS = {
  change: { prefix: 'dashboard/changes/', entriesMax: 10_000 },
  publish: { prefix: 'dashboard/publishes/', entriesMax: 1_000 },
} as const;
export type AuditKind = keyof typeof KINDS;

/** The number of old entries deleted at a time when the log exceeds its limit. */
const DELETE_BATCH_SIZE = 100;

/** The maximum length of a description. Longer descriptions are truncated with "…". */
const LENGTH_MAX = 1000;

const entry = z.object({ who: z.string(), from: z.string(), what: z.string() });

export const Change = entry.extend({ atMs: z.int().nonnegative() });
export type Change = z.output<typeof Change>;

export class AuditLog {
  readonly #meta: MetaClient;
  readonly #clock: Clock;

  constructor(meta: MetaClient, clock: Clock) {
    this.#meta = meta;
    this.#clock = clock;
  }

  /** Errors: MetaError. */
  async add(
    { who, from, what, atMs }: Omit<Change, 'atMs'> & { readonly atMs?: number },
    kind: AuditKind = 'change',
  ): Promise<void> {
    const { prefix, entriesMax } = KINDS[kind];
    const time = String(atMs ?? this.#clock.wallTime()).padStart(15, '0');
    const short = what.length > LENGTH_MAX ? `${what.slice(0, LENGTH_MAX)}…` : what;
    const value = Buffer.from(JSON.stringify({ who, from, what: short }));
    await this.#meta.put(`${prefix}${time}-${randomBytes(4).toString('hex')}`, value);
    const { count, kvs: oldest } = await this.#meta.range({ prefix }, { limit: DELETE_BATCH_SIZE });
    if (count < entriesMax + DELETE_BATCH_SIZE) return;
    await this.#meta.transact({ when: [], then: oldest.map(({ key }) => ({ delete: { key } })) });
  }

  /** Returns the latest changes, newest first, before the entry with the id `before`. Errors: MetaError. */
  async newest(
    limit: number,
    before?: string,
    kinds: readonly AuditKind[] = ['change', 'publish'],
  ): Promise<readonly (Change & { readonly id: string })[]> {
    const read = async ({ prefix }: (typeof KINDS)[AuditKind]) =>
      (await this.#meta.range({ prefix })).kvs.map(({ key, value }) => ({ id: key.slice(prefix.length), value }));
    const stored = await Promise.all(kinds.map((kind) => read(KINDS[kind])));
    return stored
      .flat()
      .filter(({ id }) => before === undefined || id < before)
      .sort((one, other) => (one.id < other.id ? 1 : -1))
      .slice(0, limit)
      .map(({ id, value }) => ({
        ...entry.parse(JSON.parse(value.toString('utf8'))),
        id,
        atMs: Number(id.split('-')[0]),
      }));
  }
}
