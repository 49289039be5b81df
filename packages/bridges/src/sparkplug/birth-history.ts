// Keeps the births of all edge nodes and devices within a bound of memory. Births with equal tables share one.

import { at } from '@robustmq/stdx/at';
import { type Birth, isBefore, type Moment } from './birth.js';
import type { BirthList } from './birth-list.js';
import type { BirthTable } from './birth-table.js';
import { BirthTimeline } from './birth-timeline.js';
import type { SparkplugTopic } from './sparkplug-topic.js';

/** Measured on V8. A birth includes an origin. A timeline includes the first birth of each source, so that always fits. */
const BIRTH_BYTES = 320;
const TIMELINE_BYTES = 512 + 2 * BIRTH_BYTES;

/** What did not fit into the bound. */
export interface BirthExcess {
  /** Replaced births. Only a backlog or a dead letter from their time needs them. */
  readonly forgotten: number;
  /** Births that were not kept although they were the latest. Their aliases are refused. */
  readonly dropped: number;
}

/** The tables of which one was valid for a message, or why there is none. */
export type ValidTables = readonly BirthTable[] | 'no birth' | 'ended' | 'unreadable' | 'excess';

export class BirthHistory {
  readonly #bytesMax: number;
  readonly #timelines = new Map<string, BirthTimeline>();
  readonly #tables = new Map<string, { readonly table: BirthTable; users: number }>();
  /** The list of each birth that a later one has replaced, in that order, from `#oldest` on. */
  #replaced: BirthList[] = [];
  #oldest = 0;
  #bytes = 0;
  #flowPlace = 0;
  #forgotten = 0;
  #dropped = 0;

  constructor(bytesMax: number) {
    this.#bytesMax = bytesMax;
  }

  get excess(): BirthExcess {
    return { forgotten: this.#forgotten, dropped: this.#dropped };
  }

  add(topic: SparkplugTopic, moment: Moment, table: BirthTable | 'unreadable', source: 'certificate' | 'flow'): void {
    const known = this.#timelines.get(topic.owner);
    const timeline = known ?? new BirthTimeline();
    const birth: Birth = {
      atMs: moment.atMs,
      earliestMs: moment.atMs,
      sentAtMs: moment.sentAtMs,
      origin: moment.origin,
      table,
      flowPlace: source === 'flow' ? this.#flowPlace++ : undefined,
    };
    const list = source === 'flow' ? timeline.flow : timeline.certificates;
    const hasReplaced = list.last !== undefined;
    if (!list.add(birth)) return;
    const ownBytes = known === undefined ? TIMELINE_BYTES + 4 * topic.owner.length : hasReplaced ? BIRTH_BYTES : 0;
    this.#bytes += ownBytes;
    if (table !== 'unreadable') birth.table = this.#share(table);
    if (known === undefined) this.#timelines.set(topic.owner, timeline);
    if (hasReplaced) this.#replaced.push(list);
    this.#forgetUntilFits();
    if (this.#bytes <= this.#bytesMax) return;
    // The birth stays without its table, so that an earlier one is not mistaken for it.
    this.#dropped++;
    this.#releaseTable(birth);
    if (known !== undefined) return;
    this.#timelines.delete(topic.owner);
    this.#bytes -= ownBytes;
  }

  /** See BirthTimeline.candidatesFor(). */
  tablesFor(topic: SparkplugTopic, message: Moment, flowSinceMs: number | undefined): ValidTables {
    let births = this.#timelines.get(topic.owner)?.candidatesFor(message, flowSinceMs);
    if (births === undefined) return this.#dropped > 0 ? 'excess' : 'no birth';
    const nodeTimeline = topic.device === null ? undefined : this.#timelines.get(topic.nodeOwner);
    const [node] = nodeTimeline?.candidatesFor(message, flowSinceMs) ?? [];
    // An NBIRTH ends the births of its devices.
    if (node !== undefined && births.length > 0) {
      births = births.filter((birth) => birth === undefined || !isBefore(birth, node));
      if (births.length === 0) return 'ended';
    }
    const tables: BirthTable[] = [];
    for (const birth of births) {
      if (birth === undefined) return 'no birth';
      if (typeof birth.table === 'string') return birth.table;
      if (!tables.includes(birth.table)) tables.push(birth.table);
    }
    return tables.length === 0 ? 'no birth' : tables;
  }

  #forgetUntilFits(): void {
    while (this.#bytes > this.#bytesMax && this.#oldest < this.#replaced.length) {
      this.#releaseTable(at(this.#replaced, this.#oldest++).forgetOldest());
      this.#bytes -= BIRTH_BYTES;
      this.#forgotten++;
    }
    if (this.#oldest * 2 <= this.#replaced.length) return;
    this.#replaced = this.#replaced.slice(this.#oldest);
    this.#oldest = 0;
  }

  #share(table: BirthTable): BirthTable {
    const shared = this.#tables.get(table.digest) ?? { table, users: 0 };
    if (shared.users++ === 0) {
      this.#tables.set(table.digest, shared);
      this.#bytes += table.bytes;
    }
    return shared.table;
  }

  #releaseTable(birth: Birth): void {
    const shared = typeof birth.table === 'string' ? undefined : this.#tables.get(birth.table.digest);
    birth.table = 'excess';
    if (shared === undefined || --shared.users > 0) return;
    this.#tables.delete(shared.table.digest);
    this.#bytes -= shared.table.bytes;
  }
}
