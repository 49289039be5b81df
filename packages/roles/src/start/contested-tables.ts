// Follows the bridges and queues in which the brokers' files differ (contested-settings.ts). When a difference ends, the
// broker writes its own values again, because the last ones may be from a broker that has left.

import { errorMessage } from '@robustmq/stdx/coded-error';
import type { Node } from '../node/node.js';
import type { SettingsRecord } from '../node-state/settings-record.js';
import { describeSettings } from '../settings/compare-settings.js';
import {
  contestedTables,
  deferrableTables,
  deferredAfterReload,
  deferredAtStart,
} from '../settings/contested-settings.js';
import type { OtherBrokers } from '../settings/other-brokers.js';
import type { EffectiveSettings } from '../settings/setting-agreement.js';

/**
 * Writes this broker's values for the `settled` tables, in which the brokers agree again. Keeps the stored values of
 * the `contested` ones, in which they still differ.
 */
export type Settle = (tables: Readonly<Record<'settled' | 'contested', readonly string[]>>) => Promise<void>;

type HostNode = Pick<Node, 'config' | 'directory' | 'log' | 'reloader' | 'settings'>;

/** All brokers have the same values from a shared file, so only their own files can differ. */
const digestsOf = ({ config, source }: EffectiveSettings) => (source === 'own' ? describeSettings(config).digests : {});

export class ContestedTables {
  readonly #node: HostNode;
  readonly #others: OtherBrokers;
  #contested: readonly string[] = [];
  /** The tables whose difference has ended, and whose values are not written yet. */
  readonly #toRewrite = new Set<string>();
  #isWriting = false;

  constructor(node: HostNode, others: OtherBrokers) {
    this.#node = node;
    this.#others = others;
  }

  /** Call it before the broker records its settings. `previous` is its record from an earlier run. */
  beforeStart(own: EffectiveSettings, previous: SettingsRecord | undefined): void {
    const { directory, reloader, settings } = this.#node;
    if (settings.deferred !== undefined) return;
    // Without a record, the broker is new only if its directory is from 0.8.0 or later, because 0.7.0 wrote no records.
    const past = previous ?? (directory.inheritsSettings ? 'joining' : undefined);
    reloader.defer(past ? deferredAtStart(digestsOf(own), this.#otherRecords, past) : []);
  }

  beforeReload(before: EffectiveSettings, after: EffectiveSettings): void {
    this.#node.reloader.defer(deferredAfterReload(this.#deferred, digestsOf(before), digestsOf(after)));
  }

  /** `settle` is given while the broker serves. A write that fails is repeated by the next review. */
  review(own: EffectiveSettings, settle: Settle | undefined): void {
    const records = this.#otherRecords;
    const before = [...this.#contested, ...this.#deferred];
    if (records.length + before.length + this.#toRewrite.size === 0) return;
    const deferrable = this.#deferred.length === 0 ? [] : deferrableTables(digestsOf(own), records);
    this.#node.reloader.defer(this.#deferred.filter((table) => deferrable.includes(table)));
    this.#contested = [...contestedTables(digestsOf(own), records), ...this.#deferred];
    for (const table of before) this.#toRewrite.add(table);
    for (const table of this.#contested) this.#toRewrite.delete(table);
    if (settle && this.#toRewrite.size > 0 && !this.#isWriting) void this.#write(settle);
  }

  get #deferred(): readonly string[] {
    return this.#node.settings.deferred ?? [];
  }

  get #otherRecords(): SettingsRecord[] {
    return this.#others.recorded.flatMap(({ id, settings }) => (id === this.#node.config.node_id ? [] : settings));
  }

  async #write(settle: Settle): Promise<void> {
    this.#isWriting = true;
    try {
      await this.#node.reloader.exclusive(async () => {
        const settled = [...this.#toRewrite];
        await settle({ settled, contested: this.#contested });
        for (const table of settled) this.#toRewrite.delete(table);
      });
    } catch (error) {
      this.#node.log.debug(`the routes and consumers were not restored, which is retried: ${errorMessage(error)}`);
    } finally {
      this.#isWriting = false;
    }
  }
}
