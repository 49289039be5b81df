// The routes of a bridge and the consumers of a queue exist once in the cluster, but each broker's file may have its
// own. The last start or reload writes them. A broker that joins with other values defers to the running ones instead:
// it writes nothing, until the files agree, the others have left, or an operator changes its own. Pure.
//
// A table is named `bridges.NAME` or `queues.NAME`.

import type { SettingsRecord } from '../node-state/settings-record.js';
import { differingKeys } from './compare-settings.js';
import type { NodeSettings } from './node-settings.js';

type Digests = SettingsRecord['digests'];
type OtherRecord = Pick<SettingsRecord, 'source' | 'digests' | 'deferred'>;

const CONTESTABLE = /^(bridges\..+)\.(?:in|out)$|^(queues\..+)\.consumers$/;

export const namesIn = (kind: 'bridges' | 'queues', tables: readonly string[]): string[] =>
  tables.flatMap((table) => (table.startsWith(`${kind}.`) ? table.slice(kind.length + 1) : []));

const tablesOf = (keys: readonly string[]): string[] => [
  ...new Set(keys.flatMap((key) => CONTESTABLE.exec(key)?.slice(1).find(Boolean) ?? [])),
];

const differingTables = (one: Digests, other: Digests): string[] => tablesOf(differingKeys(one, other));

/** Returns the tables of this broker in which another one, which does not defer, differs. */
function differingFrom(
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
  differingFrom(own, others, { countsOmitted: false });

/** Returns the tables in which a broker has reason to defer. That includes consumers where another file names none. */
export const deferrableTables = (own: Digests, others: readonly OtherRecord[]): string[] =>
  differingFrom(own, others, { countsOmitted: true });

/** Returns the tables in which a starting broker defers. `previous` is the record of its last run. */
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

/** A reload writes the consumers of all queues, and the routes of the bridges that it changes. */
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
