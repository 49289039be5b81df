// What a broker knows about the settings of the others: their records, and the digests that their probes return.

import type { NodeState } from '../node-state/node-state.js';
import { decodeDigests } from '../node-state/setting-digests.js';
import type { SettingsRecord } from '../node-state/settings-record.js';
import type { NodeRow } from '../node-table/node-rows.js';
import { type BrokerView, type Difference, differingKeys } from './compare-settings.js';
import { suppliedBy } from './protections.js';

/** This broker's settings, both as it records them in the metadata and as it answers a probe. */
export interface OwnSettings extends Pick<SettingsRecord, 'source' | 'revision' | 'digests' | 'earlierDefaults'> {
  /** The digests that its own probe would return. */
  readonly probed: string;
  /** The same under grpc.additional_secret, which the others may use during a rotation. */
  readonly probedWithAdditionalSecret?: string | undefined;
  /** False until the broker has read the files that its `*_file` settings name. Until then they are not compared. */
  readonly hasFiles: boolean;
}

export class OtherBrokers {
  readonly #nodeId: number;
  #rows: readonly NodeRow[] = [];
  #states: ReadonlyMap<number, NodeState> = new Map();
  /** The last digests of the brokers that answer probes but write no record. They count while such a broker restarts. */
  readonly #probedOnly = new Map<number, string>();

  constructor(here: number) {
    this.#nodeId = here;
  }

  update(rows: readonly NodeRow[], states: ReadonlyMap<number, NodeState> = new Map()): void {
    this.#rows = rows;
    this.#states = states;
    for (const [node, { settingDigests, recordsSettings }] of states)
      if (recordsSettings) this.#probedOnly.delete(node);
      else if (settingDigests !== undefined) this.#probedOnly.set(node, settingDigests);
    for (const node of this.#probedOnly.keys()) {
      const row = rows.find(({ id }) => id === node);
      // While a node sends digests without recording them, they take precedence over its outdated record.
      const isRecorded =
        (row?.settings ?? row?.formerSettings) !== undefined && states.get(node)?.settingDigests === undefined;
      if (row === undefined || isRecorded || (row.state === 'stopped' && !row.joined && !row.isInJournal))
        this.#probedOnly.delete(node);
    }
  }

  get isEmpty(): boolean {
    return this.#probedOnly.size === 0 && this.#rows.every(({ settings }) => settings === undefined);
  }

  /** The rows with a valid record, including that of this node. */
  get recorded(): (NodeRow & { readonly settings: SettingsRecord })[] {
    return this.#rows.flatMap(({ settings, ...row }) =>
      settings && !this.#probedOnly.has(row.id) ? { ...row, settings } : [],
    );
  }

  /** Whether a running broker has no record in the metadata. Its settings are then known only from probing it. */
  get hasUnrecorded(): boolean {
    return this.#rows.some(
      ({ id, state, roles, settings }) =>
        id !== this.#nodeId && state === 'active' && roles?.includes('broker') && !settings,
    );
  }

  /** By node id: the settings in the files of other brokers, including former ones, that this broker cannot inherit. */
  get supplies(): Map<number, readonly string[]> {
    const all = [
      ...this.recorded.map(({ id, settings }) => [id, settings.supplies] as const),
      ...this.#rows.flatMap(({ id, formerSettings }) =>
        formerSettings ? [[id, formerSettings.supplies] as const] : [],
      ),
      ...Array.from(
        this.#probedOnly,
        ([id, digests]) => [id, suppliedBy(Object.keys(decodeDigests(digests)))] as const,
      ),
    ];
    return new Map(all.filter(([id, supplies]) => id !== this.#nodeId && supplies.length > 0));
  }

  /**
   * Like `supplies`, but omits former brokers as soon as any current broker has a record, because their records are
   * never updated.
   */
  get currentSupplies(): Map<number, readonly string[]> {
    const { supplies } = this;
    if (this.recorded.length === 0) return supplies;
    for (const { id, formerSettings } of this.#rows) if (formerSettings) supplies.delete(id);
    return supplies;
  }

  /**
   * Returns the brokers that differ. The record of this node counts too, because it is written before it takes effect.
   * With stored settings, a broker that is down or behind does not count, because it will adopt the revision.
   */
  differences(own: OwnSettings): Difference[] {
    const isCounted = ({ state, settings }: OtherBrokers['recorded'][number]) =>
      own.revision === undefined || (state === 'active' && (settings.revision ?? own.revision) >= own.revision);
    const compare = (broker: BrokerView, keys: string[]): Difference[] => (keys.length === 0 ? [] : [{ broker, keys }]);
    const probedKeys = (theirs: BrokerView['digests']) => {
      const differingWithAdditionalSecret = differingKeys(
        decodeDigests(own.probedWithAdditionalSecret ?? own.probed),
        theirs,
      );
      return differingKeys(decodeDigests(own.probed), theirs).filter(
        (key) => differingWithAdditionalSecret.includes(key) && (own.hasFiles || !key.endsWith('_file')),
      );
    };
    const recorded = this.recorded.filter(isCounted).flatMap(({ id: node, settings }) => {
      const hasBridges = ![own.source, settings.source].includes('inherited');
      const keys = differingKeys(own.digests, settings.digests).filter(
        (key) => hasBridges || !key.startsWith('bridges.'),
      );
      // Add the differences that only a probe reveals: a record has no file contents, and no listener or per-node
      // settings.
      const theirs = node === this.#nodeId ? undefined : this.#states.get(node)?.settingDigests;
      const probed = theirs === undefined ? [] : probedKeys(decodeDigests(theirs));
      const unrecorded = probed.filter((key) => key.endsWith('_file') || isOfNode(key));
      const { earlierDefaults: kept = [] } = own;
      const { earlierDefaults: keptThere = kept } = settings;
      const unsafe = [...kept, ...keptThere].filter((key) => kept.includes(key) !== keptThere.includes(key));
      return compare({ node, ...settings }, [...new Set([...keys, ...unrecorded, ...unsafe])]);
    });
    const probedOnly = [...this.#probedOnly].flatMap(([node, probed]) => {
      if (this.#rows.some(({ id, lacksBrokerRole }) => id === node && lacksBrokerRole)) return [];
      const digests = decodeDigests(probed);
      return compare({ node, digests }, probedKeys(digests));
    });
    return [...recorded, ...probedOnly];
  }
}

/** Whether the setting concerns only one node, such as a listener. Brokers may differ in these on purpose. */
export const isOfNode = (key: string): boolean => /^mqtt\.(listeners\.|limits\.max_(connections$|node_))/.test(key);
