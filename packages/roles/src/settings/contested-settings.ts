// The routes of a bridge and the consumers of a queue are stored once for the cluster, but the brokers' files may give
// them different values. Such a table is "contested". Normally the broker that starts or reloads last writes its
// values. But a broker that joins with different values "defers" to the running ones: it writes nothing for that table
// until the files agree, the others have left, or an operator edits the table in its file. Pure.
//
// A table is named `bridges.NAME` or `queues.NAME`.

import type { SettingsRecord } from '../node-state/settings-record.js';
import { differingKeys } from './compare-settings.js';
import type { NodeSettings } from './node-settings.js';

type Digests = SettingsRecord['digests'];
type OtherRecord = Pick<SettingsRecord, 'source' | 'digests' | 'deferred'>;

/** Matches the keys of a bridge's routes and of a queue's consumers, and captures the name of the table. */
const CONTESTABLE = /^(bridges\..+)\.(?:in|out)$|^(queues\..+)\.consumers$/;

/** Returns the names of the bridges or queues among the tables: `cloud` for `bridges.cloud`. */
export const namesIn = (kind: 'bridges' | 'queues', tables: readonly string[]): string[] =>
  tables.flatMap((table) => (table.startsWith(`${kind}.`) ? table.slice(kind.length + 1) : []));

const tablesOf = (keys: readonly string[]): string[] => [
  ...new Set(keys.flatMap((key) => CONTESTABLE.exec(key)?.slice(1).find(Boolean) ?? [])),
];

const differingTables = (one: Digests, other: Digests): string[] => tablesOf(differingKeys(one, other));

/** Returns this broker's tables in which another broker differs. A table in which that broker defers is ignored. */
function tablesDifferingFrom(
  own: Digests,
  others: readonly OtherRecord[],
  { countsOmitted }: { readonly countsOmitted: boolean },
): string[] {
  const ofOwn = tablesOf(Object.keys(own));
  const tables = others.flatMap(({ source, digests, deferred = [] }) => {
    const ofOther = tablesOf(Object.keys(digests));
    const counts = (table: string) => ofOther.includes(table) || (countsOmitted && table.startsWith('queues.'));
    return source === 'own'
      ? differingTables(own, digests).filter((one) => counts(one) && !deferred.includes(one))
      : [];
  });
  return ofOwn.filter((table) => tables.includes(table));
}

/** Returns the tables for which another broker may have written other values. */
export const contestedTables = (own: Digests, others: readonly OtherRecord[]): string[] =>
  tablesDifferingFrom(own, others, { countsOmitted: false });

/**
 * Returns the tables in which this broker would have to defer. A queue also counts if another file names no consumers
 * for it.
 */
export const deferrableTables = (own: Digests, others: readonly OtherRecord[]): string[] =>
  tablesDifferingFrom(own, others, { countsOmitted: true });

/**
 * Returns the tables in which a starting broker defers. `previous` is the record of its last run, or `'joining'` if the
 * broker is new to the cluster.
 */
export function deferredAtStart(
  own: Digests,
  others: readonly OtherRecord[],
  previous: OtherRecord | 'joining',
): string[] {
  const deferrable = deferrableTables(own, others);
  if (previous === 'joining') return deferrable;
  const edited = differingTables(own, previous.digests);
  return deferrable.filter((table) => previous.deferred?.includes(table) && !edited.includes(table));
}

/**
 * Returns the tables that are still deferred after a reload. A reload writes the consumers of all queues, and the
 * routes of the bridges that it changes.
 */
export function deferredAfterReload(deferred: readonly string[], before: Digests, after: Digests): string[] {
  const edited = differingTables(before, after);
  return deferred.filter((table) => table.startsWith('bridges.') && !edited.includes(table));
}

const OTHER_ROUTES =
  'it has joined with other routes than the other brokers have. Give all brokers the same routes, or remove the outdated broker with `nodes delete`';

/** Returns why this node does not run a bridge, by its name. */
export function bridgesNotRun({ withheldBridges = new Map(), deferred = [] }: NodeSettings): Map<string, string> {
  return new Map([...namesIn('bridges', deferred).map((name) => [name, OTHER_ROUTES] as const), ...withheldBridges]);
}
