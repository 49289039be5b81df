// The record that a group coordinator leaves for its successor during a graceful shutdown. It lists the messages above
// each group's cursor that members have already received.
//
//   mqtt/<tenant>/handed-ahead    {"<group>/<filter>": {"to": [908], "left": [[765, 782]]}, …}    by message shard
//
// The successor reads and deletes the record. After a crash there is no record, and those messages are redelivered.

import type { MetaClient } from '@robustmq/meta-raft/client';
import { MiB } from '@robustmq/stdx/byte-size';
import { errorMessage } from '@robustmq/stdx/coded-error';
import type { Logger } from '@robustmq/stdx/logger';
import { list, object, wholeNumber } from '../session/json-field-validators.js';
import { AckedOffsetTracker, type DeliveredOffsetsByShard, NONE_DELIVERED } from './acked-offset-tracker.js';
import type { ShareBacklog } from './share-backlog.js';
import type { GroupName } from './share-groups.js';

/** A metadata request is limited to 1.5 MiB. Groups that do not fit in the record get duplicates. */
const BYTES_MAX = MiB;

export class HandoverRecord {
  readonly #meta: MetaClient;
  readonly #logger: Logger;
  readonly #key: string;
  /** The offsets read from the record, by group and filter. */
  #found: ReadonlyMap<string, DeliveredOffsetsByShard> = new Map();

  constructor(meta: MetaClient, { tenant, logger }: { readonly tenant: string; readonly logger: Logger }) {
    this.#meta = meta;
    this.#logger = logger;
    this.#key = `mqtt/${tenant}/handed-ahead`;
  }

  /** Reads and deletes the record. Call before the groups' cursors are loaded. Errors: MetaError. */
  async take(): Promise<void> {
    const found = await this.#meta.get(this.#key);
    if (found === undefined) return;
    this.#found = decode(found.value);
    await this.#meta.delete({ key: this.#key });
  }

  /**
   * Returns a group's delivered offsets. They are capped at the current log `ends`, because a shard may have been
   * recreated since.
   */
  of(name: GroupName, ends: readonly number[]): AckedOffsetTracker {
    const found = this.#found.get(keyOf(name));
    if (found === undefined) return NONE_DELIVERED;
    return new AckedOffsetTracker({
      ...found,
      to: found.to.map((offset, shard) => Math.min(offset, ends[shard] ?? 0)),
    });
  }

  /** Writes the record. Call after dispatching has stopped. Never rejects. */
  async leave(backlogs: Iterable<ShareBacklog>): Promise<void> {
    const groups: string[] = [];
    let bytes = 0;
    for (const backlog of backlogs) {
      const delivered = backlog.deliveredAhead();
      if (delivered === undefined) continue;
      const group = `${JSON.stringify(keyOf(backlog.name))}:${JSON.stringify(delivered)}`;
      bytes += Buffer.byteLength(group) + 1;
      if (bytes > BYTES_MAX) break;
      groups.push(group);
    }
    if (groups.length === 0) return;
    try {
      await this.#meta.put(this.#key, Buffer.from(`{${groups.join()}}`));
    } catch (error) {
      const fields = { error: errorMessage(error) };
      this.#logger.warn(fields, 'share group messages may be redelivered: the delivered offsets could not be stored');
    }
  }
}

const keyOf = ({ group, filter }: GroupName): string => `${group}/${filter}`; // group names contain no slash

/** Returns an empty map for an unreadable record, which only causes duplicate deliveries. */
function decode(value: Buffer): ReadonlyMap<string, DeliveredOffsetsByShard> {
  const offsets = (given: unknown) => list(given, 'offsets').map((offset) => wholeNumber(offset, 'offset'));
  try {
    const groups = Object.entries(object(JSON.parse(value.toString('utf8')), 'handed-ahead'));
    return new Map(
      groups.map(([name, fields]) => {
        const { to, left } = object(fields, name);
        return [name, { to: offsets(to), left: list(left, 'left').map(offsets) }];
      }),
    );
  } catch {
    return new Map();
  }
}
