// Follows the bridges and queues in which the brokers' files differ (contested-settings.ts). When a difference ends, the
// broker writes its own values again, because the last ones may be from a broker that has left.

import type { Config } from '@robustmq/node-runtime';
import { errorMessage } from '@robustmq/stdx/coded-error';
import type { SettingsRecord } from '../node-state/settings-record.js';
import { describeSettings, differingKeys } from '../settings/compare-settings.js';
import {
  contestedKeys,
  deferrableTables,
  deferredAfterReload,
  deferredAtStart,
  keptAtStart,
  ofBridgesAndQueues,
  tableOf,
} from '../settings/contested-settings.js';
import type { OtherBrokers } from '../settings/other-brokers.js';
import type { EffectiveSettings } from '../settings/setting-agreement.js';
import type { Node } from './node.js';

/**
 * Writes this broker's values for the `settled` settings, in which the brokers agree again. Keeps the stored values of
 * the `contested` ones, in which they still differ.
 */
export type Settle = (keys: Readonly<Record<'settled' | 'contested', readonly string[]>>) => Promise<void>;

type HostNode = Pick<Node, 'config' | 'directory' | 'log' | 'reloader' | 'settings'>;

/** All brokers have the same values from a shared file, so only their own files can differ. */
const digestsOf = ({ config, source }: EffectiveSettings) => (source === 'own' ? describeSettings(config).digests : {});

export class ContestedTables {
  readonly #node: HostNode;
  readonly #others: OtherBrokers;
  #contested: readonly string[] = [];
  /** The settings whose difference has ended, and whose values are not written yet. */
  readonly #toRewrite = new Set<string>();
  /** The settings that the last start has not written, while another file still differs in them. */
  #kept: readonly string[] = [];
  /** The digests of the bridges and queues as this broker last wrote them. */
  #written: SettingsRecord['digests'] = {};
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
    // A joining broker has edited nothing.
    this.#written = ofBridgesAndQueues(previous?.written ?? previous?.digests ?? (past ? digestsOf(own) : {}));
    reloader.defer(past ? deferredAtStart(digestsOf(own), this.#otherRecords, past) : []);
  }

  /** Returns the settings whose stored values a starting broker leaves in place. */
  keepAtStart(own: EffectiveSettings): readonly string[] {
    this.#kept = own.source === 'own' ? keptAtStart(digestsOf(own), this.#otherRecords, this.#written) : [];
    return [...this.#kept, ...this.#deferredKeys];
  }

  /** Returns what the broker last wrote, unless that is `config`. */
  writtenBefore(config: Config): SettingsRecord['written'] {
    return this.editedTables(config).length > 0 ? this.#written : undefined;
  }

  editedTables(config: Config): string[] {
    return [
      ...new Set(differingKeys(ofBridgesAndQueues(describeSettings(config).digests), this.#written).map(tableOf)),
    ];
  }

  /** The edits of the `failed` tables still count at the next start. */
  onWritten(config: Config, failed: readonly string[]): void {
    const current = Object.entries(ofBridgesAndQueues(describeSettings(config).digests));
    this.#written = Object.fromEntries([
      ...current.filter(([key]) => !failed.includes(tableOf(key))),
      ...Object.entries(this.#written).filter(([key]) => failed.includes(tableOf(key))),
    ]);
  }

  beforeReload(before: EffectiveSettings, after: EffectiveSettings): void {
    this.#node.reloader.defer(deferredAfterReload(this.#deferred, digestsOf(before), digestsOf(after)));
  }

  /** `settle` is given while the broker serves. A write that fails is repeated by the next review. */
  review(own: EffectiveSettings, settle: Settle | undefined): void {
    const records = this.#otherRecords;
    const before = [...this.#contested, ...this.#kept, ...this.#deferredKeys];
    if (records.length + before.length + this.#toRewrite.size === 0) return;
    const deferrable = this.#deferred.length === 0 ? [] : deferrableTables(digestsOf(own), records);
    this.#node.reloader.defer(this.#deferred.filter((table) => deferrable.includes(table)));
    const digests = digestsOf(own);
    const files = own.source === 'own' ? records.filter(({ source }) => source === 'own') : [];
    this.#kept = this.#kept.filter((key) => files.some((other) => other.digests[key] !== digests[key]));
    this.#contested = [...contestedKeys(digests, records), ...this.#kept, ...this.#deferredKeys];
    for (const key of before) this.#toRewrite.add(key);
    for (const key of this.#contested) this.#toRewrite.delete(key);
    if (settle && this.#toRewrite.size > 0 && !this.#isWriting) void this.#write(settle);
  }

  get #deferred(): readonly string[] {
    return this.#node.settings.deferred ?? [];
  }

  get #deferredKeys(): string[] {
    return this.#deferred.map((table) => `${table}.${table.startsWith('queues.') ? 'consumers' : 'out'}`);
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
        for (const key of settled) this.#toRewrite.delete(key);
      });
    } catch (error) {
      this.#node.log.debug(`the routes and consumers were not restored, which is retried: ${errorMessage(error)}`);
    } finally {
      this.#isWriting = false;
    }
  }
}
