// The id of a job is derived from its record, so that it costs no storage and every broker computes the same.
//
//   <hash of the shard id>-<offset>-<publish time>    in base 36; opaque to applications
//
// A restart may renumber the shards, so the id uses the shard's name. A log that loses its end reuses offsets, which the
// publish time tells apart.

import { randomUUID } from 'node:crypto';
import { at } from '@robustmq/stdx/at';
import { hash32 } from '@robustmq/stdx/hash32';
import type { Message } from '../../protocol/message.js';
import type { StoredAt } from '../../storage/log/message-position.js';

const RADIX = 36;

/** Returns the publish time in the id of a job that is in the log. */
export const publishTimeOf = (id: string): number => Number.parseInt(id.slice(id.lastIndexOf('-') + 1), RADIX);

export class JobIds {
  readonly #shardIds: readonly string[];
  #prefixes: readonly string[] = [];
  /** Formatting a time is slow, and consecutive jobs often share one. */
  #time = { ms: 0, text: '0' };

  /** `shardIds` is by shard number, and may grow. */
  constructor(shardIds: readonly string[]) {
    this.#shardIds = shardIds;
  }

  /** A message that is not in the log gets a new id at each call. */
  of({ publishedAtMs }: Pick<Message, 'publishedAtMs'>, position: StoredAt | undefined): string {
    if (position === undefined) return randomUUID();
    const prefix = at(this.#currentPrefixes(), position.shard);
    if (publishedAtMs !== this.#time.ms)
      this.#time = { ms: publishedAtMs, text: Math.floor(publishedAtMs).toString(RADIX) };
    return `${prefix}-${position.offset.toString(RADIX)}-${this.#time.text}`;
  }

  /** Returns undefined unless the id names a record of a current shard. */
  positionOf(id: string): StoredAt | undefined {
    const [prefix = '', offset = ''] = id.split('-', 2);
    const shard = this.#currentPrefixes().indexOf(prefix);
    return shard < 0 ? undefined : { shard, offset: Number.parseInt(offset, RADIX) };
  }

  #currentPrefixes(): readonly string[] {
    if (this.#prefixes.length !== this.#shardIds.length)
      this.#prefixes = this.#shardIds.map((id) => hash32(id).toString(RADIX));
    return this.#prefixes;
  }
}
